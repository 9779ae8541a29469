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

// Probes makes the negative probe for an arm: a process that tries to write.
type Probes func(arm authority.Kind) fence.Prober

// Flow is a migration of one Goal, as one principal sees it. migrate.Open builds one with safe defaults.
type Flow struct {
	Place     authority.Place
	Folder    *manifest.Folder
	Stores    side.Stores
	Probes    Probes           // nil for a simulated writer in this process
	Clock     func() time.Time // nil for time.Now
	Principal string           // operating-system user, or a database role; see manifest.Principal
	Actor     string           // label beside it
	Watch     func(side.Progress)
	LockWait  time.Duration
	// Registration is what the registry says of the Goal; empty without a registry.
	Registration fence.Registration
	// Server is the URL of a database server as it was given now, without a password.
	Server string
	Tenant string // in that server, as it was given now
	// Program is this program and its version, which a rehearsal must have been made by.
	Program string
	// LoopX is the installation that has to work on the Goal; nil ignores any.
	LoopX *loopx.Installation
}

// Result is what a command answers.
type Result struct {
	Command     string
	Status      string // preview, done, replayed, nothing_to_do
	OperationID string
	MigrationID string
	Phase       manifest.Phase
	Plan        *Plan
	PlanDigest  string
	Facts       map[string]string
	// Observed is what a fresh look says, beside an outcome that was stored long ago.
	Observed map[string]string
	Report   *Report // of a comparison
	// Next are the ways on, also where the command was refused. Idle is set where nothing has to be done,
	// and they are there for whoever wants them.
	Next []Way
	Idle bool
	// Notes are shown to people beside the result. They are not stored.
	Notes []Note
	// Agents says what agents can do after the command; empty if that was not checked.
	Agents position.Agents
	// LoopX says whether the installed LoopX can use the Goal; nil if that was not asked.
	LoopX *loopx.Report
	// Health is the Goal's health after an execution or a refusal, and Effect says as a clause what a
	// command that failed has changed, if anything. [Flow.Conclude] sets both.
	Health *Health
	Effect string

	begunOperation string // the operation whose effects began, where the command failed
}

// Downtime is how long a finished move kept agents from writing; zero for any other result.
func (r Result) Downtime() time.Duration {
	ms, _ := strconv.Atoi(r.Facts["outage_ms"]) // absent unless the Goal moved
	return time.Duration(ms) * time.Millisecond
}

// Authority is the store that a finished move ended in; empty for a result that names none.
func (r Result) Authority() authority.Kind { return authority.Kind(r.Facts["authority"]) }

// Now is the time, as records hold it.
func (f *Flow) Now() time.Time { return f.clock()().UTC().Truncate(time.Millisecond) }

func (f *Flow) clock() func() time.Time {
	if f.Clock == nil {
		return time.Now
	}
	return f.Clock
}

// Goal is where everything of the Goal lies.
func (f *Flow) Goal() *side.Goal {
	return &side.Goal{Place: f.Place, Folder: f.Folder, Stores: f.Stores, Registration: f.Registration, Server: f.Server, Tenant: f.Tenant,
		Clock: f.clock(), Watch: f.Watch}
}

// Seen is a fresh look at record and Goal.
type Seen struct {
	Snapshot    manifest.Snapshot
	closedIDs   []string // ids of earlier migrations
	Observation fence.Observation
	Verdict     fence.Verdict
}

// Look reads the record and the Goal. It changes nothing.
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

// Authority is the store that takes writes, as a migration would bind it.
func (seen Seen) Authority() manifest.Binding {
	live := manifest.Binding{Kind: seen.Verdict.Kind, Identity: seen.Verdict.Identity}
	if s := seen.Observation.Selector.Selection; s != nil {
		live.Tenant = s.TenantID
	}
	return live
}

// Recordless is the refusal of every command on a Goal that is frozen by a migration of this
// tool whose record is not where it belongs: what was bound, and with it the way out,
// stands in the record alone. Nil where no such fence stands.
func (f *Flow) Recordless(m *manifest.Manifest) error {
	v := fence.ReadSelector(f.Place)
	if v.State != fence.SelectorFrozen || m != nil && m.MigrationID == v.Frozen.MigrationID {
		return nil
	}
	return hold.Refuse(hold.KindUnproved, "record_missing", "the manifest of migration %s, which froze the goal, is missing; "+
		"put it back into %s: until then nobody can write", v.Frozen.MigrationID, f.Place.Rel(f.Folder.Dir()))
}

// authorityTraits are those of the authority.
func (f *Flow) authorityTraits(seen Seen) side.Traits {
	return f.Goal().Store(&manifest.Manifest{Source: seen.Authority()}, side.Source).Traits()
}

// InStore reports whether a store is the authority, and not the files before any.
func (f *Flow) InStore(seen Seen) bool {
	return !seen.Verdict.Blocked && !f.authorityTraits(seen).Files
}

// loadHead reads the head of a store that agents may be writing to.
func (f *Flow) loadHead(ctx context.Context, ref side.Ref) (authority.Head, error) {
	return side.Patiently(ctx, ref, func(ref side.Ref) (authority.Head, error) { return side.Ask(ctx, f.Stores, ref, side.History.Load) })
}
