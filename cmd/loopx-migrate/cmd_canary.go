package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/selftest/canary"
	"github.com/loopx-project/loopx-migrate/internal/selftest/canary/arms"
	"github.com/loopx-project/loopx-migrate/internal/selftest/tour"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

func (e *env) canaryCommand() *command {
	return &command{
		Name:  "canary",
		Usage: "TEST ONLY: check two competing agents on a disposable Goal",
		Flags: []cli.Flag{
			&cli.StringFlag{
				Name:  "store",
				Value: "all",
				Usage: "the store of the disposable Goal; ignored with --goal-id `journal|sqlite|postgresql|all`",
			},
			&cli.IntFlag{Name: "todos", Value: 3, Usage: "how many Todos they share"},
			&cli.BoolFlag{Name: "keep", Usage: "keep the folders and say where they are"},
		},
		Action: e.newAction(e.canary),
	}
}

func (e *env) canary(ctx context.Context, c *cli.Context, g globals) (*output.Answer, error) {
	if c.Int("todos") < 2 || c.Int("todos") > 64 {
		return nil, usageError("flag_value", "--todos must be from 2 to 64")
	}
	prepare := e.canarySetups(c.String("store"), g)
	a := &output.Answer{Status: output.Done}
	if !namesCanaryGoal(g) {
		a.Headline = e.describeDisposableGoal(g)
	}
	reports := map[string]any{}
	for _, begin := range prepare {
		arm, report, err := e.runCanaryOnStore(ctx, begin, c.Int("todos"), c.Bool("keep"))
		if namesCanaryGoal(g) && arm.Kind != "" && (err != nil || report.Verdict != canary.Proved) {
			a.Effect = "The Goal keeps whatever the canary has committed."
		}
		if err != nil {
			return a, err
		}
		reports[string(arm.Kind)] = report
		a.Show(render.Canary(arm.Kind, report))
		if report.Verdict != canary.Proved {
			err = failure.Refuse(failure.KindDiffers, "canary_"+report.Verdict,
				"the agents' ledger and the %s store's history do not show that the goal works", arm.Kind)
		}
		a.Fact("arms", reports)
		if err != nil {
			return a, err
		}
	}
	return a, nil
}

// describeDisposableGoal says that none of the user's Goals is tested, and how to test one.
func (e *env) describeDisposableGoal(g globals) string {
	advice := "--goal-id tests one that is marked disposable"
	here, err := migrate.Open(e.optionsWithLocation(g))
	if err == nil && canary.CheckMark(here.Flow.Place.Root(), here.Found.GoalID) == nil {
		id := here.Found.GoalID
		advice = "to test " + id + " itself, add " + cmdline.Shell([]string{"--goal-id", id})
	}
	return "The Goal is a temporary one, and none of yours; " + advice + "."
}

func namesCanaryGoal(g globals) bool {
	return g.GoalID != "" || g.RuntimeRoot != "" || g.Registry != ""
}

// canarySetup prepares one store for a canary run.
type canarySetup = func(context.Context) (arms.Arm, error)

// canarySetups returns a setup for each Goal to test. If the flags select a Goal, that is the only one, and
// it must be marked as a canary. Otherwise they are disposable copies of the demo Goal, one for each kind of
// store.
func (e *env) canarySetups(stores string, g globals) []canarySetup {
	if namesCanaryGoal(g) {
		return []canarySetup{
			func(ctx context.Context) (arms.Arm, error) {
				flow, err := e.openFlow(g)
				if err != nil {
					return arms.Arm{}, err
				}
				return arms.Marked(ctx, flow)
			},
		}
	}
	kinds := []authority.Kind{authority.KindFile, authority.KindSQLite, authority.KindPostgreSQL}
	if kind, one := storename.Parse(stores); one {
		kinds = []authority.Kind{kind}
	}
	var begins []canarySetup
	for _, kind := range kinds {
		begins = append(begins, func(ctx context.Context) (arms.Arm, error) {
			return arms.Disposable(ctx, kind, func(dir string) (*tour.Story, error) { return e.newDemoStory(disposableGoalGlobals(dir, "canary", g)) })
		})
	}
	return begins
}

// runCanaryOnStore prepares a store, lets two agents compete in it, and checks the result.
func (e *env) runCanaryOnStore(ctx context.Context, begin canarySetup, todos int, keep bool) (arm arms.Arm, report canary.Report, err error) {
	if arm, err = begin(ctx); err != nil {
		return arm, report, err
	}
	defer func() {
		if keep {
			return
		}
		err = errors.Join(err, arm.Close())
	}()
	operation, err := e.newOperationID()
	if err != nil {
		return arm, report, err
	}
	arm.Clock = e.now
	arm.Open = func(ctx context.Context) (authority.Store, error) { return e.stores.Open(ctx, arm.Ref) }
	agents := arms.Program{
		Command:     []string{e.executablePath, "--output=json", "canary-agent"},
		Environment: workerEnvironment(ctx, arm.Ref.Server),
	}
	arm.Agent = func(ctx context.Context, errand canary.Errand) error {
		return agents.Run(ctx, arms.Errand{Ref: arm.Ref, Errand: errand})
	}
	report, err = arm.Fly(ctx, "canary-"+strings.TrimPrefix(operation, "op-"), todos)
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		err = failure.Refuse(failure.KindUnreachable, "timeout", "the agents did not finish within the canary's own time limit").
			WithRemedy("wait until the machine is less busy")
	}
	if keep && err == nil {
		_, err = fmt.Fprintln(e.stderr, "kept: "+arm.Dir) // on the terminal only: facts carry no path
	}
	return arm, report, err
}

func (e *env) canaryAgentCommand() *command {
	return &command{
		Name:   "canary-agent",
		Hidden: true,
		Usage:  "FOR THE CANARY ONLY: one agent, whose work comes on standard input",
		Action: e.newAction(e.canaryAgent),
	}
}

// canaryAgent runs one agent of the canary in this process. Its instructions come on standard input.
func (e *env) canaryAgent(ctx context.Context, c *cli.Context, _ globals) (*output.Answer, error) {
	var errand arms.Errand
	if err := json.NewDecoder(c.App.Reader).Decode(&errand); err != nil {
		return nil, usageError("errand_unreadable", "the agent's work is not on standard input: %s", err)
	}
	store, err := e.stores.Open(ctx, errand.Ref)
	if err != nil {
		return nil, err
	}
	err = errors.Join(errand.Run(ctx, store, e.now), store.Close())
	if err != nil {
		return nil, err
	}
	return &output.Answer{Status: output.Done}, nil
}
