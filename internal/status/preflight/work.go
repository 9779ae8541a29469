package preflight

import (
	"context"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/status/statefile"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Work answers whether the store has all the work. The zero value means that it has.
type Work struct {
	// Loss is commits_missing or record_outdated if there is a sign of work that the store lacks.
	Loss *failure.Refusal
	// IsOnlyInStateFile is set if no record and no other store shows that loss, or if the request accepts it as such.
	IsOnlyInStateFile bool
	// Unknown says why it could not be found out.
	Unknown error
}

// Observation is what [observe.Env.Observe] has returned.
type Observation struct {
	Record states.LoadedManifest
	Facts  states.Facts
}

// askWork is for a command that holds the operator lock, or has found no other one running.
func askWork(ctx context.Context, env *observe.Env, r request.Request, recent *Observation) Work {
	if recent != nil {
		return judgeWork(ctx, env, r, recent.Record, recent.Facts)
	}
	record, seen, err := env.Observe(reconcile.WithBriefWaits(ctx))
	if err != nil {
		return Work{Unknown: err}
	}
	return judgeWork(ctx, env, r, record, seen)
}

func judgeWork(
	ctx context.Context,
	env *observe.Env,
	r request.Request,
	record states.LoadedManifest,
	seen states.Facts,
) Work {
	if missing := findMissingWork(r, record, seen, failure.KindUnproved); missing != nil {
		return Work{Loss: missing}
	}
	now := observe.State{Observation: seen.Observation, Verdict: seen.Authority()}
	mayReplaceFiles := record.Manifest != nil && record.Manifest.Intent != nil
	if !env.InStore(now) || mayReplaceFiles {
		return Work{}
	}
	state, _ := markdown.ReadState(env.Registration.StateFile) // an unreadable state file is no sign of a loss
	lost, err := statefile.FindLostCommits(ctx, env.Goal(), now.Authority(), state)
	if len(lost) == 0 {
		r.Accept = nil // they cover only a loss that the state file shows
		return Work{Loss: findMissingWork(r, record, seen, failure.KindUnproved), Unknown: err}
	}
	return Work{Loss: failure.Refuse(failure.KindUnproved, hold.CommitsMissing, "%s", lost[0].Detail), IsOnlyInStateFile: true}
}

// CheckWhatWasRead asks the second and third question for a backup or a verification. It returns commits_missing or
// record_outdated if the Goal's store may lack work. Any other error means that this could not be found out.
//
// store is the store that the caller has read, and its Cursor the last commit read, or zero for all. lastSeen is what
// Folder.Seen returned before that, since agents may have committed meanwhile.
func CheckWhatWasRead(ctx context.Context, env *observe.Env, store manifest.Binding, lastSeen manifest.Seen) error {
	if err := checkHasSeenCommits(ctx, env, store, lastSeen); err != nil {
		return err
	}
	// A move, a restore and a hand-over compare the stores themselves, and leave them in between for a while.
	if transfer, err := env.RestoreOrHandOverState(); transfer != "" || err != nil {
		return err
	}
	if observe.RunsMigrationSteps(env.FindRunningCommand()) {
		return nil
	}
	record, seen, err := env.Observe(reconcile.WithBriefWaits(ctx))
	if err != nil {
		return err
	}
	if store.Cursor != 0 && store.Kind == seen.Outdated.Kind { // the caller has copied the store with the later work
		return nil
	}
	switch work := judgeWork(ctx, env, request.Request{}, record, seen); {
	case work.IsOnlyInStateFile:
		return missingCommitsError("commits that the state file shows").
			WithRemedy("put back a newer copy of the store, or give those commits up with `project`")
	case work.Loss != nil:
		return work.Loss
	case work.Unknown != nil, store.Tenant == "":
		return work.Unknown
	}
	found := AskDatabase(reconcile.WithFullWaits(ctx), env.Goal(), record.Manifest, env.LoopX)
	if found.Finding == reconcile.CopiedDatabase || found.Finding == reconcile.AgentsElsewhere {
		return RefuseDatabase(found, nil)
	}
	return nil
}

// findMissingWork returns a refusal if an observation shows that the authority may lack work, or nil.
func findMissingWork(
	r request.Request,
	record states.LoadedManifest,
	seen states.Facts,
	kind failure.Kind,
) *failure.Refusal {
	const remedy = "stop the agents, and let `adopt` compare the stores"
	if r.Command != request.CommandRollback { // only a rollback can repair some of these states
		r.Command = request.CommandCutover
	}
	obstacle := failure.AsRefusal(states.Locate(record, seen).Refusal(r))
	selected := seen.Selector.Selection
	isLocal := selected == nil || selected.TenantID == ""
	switch {
	case obstacle.Reason == hold.CommitsMissing:
		return obstacle
	// A server that disagrees with this root's records still has its commits, but may have more than a local store.
	case obstacle.Reason == hold.Outdated && (isLocal || seen.Outdated.Cause != ""):
		return failure.Refuse(kind, hold.Outdated, "%s", obstacle.Sentence).WithRemedy(remedy)
	}
	return nil
}

// checkHasSeenCommits returns an error if a store, up to its Cursor, lacks commits that this host has seen.
func checkHasSeenCommits(ctx context.Context, env *observe.Env, store manifest.Binding, lastSeen manifest.Seen) error {
	g := env.Goal()
	if lastSeen.Cursor == 0 || reconcile.Traits(g, store.Kind).IsMarkdown {
		return nil
	}
	n, now, err := storeops.CheckLastSeen{Goal: g, Seen: lastSeen}.CountMissing(ctx, g.Live(store, driver.AccessReadOnly))
	if err != nil {
		return err
	}
	if store.Cursor != 0 && lastSeen.Identity == now.Identity { // a standby may have caught up since
		n = max(n, lastSeen.Cursor-min(lastSeen.Cursor, store.Cursor))
	}
	if n == 0 || (store.Tenant != "" && records.IsTestCopy(g.Folder, now.Lead)) {
		return nil
	}
	missing := missingCommitsError("at least " + human.Count(n, "commit") + " that this host has seen")
	if now.Standby {
		missing.Sentence += "; " + diagnosis.Standby.What
		missing.Err = diagnosis.ErrStandby
	}
	return missing
}

func missingCommitsError(commits string) *failure.Refusal {
	return failure.Refuse(failure.KindUnproved, hold.CommitsMissing, "the store lacks %s", commits)
}

// RefuseIfWorkIsMissing keeps project from replacing what may be the last trace of that work. It does not refuse a
// loss that only the state file shows, because project is how the owner accepts that.
func RefuseIfWorkIsMissing(ctx context.Context, env *observe.Env) (next []states.NextStep, err error) {
	record, seen, err := env.Observe(reconcile.WithBriefWaits(ctx))
	if err != nil {
		return nil, err
	}
	if observe.RunsMigrationSteps(env.FindRunningCommand()) {
		observe.IgnoreStoresBeingMoved(record, &seen)
	}
	if missing := findMissingWork(request.Request{}, record, seen, failure.KindRefused); missing != nil {
		return states.Locate(record, seen).NextSteps(), missing
	}
	return nil, nil
}
