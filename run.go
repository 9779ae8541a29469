package migrate

import (
	"cmp"
	"context"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/adopt"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/engine/follow"
	"github.com/loopx-project/loopx-migrate/internal/engine/transfer"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/hiddenstore"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/loopx/sharedgoal"
	"github.com/loopx-project/loopx-migrate/internal/status/preflight"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/status/servertarget"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/store/login"
)

// Plan is the preview of a request. Its main fields:
//
//	MigrationID  string  the migration that it starts or continues
//	Holds        []Hold  the conditions found, as in Error
//	Notes        []Note  remarks and warnings, for people
type Plan struct {
	cutover.Plan // PlanDetails

	execute Request // has the plan's digest; zero if the preview was refused
}

// Result is the outcome of a command. Its main fields and methods:
//
//	Status     string                 "done", or "replayed" for a plan that had been executed before
//	Phase      manifest.Phase         the migration's phase, such as "promoted" or "rolled_back"
//	Authority  func() authority.Kind  the store that a move ended in
//	Downtime   func() time.Duration   how long it kept agents from writing
//	Health     *Health                whether agents can work now, as in Status; also set with an error
//	Effect     string                 after an error, what the command has changed; empty for nothing
//	Next       []NextStep             after an error, the requests that recover from it, as in Status
type Result = cutover.Result

// Preview verifies the Goal and returns what the request would do. It changes nothing.
// If holds block the request, it returns the plan together with an [*Error] that lists them.
func (g *Goal) Preview(ctx context.Context, r Request) (Plan, error) {
	r.Execute, r.PlanDigest, r.Through = false, "", 0
	result, err := g.Run(ctx, r)
	if result.Plan == nil {
		return Plan{}, err
	}
	plan := Plan{Plan: *result.Plan}
	plan.Notes = slices.Concat(plan.Notes, result.Notes)
	if err == nil && len(result.Next) > 0 {
		plan.execute = result.Next[0].Do
	}
	return plan, err
}

// Execute carries out a plan. Commits made since the preview are included; if anything else has
// changed, it fails with plan_changed before any effect. Executing a plan again finishes an
// interrupted run or returns the stored outcome. Cancelling ctx stops it at a safe point.
func (g *Goal) Execute(ctx context.Context, plan Plan) (Result, error) {
	if !plan.execute.Execute {
		return Result{}, failure.Refuse(failure.KindUsage, "plan_required", "Execute needs a plan that Preview returned without an error")
	}
	return g.Run(ctx, plan.execute)
}

// Run previews a request, or executes it if it has Execute set. It is for callers that preview
// and execute in different processes: the request to execute is Next[0].Do of the preview.
func (g *Goal) Run(ctx context.Context, r Request) (Result, error) {
	r, err := g.completeRequest(r)
	if err != nil {
		return Result{}, failure.Ensure(err)
	}
	ctx = login.WithURLs(ctx, g.Flow.Server, r.To.Server)
	if g.guess != nil && preflight.RuleOf(r).Goal == preflight.Refuse {
		return Result{}, g.guess
	}
	if err := checkForHiddenStore(g.Flow, r); err != nil {
		return Result{}, err
	}
	flow, release := g.flowWithConnectionPool()
	defer release()
	if r.Command == Prune || r.Command == Export && !r.HandOver {
		ctx = reconcile.WithBriefWaits(ctx)
	}
	previewsTarget := !r.Execute && r.Command != request.CommandAdopt // adopt --to names where the Goal already is
	if previewsTarget {
		if err := servertarget.Check(ctx, *flow.Goal(), r.To.Server, r.To.Tenant); err != nil {
			return refuseTargetServer(ctx, flow, r, err)
		}
	}
	flow.Server = cmp.Or(r.To.Server, flow.Server)
	var warnings []string
	if r.Command == Cutover || r.Command == Rollback {
		warnings = sharedgoal.Check(ctx, flow.Goal()).Warnings() // while the Goal is still in PostgreSQL
	}
	result, err := g.dispatchRequest(ctx, flow, r)
	if previewsTarget {
		flow.Server = g.Flow.Server // the Goal's health does not depend on a target that was only previewed
	}
	flow.Stores = stores.Memoized(flow.Stores)
	result, err = flow.Conclude(ctx, r, result, err)
	if r.Command == Restore && err != nil {
		result = transfer.AfterRefusal(flow, result)
	}
	for _, text := range warnings {
		result.Notes = append(result.Notes, cutover.Note{Label: "Warning", Text: text})
	}
	if destinationKind(result) == PostgreSQL && !transfer.CaughtUpServer(result) {
		for _, note := range sharedgoal.Consequences() {
			result.Notes = append(result.Notes, cutover.Note(note))
		}
	}
	return result, failure.Ensure(err)
}

