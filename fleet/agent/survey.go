package agent

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/fleet"
	"github.com/loopx-project/loopx-migrate/fleet/child"
	"github.com/loopx-project/loopx-migrate/hold"
)

const (
	// surveyEvery is how often the Goals are looked at. Where that takes long it is done less often, so that
	// it takes a twentieth of the time, but the rest is bounded: a slow survey may only have waited for a server.
	surveyEvery = 30 * time.Second
	restFactor  = 20
	longestRest = time.Minute
	// outdatedAfter is the age at which a survey no longer says that agents can work.
	outdatedAfter = 3 * time.Minute
	// straysEvery is how many surveys there are to a search for stores that no registry names.
	straysEvery = 20
	// timeoutFlag ends a look that hangs, as on a disk that is away: no other Goal would be freed or read meanwhile.
	timeoutFlag = "--timeout=5m"
)

// surveyLoop surveys the Goals until the context ends, and sooner when one has moved. The first survey was made
// before.
func (a *agent) surveyLoop(ctx context.Context, took time.Duration) {
	for n := 1; ctx.Err() == nil; n++ {
		a.pause(ctx, min(max(delayShort, restFactor*took), longestRest))
		if waitForSignal(ctx, surveyEvery, a.inventory.moved); ctx.Err() == nil {
			took = a.survey(ctx, n%straysEvery == 0)
		}
	}
}

// survey looks at every Goal of the registries, and frees those that a migration keeps from their agents.
// It returns how long the look took.
func (a *agent) survey(ctx context.Context, strays bool) time.Duration {
	a.inventory.beginSurvey()
	began, problem := time.Now(), ""
	goals := map[fleet.Key]fleet.Goal{}
	var stuck []goal
	for _, registry := range slices.Sorted(maps.Keys(a.Registries)) {
		file, err := a.openRegistry(registry)
		if err != nil {
			problem = "the registry " + registry + " cannot be read"
			a.Log.Warn(problem, "cause", oneLineError(err))
			for key, one := range a.inventory.goalsOfRegistry(registry) { // they stay listed, but not as live
				one.Problem, one.AgentsCanWork = cmp.Or(one.Problem, "registry_unreadable"), ""
				goals[key] = one
			}
			continue
		}
		listed, trouble := a.listGoals(ctx, registry, file.IDs)
		if trouble != "" {
			problem = trouble
		}
		for _, found := range listed {
			g, _ := a.findGoal(registry, found.ID)
			one, frozen := g.describe(ctx, found)
			goals[g.key] = one
			if frozen {
				stuck = append(stuck, g)
			}
		}
		if strays {
			a.inventory.setStrays(registry, a.findStrays(ctx, registry, file.Root, listed))
		}
	}
	if ctx.Err() != nil {
		return 0
	}
	a.inventory.finishSurvey(goals, problem)
	took := time.Since(began)
	a.unfreezeStuckGoals(ctx, stuck)
	return took
}

// listGoals returns the Goals of a registry. One that cannot be looked at hides them all from the list, so each
// is then looked at by itself. Trouble is why the program gave no answer at all.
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

// describe is a Goal as the list has it, and whether a migration keeps its agents out.
func (g goal) describe(ctx context.Context, found child.Goal) (fleet.Goal, bool) {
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

// withStatus completes a Goal from its status.
func withStatus(one fleet.Goal, status child.Answer) fleet.Goal {
	one.Live, one.Authority, one.Phase = status.Facts.Live, status.Facts.Authority.Kind, status.Facts.State
	if status.Facts.FrozenFor != nil {
		one.Frozen = &status.Facts.Since
	}
	if one = withHealth(one, status.Facts.Health); status.Exit != 0 {
		one.Problem = status.Code
	}
	if status.Code == "authority_missing" && status.Facts.Running == nil {
		one.Orphan = fleet.OrphanEntry
	}
	return one
}

// withHealth adds loopx-migrate's answer to a Goal.
func withHealth(one fleet.Goal, h child.Health) fleet.Goal {
	one.AgentsCanWork, one.Problem = h.Answer, h.Code
	for _, w := range h.Warnings {
		if w.Code == "work_outside_authority" { // LoopX's next write discards it
			one.Problem = w.Code
		}
	}
	return one
}

// ownedElsewhereStates are the states of a Goal that another runtime root has (docs/states.md).
var ownedElsewhereStates = []string{"root_copied", "moved_by_owner", "host_left", "owned_elsewhere"}

// findStrays are stores in the runtime root of a registry that has no entry for them.
func (a *agent) findStrays(ctx context.Context, registry, root string, registered []child.Goal) (strays []fleet.Goal) {
	if root == "" {
		return nil
	}
	for _, found := range a.program.With("--runtime-root="+root, timeoutFlag).Run(ctx, "goals").Facts.Goals {
		entered := slices.ContainsFunc(registered, func(g child.Goal) bool { return g.ID == found.ID })
		if entered || found.Position == "" || found.Authority == "legacy" {
			continue
		}
		strays = append(strays, fleet.Goal{Key: fleet.Key{Registry: registry, Goal: found.ID}, Authority: found.Authority, Phase: found.State,
			Live: found.Live, Orphan: fleet.OrphanStore})
	}
	return strays
}

// unfreezeStuckGoals frees Goals: those whose migration a fleet began at once, others when they were frozen for long,
// since a person may be at work between two steps.
func (a *agent) unfreezeStuckGoals(ctx context.Context, stuck []goal) {
	slots := make(chan struct{}, a.Slots) // those of the requests may all wait for the database
	var tending sync.WaitGroup
	defer tending.Wait()
	for _, g := range stuck {
		tending.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			if g.busy.TryLock() { // else a request is at it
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
	// What became of a request its next look finds out, but for a move that was given up: that would begin
	// anew.
	status = g.With(timeoutFlag).Run(ctx, "status")
	if s, err := a.requests.read(a.requests.path(own)); err == nil && s.inProgress() && status.Seen() && !s.hasMoved(status) {
		a.saveOutcome(s, fleet.Returned, child.Answer{Exit: int(hold.KindUnproved), Code: "step_unfinished", Sentence: "the command was interrupted, and the move was reverted"})
	}
}
