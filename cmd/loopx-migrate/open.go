package main

import (
	"cmp"
	"fmt"
	"path/filepath"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/follow"
	"github.com/loopx-project/loopx-migrate/goals"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/coprocess"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/registry"
	"github.com/loopx-project/loopx-migrate/internal/screen"
	"github.com/loopx-project/loopx-migrate/view"
)

// open returns the Goal that the flags mean. It is looked up on first use, since some commands need none.
func (e *env) open(g globals) (goal *migrate.Goal, err error) {
	if e.goal != nil {
		return e.goal, nil
	}
	if g.set != nil { // --all has read the registry
		home, err := g.set.Home(g.GoalID)
		if err != nil {
			return nil, err
		}
		e.goal = e.equip(g, migrate.At(home, g.options()))
		return e.goal, nil
	}
	o := e.locating(g)
	goal, err = migrate.Open(o)
	if err == nil && g.LoopX && goal.Found.Registry == "" {
		return nil, usage(goals.RegistryOpen, "--loopx needs --registry: LoopX finds the Goal through it")
	}
	if err != nil {
		return nil, unplaced(g.Choice, err)
	}
	e.sayTaken(g, goal.Found, goal.Flow.Registration.Project)
	g.Choice, e.globals.Choice = goal.Found, goal.Found
	e.goal = e.equip(g, goal)
	return e.goal, nil
}

// openSet is open for a command on all Goals of a registry.
func (e *env) openSet(g globals) (*goals.Set, error) {
	set, err := goals.Open(g.Choice, e.surroundings)
	if project := e.inProject(g.Choice); err != nil && project != g.Choice {
		set, err = goals.Open(project, e.surroundings)
	}
	if err != nil {
		if g.Registry == "" && hold.AsRefusal(err).Reason == goals.RootOpen {
			_, err = g.Registered()
		}
		return nil, err
	}
	e.sayTaken(g, set.Choice, "")
	return set, nil
}

// unplaced keeps the command line's released reason codes for a Goal that is nowhere to be found.
func unplaced(c goals.Choice, err error) error {
	if hold.AsRefusal(err).Reason == goals.RootOpen && c.Registry == "" && (c.GoalID == "" || c.LoopX) {
		_, err = c.Home()
	}
	return err
}

// sayTaken tells where the Goal was found, unless the flags or the working directory make that obvious.
func (e *env) sayTaken(g globals, found goals.Choice, project string) {
	around, err := e.surroundings()
	if err != nil || g.output == outputJSON || e.installed.located || g.GoalID != "" || g.Registry != "" || g.RuntimeRoot != "" {
		return
	}
	if inside, err := filepath.Rel(project, around.Folder); err == nil && filepath.IsLocal(inside) ||
		found.Registry != "" && found.Registry == registry.Enclosing(around.Folder) {
		return
	}
	place := e.shortened(cmp.Or(found.Registry, found.RuntimeRoot))
	said := "Using the Goals of " + place + "."
	if found.GoalID != "" {
		said = "Using the Goal " + found.GoalID + " of " + place + "."
	}
	e.installed.located = true
	_, _ = fmt.Fprintln(e.stderr, screen.Prose(e.stderr, screen.Clean(said))) // the command goes on whoever listens
}

// flow is the engine of the Goal that the flags mean.
func (e *env) flow(g globals) (*cutover.Flow, error) {
	goal, err := e.open(g)
	if err != nil {
		return nil, err
	}
	return goal.Flow, nil
}

// flowAt is the engine of a disposable copy, on which no agent works.
func (e *env) flowAt(g globals, h goals.Home) *cutover.Flow {
	flow := e.equip(g, migrate.At(h, g.options())).Flow
	flow.LoopX = nil
	return flow
}

func (g globals) options() migrate.Options {
	return migrate.Options{Postgres: g.postgres, Tenant: g.tenant, Actor: g.actor, LockTimeout: g.lockTimeout}
}

// locating are the options with what the flags and the environment say of the Goal's place.
func (e *env) locating(g globals) migrate.Options {
	o := g.options()
	o.GoalID, o.Registry, o.RuntimeRoot, o.StateFile = g.GoalID, g.Registry, g.RuntimeRoot, g.StateFile
	if around, err := e.surroundings(); err == nil { // else the API reports it, if a default is needed
		o.Surroundings = &around
	}
	return o
}

// equip gives a Goal what the commands of this process share, and its progress display.
func (e *env) equip(g globals, goal *migrate.Goal) *migrate.Goal {
	e.progress.Mode(g.progress) // on a copy of a demo there is none
	flow := goal.Flow
	h := goals.Home{Place: flow.Place, Registration: flow.Registration}
	g.GoalID = h.Place.GoalID()
	flow.Stores, flow.Probes, flow.Clock, flow.Watch = e.storesOf(h.Place), e.probes(g, h), e.now, e.watchGoal(h.Place)
	flow.Principal, flow.LoopX = g.who, g.installation.In(h.Registration.Project)
	if e.getenv(coprocess.FleetVariable) != "" {
		flow.LoopX = flow.LoopX.With(loopx.NoDryRun)
	}
	goal.OnWait, goal.OnFollow = e.progress.Say, func(s follow.Stand) { e.progress.Watch(view.Following(s)) }
	return goal
}
