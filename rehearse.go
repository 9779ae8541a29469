package migrate

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/evidence/findings"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/hiddenstore"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/hook"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/store/login"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/store/sqlitestore"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/rehearsal"
)

// RehearsalOptions say what [Goal.Rehearse] tries. All are optional, and have the defaults of the rehearse command.
type RehearsalOptions struct {
	// Arms are the kinds of store to move copies to. The default is [File] and [SQLite], as far as the installed
	// LoopX can open them. A Goal in PostgreSQL gets a SQLite arm if no other kind is named.
	Arms []authority.Kind
	// Output is the file to write the result to, for Request.Demand.File. It must not exist yet.
	Output string
	// Server is the URL of a disposable database for the PostgreSQL arm, with this program's schema. Without it, a
	// private server is started, in the format of the database in Options.Postgres, or else in v1.
	Server string
	// Production lists further paths and store URLs that no copy may use. The Goal's files, Options.Postgres and the
	// server that the Goal remembers are always protected.
	Production []string
	// Workload builds the operations that run on every arm. The default is the built-in workload.
	Workload rehearsal.Source
	// MaxStall is the limit on the downtime of each promotion. The default is one minute. With a negative value,
	// each preview chooses a limit, as that of a cutover does.
	MaxStall time.Duration
	// WorkDir is the folder in which the copies are made; the default is the system's folder for temporary files.
	// With Keep, they are not removed afterwards.
	WorkDir string
	Keep    bool
	// Strict sends LoopX all the requests that it must refuse, instead of the most important ones. The
	// rehearsal is then incomplete unless LoopX's store code and commands were checked. If it is known beforehand
	// that they cannot be, there is no report.
	Strict bool
	// NoKV is the workbench for an arm of authority.KindNoKV, which requires it.
	NoKV *rehearsal.Workbench
	// Probes, if set, returns the test writers for the fence of a copy, whose engine it is given. The default is a
	// simulated writer in this process.
	Probes func(*cutover.Flow) cutover.Probes
}

// RehearsalResult is the outcome of [Goal.Rehearse].
type RehearsalResult struct {
	// Report has every check and difference. It is nil if the rehearsal was refused or interrupted.
	Report *evidence.Rehearsal
	// Copies is the folder of the copies, if they were kept.
	Copies string
	// Warning says why the private server's data was not beside the copies. It is empty if it was.
	Warning string
}

// Rehearse migrates disposable copies of the Goal, gives each the same work, compares them and rolls them back. The
// Goal itself is only read. The error is nil only if the rehearsal passed. For one that ran and did not pass, its
// reason is rehearsal_failed or rehearsal_incomplete, and the report is still returned and written.
func (g *Goal) Rehearse(ctx context.Context, o RehearsalOptions) (RehearsalResult, error) {
	ctx = reason.WithOptionNames(ctx, reason.APINames)
	result, err := g.rehearse(ctx, o)
	if reason.Options(ctx) == reason.FlagNames { // the command line builds its next step from the error's own type
		return result, err
	}
	if refusal, is := errors.AsType[*Error](err); is {
		return result, refusal
	}
	return result, err
}

func (g *Goal) rehearse(ctx context.Context, o RehearsalOptions) (RehearsalResult, error) {
	source := *g.Flow
	if g.OnProgress != nil {
		source.Watch = g.OnProgress
	}
	// Unlike other commands it uses no gateway, which would take the copies for the Goal that it serves.
	if opener, is := source.Stores.(stores.Opener); is {
		pooled := opener.Pooled()
		defer pooled.Close()
		source.Stores = pooled
	}
	g.allowHookLogin(&source)
	source.LoopX = cmp.Or(source.LoopX, &loopx.Installation{Program: loopx.None}).In(source.Registration.Project)
	o.Server = pgurl.Conceal(o.Server)
	ctx = login.WithURLs(ctx, source.Server, append(storename.ListServers(o.Production), o.Server)...)

	result, err := runRehearsal(ctx, &source, o)
	if errors.Is(err, context.Canceled) {
		err = &Error{Kind: failure.KindInterrupted, Reason: "interrupted", Err: err,
			Sentence: "the rehearsal was stopped and gives no result; the source was only read, and the copies are gone unless they were to be kept"}
	}
	names := reason.Options(ctx)
	if _, isRefusal := errors.AsType[*Error](err); !isRefusal && errors.Is(err, context.DeadlineExceeded) {
		expired := failure.AsRefusal(err)
		expired.Sentence = "the time limit set with " + names.Timeout + " was reached"
		err = expired
	}
	if err != nil {
		return RehearsalResult{Copies: result.Copies}, asAPIError(err)
	}
	if o.Output != "" {
		if err := evidence.SaveResult(result.Report, o.Output, names.Output); err != nil {
			return result, asAPIError(err)
		}
	}
	if err := checkRehearsalPassed(result.Report, names); err != nil || !o.Strict {
		return result, err
	}
	return result, findings.CheckNoGaps(result.Report, o.Server, names)
}

