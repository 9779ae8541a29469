package markdown

import (
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// LoopX gives no turn while its health check fails. In a store it checks the records. In Markdown it checks every line
// with a check box, by rules of its own (contract.py in 1.4.2), so text that a store never had can stop all agents.

// healthFault is a line with a check box that fails only in Markdown.
type healthFault struct {
	line, heading int // counted from 0
	text, cause   string
}

const (
	invalidMetadata = "a row has an invalid status or exclusion"
	unknownHeading  = "a row has an exclusion, and its heading is neither " + HeadingAgent + " nor " + HeadingArchive
	strayUserRow    = "an open check box that is no Todo is under a heading for the user's Todos"
)

func findHealthFaults(g *Goal) (faults []healthFault) {
	d := g.Document
	imported := lineSetOf(g.Listing.importableRows())
	heading, title := -1, ""
	for i := range d.lines {
		text := d.lineText(i)
		if hasPrefix(text, "## ") {
			heading, title = i, lower(strip(text[3:]))
		}
		task, isRow := parseTask(text)
		if !isRow {
			continue
		}
		words := d.metadataWordsBelow(i)
		has := func(prefix string) bool {
			return slices.ContainsFunc(words, func(word string) bool { return hasPrefix(word, prefix) })
		}
		isForUser := strings.Contains(title, "user todo") || strings.Contains(title, "owner review")
		isKnown := isForUser || strings.Contains(title, "agent todo") || title == lower(HeadingArchive)
		isOpen := task.status() == "open" && !has("status=done") && !has("status=deferred")
		switch {
		case slices.ContainsFunc(words, failsHealthCheck):
			faults = append(faults, healthFault{i, heading, task.text, invalidMetadata})
		case isForUser && isOpen && !imported[i] && !has("task_class=user_"):
			faults = append(faults, healthFault{i, heading, task.text, strayUserRow})
		}
		if !isKnown && has("excluded_agents=") {
			faults = append(faults, healthFault{i, heading, task.text, unknownHeading})
		}
	}
	return faults
}

// metadataWordsBelow returns the words of all metadata between line i and the next heading or check box.
func (d *Document) metadataWordsBelow(i int) (words []string) {
	for i++; i < len(d.lines) && !hasPrefix(d.lineText(i), "## ") && !isTask(d.lineText(i)); i++ {
		if body, is := metadataBody(d.lineText(i)); is {
			words = append(words, strings.FieldsFunc(body, isSpace)...)
		}
	}
	return words
}

// failsHealthCheck reports whether LoopX's health check refuses a key=value that its listing ignores.
func failsHealthCheck(word string) bool {
	key, raw, isToken := strings.Cut(word, "=")
	switch {
	case key == "status" && isToken:
		return fieldOf(Later, key).read(unquote(raw)) == nil
	case (key == "excluded_agents" || key == "excluded_agent") && raw != "":
		agents := strings.Split(unquote(raw), ",")
		return len(normalizeItems(agents, normalizeAgent)) < len(agents)
	}
	return false
}

// keepTurns mends the health faults of a rendered result as LoopX's display of the store does, and adds a finding for
// each that remains.
func (e *editor) keepTurns(r Returned, projection authority.Canonical, known []Validation) Returned {
	faults := findHealthFaults(e.result)
	if len(faults) == 0 {
		return r
	}
	if mended, rewritten, err := e.mendHealthFaults(faults, projection, known); err == nil { // otherwise all remain
		r.State = mended.Files.State
		r.Rewritten = slices.Compact(slices.Sorted(slices.Values(append(r.Rewritten, rewritten...))))
		faults = findHealthFaults(mended)
	}
	for _, fault := range faults {
		r.Findings = append(r.Findings, Finding{Code: reason.NoTurn, Weight: Acceptable, Line: fault.line + 1,
			Value:  fault.text,
			Detail: "after the rollback, LoopX would give agents no turn: " + fault.cause})
	}
	return r
}

// mendHealthFaults drops the invalid metadata of imported rows, and replaces the other names of LoopX's headings.
func (e *editor) mendHealthFaults(
	faults []healthFault,
	projection authority.Canonical,
	known []Validation,
) (mended *Goal, rewritten []string, err error) {
	files := e.result.Files
	again, err := newEditor(files, projection, known, e.now)
	if err != nil {
		return nil, nil, err
	}
	invalid, renamed := map[int]bool{}, map[int]bool{}
	for _, fault := range faults {
		if fault.cause == invalidMetadata {
			invalid[fault.line] = true
		} else if fault.cause == unknownHeading {
			renamed[fault.heading] = true
		}
	}
	for _, s := range again.listing.sections {
		if renamed[s.start] && isOnlyAKeyword(s.heading) {
			again.replaceLine(s.start, "## "+headingOf(s.role))
		}
	}
	isRenaming := len(again.edits) > 0
	again.unsound = map[string]bool{}
	for id, row := range again.rows {
		dependsOnHeading := row.Derived || row.roleFromID != RoleUnknown
		again.unsound[id] = invalid[row.Line-1] || isRenaming && dependsOnHeading
	}
	if err := again.planEdits(); err != nil {
		return nil, nil, err
	}
	files.State = again.applyEdits()
	mended = Inspect(files, e.now)
	return mended, again.out.Rewritten, again.verifyTodos(mended)
}

// isOnlyAKeyword reports whether a heading has none of its author's own words, which a new name would lose.
func isOnlyAKeyword(heading string) bool {
	for _, m := range headingMarks {
		if slices.Contains(m.marks, lower(heading)) {
			return true
		}
	}
	return false
}
