package agent

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/child"
)

const (
	// surveyEvery is the interval between surveys. After a slow survey the agent also rests for restFactor times
	// its duration, but at most for longestRest, because the survey may only have waited for a server.
	surveyEvery = 30 * time.Second
	restFactor  = 20
	longestRest = time.Minute
	// outdatedAfter is the age at which a survey no longer counts as evidence that agents can work.
	outdatedAfter = 3 * time.Minute
	// straysEvery is the number of surveys between two searches for stores that no registry names.
	straysEvery = 20
	// timeoutFlag ends a command that hangs, as on an unresponsive disk. Otherwise no other Goal would be unfrozen
	// or inspected meanwhile.
	timeoutFlag = "--timeout=5m"
)

// surveyLoop surveys the Goals periodically, and sooner after a move, until the context ends. took is the duration
// of the first survey, which the caller has made.
func (a *agent) surveyLoop(ctx context.Context, took time.Duration) {
	for n := 1; ctx.Err() == nil; n++ {
		a.pause(ctx, min(max(delayShort, restFactor*took), longestRest))
		waitForSignal(ctx, surveyEvery, a.inventory.moved)
		if ctx.Err() == nil {
			took = a.surveyGoals(ctx, n%straysEvery == 0)
		}
	}
}

// surveyGoals gets the state of every Goal in the registries, and unfreezes those that are stuck in a migration. It
// returns how long getting the states took.
func (a *agent) surveyGoals(ctx context.Context, strays bool) time.Duration {
	a.inventory.beginSurvey()
	began, problem := time.Now(), ""
	goals := map[fleet.Key]fleet.Goal{}
	var stuck []goal
	roots := map[string]*runtimeRoot{}
	for _, registry := range slices.Sorted(maps.Keys(a.Registries)) {
		file, err := a.openRegistry(registry)
		if err != nil {
			problem = "the registry " + registry + " cannot be read"
			a.Log.Warn(problem, "cause", oneLineError(err))
			for key, one := range a.inventory.goalsOfRegistry(registry) { // they stay listed, but not as live
				one.Problem, one.AgentsCanWork = cmp.Or(one.Problem, "registry_unreadable"), ""
				goals[key] = one
			}
			strays = false // it may name any store
			continue
		}
		listed, trouble := a.listGoals(ctx, registry, file.IDs)
		problem = cmp.Or(trouble, problem)
		for _, found := range listed {
			g, _ := a.findGoal(registry, found.ID)
			one, frozen := g.toFleetGoal(ctx, found)
			goals[g.key] = one
			if frozen {
				stuck = append(stuck, g)
			}
		}
		root := cmp.Or(roots[file.Root], &runtimeRoot{path: file.Root, firstRegistry: registry})
		root.registered = append(root.registered, listed...)
		roots[file.Root] = root
	}
	if strays {
		var found []fleet.Goal
		for _, root := range roots {
			found = append(found, a.findUnregisteredStores(ctx, root)...)
		}
		a.inventory.setUnregisteredStores(found)
	}
	if ctx.Err() != nil {
		return 0
	}
	a.inventory.finishSurvey(goals, problem)
	took := time.Since(began)
	a.unfreezeStuckGoals(ctx, stuck)
	return took
}

// listGoals returns the Goals of a registry. One unreadable Goal can fail the whole list; it then returns
// placeholders for ids, so that each is queried separately. trouble is set if the program gave no answer at all.
func (a *agent) listGoals(ctx context.Context, registry string, ids []string) (all []child.Goal, trouble string) {
	answer := a.program.With("--registry="+a.Registries[registry], timeoutFlag).Run(ctx, "goals")
	if answer.Exit == 0 || len(answer.Facts.Goals) > 0 || ctx.Err() != nil {
		return answer.Facts.Goals, ""
	}
	a.Log.Warn("a registry cannot be listed", "registry", registry, "reason", answer.Code)
	for _, id := range ids {
		all = append(all, child.Goal{ID: id, Position: "unknown"})
	}
	if answer.Schema == "" {
		trouble = answer.Sentence
	}
	return all, trouble
}

// toFleetGoal converts a listed Goal to the fleet's form, and reports whether a migration keeps its agents out.
func (g goal) toFleetGoal(ctx context.Context, found child.Goal) (fleet.Goal, bool) {
	one := fleet.Goal{Key: g.key, Authority: found.Authority, Phase: found.State, Live: found.Live}
	switch {
	case slices.Contains(ownedElsewhereStates, found.PositionID):
		one.Elsewhere = found.Position
	case found.Position == "":
		one.Orphan = fleet.OrphanEntry
		return one, false
	}
	if found.Live && found.State != "unfinished" {
		return withHealth(one, *cmp.Or(found.Health, &child.Health{})), false
	}
	status := g.With(timeoutFlag).Run(ctx, "status")
	return withStatus(one, status), status.Frozen()
}

