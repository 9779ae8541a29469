package rehearsal

import (
	"context"
	"errors"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/evidence/findings"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/storecheck"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/parity"
)

// Names of the checks of LoopX's store code.
const (
	checkStoreReads   = findings.StoreChecks + "reads"
	checkStoreWrites  = findings.StoreChecks + "writes"
	checkStoreRetries = findings.StoreChecks + "retries"
	checkStoreSchema  = findings.StoreChecks + "schema"
)

// byGateway marks a check that ran on the gateway instead of LoopX's PostgreSQL adapter.
const byGateway = "gateway"

// checkLoopXStoreCode runs LoopX's store code on every arm. After a wrong answer LoopX's commands are skipped,
// because they all use that code and would only repeat the error.
func (r *run) checkLoopXStoreCode(ctx context.Context) error {
	if r.LoopX == nil {
		return nil
	}
	before := len(r.report.Verdicts)
	arms := slices.DeleteFunc(r.healthyArms(), func(a *arm) bool { return a.role == copyOnly })
	err := r.runInParallel("loopx_store", arms, func(r *run, a *arm) error {
		return r.runPhase(ctx, a, "loopx_store", func() error {
			return explainLoopXError(ctx, r.checkLoopXStoreCodeOnArm(ctx, a))
		})
	})
	r.compareRetries()
	if r.runCommands = findings.First(r.report.Verdicts[before:]) == nil; !r.runCommands {
		r.noteUnchecked("LoopX's remaining commands", "they go through the store code that gave a wrong answer")
	}
	return err
}

// checkLoopXStoreCodeOnArm has LoopX's store code read a copy of the arm from after the workload, and write the
// workload to a copy from before it.
func (r *run) checkLoopXStoreCodeOnArm(ctx context.Context, a *arm) (err error) {
	if !r.loopxCanRead(ctx, a.kind, a.name) {
		return nil
	}
	prepare := func(t *trial) error { return t.addWorkSamples(ctx) }
	a.afterWorkload, err = r.newTrial(ctx, a.goalCopy, a.kind, a.name, a.name, prepare)
	if err != nil || a.kind == authority.KindLegacy {
		return err
	}
	var runner storecheck.Runner
	defer runner.Close()
	if a.kind == authority.KindPostgreSQL {
		if differs, err := r.checkLoopXSchema(ctx, &runner, a); differs || err != nil {
			return err
		}
	}
	readCopy := func(store storecheck.Store) (storecheck.Result, error) {
		return runner.Read(ctx, a.afterWorkload.storeSession(store), store)
	}
	read, err := r.runStoreCheck(checkStoreReads, a.afterWorkload, readCopy)
	if err != nil || a.beforeWorkload == nil {
		return err
	}
	if read.Difference != nil {
		r.noteUnchecked("LoopX's store code on arm "+a.name+": commits", "it cannot read them back")
		return nil
	}
	workload := storecheck.Workload{
		Cyclic: r.workload.Origin == builtInOrigin,
		Read: func(ctx context.Context, use func(storecheck.View) error) error {
			return r.withView(ctx, r.storeRef(a.goalCopy, a.kind, driver.AccessReadOnly), use)
		},
	}
	writeWorkload := func(store storecheck.Store) (storecheck.Result, error) {
		return runner.Write(ctx, a.beforeWorkload.storeSession(store), store, workload)
	}
	written, err := r.runStoreCheck(checkStoreWrites, a.beforeWorkload, writeWorkload)
	if written.Difference == nil {
		a.retryAnswer = written.Retry
	}
	return err
}

// runStoreCheck runs a check on a copy and reports its result. If LoopX's PostgreSQL adapter cannot run,
// the gateway is checked instead.
func (r *run) runStoreCheck(
	name string,
	t *trial,
	check func(storecheck.Store) (storecheck.Result, error),
) (result storecheck.Result, err error) {
	whole := r.describeUncheckedStoreCode(t.kind, "")
	by := byLoopX
	store := t.describeStore()
	if why := t.storeCodeProblem(); why != "" {
		err = &storecheck.UnavailableError{Why: why}
	} else {
		result, err = r.withDatabase(store, check)
	}
	if unavailable, is := errors.AsType[*storecheck.UnavailableError](err); is && t.kind == authority.KindPostgreSQL {
		why := r.shareableMessage(unavailable.Why, "it cannot be loaded")
		r.addUnchecked(r.describeUncheckedStoreCode(t.kind, why+"; the gateway was checked in its place"))
		whole.What = "the gateway on arm " + t.arm
		whole.Required = true
		by = byGateway
		store.GatewayRoot = t.at.place.Root()
		result, err = check(store)
	}
	if unavailable, is := errors.AsType[*storecheck.UnavailableError](err); is {
		whole.Why = r.shareableMessage(unavailable.Why, "it cannot be loaded")
		r.addUnchecked(whole)
		return storecheck.Result{}, nil
	}
	if err != nil {
		return result, err
	}
	r.addStoreVerdict(name, by, t.arm, result)
	for _, s := range result.Skipped {
		part := whole
		part.What += ": " + s.What
		part.Why = s.Why
		part.Required = s.IsRequired
		r.addUnchecked(part)
	}
	return result, nil
}

func (r *run) addStoreVerdict(name, by, arm string, result storecheck.Result) {
	v := newVerdict(name, arm)
	v.By = by
	v.Compared = result.Compared
	v.Diff = result.Diff
	v.Notes = []string{"ran " + result.Code}
	if by == byLoopX {
		v.Notes[0] += " of LoopX " + r.report.Environment.LoopX
		for _, weakness := range result.Weaknesses {
			v.Notes = append(v.Notes, findings.KnownWeakness+weakness)
		}
	}
	if result.Difference != nil {
		v.addArmDifference(*result.Difference)
	}
	r.report.Verdicts = append(r.report.Verdicts, v.CheckVerdict)
}

