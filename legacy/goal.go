package legacy

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
	"github.com/loopx-project/loopx-migrate/authority/head"
)

// Goal is what the legacy files of a Goal say, with everything that stands against
// carrying it over.
type Goal struct {
	Files    Files
	Document *Document
	// Listing is the reading Later; nil when the state file cannot be read.
	Listing  *Listing
	Leases   []Lease // by Todo id; files that are no lease are in Findings
	Findings []Finding
	Clock    time.Time // against which leases were judged

	unlisted []unlistedRow
}

// Inspect judges the files. It never fails: what cannot be read is a finding.
func Inspect(files Files, now time.Time) *Goal {
	g := &Goal{Files: files, Clock: now}
	g.inspectState()
	g.Leases, g.Findings = appendLeases(g.Findings, files)
	active, claimants := g.activeIDs(), g.claimants()
	for _, lease := range g.Leases {
		if f := activeLeaseFinding(lease, now); f != nil {
			g.Findings = append(g.Findings, *f)
			if claimant := claimants[lease.TodoID]; claimant != "" && claimant != lease.Owner() {
				g.addFinding(Finding{Code: CodeLeaseNotClaimant, File: lease.File, TodoID: lease.TodoID,
					Detail: "one agent claimed the Todo and another one holds its lease: the claim blocks what the holder does"})
			}
		}
		if g.Listing != nil && !active[lease.TodoID] {
			g.addFinding(Finding{Code: CodeLeaseOutside, File: lease.File, TodoID: lease.TodoID,
				Detail: "its Todo is archived or gone; the file stays where it is and keeps its epoch"})
		}
	}
	g.Findings = append(g.Findings, findOverlaps(g.Leases)...)
	for _, log := range files.EventLogs {
		if log.Size > 0 {
			g.addFinding(Finding{Code: CodeEventLog, Weight: Blocking, Key: log.Name,
				Detail: "a Todo event log overrides the Markdown; LoopX has retired it and refuses"})
		}
	}
	return g
}

// claimants are the agents that claimed Todos, by Todo id.
func (g *Goal) claimants() map[string]string {
	claimants := map[string]string{}
	if g.Listing == nil {
		return claimants
	}
	for _, row := range g.Listing.Rows {
		if claimant := row.Fields.Text("claimed_by"); claimant != "" {
			claimants[row.TodoID] = claimant
		}
	}
	return claimants
}

func appendLeases(findings []Finding, files Files) ([]Lease, []Finding) {
	leases, found := parseLeases(files.Goal, files.Leases)
	findings = append(findings, found...)
	for _, e := range files.LifecycleFences {
		if code, detail := checkLifecycleFence(e); code != "" {
			findings = append(findings, Finding{Code: code, Weight: Blocking, File: ".lifecycle-fences/" + e.Name, Detail: detail})
		}
	}
	return leases, findings
}

// judgeLifecycleFence: a receipt task_lease_fence_receipt_v0 that is not closed is a
// writer between its lease and its Todo.
func checkLifecycleFence(e LeaseEntry) (code, detail string) {
	if residueName().MatchString(e.Name) || lockName().MatchString(e.Name) {
		return "", ""
	}
	var receipt struct {
		State string `json:"state"`
	}
	switch err := json.Unmarshal(e.Bytes, &receipt); {
	case err != nil || receipt.State == "":
		return CodeLeaseFenceReadable, "a lifecycle fence that cannot be read"
	case receipt.State == "closed":
		return "", ""
	}
	return CodeLeaseFenceHeld, "a writer holds a lease for a change that is not finished: " + receipt.State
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

// Holds are the findings that stand against a migration, those that can be accepted
// by name among them.
func (g *Goal) Holds() []Finding {
	return slices.DeleteFunc(slices.Clone(g.Findings), func(f Finding) bool { return f.Weight == Note })
}

// Counts is how many Todos and leases there are.
type Counts struct {
	Active   map[Role]map[string]int // by role and status
	Archived map[string]int          // by status
	Outside  int                     // archived rows that no head can have, and rows with Todo ids outside the sections
	Leases   map[string]int          // by status
}

// Counts counts. Of a file that cannot be read there are none.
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

// isImportable reports whether a row can be in a head: an archived one needs an identity
// and a role.
func (r *Row) isImportable() bool {
	_, known := r.RoleKnown()
	return known && r.TodoID != ""
}

// HoldError refuses a projection of files that something blocks.
type HoldError struct{ Holds []Finding }

// Error names the first reason.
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

// Projection is the head that a store gets. Its Todos are every active one and every
// archived one that has an identity and a role, its leases those of active Todos, each
// list by id in code points; records are of [head.LegacyContract], leases verbatim. A blocking
// finding of any kind refuses it, with a *HoldError; acceptable ones are the caller's.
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
	return head.New(g.Files.Goal, g.Files.handoffMode(g.Document), cachedTodoRecords(g.Listing), canonical.List(leases...)), nil
}

// encodeTodos is the list of records that enter a head, by id.
func (l *Listing) encodeTodos() []byte {
	rows := l.importableRows()
	slices.SortFunc(rows, func(a, b *Row) int { return canonical.CompareKeys(a.TodoID, b.TodoID) })
	var todos [][]byte
	for _, row := range rows {
		todos = append(todos, row.Record())
	}
	return canonical.List(todos...)
}

// preventsHead reports whether the files give no head. An active lease holds a freeze, but a head can be read beside it.
// So does a merge conflict, with which earlier releases began migrations.
func (f Finding) preventsHead() bool {
	return f.Weight == Blocking && f.Code != CodeLeaseActive && f.Code != CodeLeaseExpiry && f.Code != CodeStateConflict
}

// Outside lists, one by one, the archived rows that no head has. Once the Goal is in a store,
// LoopX erases them from the state file, and only the files kept at the freeze have them.
func (g *Goal) Outside() []*Row {
	if g.Listing == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(g.Listing.Rows), (*Row).isImportable)
}
