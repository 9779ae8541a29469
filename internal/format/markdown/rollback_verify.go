package markdown

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// verifyResult parses the new files. It checks that their Todos are the head's, that all other rows and
// the prose are unchanged, and that there is no new blocking finding.
func (e *editor) verifyResult(r Returned) error {
	after := e.kept
	after.State, after.Leases = r.State, overlayFiles(e.kept.Leases, r.Leases)
	e.result = Inspect(after, e.now)
	if err := e.verifyTodos(e.result); err != nil {
		return err
	}
	if !sameProse(e.doc, e.result.Document) {
		return &RenderError{Reason: "prose_changed"}
	}
	return nil
}

func (e *editor) verifyTodos(g *Goal) error {
	if g.Listing == nil {
		return &RenderError{Reason: "parity_mismatch", Field: "state"}
	}
	asLoopX1Reads := func(row *Row, _ canonical.Map) canonical.Map { return markdownFields(row.record()) }
	if err := checkSameTodos(g.Listing, e.records, asLoopX1Reads); err != nil {
		return err
	}
	if f := e.findNewBlocker(g); f != nil {
		return &RenderError{Reason: "parity_mismatch", TodoID: f.TodoID, Field: f.Code}
	}
	return nil
}

// findNewBlocker returns a blocking finding of the new files that the saved files did not have, or nil.
func (e *editor) findNewBlocker(made *Goal) *Finding {
	var before map[[2]string]bool
	for _, f := range made.Holds() {
		if !f.preventsHead() {
			continue
		}
		if before == nil { // only when needed: inspecting the saved files takes as long as all the rest
			before = map[[2]string]bool{}
			for _, b := range Inspect(e.kept, e.now).Holds() {
				before[[2]string{b.Code, b.TodoID}] = true
			}
		}
		if !before[[2]string{f.Code, f.TodoID}] {
			return &f
		}
	}
	return nil
}

// overlayFiles returns a folder's entries after the changed ones are written to it.
func overlayFiles(kept, changed []LeaseEntry) []LeaseEntry {
	written := bytesByName(changed)
	out := slices.DeleteFunc(slices.Clone(kept), func(k LeaseEntry) bool {
		_, replaced := written[k.Name]
		return replaced
	})
	return append(out, changed...)
}

func bytesByName(entries []LeaseEntry) map[string][]byte {
	files := make(map[string][]byte, len(entries))
	for _, e := range entries {
		files[e.Name] = e.Bytes
	}
	return files
}

// sameProse reports whether after has all the prose lines of before, in order, with only Todos, blank
// lines and canonical headings added.
func sameProse(before, after *Document) bool {
	old, now := before.proseLines(), after.proseLines()
	i := 0
	for _, l := range now {
		switch {
		case i < len(old) && l.text == old[i].text && (l.end == old[i].end || old[i].end == ""):
			i++
		case strip(l.text) == "", l.text == "## "+HeadingUser, l.text == "## "+HeadingAgent, l.text == "## "+HeadingArchive:
		default:
			return false
		}
	}
	return i == len(old)
}

// proseLine is a line with its terminator.
type proseLine struct{ text, end string }

// proseLines returns the lines that do not belong to an importable Todo.
func (d *Document) proseLines() []proseLine {
	var machine map[int]bool
	if listing, err := d.Read(Later); err == nil {
		machine = lineSetOf(listing.rowsOfImportableTodos())
	}
	var lines []proseLine
	for i, l := range d.lines {
		if !machine[i] {
			lines = append(lines, proseLine{d.lineText(i), string(d.src[l.end:l.next])})
		}
	}
	return lines
}
