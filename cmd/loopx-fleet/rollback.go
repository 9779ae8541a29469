package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/control"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

func (e *env) rollbackCommand() *cli.Command {
	return &cli.Command{
		Name: "rollback", Usage: "roll back a wave or a Goal, keeping later commits", ArgsUsage: "PLAN WAVE-OR-GOAL",
		Description: "Without --execute it shows the Goals and their holds. A rollback with holds needs a plan of its own (--as), in which they are accepted and approved. A plan that runs is stopped. Goals that have not moved stay as they are.",
		Flags:       []cli.Flag{&cli.StringFlag{Name: "as", Usage: "draft the rollback as a new plan with this `NAME`; nothing moves until that starts"}, digestFlag(), planDigestFlag(), executeFlag()},
		Action:      e.withLedger(e.rollback),
	}
}

func (e *env) rollback(ctx context.Context, c *cli.Context, l *ledger.Ledger) error {
	name := c.Args().First()
	part, err := control.ParsePart(c.Args().Get(1))
	if err != nil {
		return err
	}
	digest, err := digestToExecute(c)
	if err != nil {
		return err
	}
	var back control.Back
	switch {
	case c.IsSet("as") && digest != "":
		return failure.Refuse(failure.KindUsage, "flag_without_effect", "--as drafts a plan and --execute rolls back at once: give one of them")
	case c.IsSet("as"):
		back, err = control.DraftRollback(ctx, l, name, part, c.String("as"))
	case digest == "":
		back, err = control.LookBack(ctx, l, name, part)
	default:
		back, err = control.Rollback(ctx, l, name, part, digest)
	}
	if err != nil {
		for _, other := range back.Waiting {
			e.answer.addNextCommand("skip", other.Plan, other.Key.String(), "--reason", human.ReasonToFill)
		}
		if len(back.Goals) > 0 {
			e.answer.addNextCommand("rollback", name, part.String())
		}
		return err
	}
	e.answer.addFact("rollback", back)
	goals := screen.Table{Head: []string{"Goals to roll back"}}
	for _, key := range back.Goals {
		goals.Add(key.String())
	}
	e.answer.tables = append(e.answer.tables, goals)
	if len(back.Holds) > 0 {
		holds := screen.Table{Head: []string{"hold", "Goals", "meaning"}}
		for _, code := range slices.Sorted(maps.Keys(back.Holds)) {
			holds.Add(code, strconv.Itoa(back.Holds[code]), reason.Of(code).Meaning)
		}
		e.answer.tables = append(e.answer.tables, holds)
	}
	e.answer.sentence = "Each returns to its previous store, with all later commits. "
	for _, state := range fleet.States {
		if n := back.Stay[state]; n > 0 {
			e.answer.sentence += fmt.Sprintf("Left as they are: %s of the wave (%s). ", fleet.Goals(n), fleet.Word(state))
		}
	}
	if c.IsSet("as") {
		e.answer.sentence += "The agents preview the new plan; nothing moves until it starts."
		e.answer.addNextCommand("plan", back.Plan)
		return nil
	}
	if digest != "" {
		e.answer.sentence += "Their agents roll them back now."
		e.answer.addNextCommand("status", name)
		return nil
	}
	e.answer.sentence += "This was a preview. Nothing was changed."
	if len(back.Holds) > 0 {
		e.answer.sentence += " The holds have to be accepted first, in a plan for this rollback."
		e.answer.addNextCommand("rollback", name, part.String(), "--as", back.Plan)
		return nil
	}
	e.answer.addNextCommand("rollback", name, part.String(), "--digest", back.Digest, "--execute")
	return nil
}
