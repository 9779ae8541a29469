package markdown

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
)

// inspectStateFile checks the state file as a whole, and then its Todos.
func (g *Goal) inspectStateFile() {
	result := Parse(g.Files.State).inspect()
	g.Document = result.Document
	switch {
	case g.Files.StateMissing:
		g.addFinding(Finding{Code: CodeStateMissing, Weight: Blocking, Detail: "there is no state file where the registry says"})
		return
	case len(bytes.TrimSpace(g.Files.State)) == 0:
		g.addFinding(Finding{Code: CodeStateEmpty, Weight: Blocking, Detail: "the state file is empty"})
		return
	}
	if isLockUnreleased(g.Files.LockHolder) {
		g.addFinding(Finding{Code: CodeWriterDied, Weight: Acceptable, Detail: "the last writer did not record that it finished: it is still running, or it died and may have truncated the file"})
	}
	g.Listing, g.Findings = g.Files.applyImportRules(result.Listing), append(g.Findings, result.Findings...)
	g.unlisted = result.unlisted
}

// inspection has the results that depend only on a document's text. A migration inspects the same text seven times.
type inspection struct {
	inspecting, encoding sync.Once
	result               Goal
	todos                []byte // result.Listing's encoded Todos
}

// inspect makes the checks that depend only on the text, once.
func (d *Document) inspect() Goal {
	g := &d.inspection.result
	d.inspection.inspecting.Do(func() {
		g.Document = d
		g.inspectMergeConflict()
		g.inspectTodos()
	})
	return *g
}

// encodeTodos returns l.encodeTodos(), which it computes only once for the document's own listing.
func (d *Document) encodeTodos(l *Listing) []byte {
	if d.inspection == nil || l != d.inspect().Listing {
		return l.encodeTodos()
	}
	d.inspection.encoding.Do(func() { d.inspection.todos = l.encodeTodos() })
	return d.inspection.todos
}

func (g *Goal) inspectTodos() {
	var old *Listing // stays nil for text that is not UTF-8, which the Later grammar also refuses
	var reading sync.WaitGroup
	reading.Go(func() { old, _ = g.Document.Read(Release051) })
	later, err := g.Document.Read(Later)
	reading.Wait()
	if broken, is := errors.AsType[*SyntaxError](err); is {
		g.addFinding(Finding{Code: CodeStateUnreadable, Weight: Blocking, Key: broken.Reason, Line: broken.Line, Detail: broken.describe()})
		return
	}
	if line := g.Document.firstLineBetweenMarkers(later.sections, g.Document.isLaterComment); line != 0 {
		g.addFinding(Finding{Code: CodeStateUnreadable, Weight: Blocking, Key: "region_foreign_content", Line: line,
			Detail: "LoopX has shortened these Todos, and only their store has them in full. Join or restore that store; if it is gone, delete each such line to import what is left"})
		return
	}
	g.Listing = later
	g.inspectEncodingAndHandoffMode()
	g.inspectTodoIDs()
	for _, row := range later.Rows {
		g.inspectRow(row)
	}
	g.inspectRowsOutsideSections()
	g.inspectSections()
	if old != nil {
		g.inspectGrammarDifferences(old)
	}
}

// isLockUnreleased reports whether a lock file names a holder but no release time.
func isLockUnreleased(text []byte) bool {
	var holder struct {
		PID      int    `json:"pid"`
		Released string `json:"released_at"`
	}
	return len(text) > 0 && json.Unmarshal(text, &holder) == nil && holder.PID != 0 && holder.Released == ""
}

func (g *Goal) inspectEncodingAndHandoffMode() {
	d := g.Document
	if bytes.HasPrefix(d.src, []byte("\ufeff")) {
		g.addFinding(Finding{Code: CodeByteOrderMark, Weight: Acceptable, Line: 1, Detail: "a byte order mark hides the first line from LoopX, and with it any handoff mode in the front matter"})
	}
	if bytes.Contains(d.src, []byte("\r")) {
		g.addFinding(Finding{Code: CodeCarriageReturns, Detail: "lines end with CR; LoopX 0.5.1 rewrites the whole file to LF"})
	}
	mode, ok := d.HandoffMode(Later)
	if !ok {
		g.addFinding(Finding{Code: CodeModeInvalid, Weight: Blocking, Key: "handoff_mode", Value: mode, Detail: "the state file has a handoff_mode that LoopX does not know"})
	}
	if old, _ := d.HandoffMode(Release051); old != mode {
		g.addFinding(Finding{Code: CodeModeDiffers, Weight: Acceptable, Key: "handoff_mode", Detail: "LoopX 0.5.1 reads another mode than later releases, as the front matter holds three hyphens inside a value or a value in another spelling"})
	}
	if d.unclosedLine >= 0 {
		g.addFinding(Finding{Code: CodeOpenFence, Line: d.unclosedLine + 1, Detail: "this fence or comment is never closed: LoopX does not see what follows"})
	}
}

