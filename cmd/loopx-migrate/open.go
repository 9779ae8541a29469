package main

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/internal/cli/coprocess"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/engine/assemble"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/engine/follow"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/goal/hiddenstore"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// openGoal returns the Goal that the flags select. The Goal is looked up on first use, since some commands
// need none.
func (e *env) openGoal(g globals) (goal *migrate.Goal, err error) {
	if e.goal != nil {
		return e.goal, nil
	}
	if g.set != nil { // --all has read the registry
		home, err := g.set.Home(g.GoalID)
		if err != nil {
			return nil, err
		}
		e.goal = e.configureGoal(g, g.goalAt(home))
		return e.goal, nil
	}
	o := e.optionsWithLocation(g)
	goal, err = migrate.Open(o)
	if refusal := e.refuseGuessedGoal(g.Choice, goal); refusal != nil {
		return nil, refusal
	}
	if err == nil && g.LoopX && goal.Flow.Registration.Path == "" {
		return nil, usageError(locate.RegistryOpen, "--loopx needs --registry: LoopX finds the Goal through it")
	}
	if isMissingRegistry(g.Choice, err) {
		err = translateMissingGoalError(g.Choice, err)
	}
	if err != nil {
		return nil, e.blameUnlistedFile(g.Choice, err)
	}
	e.printUnlistedFiles(g, goal.Found.GoalID)
	e.printGoalLocation(g, goal.Found, goal.Flow.Registration.Project)
	g.Choice, e.globals.Choice = goal.Found, goal.Found
	e.goal = e.configureGoal(g, goal)
	return e.goal, nil
}

// openGoalSet returns all Goals of the registry or runtime root that the flags select.
func (e *env) openGoalSet(g globals) (*locate.Set, error) {
	set, err := locate.Open(g.Choice, e.readSurroundings)
	if project := e.defaultToEnclosingProject(g.Choice); err != nil && project != g.Choice {
		set, err = locate.Open(project, e.readSurroundings)
	}
	if err != nil {
		if isMissingRegistry(g.Choice, err) {
			_, err = g.Registered()
		}
		return nil, e.blameUnlistedFile(g.Choice, err)
	}
	e.printGoalLocation(g, set.Choice, "")
	return set, nil
}

func isMissingRegistry(c locate.Choice, err error) bool {
	return err != nil && c.Registry == "" && failure.AsRefusal(err).Reason == locate.RootOpen
}

// translateMissingGoalError converts the API's error for a Goal that cannot be located to the reason code
// that the command line has always reported for it.
func translateMissingGoalError(c locate.Choice, err error) error {
	if c.GoalID == "" || c.LoopX {
		_, err = c.Home()
	}
	return err
}

// printGoalLocation says where the Goal was found, unless the flags or the working directory make that
// obvious.
func (e *env) printGoalLocation(g globals, found locate.Choice, project string) {
	around, err := e.readSurroundings()
	if err != nil || g.output == outputJSON || e.cache.locationShown || g.GoalID != "" || g.Registry != "" || g.RuntimeRoot != "" {
		return
	}
	if inside, err := filepath.Rel(project, around.Folder); (err == nil && filepath.IsLocal(inside)) ||
		(found.Registry != "" && found.Registry == registry.Enclosing(around.Folder)) {
		return
	}
	place := e.shortenPath(cmp.Or(found.Registry, found.RuntimeRoot))
	said := "Using the Goals of " + place + "."
	if found.GoalID != "" {
		said = "Using the Goal " + found.GoalID + " of " + place + "."
	}
	e.cache.locationShown = true
	_, _ = fmt.Fprintln(e.stderr, screen.Prose(e.stderr, human.Clean(said))) // a closed stderr must not stop the command
}

// openFlow returns the engine for the Goal that the flags select. It refuses a Goal whose store the registry hides.
func (e *env) openFlow(g globals) (*cutover.Flow, error) {
	goal, err := e.openGoal(g)
	if err != nil {
		return nil, err
	}
	return goal.Flow, hiddenstore.Check(goal.Flow.Goal())
}

// disposableFlow returns the engine for a disposable copy of a Goal. No agent works on it, so LoopX does not
// check it.
func (e *env) disposableFlow(g globals, h locate.Home) *cutover.Flow {
	flow := e.configureGoal(g, g.goalAt(h)).Flow
	flow.LoopX = nil
	return flow
}

// goalAt is migrate.Open for a Goal that has been located already.
func (g globals) goalAt(home locate.Home) *migrate.Goal {
	options := assemble.Options{Postgres: g.postgres, Tenant: g.tenant, Actor: g.actor, LockTimeout: g.lockTimeout}
	return &migrate.Goal{Flow: assemble.Flow(home, options)}
}

func (g globals) options() migrate.Options {
	return migrate.Options{Postgres: g.postgres, Tenant: g.tenant, Actor: g.actor, LockTimeout: g.lockTimeout}
}

// optionsWithLocation returns the API options, including the Goal's location as the flags and the environment
// give it.
func (e *env) optionsWithLocation(g globals) migrate.Options {
	o := g.options()
	o.GoalID, o.Registry, o.RuntimeRoot, o.StateFile = g.GoalID, g.Registry, g.RuntimeRoot, g.StateFile
	if around, err := e.readSurroundings(); err == nil { // otherwise the API reports the error, if it needs a default
		o.Surroundings = &around
	}
	return o
}

// configureGoal connects a Goal's engine to this process's store drivers, test writers, clock, LoopX and
// progress display.
func (e *env) configureGoal(g globals, goal *migrate.Goal) *migrate.Goal {
	e.progress.Mode(g.progress) // "none" for the demo's disposable Goal
	flow := goal.Flow
	h := locate.Home{Place: flow.Place, Registration: flow.Registration}
	g.GoalID = h.Place.GoalID()
	flow.Stores, flow.Probes, flow.Clock, flow.Watch = e.storesForGoal(h.Place), e.writerProbes(g, h), e.now, e.goalProgressCallback(h.Place)
	flow.Principal, flow.LoopX = g.principalName, g.installation.In(h.Registration.Project)
	if e.getenv(coprocess.FleetVariable) != "" {
		flow.LoopX = flow.LoopX.ForFleet()
	}
	goal.OnWait, goal.OnFollow = e.progress.Say, func(s follow.Stand) { e.progress.Watch(render.Following(s)) }
	return goal
}

// withGoalLocation makes the commands in a Goal's warnings name where it was found, since two projects can use one id.
// The health in JSON has no paths.
func (e *env) withGoalLocation(ctx context.Context, at locate.Choice) context.Context {
	if e.parent != nil {
		return e.parent.withGoalLocation(ctx, at)
	}
	switch {
	case e.outputMode == outputJSON:
		return ctx
	case at.Registry != "":
		return cmdline.WithLocation(ctx, []string{"--registry=" + at.Registry})
	case at.RuntimeRoot != "":
		return cmdline.WithLocation(ctx, []string{"--runtime-root=" + at.RuntimeRoot})
	}
	return ctx
}
