package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/internal/cli/argparse"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
)

func (e *env) goalsCommand() *cli.Command {
	return &cli.Command{
		Name: "goals", Usage: "list the Goals of all hosts, with store and progress",
		Category: argparse.ChangesNoGoal,
		Description: "The agents report them. The state is what the agent sees of a Goal (" + joinWithCommas(fleet.Standings) +
			") or how far the newest request for it is (" + joinWithCommas(fleet.States) + ").",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "host", Usage: "only those of this `HOST`"},
			&cli.StringFlag{Name: "registry", Usage: "only those of the registry with this `NAME`"},
			&cli.StringFlag{Name: "authority", Usage: "only those in this kind of `STORE`"},
			&cli.StringFlag{Name: "state", Usage: "only those in this `STATE`"},
			&cli.StringFlag{Name: "hold", Usage: "only those that have this `HOLD`"},
			&cli.StringFlag{Name: "plan", Usage: "only those of this `PLAN`"},
			&cli.StringFlag{Name: "sort", Value: fleet.Orders[0], Usage: "by what they are sorted `" + strings.Join(fleet.Orders, "|") + "`"},
			&cli.IntFlag{Name: "limit", Value: 200, Usage: "how many are shown, `NUMBER`"},
		},
		Action: e.withLedger(e.listGoals),
	}
}

func joinWithCommas[T ~string](words []T) string {
	text := make([]string, len(words))
	for i, w := range words {
		text[i] = string(w)
	}
	return strings.Join(text, ", ")
}

func (e *env) listGoals(ctx context.Context, c *cli.Context, l *ledger.Ledger) error {
	limit := c.Int("limit")
	if limit < 1 {
		return failure.Refuse(failure.KindUsage, "flag_value", "--limit must be at least 1")
	}
	filter := fleet.Filter{Host: c.String("host"), Registry: c.String("registry"), Authority: c.String("authority"), State: c.String("state"), Hold: c.String("hold"), Plan: c.String("plan")}
	if kind, known := storename.ParseKind(filter.Authority); known {
		filter.Authority = string(kind)
	}
	list, total, err := l.Goals(ctx, filter, c.String("sort"), 0, limit)
	if err != nil {
		return err
	}
	table := screen.Table{Head: []string{"Goal", "store", "state", "plan", "write stall", "reason"}}
	for _, g := range list {
		state := string(g.Standing)
		if g.Standing == fleet.GoalFrozen {
			state = "FROZEN"
		}
		plan, stall, why := "", "", g.Problem
		if m := g.Move; m != nil {
			plan = m.Plan + ": " + fleet.Word(m.State)
			if m.Verb == fleet.Rollback {
				plan = m.Plan + ": rollback " + fleet.Word(m.State)
			}
			if m.State == fleet.Held || m.State == fleet.Later || m.State.Surprise() {
				why = m.Code + ": " + m.Sentence
			}
			if m.Stall != nil {
				stall = strconv.FormatInt(*m.Stall, 10) + " ms"
			}
		}
		table.Mark(g.Standing == fleet.GoalFrozen, g.Key.String(), g.Authority, state, plan, stall, why)
	}
	e.answer.addFact("goals", list)
	e.answer.addFact("total", total)
	if len(list) > 0 {
		e.answer.tables = []screen.Table{table}
	}
	e.answer.sentence = fleet.Goals(total) + "."
	if len(list) < total {
		e.answer.sentence = fmt.Sprintf("%d of %d Goals; --limit %d shows all.", len(list), total, total)
	}
	return nil
}