// storeSession returns the session for a check. Only the gateway's has the hook, which would replace LoopX's adapter.
func (t *trial) storeSession(store storecheck.Store) *loopx.Session {
	if store.GatewayRoot != "" {
		return t.Session
	}
	return t.run.sessions.local
}

// storeCodeProblem says why LoopX's store code must not run on a copy, or "" if it may.
func (t *trial) storeCodeProblem() string {
	if why := t.run.whyStoreCodeCannotRun(t.kind); why != "" || t.kind != authority.KindFile {
		return why
	}
	size := storeSizeFunc(t.run.storeRef(t.at, t.kind, driver.AccessReadOnly))
	if bytes, err := size(); err == nil && bytes > t.run.Stores.JournalLimit() {
		return "the journal is longer than LoopX can read"
	}
	return ""
}

// whyStoreCodeCannotRun returns what keeps LoopX's code for a kind of store from running on any copy, or "".
func (r *run) whyStoreCodeCannotRun(kind authority.Kind) string {
	switch problem := r.program.Release.Problem(loopx.Layout{Kind: kind}); {
	case problem != nil:
		return problem.Detail
	case kind == authority.KindPostgreSQL && r.Database == nil:
		return "the caller gave no connection for its statements"
	case kind == authority.KindPostgreSQL && r.sessions.local.Account() != nil:
		return "LoopX runs as another user, whose statements must not run with this user's rights in the server"
	}
	return ""
}

// withDatabase runs a check with the connections that LoopX's PostgreSQL adapter needs, if the store is of that kind.
func (r *run) withDatabase(
	store storecheck.Store,
	check func(storecheck.Store) (storecheck.Result, error),
) (_ storecheck.Result, err error) {
	if store.Kind != authority.KindPostgreSQL {
		return check(store)
	}
	url := r.Server.URL
	if own := r.adapterDatabase; own != nil {
		if store.Admin, err = r.Database(own.asAdmin); err != nil {
			return storecheck.Result{}, err
		}
		defer storeops.Closing(store.Admin, &err)
		url = own.asRole
		store.Read = func(ctx context.Context, goal string, use func(storecheck.View) error) error {
			return r.readAdapterDatabase(ctx, store.Tenant, goal, use)
		}
	}
	if store.Database, err = r.Database(url); err != nil {
		return storecheck.Result{}, err
	}
	defer storeops.Closing(store.Database, &err)
	return check(store)
}

// describeStore describes the copy's store for package storecheck.
func (t *trial) describeStore() storecheck.Store {
	refOf := func(goal string) driver.Ref {
		at := t.at
		at.place, _ = authority.NewPlace(at.place.Root(), goal) // the root is valid, and so are the check's Goal ids
		return t.run.storeRef(at, t.kind, driver.AccessReadOnly)
	}
	own := refOf(t.at.place.GoalID())
	var identity authority.Identity
	if selected := fence.ReadSelector(t.at.place).Selection; selected != nil {
		identity = selected.StoreIdentity
	}
	return storecheck.Store{
		Kind:     t.kind,
		Root:     t.at.place.Root(),
		Goal:     own.Goal,
		Path:     own.Path,
		Tenant:   own.Tenant,
		Identity: identity,
		Release:  t.run.program.Release,
		Read: func(ctx context.Context, goal string, use func(storecheck.View) error) error {
			return t.run.withView(ctx, refOf(goal), use)
		},
	}
}

// withView opens a verified view of a store, passes it to use, and closes it.
func (r *run) withView(ctx context.Context, ref driver.Ref, use func(storecheck.View) error) error {
	return (&storeops.Goal{Stores: r.Stores}).With(ctx, ref, func(store authority.History) (err error) {
		view, err := store.View(ctx)
		if err != nil {
			return err
		}
		defer storeops.Closing(view, &err)
		return use(view)
	})
}

// storeCodeMisreadsCopy reports whether LoopX's store code gives a wrong answer for a copy.
func (t *trial) storeCodeMisreadsCopy(ctx context.Context) bool {
	if t.kind == authority.KindLegacy || t.kind == authority.KindPostgreSQL || t.storeCodeProblem() != "" {
		return false
	}
	var runner storecheck.Runner
	defer runner.Close()
	result, err := runner.Read(ctx, t.Session, t.describeStore())
	return err == nil && result.Difference != nil
}

// compareRetries checks that LoopX's journal and SQLite code give the same answer to a repeated commit.
// PostgreSQL is excluded: even in correct releases, its adapter reports a conflict where the other two
// return the original result.
func (r *run) compareRetries() {
	var arms []string
	answers := map[string]string{}
	for _, a := range r.arms {
		if a.retryAnswer != "" && a.kind != authority.KindPostgreSQL {
			arms = append(arms, a.name)
			answers[a.name] = a.retryAnswer
		}
	}
	if len(arms) < 2 {
		return
	}
	v := newVerdict(checkStoreRetries, arms...)
	v.Compared++
	if answers[arms[0]] != answers[arms[1]] {
		v.addDifference(parity.Difference{
			Code:   "loopx_differs",
			Field:  "commitAuthority, a retry of the newest commit: status",
			Values: answers,
		})
	}
	r.report.Verdicts = append(r.report.Verdicts, v.CheckVerdict)
}