// checkForHiddenStore refuses a request if the registry leads away from the Goal's store. Markdown files that may be
// live still get their backup, and an outdated copy does not prevent a restore.
func checkForHiddenStore(flow *cutover.Flow, r Request) error {
	hidden := hiddenstore.Find(flow.Stores, flow.Place, flow.Registration)
	switch {
	case hidden == nil,
		r.Command == Export && !r.HandOver && hidden.MayBeUnused(),
		r.Command == Restore && hidden.Outdated != "":
		return nil
	}
	return hidden.Refusal()
}

// refuseTargetServer ends the preview of a move from PostgreSQL to a target that is not known to be the same store. It
// reports the Goal's health in its own database, unless that does not let this command in.
func refuseTargetServer(ctx context.Context, flow *cutover.Flow, r Request, err error) (Result, error) {
	toSQLite := states.NextStep{
		Do: Request{Command: Cutover, To: Target{Kind: SQLite}, MaxStall: r.MaxStall}, Ends: SQLite,
	}
	toSQLite.Need = failure.AsRefusal(err).Remedy
	if servertarget.Check(ctx, *flow.Goal(), flow.Server, "") != nil {
		flow.Server = ""
		toSQLite.Need += "; put the URL of the Goal's present database back into LOOPX_MIGRATE_POSTGRES or --postgres"
	}
	var result Result
	if failure.AsRefusal(err).Reason == servertarget.ReasonOtherStore {
		result.Next = []states.NextStep{toSQLite}
	}
	if seen, unread := flow.ReadState(ctx); unread == nil && seen.Observation.SelectedErr == nil {
		result, err = flow.Conclude(ctx, r, result, err)
	}
	return result, failure.Ensure(err)
}

// flowWithConnectionPool returns a copy of the flow for one command, with a connection pool that release closes.
func (g *Goal) flowWithConnectionPool() (_ *cutover.Flow, release func()) {
	flow := *g.Flow
	if g.OnProgress != nil {
		flow.Watch = g.OnProgress
	}
	opener, is := flow.Stores.(stores.Opener)
	if !is {
		return &flow, func() {}
	}
	pooled := opener.Pooled()
	flow.Stores = gateway.Linked(pooled, flow.Place)
	return &flow, pooled.Close
}

// destinationKind returns the kind of store in which a previewed or finished move ends.
func destinationKind(result Result) authority.Kind {
	switch {
	case result.Plan == nil:
		return result.Authority()
	case result.Command == Rollback:
		return result.Plan.Source.Kind
	case slices.Contains([]string{Cutover, Freeze, Promote}, result.Command):
		return result.Plan.Target.Kind
	}
	return ""
}

func (g *Goal) dispatchRequest(ctx context.Context, flow *cutover.Flow, r Request) (Result, error) {
	if isTransferRequest(flow, r) {
		return g.runTransfer(ctx, flow, r)
	}
	switch r.Command {
	case Resume:
		return flow.Resume(ctx, r)
	case request.CommandAdopt:
		return adopt.Run(ctx, flow, r)
	case Prune:
		return runPrune(ctx, flow, r)
	case request.CommandGrant, request.CommandRevoke:
		return flow.ChangeGrants(ctx, r)
	case request.CommandUpgradeHead, request.CommandRebind:
		return flow.ChangeHead(ctx, r)
	case cutover.CommandProject:
		return flow.Project(ctx, r)
	}
	if r.Command == Rollback {
		if lost, err := isRollbackFromLostServer(ctx, flow, r); err != nil {
			return Result{}, err
		} else if lost {
			return adopt.Run(ctx, flow, r)
		}
	}
	if err := cutover.AwaitQuiet(ctx, flow, r, orNoOp(g.OnWait)); err != nil {
		return Result{}, err
	}
	if r.Follow {
		return follow.Import(ctx, flow, r, orNoOp(g.OnFollow))
	}
	return flow.Run(ctx, r)
}

func isRollbackFromLostServer(ctx context.Context, flow *cutover.Flow, r Request) (bool, error) {
	snap, _ := flow.Folder.Load() // the rollback reports an unreadable manifest
	lost, err := reconcile.FindLostServer(ctx, flow.Goal(), snap.Manifest, r.Accept)
	return lost != nil, err
}

func orNoOp[T any](callback func(T)) func(T) {
	if callback == nil {
		return func(T) {}
	}
	return callback
}
