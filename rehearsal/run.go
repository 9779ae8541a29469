package rehearsal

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
	"github.com/loopx-project/loopx-migrate/internal/engine/assemble"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/evidence/findings"
	"github.com/loopx-project/loopx-migrate/internal/evidence/independent"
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
)

// Run migrates disposable copies of a Goal, gives each the same work, compares them and rolls them back. flow is the
// field Flow of a migrate.Goal, which is only read. The error is nil only if the rehearsal passed. For one that ran and
// did not pass, its reason is rehearsal_failed or rehearsal_incomplete, and the report is still returned and written.
func Run(ctx context.Context, flow *cutover.Flow, o Options) (Result, error) {
	if flow == nil {
		return Result{}, omittedError("Run", "the Flow of a Goal")
	}
	ctx = reason.WithOptionNames(ctx, reason.APINames)
	result, err := runAndJudge(ctx, *flow, o)
	if reason.Options(ctx) == reason.FlagNames { // the command line builds its next step from the error's own type
		return result, err
	}
	if refusal, is := errors.AsType[*failure.Refusal](err); is {
		return result, refusal
	}
	return result, err
}

func runAndJudge(ctx context.Context, source cutover.Flow, o Options) (Result, error) {
	source.LoopX = cmp.Or(source.LoopX, &loopx.Installation{Program: loopx.None}).In(source.Registration.Project)
	o.Server = pgurl.Conceal(o.Server)
	ctx = login.WithURLs(ctx, source.Server, append(storename.ListServers(o.Production), o.Server)...)

	result, err := setUpAndRun(ctx, &source, o)
	if errors.Is(err, context.Canceled) {
		err = &failure.Refusal{Kind: failure.KindInterrupted, Reason: "interrupted", Err: err,
			Sentence: "the rehearsal was stopped and gives no result; the source was only read, and the copies are gone unless they were to be kept"}
	}
	names := reason.Options(ctx)
	if _, isRefusal := errors.AsType[*failure.Refusal](err); !isRefusal && errors.Is(err, context.DeadlineExceeded) {
		expired := failure.AsRefusal(err)
		expired.Sentence = "the time limit set with " + names.Timeout + " was reached"
		err = expired
	}
	if err != nil {
		return Result{Copies: result.Copies}, failure.Ensure(err)
	}
	if o.Output != "" {
		if err := evidence.SaveResult(result.Report, o.Output, names.Output); err != nil {
			return result, failure.Ensure(err)
		}
	}
	if err := checkPassed(result.Report, names); err != nil || !o.Strict {
		return result, err
	}
	return result, findings.CheckNoGaps(result.Report, o.Server, names)
}

func setUpAndRun(ctx context.Context, source *cutover.Flow, o Options) (result Result, err error) {
	if err := checkCanStart(ctx, source, o); err != nil {
		return result, err
	}
	config, err := newSettings(ctx, source, o)
	if err != nil {
		return result, err
	}
	deviations, stop, err := setServer(ctx, source, &config, o.Server)
	if err != nil {
		return result, errors.Join(err, stop())
	}
	config.Flow = func(place authority.Place, registration fence.Registration) (*cutover.Flow, error) {
		flow := newFlowOfCopy(source, locate.Home{Place: place, Registration: registration}, config.Server)
		if source.ProbesOfCopy != nil {
			flow.Probes = source.ProbesOfCopy(flow)
		}
		return flow, nil
	}
	result.Report, result.Copies, err = runWithSettings(ctx, config)
	if err == nil {
		result.Report.NotChecked = append(result.Report.NotChecked, deviations.NotChecked...)
		result.Warning = deviations.Warning
	}
	return result, errors.Join(err, stop())
}

func checkCanStart(ctx context.Context, source *cutover.Flow, o Options) error {
	return cmp.Or(stores.CheckServerURL(o.Server), hiddenstore.Check(source.Goal()),
		evidence.CheckResultPath(o.Output, reason.Options(ctx).Output))
}

// newSettings returns settings that lack only Server and Flow. It starts and writes nothing.
func newSettings(ctx context.Context, source *cutover.Flow, o Options) (c settings, err error) {
	c = settings{
		ID:           fmt.Sprintf("reh-%016x", rand.Uint64()),
		Place:        source.Place,
		Registration: source.Registration,
		SourceServer: source.Server,
		Stores:       source.Stores,
		Clock:        source.Clock,
		Watch:        source.Watch,
		Witness:      independent.Readers{Stores: source.Stores},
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
	if c.LoopX, err = chooseLoopX(ctx, source); err != nil {
		return c, err
	}
	if o.Strict && c.LoopX == nil {
		return c, refuseWithoutLoopX(source, reason.Options(ctx))
	}
	if c.Arms, err = chooseArms(ctx, source, o.Arms); err != nil {
		return c, err
	}
	c.Guard, err = guardProduction(ctx, source, o.Production, o.Server)
	return c, err
}

// newFlowOfCopy returns the engine for a copy, which the system user owns. It knows the disposable server, which may
// be nil, and never the source's.
func newFlowOfCopy(source *cutover.Flow, home locate.Home, server *disposableServer) *cutover.Flow {
	o := assemble.Options{Actor: "rehearsal", LockTimeout: source.LockWait}
	if server != nil {
		o.Postgres = server.URL
		o.Tenant = server.Tenant
	}
	flow := assemble.Flow(home, o)
	flow.Stores = confineStores(hook.WithoutFallback(source.Stores), flow.Server)
	flow.Clock = source.Clock
	flow.LoopX = source.LoopX.ByTable() // the rehearsal has its own checks
	return flow
}

// checkPassed returns the refusal for a rehearsal that failed or is incomplete.
func checkPassed(report *evidence.Rehearsal, names reason.OptionNames) error {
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
