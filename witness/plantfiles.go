package witness

import (
	"bytes"
	"maps"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
)

// fileCorruption is a way to spoil a copy of legacy files. spoil changes the copy, which it
// may, and returns how the field of the finding has to begin; "" where there is nothing
// to spoil that way.
type fileCorruption struct {
	name    string
	check   string
	corrupt func(f *Files, p *filesSelfTest) (field string)
}

var fileCorruptions = []fileCorruption{
	{"todo_dropped", CheckTodos, corruptTodo(func(*todoRow, string) (string, string) { return "", "" })},
	{"todos_swapped", CheckPlaces, swapTodos},
	{"todo_field_altered", CheckTodos, corruptTodo(alterField)},
	{"todo_text_altered", CheckTodos, corruptTodo(func(_ *todoRow, lines string) (string, string) {
		return lines + "  planted\n", ".text"
	})},
	{"todo_written_twice", "identity", corruptTodo(func(_ *todoRow, lines string) (string, string) { return lines + lines, "" })},
	{"lease_file_missing", CheckLeases, deleteLeaseFile},
	{"lease_field_altered", CheckLeases, alterLease},
}

// filesSelfTest spoils copies of legacy files and looks for what was spoilt.
type filesSelfTest struct {
	r        *FilesReading
	expected view
	cursor   uint64
}

// ProveFiles plants known differences on copies of legacy files and looks for each by
// the same comparison with the head of a store, or with the files themselves where no
// store says the same as they do. stale are the files as they were before the last
// operation, nil where nobody kept them.
func ProveFiles(r *FilesReading, stale *Files, store *Reading) (Proof, error) {
	p := filesSelfTest{r: r, expected: r.view}
	if store != nil && CompareFiles(r, store).Alike() {
		p.expected, p.cursor = viewOfHead(store.header.head), store.header.cursor
	}
	proof := Proof{Arm: r.Name, Through: authority.Cursor(p.cursor)}
	found, err := p.checkCopy(r.files)
	if err != nil {
		return proof, err
	}
	proof.Clean = len(found) == 0
	for _, planting := range fileCorruptions {
		spoilt := Files{Goal: r.files.Goal, State: r.files.State, Leases: maps.Clone(r.files.Leases)}
		field := planting.corrupt(&spoilt, &p)
		if field == "" {
			proof.Unplanted = append(proof.Unplanted, Unplanted{planting.name, "the files have nothing to spoil that way"})
			continue
		}
		found, err := p.checkCopy(spoilt)
		if err != nil {
			return proof, err
		}
		proof.Planted = append(proof.Planted, p.matchFinding(planting.name, planting.check, field, found))
	}
	if stale == nil || stale.Same(r.files) {
		proof.Unplanted = append(proof.Unplanted, Unplanted{"stale_files", "no earlier files were kept"})
		return proof, nil
	}
	found, err = p.checkCopy(*stale)
	proof.Planted = append(proof.Planted, p.matchFinding("stale_files", "", "", found))
	return proof, err
}

// checkCopy reads copies and returns all by which they differ.
func (p *filesSelfTest) checkCopy(f Files) ([]Finding, error) {
	r, err := ReadFiles(p.r.Name, f)
	if err != nil {
		return defectAsFindings(err)
	}
	return allFindings(compareViews(r.view, p.expected, p.cursor)), nil
}

// matchFinding looks for the finding that names what was planted; no check is any.
func (p *filesSelfTest) matchFinding(name, check, field string, found []Finding) Planted {
	return Planted{Name: name, Cursor: authority.Cursor(p.cursor)}.markFound(found, func(f Finding) bool {
		return (check == "" || f.Check == check) && strings.HasPrefix(f.Field, field)
	})
}

// pickTodo is a Todo to be spoilt: in the middle of those that are active.
func (p *filesSelfTest) pickTodo() *todoRow {
	var active []*todoRow
	for _, row := range p.r.rows {
		if !row.archived {
			active = append(active, row)
		}
	}
	if len(active) == 0 {
		return nil
	}
	return active[len(active)/2]
}

// splitAround gives the lines of a file before, of and behind a Todo.
func (p *filesSelfTest) splitAround(row *todoRow) (before, of, behind string) {
	span := func(from, to int) string {
		part := markdown{lines: p.r.doc.lines[from:to], ends: p.r.doc.ends[from:to]}
		return part.String()
	}
	return span(0, row.from), span(row.from, row.to), span(row.to, len(p.r.doc.lines))
}

// corruptTodo spoils one Todo: spoil gives the lines that stand in place of its own, and which
// field of the Todo they alter.
func corruptTodo(rewrite func(row *todoRow, lines string) (spoilt, field string)) func(*Files, *filesSelfTest) string {
	return func(f *Files, p *filesSelfTest) string {
		row := p.pickTodo()
		if row == nil {
			return ""
		}
		before, lines, behind := p.splitAround(row)
		spoilt, field := rewrite(row, withNewline(lines))
		f.State = []byte(before + spoilt + behind)
		return recordPath("todos", row.id) + field
	}
}

// withNewline is a text with a line end.
func withNewline(s string) string {
	if strings.HasSuffix(s, "\n") {
		return s
	}
	return s + "\n"
}

// swapTodos lets two Todos of one section, whose places both sides know, change places.
func swapTodos(f *Files, p *filesSelfTest) string {
	for _, role := range []string{"agent", "user"} {
		var both []*todoRow
		for _, row := range p.r.rows {
			if !row.archived && row.role == role && slices.Contains(p.expected.order[role], row.id) {
				both = append(both, row)
			}
		}
		if len(both) < 2 {
			continue
		}
		first, second := both[len(both)-2], both[len(both)-1]
		before, a, _ := p.splitAround(first)
		_, b, behind := p.splitAround(second)
		part := markdown{lines: p.r.doc.lines[first.to:second.from], ends: p.r.doc.ends[first.to:second.from]}
		f.State = []byte(before + withNewline(b) + part.String() + a + behind)
		return "places." + role
	}
	return ""
}

// alterField changes the time of a Todo's last update, or else gives it a reason.
func alterField(row *todoRow, lines string) (spoilt, field string) {
	field = "updated_at"
	if row.fields[field] == nil {
		field = "reason"
	}
	return lines + "  <!-- loopx:todo " + field + "=planted -->\n", "." + field
}

// pickLease is the Todo whose lease is to be spoilt.
func (p *filesSelfTest) pickLease() string {
	ids := slices.Sorted(maps.Keys(p.r.view.leases))
	if len(ids) == 0 {
		return ""
	}
	return ids[len(ids)/2]
}

func deleteLeaseFile(f *Files, p *filesSelfTest) string {
	id := p.pickLease()
	if id == "" {
		return ""
	}
	delete(f.Leases, id+".json")
	return recordPath("leases", id)
}

func alterLease(f *Files, p *filesSelfTest) string {
	id := p.pickLease()
	if id == "" {
		return ""
	}
	owner := []byte(quote(p.r.view.leases[id].stringMember("owner")))
	name := id + ".json"
	spoilt := bytes.Replace(f.Leases[name], append([]byte(`"owner": `), owner...), []byte(`"owner": "planted"`), 1)
	if bytes.Equal(spoilt, f.Leases[name]) {
		spoilt = []byte(p.r.view.leases[id].withMember("owner", newText("planted")).canonical())
	}
	f.Leases[name] = spoilt
	return recordPath("leases", id) + ".owner"
}
