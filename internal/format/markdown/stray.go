package markdown

import (
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
)

// Stray lists, by Todo id, the work in the Markdown files that a store does not have.
type Stray struct {
	Added, Changed []string
	Leased         []string // active leases, and the leases of added or changed Todos
}

// None reports whether there is no stray work.
func (s Stray) None() bool { return len(s.Added)+len(s.Changed)+len(s.Leased) == 0 }

// workFields are the fields that an agent changes when it works on a Todo. Every LoopX release stores
// them as written.
var workFields = []string{"status", "text", "claimed_by", "evidence", "note", "reason"}

// StrayWork finds the changes that are in the files but in none of the heads. Pass the newest head and
// those that the files were imported as or rendered from, so that an outdated display does not count as
// stray work. Neither do a formatter's changes, or indented prose below the Todos.
func StrayWork(files Files, now time.Time, heads ...authority.Canonical) (s Stray) {
	todos, leases := map[string][]canonical.Map{}, map[[3]string]bool{}
	var versions []todoIndex
	for _, projection := range heads {
		records := todosOf(projection)
		versions = append(versions, indexTodos(records))
		for _, todo := range records {
			id := todo.Text("todo_id")
			todos[id] = append(todos[id], todo)
		}
		for _, lease := range head.Of(projection).Leases {
			leases[Lease{TodoID: lease.TodoID, Record: lease.Text}.acquisitionKey()] = true
		}
	}
	if s = Parse(files.State).findStrayRows(todos, versions); !s.None() { // most files need no second reading
		s = Parse(UndoFormatting(files.State, heads...)).findStrayRows(todos, versions)
	}
	stray := map[string]bool{}
	for _, id := range slices.Concat(s.Added, s.Changed) {
		stray[id] = true
	}
	written, _ := parseLeases(files.Goal, files.Leases)
	for _, lease := range written {
		ends, _ := lease.Expires()
		stored := todos[lease.TodoID]
		isForActiveTodo := len(stored) > 0 && stored[0].Text("archive_state") != "archive" // other leases are not imported
		if !leases[lease.acquisitionKey()] && (stray[lease.TodoID] || isForActiveTodo && lease.Status() == "active" && ends.After(now)) {
			s.Leased = append(s.Leased, lease.TodoID)
		}
	}
	return s
}

// findStrayRows returns the added and changed rows. versions has the Todos of each head, and todos all of them by id.
func (d *Document) findStrayRows(todos map[string][]canonical.Map, versions []todoIndex) (s Stray) {
	texts := map[string]bool{}
	for _, version := range versions {
		for text := range version.byText {
			texts[collapseSpaces(text)] = true
		}
	}
	isStored := func(row *Row) bool {
		if stored := todos[row.TodoID]; stored != nil {
			return row.idReused || !row.differsFrom(stored)
		}
		return row.Archived || row.Derived && texts[row.Text]
	}
	rows := slices.DeleteFunc(d.todoRowsOfAnyRelease(), isStored)
	hasOnlyTypedLines := map[int]bool{}
	for _, version := range versions {
		for _, row := range d.rowsWithoutTypedLines(rows, version) {
			hasOnlyTypedLines[row.Line] = hasOnlyTypedLines[row.Line] || isStored(row)
		}
	}
	for _, row := range rows {
		switch {
		case hasOnlyTypedLines[row.Line]:
		case todos[row.TodoID] == nil:
			s.Added = append(s.Added, row.TodoID)
		default:
			s.Changed = append(s.Changed, row.TodoID)
		}
	}
	return s
}

// acquisitionKey identifies one acquisition or renewal of a lease.
func (l Lease) acquisitionKey() [3]string {
	return [3]string{l.TodoID, l.text("idempotency_key"), l.text("expires_at")}
}

// todoRowsOfAnyRelease returns the Todos that any LoopX release wrote. LoopX 0.5 appends after a display's end
// marker, where later releases do not look. Examples in code fences and comments are left out.
func (d *Document) todoRowsOfAnyRelease() (rows []*Row) {
	if later, err := d.Read(Later); err == nil {
		rows = later.Rows
	}
	old, err := d.Read(Release051)
	if err != nil {
		return rows
	}
	seen := lineSetOf(rows)
	for _, row := range old.Rows {
		if !seen[row.Line-1] && d.isVisible(Later, row.Line-1) {
			rows = append(rows, row)
		}
	}
	return rows
}

// differsFrom reports whether the row has a value that no stored version of its Todo has.
func (r *Row) differsFrom(stored []canonical.Map) bool {
	record := r.record()
	return slices.ContainsFunc(workFields, func(key string) bool {
		value := record.Text(key)
		return value != "" && !slices.ContainsFunc(stored, func(m canonical.Map) bool {
			known := collapseSpaces(m.Text(key))
			return known == value || isTruncationOf(known, value) || isTruncationOf(value, known)
		})
	})
}

// isTruncationOf reports whether short is long, truncated with an ellipsis as LoopX does it.
func isTruncationOf(short, long string) bool {
	start := strings.TrimSuffix(strings.TrimSuffix(short, "…"), "...")
	return start != short && strings.HasPrefix(long, start)
}

// Related reports whether state can be a later version of the state file earlier: it shares a Todo with
// that file, or that file had none.
func Related(earlier, state []byte) bool {
	ids := map[string]bool{}
	for _, row := range Parse(earlier).todoRowsOfAnyRelease() {
		ids[row.TodoID] = row.TodoID != ""
	}
	return len(ids) == 0 || slices.ContainsFunc(Parse(state).todoRowsOfAnyRelease(), func(row *Row) bool { return ids[row.TodoID] })
}
