package cutover

import (
	"context"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/format/fact"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/status/health"
	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/parity"
)

// Probes returns the test writer for a kind of store. The test writer attempts a write after the
// freeze, and must be refused.
type Probes func(arm authority.Kind) fence.Prober

// Flow is the engine. It runs commands on one Goal on behalf of one user. migrate.Open builds a Flow with safe
// defaults.
type Flow struct {
	Place     authority.Place // the Goal's id and its paths in the runtime root
	Folder    *manifest.Folder
	Stores    driver.Drivers
	Probes    Probes           // nil means a simulated writer in this process
	Clock     func() time.Time // nil means time.Now
	Principal string           // operating-system user, or a database role; see manifest.Principal
	Actor     string           // free-text label that is recorded with Principal
	Watch     func(progress.Report)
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

	// ProbesOfCopy returns the Probes for a rehearsal's copy, whose engine it is given; nil means the default.
	ProbesOfCopy func(*Flow) Probes

	skipsForecast bool // previews do not ask LoopX whether agents keep their turns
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
	Report   *parity.Report // the result of a comparison, if one was made
	// Next lists the possible next commands, also after a refusal. Idle is set if the operator need not run
	// any of them.
	Next []states.NextStep
	Idle bool
	// Notes are shown to people with the result. They are not stored.
	Notes []Note
	// Agents says what agents can do after the command; empty if that was not checked.
	Agents states.Agents
	// LoopX says whether the installed LoopX can use the Goal; nil if that was not checked.
	LoopX *loopx.Report
	// Health is the Goal's health after an execution or a refusal. Effect is a clause that says
	// what a failed command has changed, if anything. [Flow.Conclude] sets both.
	Health *health.Health
	Effect string

	begunOperation string        // after a failure, the id of the operation if it had begun to make changes
	fittingLimit   time.Duration // after a failure, a stall limit with room for the move; zero if unknown
}

func newResult(r request.Request, status string, facts map[string]string) Result {
	return Result{Command: r.Command, Status: status, OperationID: r.OperationID, Facts: facts}
}

// Downtime is how long a finished move kept agents from writing; zero for any other result.
func (r Result) Downtime() time.Duration {
	downtime, _ := fact.Downtime(r.Facts)
	return downtime
}

// Authority is the kind of store that holds the Goal after the command; empty if the result names
// none.
func (r Result) Authority() authority.Kind { return fact.Authority(r.Facts) }

// Now returns the current time as the manifest stores it: in UTC, to the millisecond.
func (f *Flow) Now() time.Time { return f.env().Now() }

// Goal returns the Goal's locations and stores, in the form that package storeops works with.
func (f *Flow) Goal() *storeops.Goal { return f.env().Goal() }

// ReadState reads the Goal's current state. It changes nothing.
func (f *Flow) ReadState(ctx context.Context) (observe.State, error) {
	return f.env().ReadAuthority(ctx)
}

// RequireManifest returns a refusal if the Goal is frozen and the manifest of the migration that froze it is
// missing. Without that manifest, the migration cannot be finished or undone safely. m is the Goal's current
// manifest, and may be nil.
func (f *Flow) RequireManifest(m *manifest.Manifest) error { return f.env().CheckFrozenHasManifest(m) }

// InStore reports whether the authority is a journal or a database. It is false for Markdown files
// and when there is no authority.
func (f *Flow) InStore(seen observe.State) bool { return f.env().InStore(seen) }

// env returns the Flow's current settings for the packages under internal/goal.
func (f *Flow) env() *observe.Env {
	return &observe.Env{
		Place:        f.Place,
		Folder:       f.Folder,
		Stores:       f.Stores,
		Registration: f.Registration,
		Server:       f.Server,
		Tenant:       f.Tenant,
		Clock:        f.Clock,
		Watch:        f.Watch,
		Principal:    f.Principal,
		Actor:        f.Actor,
		LockWait:     f.LockWait,
		LoopX:        f.LoopX,
	}
}
