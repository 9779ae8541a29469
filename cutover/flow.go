package cutover

import (
	"context"
	"strconv"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/position"
	"github.com/loopx-project/loopx-migrate/side"
)

// Probes returns the test writer for a kind of store. The test writer attempts a write after the
// freeze, and must be refused.
type Probes func(arm authority.Kind) fence.Prober

// Flow runs commands on one Goal on behalf of one user. migrate.Open builds a Flow with safe
// defaults.
type Flow struct {
	Place     authority.Place
	Folder    *manifest.Folder
	Stores    side.Stores
	Probes    Probes           // nil means a simulated writer in this process
	Clock     func() time.Time // nil means time.Now
	Principal string           // operating-system user, or a database role; see manifest.Principal
	Actor     string           // free-text label that is recorded with Principal
	Watch     func(side.Progress)
	LockWait  time.Duration
	// Registration is the Goal's entry in the registry; empty without a registry.
	Registration fence.Registration
	// Server is the PostgreSQL URL that was given for this command, without a password.
	Server string
	Tenant string // the tenant that was given for this command
	// Program is this program's name and version. A rehearsal counts only if the same version made
	// it.
	Program string
	// LoopX is the LoopX installation that must be able to use the Goal; nil skips all checks of
	// LoopX.
	LoopX *loopx.Installation
}

// Result is the result of a command's preview or execution.
type Result struct {
	Command     string
	Status      string // preview, done, replayed, nothing_to_do
	OperationID string
	MigrationID string
	Phase       manifest.Phase
	Plan        *Plan
	PlanDigest  string
	Facts       map[string]string
	// Observed describes the Goal's current state when a stored outcome is replayed.
	Observed map[string]string
	Report   *Report // the result of a comparison, if one was made
	// Next lists the possible next commands, also after a refusal. Idle is set if the operator need not run
	// any of them.
	Next []Way
	Idle bool
	// Notes are shown to people with the result. They are not stored.
	Notes []Note
	// Agents says what agents can do after the command; empty if that was not checked.
	Agents position.Agents
	// LoopX says whether the installed LoopX can use the Goal; nil if that was not checked.
	LoopX *loopx.Report
	// Health is the Goal's health after an execution or a refusal. Effect is a clause that says
	// what a failed command has changed, if anything. [Flow.Conclude] sets both.
	Health *Health
	Effect string

	begunOperation string        // after a failure, the id of the operation if it had begun to make changes
	fittingLimit   time.Duration // after a failure, a stall limit with room for the move; zero if unknown
}

// Downtime is how long a finished move kept agents from writing; zero for any other result.
func (r Result) Downtime() time.Duration {
	ms, _ := strconv.Atoi(r.Facts["outage_ms"]) // absent unless the Goal moved
	return time.Duration(ms) * time.Millisecond
}

// Authority is the kind of store that holds the Goal after the command; empty if the result names
// none.
func (r Result) Authority() authority.Kind { return authority.Kind(r.Facts["authority"]) }

// Now returns the current time as the manifest stores it: in UTC, to the millisecond.
func (f *Flow) Now() time.Time { return f.clock()().UTC().Truncate(time.Millisecond) }

func (f *Flow) clock() func() time.Time {
	if f.Clock == nil {
		return time.Now
	}
	return f.Clock
}

// Goal returns the Goal's locations and stores, in the form that package side works with.
func (f *Flow) Goal() *side.Goal {
	return &side.Goal{
		Place:        f.Place,
		Folder:       f.Folder,
		Stores:       f.Stores,
		Registration: f.Registration,
		Server:       f.Server,
		Tenant:       f.Tenant,
		Clock:        f.clock(),
		Watch:        f.Watch,
	}
}

// Seen is the Goal's state at one moment: its manifest, its selector and fences, and which store
// they make the authority.
type Seen struct {
	Snapshot    manifest.Snapshot
	closedIDs   []string // ids of earlier migrations
	Observation fence.Observation
	Verdict     fence.Verdict
}

// Look reads the Goal's current state. It changes nothing.
func (f *Flow) Look(ctx context.Context) (Seen, error) {
	snap, err := f.Folder.Load()
	if err != nil {
		return Seen{}, err
	}
	closed, err := f.Folder.Closed()
	if err != nil {
		return Seen{}, err
	}
	o, err := f.Goal().Observe(ctx)
	return Seen{Snapshot: snap, closedIDs: closed, Observation: o, Verdict: o.Authority()}, err
}

// Authority identifies the store that takes writes, in the form that the manifest records.
func (seen Seen) Authority() manifest.Binding {
	live := manifest.Binding{Kind: seen.Verdict.Kind, Identity: seen.Verdict.Identity}
	if s := seen.Observation.Selector.Selection; s != nil {
		live.Tenant = s.TenantID
	}
	return live
}

// Recordless returns a refusal if the Goal is frozen and the manifest of the migration that froze it is
// missing. Without that manifest, the migration cannot be finished or undone safely. m is the Goal's current
// manifest, and may be nil.
func (f *Flow) Recordless(m *manifest.Manifest) error {
	v := fence.ReadSelector(f.Place)
	if v.State != fence.SelectorFrozen || m != nil && m.MigrationID == v.Frozen.MigrationID {
		return nil
	}
	return hold.Refuse(hold.KindUnproved, "record_missing",
		"the Goal is frozen by migration %s, whose manifest is missing from %s",
		v.Frozen.MigrationID, f.Place.Rel(f.Folder.Dir()))
}

// authorityTraits returns the traits of the store that is the authority.
func (f *Flow) authorityTraits(seen Seen) side.Traits {
	return f.Goal().Store(&manifest.Manifest{Source: seen.Authority()}, side.Source).Traits()
}

// InStore reports whether the authority is a journal or a database. It is false for Markdown files
// and when there is no authority.
func (f *Flow) InStore(seen Seen) bool {
	return !seen.Verdict.Blocked && !f.authorityTraits(seen).Files
}

// loadHead reads the head of a store that agents may be writing to.
func (f *Flow) loadHead(ctx context.Context, ref side.Ref) (authority.Head, error) {
	return side.Patiently(ctx, ref, func(ref side.Ref) (authority.Head, error) {
		return side.Ask(ctx, f.Stores, ref, side.History.Load)
	})
}
