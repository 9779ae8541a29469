package witness

import (
	"bytes"
	"maps"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
)

// fileCorruption is one way to corrupt a copy of Markdown files. corrupt modifies the copy. It returns the prefix
// that the finding's field must have, or "" if the files contain nothing to corrupt in this way.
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

// filesSelfTest corrupts copies of Markdown files and checks that each change is found.
type filesSelfTest struct {
	r        *FilesReading
	expected view
	cursor   uint64
}

// ProveFiles runs the self-test for Markdown files. It plants known differences in copies, and compares each copy
// with the head of store, or with the original files if store is nil or differs from them. stale holds the files
// as they were before the last operation, or is nil if they were not kept.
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
			proof.Unplanted = append(proof.Unplanted, Unplanted{planting.name, nothingToAlter})
			continue
		}
		found, err := p.checkCopy(spoilt)
		if err != nil {
			return proof, err
		}
		proof.Planted = append(proof.Planted, p.matchFinding(planting.name, planting.check, field, found))
	}
	if stale == nil || stale.Same(r.files) {
		const why = "there is no older version of the Markdown files to test with"
		proof.Unplanted = append(proof.Unplanted, Unplanted{"stale_files", why})
		return proof, nil
	}
	found, err = p.checkCopy(*stale)
	proof.Planted = append(proof.Planted, p.matchFinding("stale_files", "", "", found))
	return proof, err
}

// checkCopy parses a copy of the files and returns its defect, or its differences from the expected view.
func (p *filesSelfTest) checkCopy(f Files) ([]Finding, error) {
	r, err := ReadFiles(p.r.Name, f)
	if err != nil {
		return defectAsFindings(err)
	}
	return allFindings(compareViews(r.view, p.expected, p.cursor)), nil
}

// matchFinding looks for the finding that reports a planted difference. An empty check matches every check.
func (p *filesSelfTest) matchFinding(name, check, field string, found []Finding) Planted {
	return Planted{Name: name, Cursor: authority.Cursor(p.cursor)}.markFound(found, func(f Finding) bool {
		return (check == "" || f.Check == check) && strings.HasPrefix(f.Field, field)
	})
}

// pickTodo returns the Todo to corrupt: the middle one of those that are active.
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

// splitAround splits the state file into the text before a Todo, its own lines, and the text after it.
func (p *filesSelfTest) splitAround(row *todoRow) (before, of, behind string) {
	span := func(from, to int) string {
		part := markdownFile{lines: p.r.doc.lines[from:to], ends: p.r.doc.ends[from:to]}
		return part.String()
	}
	return span(0, row.from), span(row.from, row.to), span(row.to, len(p.r.doc.lines))
}

// corruptTodo returns a corruption that rewrites one Todo. rewrite returns the Todo's new lines and the field that
// they change.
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

// withNewline returns s with a final newline.
func withNewline(s string) string {
	if strings.HasSuffix(s, "\n") {
		return s
	}
	return s + "\n"
}

// swapTodos swaps two Todos of one section whose positions are known on both sides.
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
		part := markdownFile{lines: p.r.doc.lines[first.to:second.from], ends: p.r.doc.ends[first.to:second.from]}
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

// pickLease returns the id of the Todo whose lease is to be corrupted.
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
