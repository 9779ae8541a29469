package markdown

import (
	"bytes"
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// Shown is the result of Display: a state file that shows the Todos of a Goal that is in a store.
type Shown struct {
	State []byte
	// Changed reports whether State differs from the input.
	Changed bool
	// Narrative is the SHA-256 of everything outside the Todo sections. Display does not change it.
	Narrative authority.Digest
	Todos     int
	Sections  map[Role]string // each section's records_sha256, as in its watermark
	// Vanished lists the Todos that were in the file but are not in the head, mostly old archived ones.
	// Rendering drops them from the file, as LoopX's does.
	Vanished []*Row
}

var revisionPattern = lazyRegexp(`^[A-Za-z0-9_.:-]+$`)

// Display renders a head's Todos into a state file, byte for byte as LoopX does once the Goal is in a
// store. Each section gets its canonical heading, markers, a watermark with the revision and the digest
// of its records, and a Todo line and a metadata line for each record. Everything outside the sections is
// unchanged. So are the tokens and the order that a later LoopX gave to rows that are still current.
// The result is parsed again and compared. The error is a *SyntaxError for the file, or a
// *RenderError for the head.
//
// Values derived for LoopX are only displayed, never used for a decision. known lists this host's
// validation commands, in addition to those in the file.
func Display(state []byte, head authority.Canonical, revision authority.Revision, known []Validation) (Shown, error) {
	if !revisionPattern().MatchString(string(revision)) {
		return Shown{}, &RenderError{Reason: "revision_invalid"}
	}
	d := Parse(state)
	if err := d.checkReadable(Later); err != nil {
		return Shown{}, err
	}
	regions, err := d.findRegions()
	if err != nil {
		return Shown{}, err
	}
	if err := checkOneSectionPerRole(regions); err != nil {
		return Shown{}, err
	}
	before := d.rowsIn(regions)
	r := renderer{revision: string(revision), newline: d.newline(), known: indexByDigest(append(validationsOf(before), known...)), digests: map[Role]string{}}
	todos := todosOf(head)
	stored := indexTodos(todos)
	if slices.ContainsFunc(before, (*Row).hasLaterTokens) {
		r.laterLines = d.findLaterMetadataLines(regions, stored)
	}
	sections, err := r.renderSections(todos, d, regions)
	if err != nil {
		return Shown{}, err
	}
	out := replaceSections(d.src, d.byteRangesOf(regions), sections)
	shown := Shown{State: out, Changed: !bytes.Equal(out, state), Narrative: d.narrativeDigest(regions), Todos: len(todos),
		Sections: r.digests, Vanished: slices.DeleteFunc(before, func(row *Row) bool { return stored.find(row) != nil })}
	if err := verifyRenderedStateFile(shown, todos, sections); err != nil {
		return Shown{}, err
	}
	return shown, nil
}

func checkOneSectionPerRole(regions []section) error {
	seen := map[Role]bool{}
	for _, r := range regions {
		if seen[r.role] {
			return &RenderError{Reason: "section_repeated", Field: string(r.role)}
		}
		seen[r.role] = true
	}
	if len(regions) == 0 {
		return &RenderError{Reason: "section_missing"}
	}
	return nil
}

// rowsIn reads the Todos in the regions, without setting their role, section or index.
func (d *Document) rowsIn(regions []section) []*Row {
	l := &Listing{Reading: Later, sections: regions}
	for i := range regions {
		d.appendSectionRows(l, i)
	}
	for _, row := range l.Rows {
		row.TodoID = row.Fields.Text("todo_id")
	}
	return l.Rows
}

// validationsOf returns the rows' validation commands.
func validationsOf(rows []*Row) []Validation {
	var known []Validation
	for _, row := range rows {
		if v := row.Validation(); v != (Validation{}) {
			known = append(known, v)
		}
	}
	return known
}

func todosOf(head []byte) []canonical.Map {
	var todos []canonical.Map
	for record := range canonical.Elements(canonical.Member(head, "todos")) {
		todos = append(todos, canonical.MapOf(record))
	}
	return todos
}

func rowsNotInHead(rows []*Row, todos []canonical.Map) []*Row {
	kept := map[string]bool{}
	for _, todo := range todos {
		kept[todo.Text("todo_id")] = true
	}
	return slices.DeleteFunc(slices.Clone(rows), func(r *Row) bool { return kept[r.TodoID] })
}

// byteRange is the part of the file that a section occupies.
type byteRange struct {
	role       Role
	start, end int
}

func (d *Document) byteRangesOf(regions []section) []byteRange {
	var spans []byteRange
	for _, r := range regions {
		end := len(d.src)
		if r.end < len(d.lines) {
			end = d.lines[r.end].start
		}
		spans = append(spans, byteRange{r.role, d.lines[r.start].start, end})
	}
	return spans
}

// narrativeDigest returns the digest of the text outside the Todo sections.
func (d *Document) narrativeDigest(regions []section) authority.Digest {
	var prose []byte
	at := 0
	for _, s := range d.byteRangesOf(regions) {
		prose = append(prose, d.src[at:s.start]...)
		at = s.end
	}
	return authority.DigestOf(append(prose, d.src[at:]...))
}

// replaceSections replaces the old sections with the new ones. A section that the file lacked is
// inserted: user before the first section, agent after user, and archive after the last.
func replaceSections(src []byte, spans []byteRange, sections map[Role][]byte) []byte {
	texts, placed := make([][]byte, len(spans)), map[Role]int{}
	for i, s := range spans {
		texts[i], placed[s.role] = sections[s.role], i
	}
	var prefix []byte
	user, hasUser := placed[RoleUser]
	if !hasUser {
		prefix = slices.Clone(sections[RoleUser])
	}
	if _, has := placed[RoleAgent]; !has && hasUser {
		texts[user] = slices.Concat(texts[user], sections[RoleAgent])
	} else if !has {
		prefix = append(prefix, sections[RoleAgent]...)
	}
	if _, has := placed[RoleArchive]; !has {
		last := len(spans) - 1
		texts[last] = slices.Concat(texts[last], sections[RoleArchive])
	}
	texts[0] = slices.Concat(prefix, texts[0])
	var pieces [][]byte
	at := 0
	for i, s := range spans {
		pieces = append(pieces, src[at:s.start], texts[i])
		at = s.end
	}
	return bytes.Join(append(pieces, src[at:]), nil)
}

type renderer struct {
	revision, newline string
	known             map[string]Validation
	digests           map[Role]string
	laterLines        map[string]string // the metadata lines that stay, by id
}

func (r *renderer) renderSections(todos []canonical.Map, d *Document, regions []section) (map[Role][]byte, error) {
	for _, m := range todos {
		if role := Role(m.Text("role")); role != RoleUser && role != RoleAgent {
			return nil, &RenderError{Reason: "role_unknown", TodoID: m.Text("todo_id"), Field: "role"}
		}
	}
	byRole, archive := groupBySection(todos), false
	for _, region := range regions {
		archive = archive || region.role == RoleArchive
		byRole[region.role], _ = d.inRenderedOrder(region, byRole[region.role])
	}
	sections := map[Role][]byte{}
	for _, role := range []Role{RoleUser, RoleAgent, RoleArchive} {
		if role == RoleArchive && !archive && len(byRole[role]) == 0 {
			continue
		}
		rendered, err := r.renderSection(role, byRole[role])
		if err != nil {
			return nil, err
		}
		sections[role] = rendered
	}
	return sections, nil
}

func (r *renderer) renderSection(role Role, todos []canonical.Map) ([]byte, error) {
	digest := sectionDigest(todos)
	r.digests[role] = digest
	out := []string{"## " + headingOf(role), regionMarker(role, "begin"),
		watermarkPrefix + "role=" + string(role) + " provider_revision=" + r.revision + " records_sha256=" + digest + " -->", ""}
	for _, todo := range todos {
		rendered, err := r.renderRow(todo)
		if err != nil {
			return nil, err
		}
		out = append(out, rendered...)
	}
	out = append(out, regionMarker(role, "end"), "")
	return []byte(strings.Join(out, r.newline)), nil
}

func (r *renderer) renderRow(todo canonical.Map) ([]string, error) {
	if metadata, stays := r.laterLines[todo.Text("todo_id")]; stays {
		return []string{renderTodoLine(todo), metadata}, nil
	}
	private, err := findDeclaration(todo, r.known)
	if err != nil {
		return nil, err
	}
	var extra []Token
	if hasLaterCondition(todo) {
		extra = []Token{{Key: resumeKey, Raw: quote(todo.Text(resumeKey))}}
		todo = maps.Clone(todo)
		delete(todo, resumeKey)
	}
	return renderTodoLines(todo, private.normalized(), extra)
}

// groupBySection returns the Todos of each section, in display order.
func groupBySection(todos []canonical.Map) map[Role][]canonical.Map {
	sections := map[Role][]canonical.Map{}
	for _, m := range todos {
		sections[sectionRole(m)] = append(sections[sectionRole(m)], m)
	}
	for role, section := range sections {
		sections[role] = inDisplayOrder(section)
	}
	return sections
}

// sectionDigest returns the digest of a section's records, as written in its watermark.
func sectionDigest(todos []canonical.Map) string {
	records := make([][]byte, len(todos))
	for i, todo := range todos { // LoopX drops the fields that are null before it hashes
		maps.DeleteFunc(todo, func(_ string, value []byte) bool { return string(value) == "null" })
		records[i] = todo.Spell()
	}
	return authority.DigestOf(canonical.List(records...)).String()
}

// inDisplayOrder sorts Todos by index, then by the time of their creation, and then by id. Those without an index or a
// time come after those with one.
func inDisplayOrder(todos []canonical.Map) []canonical.Map {
	index := func(todo canonical.Map) int64 {
		if n, ok := canonical.Integer(todo["index"]); ok {
			return n
		}
		return math.MaxInt64
	}
	created := make(map[string]int64, len(todos))
	for _, todo := range todos {
		created[todo.Text("todo_id")] = creationRank(todo)
	}
	return slices.SortedFunc(slices.Values(todos), func(a, b canonical.Map) int {
		if order := cmp.Compare(index(a), index(b)); order != 0 {
			return order
		}
		x, y := a.Text("todo_id"), b.Text("todo_id")
		return cmp.Or(cmp.Compare(created[x], created[y]), canonical.CompareKeys(x, y))
	})
}

// inRenderedOrder reports whether a region was rendered from some Todos, and if so returns them in that rendering's
// order. A release may have another order than ours: the watermark, whose digest depends on the order, then vouches
// for that of the rows.
func (d *Document) inRenderedOrder(r section, todos []canonical.Map) (_ []canonical.Map, isRendered bool) {
	marks := d.watermarksIn(r)
	if len(marks) == 0 {
		return todos, false
	}
	if marks[0].Records == sectionDigest(todos) {
		return todos, true
	}
	lines := map[string]int{}
	for _, row := range d.rowsIn([]section{r}) {
		lines[row.TodoID] = row.Line
	}
	byLine := func(a, b canonical.Map) int { return cmp.Compare(lines[a.Text("todo_id")], lines[b.Text("todo_id")]) }
	if len(lines) != len(todos) || slices.IsSortedFunc(todos, byLine) {
		return todos, false
	}
	if asShown := slices.SortedFunc(slices.Values(todos), byLine); marks[0].Records == sectionDigest(asShown) {
		return asShown, true
	}
	return todos, false
}

// verifyRenderedStateFile parses the result again. It checks that the Todos are the head's, that the prose is
// unchanged, and that rendering again changes nothing.
func verifyRenderedStateFile(shown Shown, todos []canonical.Map, sections map[Role][]byte) error {
	d := Parse(shown.State)
	regions, err := d.findRegions()
	if err != nil {
		return err
	}
	if d.narrativeDigest(regions) != shown.Narrative || !bytes.Equal(replaceSections(d.src, d.byteRangesOf(regions), sections), shown.State) {
		return &RenderError{Reason: "prose_changed"}
	}
	listing, err := d.Read(Later)
	if err != nil {
		return err
	}
	return checkSameTodos(listing, todos, (*Row).shownFields)
}

// checkSameTodos checks that the parsed rows and a head's records are the same Todos, in the fields that
// Markdown can hold. fieldsOf reads those from the row of a Todo.
func checkSameTodos(listing *Listing, todos []canonical.Map, fieldsOf func(*Row, canonical.Map) canonical.Map) error {
	read := map[string]*Row{}
	for _, row := range listing.importableRows() {
		read[row.TodoID] = row
	}
	for _, todo := range todos {
		id := todo.Text("todo_id")
		var shown canonical.Map
		if row := read[id]; row != nil {
			shown = fieldsOf(row, todo)
		}
		stored := markdownFields(todo)
		if field := fieldContradictingText(shown, stored); field != "" {
			return &RenderError{Reason: "field_not_expressible", TodoID: id, Field: field}
		}
		if field := differingField(shown, stored); field != "" {
			return &RenderError{Reason: "parity_mismatch", TodoID: id, Field: field}
		}
		delete(read, id)
	}
	for id := range read {
		return &RenderError{Reason: "parity_mismatch", TodoID: id}
	}
	return nil
}

// fieldContradictingText returns "priority" or "title" if a row has a Todo's text, but that text implies another
// value than the stored one. LoopX 1.1 leaves such a Todo when it edits a text, and no release renders it.
func fieldContradictingText(row, stored canonical.Map) string {
	if !bytes.Equal(row["text"], stored["text"]) {
		return ""
	}
	for _, field := range []string{"priority", "title"} {
		if !bytes.Equal(row[field], stored[field]) {
			return field
		}
	}
	return ""
}

// differingField returns a field in which two records differ, or "" if there is none.
func differingField(a, b canonical.Map) string {
	for key := range b {
		if !bytes.Equal(a[key], b[key]) {
			return key
		}
	}
	for key := range a {
		if b[key] == nil {
			return key
		}
	}
	return ""
}

// Watermark is the comment in a displayed section that records what it was rendered from.
type Watermark struct {
	Role     Role
	Revision authority.Revision
	Records  string // SHA-256 of its records in canonical form
}

var watermarkPattern = lazyRegexp(`^<!-- loopx:todo-section-projection-v0 role=(user|agent|archive) provider_revision=([A-Za-z0-9_.:-]+) records_sha256=([a-f0-9]{64}) -->$`)

// Watermarks reads the watermarks of a state file's displayed sections. Comparing them with Display's
// result shows whether the display is missing, stale or edited. The error is a *SyntaxError. It comes with
// all watermarks of the file, because a broken marker must not hide which commit the file has shown.
func Watermarks(state []byte) ([]Watermark, error) {
	d := Parse(state)
	regions, err := d.findRegionsByMarkers()
	if err != nil {
		return d.watermarksIn(section{bodyEnd: len(d.lines)}), err
	}
	return d.watermarksIn(regions...), nil
}

// watermarksIn returns the watermarks in some sections. In a section with a role, only that role's count.
func (d *Document) watermarksIn(sections ...section) (marks []Watermark) {
	for _, s := range sections {
		for i := s.start; i < s.bodyEnd; i++ {
			m := watermarkPattern().FindStringSubmatch(d.lineText(i))
			if m != nil && d.isVisible(Later, i) && (s.role == RoleUnknown || s.role == Role(m[1])) {
				marks = append(marks, Watermark{Role: Role(m[1]), Revision: authority.Revision(m[2]), Records: m[3]})
			}
		}
	}
	return marks
}

// Shows returns a state file's watermarks, and whether the file displays all Todos of a head. It compares
// the digests of the records and not the revision, because LoopX does not rewrite the file after a commit
// that only changed a lease. The digests of a shortened display are not the head's, so its rows are compared.
func Shows(state []byte, head authority.Canonical) (marks []Watermark, all bool, err error) {
	d := Parse(state)
	regions, err := d.findRegionsByMarkers()
	marks = d.watermarksIn(regions...)
	if err != nil || len(marks) == 0 {
		return nil, false, err
	}
	sections := groupBySection(todosOf(head))
	for _, r := range regions {
		for range d.watermarksIn(r) {
			todos, isRendered := d.inRenderedOrder(r, sections[r.role])
			current := isRendered || d.isShortened() && d.showsInShort(r, todos)
			if !current {
				return marks, false, nil
			}
			delete(sections, r.role)
		}
	}
	return marks, len(sections) == 0, nil
}

// Brings reports whether importing a state file would yield exactly the Todos of a head.
func Brings(state []byte, goal string, head authority.Canonical) bool {
	files := Files{Goal: goal, State: state, Mode: canonical.Text(canonical.Member(head, "handoff_mode"))}
	imported, err := Inspect(files, time.Time{}).Projection()
	if err != nil {
		return false
	}
	return maps.EqualFunc(groupBySection(todosOf(imported)), groupBySection(todosOf(head)), func(a, b []canonical.Map) bool {
		return sectionDigest(a) == sectionDigest(b)
	})
}