// withStatus completes a Goal from the answer of status.
func withStatus(one fleet.Goal, status child.Answer) fleet.Goal {
	one.Live, one.Authority, one.Phase = status.Facts.Live, status.Facts.Authority.Kind, status.Facts.State
	if status.Facts.FrozenFor != nil {
		one.Frozen = &status.Facts.Since
	}
	one = withHealth(one, status.Facts.Health)
	if status.Exit != 0 {
		one.Problem = status.Code
	}
	if status.Code == "authority_missing" && status.Facts.Running == nil {
		one.Orphan = fleet.OrphanEntry
	}
	return one
}

// withHealth adds to a Goal loopx-migrate's answer to whether agents can work.
func withHealth(one fleet.Goal, h child.Health) fleet.Goal {
	one.AgentsCanWork, one.Problem = h.Answer, h.Code
	for _, w := range h.Warnings {
		if w.Code == "work_outside_authority" { // LoopX's next write would discard that work
			one.Problem = w.Code
		}
	}
	return one
}

// ownedElsewhereStates are the states of a Goal that another runtime root owns (docs/states.md).
var ownedElsewhereStates = []string{"root_copied", "moved_by_owner", "host_left", "owned_elsewhere"}

// runtimeRoot is one that any number of the agent's registries share.
type runtimeRoot struct {
	path          string
	firstRegistry string // its stores without an entry are listed there
	registered    []child.Goal
}

// findUnregisteredStores returns the stores in a runtime root that have an entry in none of its registries.
func (a *agent) findUnregisteredStores(ctx context.Context, root *runtimeRoot) (strays []fleet.Goal) {
	if root.path == "" {
		return nil
	}
	for _, found := range a.program.With("--runtime-root="+root.path, timeoutFlag).Run(ctx, "goals").Facts.Goals {
		entered := slices.ContainsFunc(root.registered, func(g child.Goal) bool { return g.ID == found.ID })
		if entered || found.Position == "" || found.Authority == "legacy" {
			continue
		}
		key := fleet.Key{Registry: root.firstRegistry, Goal: found.ID}
		strays = append(strays, fleet.Goal{Key: key, Authority: found.Authority, Phase: found.State,
			Live: found.Live, Orphan: fleet.OrphanStore})
	}
	return strays
}

// unfreezeStuckGoals unfreezes Goals: at once if a fleet began the migration, and otherwise after FrozenAtMost,
// because an operator may be between two steps.
func (a *agent) unfreezeStuckGoals(ctx context.Context, stuck []goal) {
	slots := make(chan struct{}, a.Slots) // separate from the jobs' slots, which may all be waiting for the database
	var tending sync.WaitGroup
	defer tending.Wait()
	for _, g := range stuck {
		tending.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			if g.busy.TryLock() { // otherwise a request is working on it
				defer g.busy.Unlock()
				a.unfreezeIfStuck(ctx, g)
			}
		})
	}
}

func (a *agent) unfreezeIfStuck(ctx context.Context, g goal) {
	status := g.With(timeoutFlag).Run(ctx, "status")
	if !status.Frozen() || status.Facts.Running != nil {
		return
	}
	frozen := time.Duration(0)
	if status.Facts.FrozenFor != nil {
		frozen = time.Duration(*status.Facts.FrozenFor) * time.Millisecond
	}
	own := interruptedRequest(status)
	if own == "" && (a.FrozenAtMost == 0 || frozen < a.FrozenAtMost) {
		return
	}
	a.Log.Warn("a migration did not finish, and no command works on it", "goal", g.name(), "frozen", frozen)
	if !a.unfreeze(ctx, g, own) {
		a.Log.Error("a Goal stays frozen", "goal", g.name())
		return
	}
	a.inventory.markUnfrozen(g.key)
	// The request's next job finds out its outcome. Only an aborted move is recorded here, because the job would
	// start it again.
	status = g.With(timeoutFlag).Run(ctx, "status")
	if s, err := a.requests.read(a.requests.path(own)); err == nil && s.inProgress() && status.Seen() && !s.hasMoved(status) {
		a.saveOutcome(s, fleet.Returned, child.Answer{Exit: int(failure.KindUnproved), Code: "step_unfinished", Sentence: "the command was interrupted, and the move was reverted"})
	}
}