// inspectRow checks the text and metadata of one Todo.
func (g *Goal) inspectRow(row *Row) {
	add := func(code string, weight Weight, detail string) {
		g.addFinding(Finding{Code: code, Weight: weight, TodoID: row.TodoID, Line: row.Line, Detail: detail})
	}
	if row.Text == "" {
		add(CodeTextEmpty, Blocking, "a Todo without text, which LoopX refuses to project")
	}
	if n := utf8.RuneCountInString(row.Text); n > textLimit {
		add(CodeTextOver500, Note, "the text has "+decimal(n)+" characters and moves whole; LoopX's views cut it at 500")
	}
	if label, _ := Priority(Release051, row.Text); len(label) != utf8.RuneCountInString(label) {
		add(CodeLabelUnusual, Acceptable, "the priority label has capitals that Python and Go may spell apart")
	}
	if row.Fields["task_class"] == nil && !row.Archived {
		add(CodeClassUnstated, Note, "no task class is given; LoopX assumes "+row.record().Text("task_class")+", and so does the head")
	}
	if role := row.Fields.Text("role"); !row.Archived && role != "" && role != string(row.Role) {
		add(CodeRoleContradicts, Note, "the line says "+role+"; the section counts")
	}
	if box, _ := parseTask(g.Document.lineText(row.Line - 1)); box.status() == "done" && !row.Done || box.status() == "open" && row.Status == "done" {
		add("box_contradicts_status", Note, "its box disagrees with status="+row.Status+"; LoopX goes by the status and will reset the box, so change the status if you meant it")
	}
	for _, line := range row.metadataReadAsText {
		g.addFinding(Finding{Code: CodeMetadataIsText, TodoID: row.TodoID, Line: line, Detail: "no key of this metadata has a value, so LoopX reads the comment as text"})
	}
	for _, t := range row.Tokens {
		if f, found := checkToken(t); found {
			f.TodoID, f.Line, f.Key, f.Value = row.TodoID, t.Line, t.Key, t.Raw
			g.addFinding(f)
		}
	}
	g.inspectLineBreaks(row)
}

// checkToken returns a finding if LoopX drops or changes a token's value.
func checkToken(t Token) (Finding, bool) {
	switch t.Fate {
	case "unknown":
		return Finding{Code: CodeKeyUnknown, Weight: Acceptable, Detail: "a Todo's metadata has a key that LoopX ignores, and drops when it rewrites the line"}, true
	case "invalid":
		return Finding{Code: CodeValueInvalid, Weight: Acceptable, Detail: "a Todo's metadata has a value that LoopX ignores, and drops when it rewrites the line"}, true
	case "overridden":
		return Finding{Code: CodeKeyRepeated, Detail: "a later value of this key is used"}, true
	}
	if proseFields[t.Key] { // any text is valid, and is stored as it is
		return Finding{}, false
	}
	token := collapseSpaces(unquote(t.Raw))
	key, value := readField(t.Key, token)
	written, _ := fieldOf(Later, key).encodeToken(value)
	if written == token {
		return Finding{}, false
	}
	if canonical.Kind(value) == canonical.Array && len(slices.Collect(canonical.Elements(value))) < len(splitList(token)) {
		return Finding{Code: CodeValueDropped, Weight: Acceptable, Detail: "a Todo's metadata has a list with items that LoopX leaves out"}, true
	}
	return Finding{Code: CodeValueAltered, Detail: "LoopX normalises this value"}, true
}

// inspectLineBreaks reports Todo text after a character that only Python treats as a line break.
func (g *Goal) inspectLineBreaks(row *Row) {
	d := g.Document
	for _, p := range row.parts {
		l := d.lines[p.line]
		if ending := string(d.src[l.end:l.next]); ending == "" || ending == "\n" || ending == "\r\n" || ending == "\r" || p.line+1 == len(d.lines) {
			continue
		}
		f := Finding{Code: CodeTextCut, TodoID: row.TodoID, Line: p.line + 1, Offset: l.end,
			Detail: "LoopX ends the line at this character; what follows belongs to no Todo"}
		switch next := d.lineText(p.line + 1); {
		case strip(next) == "":
			continue
		case isIndented(next):
			f.Code, f.Detail = CodeTextBroken, "LoopX ends the line at this character; what follows is joined with a space"
		}
		g.addFinding(f)
	}
}