func runRehearsal(ctx context.Context, source *cutover.Flow, o RehearsalOptions) (result RehearsalResult, err error) {
	if err := checkRehearsalCanStart(ctx, source, o); err != nil {
		return result, err
	}
	config, err := newRehearsalConfig(ctx, source, o)
	if err != nil {
		return result, err
	}
	deviations, stop, err := rehearsal.SetServer(ctx, source, &config, o.Server)
	if err != nil {
		return result, errors.Join(err, stop())
	}
	config.Flow = func(place authority.Place, registration fence.Registration) (*cutover.Flow, error) {
		flow := newFlowOfCopy(source, locate.Home{Place: place, Registration: registration}, config.Server)
		if o.Probes != nil {
			flow.Probes = o.Probes(flow)
		}
		return flow, nil
	}
	result.Report, result.Copies, err = rehearsal.Run(ctx, config)
	if err == nil {
		result.Report.NotChecked = append(result.Report.NotChecked, deviations.NotChecked...)
		result.Warning = deviations.Warning
	}
	return result, errors.Join(err, stop())
}

func checkRehearsalCanStart(ctx context.Context, source *cutover.Flow, o RehearsalOptions) error {
	return cmp.Or(checkServer(o.Server), hiddenstore.Check(source.Goal()),
		evidence.CheckResultPath(o.Output, reason.Options(ctx).Output))
}

// newRehearsalConfig returns a Config that lacks only Server and Flow. It starts and writes nothing.
func newRehearsalConfig(ctx context.Context, source *cutover.Flow, o RehearsalOptions) (c rehearsal.Config, err error) {
	c = rehearsal.Config{
		ID:           fmt.Sprintf("reh-%016x", rand.Uint64()),
		Place:        source.Place,
		Registration: source.Registration,
		SourceServer: source.Server,
		Stores:       source.Stores,
		Clock:        source.Clock,
		Watch:        source.Watch,
		Witness:      rehearsal.Readers{Stores: source.Stores, History: stores.Opener{}.Witness},
		Database:     func(url string) (*sql.DB, error) { return pgstore.Server{DSN: url}.Database() },
		Environment:  evidence.CurrentEnvironment(),
		NoKV:         o.NoKV,
		Workload:     o.Workload,
		MaxStall:     max(0, cmp.Or(o.MaxStall, time.Minute)),
		Parent:       o.WorkDir,
		Strict:       o.Strict,
		Keep:         o.Keep,
		Output:       o.Output,
	}
	c.Environment.SQLite = sqlitestore.Version().Version
	if c.LoopX, err = rehearsal.ChooseLoopX(ctx, source); err != nil {
		return c, err
	}
	if o.Strict && c.LoopX == nil {
		return c, rehearsal.RefuseWithoutLoopX(source, reason.Options(ctx))
	}
	if c.Arms, err = rehearsal.ChooseArms(ctx, source, o.Arms); err != nil {
		return c, err
	}
	c.Guard, err = rehearsal.NewGuard(ctx, source, o.Production, o.Server)
	return c, err
}

// newFlowOfCopy returns the engine for a copy, which the system user owns. It knows the disposable server, which may
// be nil, and never the source's.
func newFlowOfCopy(source *cutover.Flow, home locate.Home, server *rehearsal.Server) *cutover.Flow {
	o := Options{Actor: "rehearsal", LockTimeout: source.LockWait}
	if server != nil {
		o.Postgres = server.URL
		o.Tenant = server.Tenant
	}
	flow := newGoal(home, o).Flow
	flow.Stores = rehearsal.ConfineStores(hook.WithoutFallback(source.Stores), flow.Server)
	flow.Clock = source.Clock
	flow.LoopX = source.LoopX.ByTable() // the rehearsal has its own checks
	return flow
}

// checkRehearsalPassed returns the refusal for a rehearsal that failed or is incomplete.
func checkRehearsalPassed(report *evidence.Rehearsal, names reason.OptionNames) error {
	if report.Result == evidence.Passed {
		return nil
	}
	if report.Result != evidence.Incomplete {
		return failure.Refuse(failure.KindDiffers, "rehearsal_failed", "%s", findings.Summary(report)).
			WithRemedy(findings.ChooseRemedy(report, names))
	}
	cause := findings.WhyIncomplete(report)
	refusal := failure.Refuse(failure.KindRefused, "rehearsal_incomplete", "nothing differs, but %s", cause)
	if len(report.Holds) > 0 {
		refusal.Holds = report.Holds
		refusal.Sentence = "it was stopped by the hold " + report.Holds[0].Code
	}
	return refusal
}
