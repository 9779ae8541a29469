package markdown

import (
	"slices"
	"strings"
	"sync"
)

// LoopX derives an id from a Todo's text and position, so a recurring Todo gets the id of its archived predecessor.

func (l *Listing) rowsByID() map[string][]*Row {
	rows := make(map[string][]*Row, len(l.Rows))
	for _, row := range l.Rows {
		if row.TodoID != "" {
			rows[row.TodoID] = append(rows[row.TodoID], row)
		}
	}
	return rows
}

// markReusedIDs marks the archived rows whose id now belongs to the active row or, without one, to the last row. It
// marks none of an id's rows if an active Todo or a decision would be left behind.
func (l *Listing) markReusedIDs() {
	for _, rows := range l.rowsByID() {
		current := slices.IndexFunc(rows, func(r *Row) bool { return !r.Archived })
		if current < 0 {
			current = len(rows) - 1
		}
		earlier := slices.Delete(rows, current, current+1)
		if slices.ContainsFunc(earlier, func(r *Row) bool { return !r.Archived || r.Fields["decision_outcome"] != nil }) {
			continue
		}
		for _, row := range earlier {
			row.idReused = true
		}
	}
}

// rowsOfImportableTodos returns the importable rows, and the earlier rows of recurring Todos.
func (l *Listing) rowsOfImportableTodos() []*Row {
	return slices.DeleteFunc(slices.Clone(l.Rows), func(r *Row) bool { return !r.isImportable() && !r.idReused })
}

// rowsLeftBehind returns the rows that rowsOfImportableTodos does not.
func (l *Listing) rowsLeftBehind() []*Row {
	return slices.DeleteFunc(slices.Clone(l.Rows), func(r *Row) bool { return r.isImportable() || r.idReused })
}

// inspectTodoIDs checks that ids are present and unique, that archived rows have a role, and that
// awaited Todos exist.
func (g *Goal) inspectTodoIDs() {
	byID, waiting := g.Listing.rowsByID(), g.Listing.waitingRowsByAwaitedID()
	regions := sync.OnceValues(g.Document.findRegions)
	describeFate := func(row *Row) string {
		if replaced, err := regions(); err == nil && !(&Listing{sections: replaced}).hasLine(row.Line-1) {
			return "stays in the state file as text"
		}
		return "LoopX's next write erases it from the state file; only the saved copy keeps it"
	}
	for _, row := range g.Listing.Rows {
		if awaited, is := strings.CutPrefix(row.Fields.Text("resume_when"), "todo_done:"); is && len(byID[awaited]) == 0 {
			g.addFinding(Finding{Code: CodeResumeUnknown, TodoID: row.TodoID, Line: row.Line, Detail: "it waits for a Todo that does not exist, and would wait forever"})
		}
		f, sameID := Finding{TodoID: row.TodoID, Line: row.Line}, byID[row.TodoID]
		_, known := row.RoleKnown()
		switch {
		case row.idReused:
			f.Code, f.Weight = CodeTodoIDTwice, Acceptable
			f.Detail = "a recurring Todo has one id in lines " + listLines(sameID) + "; its earlier, archived rows are not copied, and only the saved original keeps them"
		case len(sameID) > 1 && !sameID[0].idReused && !sameID[1].idReused: // at most one row keeps a reused id
			f.Code, f.Weight, f.Detail = CodeTodoIDTwice, Blocking, "the Todos in lines "+listLines(sameID)+" have the same id"
		case row.Derived:
			f.Code, f.Detail = CodeTodoIDMissing, "this Todo has no written id, and keeps the one that LoopX derives from its place and text"
		case row.TodoID == "":
			f.Code, f.Weight, f.Detail = CodeArchivedIdentity, Acceptable, "an archived row without an id is not copied, and "+describeFate(row)
		case !known && row.Fields["decision_outcome"] != nil:
			f.Code, f.Weight, f.Detail = CodeArchivedDecision, Acceptable, "this decision would not be copied, and what it revokes would be valid again"
		case !known:
			f.Code, f.Weight, f.Detail = CodeArchivedRole, Acceptable, "an archived row of unknown role is not copied, and "+describeFate(row)
		default:
			continue
		}
		if rows := waiting[row.TodoID]; f.Weight == Acceptable && rows != nil {
			f.Value = listRows(rows, func(r *Row) string { return r.TodoID })
			f.Detail += ". It is awaited by " + f.Value + ", which may no longer be ready after the move"
		}
		g.addFinding(f)
	}
}

// waitingRowsByAwaitedID returns the unfinished Todos whose resume condition names another Todo.
func (l *Listing) waitingRowsByAwaitedID() map[string][]*Row {
	waiting := map[string][]*Row{}
	for _, row := range l.Rows {
		if _, awaited, _ := strings.Cut(row.Fields.Text("resume_when"), ":"); awaited != "" && !row.Archived && row.Status != "done" {
			waiting[awaited] = append(waiting[awaited], row)
		}
	}
	return waiting
}

func listLines(rows []*Row) string {
	return listRows(rows, func(r *Row) string { return decimal(r.Line) })
}

// listRows names the first rows only, because the finding of each duplicate repeats the list.
func listRows(rows []*Row, name func(*Row) string) string {
	const limit = 10
	var names []string
	for _, row := range rows[:min(limit, len(rows))] {
		names = append(names, name(row))
	}
	if len(rows) > limit {
		names = append(names, decimal(len(rows)-limit)+" more")
	}
	return strings.Join(names, " and ")
}