// inspectSections reports repeated or missing sections, and metadata lines that are not indented.
func (g *Goal) inspectSections() {
	d, seen := g.Document, map[Role]bool{}
	for _, s := range g.Listing.sections {
		if seen[s.role] {
			g.addFinding(Finding{Code: CodeSectionRepeated, Weight: Acceptable, Line: s.start + 1, Key: string(s.role),
				Detail: "the state file has a second section for the same kind of Todos; LoopX reads them, but cannot update them"})
		}
		seen[s.role] = true
		for i := s.start + 1; i < s.bodyEnd; i++ {
			line := d.lineText(i)
			if hasPrefix(line, regionPrefix) || hasPrefix(line, watermarkPrefix) {
				continue // a marker or watermark of a displayed section
			}
			if _, is := metadataBody(line); is && d.isVisible(Later, i) && !isIndented(line) {
				g.addFinding(Finding{Code: CodeMetadataUnindented, Weight: Acceptable, Line: i + 1, Detail: "LoopX does not read metadata at the start of a line, where Prettier puts it; indent it by two spaces"})
			}
		}
	}
	switch {
	case len(seen) == 0 && len(g.unlisted) > 0: // every Todo would stay behind
		g.addFinding(g.missingSectionFinding(Blocking, "there is no Todo section"))
	case len(seen) == 0:
		g.addFinding(g.missingSectionFinding(Acceptable, "there is no Todo section"))
	case !seen[RoleAgent]:
		g.addFinding(g.missingSectionFinding(Acceptable, "there is no section of agent Todos"))
	}
}

// inspectGrammarDifferences compares the two grammars, and reports every line that looks like a Todo but is not read
// as one.
func (g *Goal) inspectGrammarDifferences(old *Listing) {
	d := g.Document
	byLine := map[int]*Row{}
	for _, row := range old.Rows {
		byLine[row.Line] = row
	}
	taken := map[int]bool{}
	for _, row := range g.Listing.Rows {
		taken[row.Line] = true
		g.compareRow(row, byLine[row.Line])
	}
	for i := range d.lines {
		if taken[i+1] {
			continue
		}
		if t, is := parseTask(d.lineText(i)); is {
			g.addFinding(d.todoLookAlikeFinding(i, t, byLine[i+1]))
		}
	}
}

// todoLookAlikeFinding describes a line that looks like a Todo but is not one in the Later grammar. old is
// the row that LoopX 0.5.1 reads there, or nil.
func (d *Document) todoLookAlikeFinding(i int, t task, old *Row) Finding {
	f := Finding{Code: CodeLookAlike, Line: i + 1, Offset: d.lines[i].start, Key: string(d.kinds[i]), Value: t.text,
		Detail: "looks like a Todo but is read as text: it is in a fence, a comment, front matter or outside the Todo sections"}
	if old == nil {
		return f
	}
	f.TodoID = old.TodoID
	hidden := d.kinds[i] == kindProse || d.inDoubtfulFence[i] || d.unclosedLine >= 0 && i > d.unclosedLine
	if hidden {
		f.Code, f.Weight = CodeHiddenTodo, Blocking
		f.Detail = "LoopX 0.5.1 lists and changes this Todo, later releases cannot see it"
	}
	if d.unclosedLine >= 0 && i > d.unclosedLine {
		f.Detail = "line " + decimal(d.unclosedLine+1) + " opens a code fence or comment that is never closed, so LoopX sees no Todo below it"
	}
	return f
}

// criticalFields are the fields that block a migration if the two grammars read them differently.
var criticalFields = []string{"todo_id", "role", "status", "claimed_by", "archive_state"}

// compareRow reports the fields of one Todo that the two grammars read differently. It ignores the index,
// and keys that LoopX 0.5.1 does not know.
func (g *Goal) compareRow(later, old *Row) {
	if old == nil {
		return
	}
	a, b := later.record(), old.record()
	if p, title := Priority(Release051, old.Text); p != "" {
		b["priority"], b["title"] = jsonString(p), jsonString(title)
	}
	var differences []Finding
	for _, name := range head.LegacyContract().Fields {
		if bytes.Equal(a[name], b[name]) || name == "index" {
			continue
		}
		if f := fieldOf(Later, name); f != nil && f.laterOnly && name != "role" {
			continue
		}
		if name == "role" && later.Archived {
			continue // 0.5.1 writes no roles into its archive
		}
		weight := Note
		if slices.Contains(criticalFields, name) {
			weight = Blocking
		}
		differences = append(differences, Finding{Code: CodeReadingsDiffer, Weight: weight, TodoID: later.TodoID,
			Line: later.Line, Key: name, Detail: "LoopX 0.5.1 and later releases read this field differently"})
	}
	for _, f := range g.Document.blameWrappedMetadata(old, differences) {
		g.addFinding(f)
	}
}

// blameWrappedMetadata replaces the differences in a row's fields by their cause, if that is a metadata comment that
// continues on another line. The finding names no Todo, since the id that LoopX derives is nowhere in the file.
func (d *Document) blameWrappedMetadata(old *Row, differences []Finding) []Finding {
	if len(differences) == 0 {
		return nil
	}
	for _, part := range old.parts {
		text := d.lineText(part.line)
		if _, opensMetadata := metadataBody(text + "-->"); !opensMetadata || strings.Contains(text, "-->") {
			continue
		}
		worst := slices.MaxFunc(differences, func(a, b Finding) int { return cmp.Compare(a.Weight, b.Weight) })
		const detail = "a Todo's metadata comment does not end on the line where it begins, so LoopX ignores all of it"
		return []Finding{{Code: CodeReadingsDiffer, Weight: worst.Weight, Line: old.Line, Value: strip(text), Detail: detail}}
	}
	return differences
}
