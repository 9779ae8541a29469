package markdown

import (
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
)

// Goal is the parsed content of a Goal's Markdown files, with the findings that may block its migration.
type Goal struct {
	Files    Files
	Document *Document
	// Listing has the Todos as the Later grammar reads them; nil if the state file cannot be parsed.
	Listing  *Listing
	Leases   []Lease // sorted by Todo id; other files of the lease folder are in Findings
	Findings []Finding
	Clock    time.Time // the time against which lease expiry was checked

	unlisted []unlistedRow
}

// Inspect parses and checks the files. It never fails: anything unreadable becomes a finding.
func Inspect(files Files, now time.Time) *Goal {
	g := &Goal{Files: files, Clock: now}
	g.inspectStateFile()
	g.inspectLeases()
	for _, log := range files.EventLogs {
		if log.Size > 0 {
			g.addFinding(Finding{Code: CodeEventLog, Weight: Blocking, Key: log.Name,
				Detail: "a Todo event log overrides the Markdown; LoopX has retired it and refuses"})
		}
	}
	return g
}

// claimants maps each claimed Todo's id to the agent that claimed it.
func (g *Goal) claimants() map[string]string {
	claimants := map[string]string{}
	if g.Listing == nil {
		return claimants
	}
	for _, row := range g.Listing.Rows {
		if claimant := row.Fields.Text("claimed_by"); claimant != "" && !row.Archived {
			claimants[row.TodoID] = claimant
		}
	}
	return claimants
}

// inspectLeases checks the lease folder. LoopX's lifecycle receipts there are not read: a refused command leaves one
// open, and a writer that is inside a change holds the locks that a freeze waits for.
func (g *Goal) inspectLeases() {
	var unparsed []Finding
	g.Leases, unparsed = parseLeases(g.Files.Goal, g.Files.Leases)
	active, claimants := g.activeIDs(), g.claimants()
	moves := func(todoID string) bool { return g.Listing == nil || active[todoID] }
	for _, f := range unparsed {
		if f.Weight == Blocking && !moves(strings.TrimSuffix(f.File, ".json")) {
			f.Weight, f.Detail = Acceptable, f.Detail+"; no active Todo has this name, so the file stays behind"
		}
		g.addFinding(f)
	}
	for _, lease := range g.Leases {
		if !moves(lease.TodoID) {
			g.addFinding(Finding{Code: CodeLeaseOutside, File: lease.File, TodoID: lease.TodoID,
				Detail: "its Todo is archived or gone; the file stays where it is and keeps its epoch"})
		} else if f := activeLeaseFinding(lease, g.Clock); f != nil {
			g.addFinding(*f)
			if claimant := claimants[lease.TodoID]; claimant != "" && claimant != lease.Owner() {
				g.addFinding(Finding{Code: CodeLeaseNotClaimant, File: lease.File, TodoID: lease.TodoID,
					Detail: "one agent claimed the Todo and another one holds its lease: the claim blocks what the holder does"})
			}
		}
	}
}

func (g *Goal) addFinding(f Finding) { g.Findings = append(g.Findings, f) }

func (g *Goal) activeIDs() map[string]bool {
	ids := map[string]bool{}
	if g.Listing == nil {
		return ids
	}
	for _, row := range g.Listing.Rows {
		if !row.Archived {
			ids[row.TodoID] = true
		}
	}
	return ids
}

// Holds returns the findings that block a migration, including those that can be accepted.
func (g *Goal) Holds() []Finding {
	return slices.DeleteFunc(slices.Clone(g.Findings), func(f Finding) bool { return f.Weight == Note })
}

// Counts gives the numbers of Todos and leases.
type Counts struct {
	Active   map[Role]map[string]int // by role and status
	Archived map[string]int          // by status
	Outside  int                     // rows that are not imported: archived without a role or an id of their own, or outside the sections
	Leases   map[string]int          // by status
}

// Counts counts the Todos and leases. A state file that cannot be parsed has no Todos.
func (g *Goal) Counts() Counts {
	c := Counts{Active: map[Role]map[string]int{RoleUser: {}, RoleAgent: {}}, Archived: map[string]int{}, Leases: map[string]int{}, Outside: len(g.unlisted)}
	for _, lease := range g.Leases {
		c.Leases[lease.Status()]++
	}
	if g.Listing == nil {
		return c
	}
	for _, row := range g.Listing.Rows {
		switch {
		case !row.Archived:
			c.Active[row.Role][row.Status]++
		case row.isImportable():
			c.Archived[row.Status]++
		default:
			c.Archived[row.Status]++
			c.Outside++
		}
	}
	return c
}

// isImportable reports whether a row can be in a head. An archived row may lack a role, or an id of its own.
func (r *Row) isImportable() bool {
	_, known := r.RoleKnown()
	return known && r.TodoID != "" && !r.idReused
}

// HoldError is returned when blocking findings prevent a conversion between Markdown files and a head.
type HoldError struct{ Holds []Finding }

// Error names the first finding.
func (e *HoldError) Error() string {
	f := e.Holds[0]
	text := "Markdown files cannot be carried over: " + f.Code
	if f.TodoID != "" {
		text += " " + f.TodoID
	}
	if f.Line > 0 {
		text += " line " + decimal(f.Line)
	}
	if more := len(e.Holds) - 1; more > 0 {
		text += " and " + decimal(more) + " more"
	}
	return text
}

// Projection returns the head that a store imports. It has every active Todo, every archived one with its
// own id and a role, and the leases of the active Todos. Each list is sorted by id, in code point order.
// Records follow [head.LegacyContract], and leases are unchanged.
//
// A blocking finding gives a *HoldError, unless it is an active lease or a merge conflict. Those, and the
// acceptable findings, are left to the caller.
func (g *Goal) Projection() (authority.Canonical, error) {
	blocking := slices.DeleteFunc(g.Holds(), func(f Finding) bool { return !f.preventsHead() })
	if len(blocking) > 0 {
		return nil, &HoldError{Holds: blocking}
	}
	var leases [][]byte
	active := g.activeIDs()
	for _, lease := range g.Leases {
		if active[lease.TodoID] {
			leases = append(leases, lease.Record)
		}
	}
	return head.New(g.Files.Goal, g.Files.handoffMode(g.Document), g.Document.encodeTodos(g.Listing), canonical.List(leases...)), nil
}

// encodeTodos returns the JSON list of the importable rows' records, sorted by id.
func (l *Listing) encodeTodos() []byte {
	rows := l.importableRows()
	slices.SortFunc(rows, func(a, b *Row) int { return canonical.CompareKeys(a.TodoID, b.TodoID) })
	var todos [][]byte
	for _, row := range rows {
		todos = append(todos, row.Record())
	}
	return canonical.List(todos...)
}

// preventsHead reports whether the finding makes it impossible to build a head. An active lease blocks a
// freeze, but not the building of a head. The same goes for a merge conflict, because earlier releases
// began migrations despite one.
func (f Finding) preventsHead() bool {
	return f.Weight == Blocking && f.Code != CodeLeaseActive && f.Code != CodeLeaseExpiry && f.Code != CodeStateConflict
}

// Outside lists the archived rows that cannot be imported. Once the Goal is in a store, LoopX erases them
// from the state file, and they survive only in the copy saved at the freeze.
func (g *Goal) Outside() []*Row {
	if g.Listing == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(g.Listing.Rows), (*Row).isImportable)
}
