package dialog

import (
	"context"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/engine/prune"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/discovery"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// RollbackGivenUp is the only hold that prune without --free can accept.
const RollbackGivenUp = "rollback_given_up"

// pruneBatch is prune without --free. It removes every leftover that is not needed, for one Goal or for many.
type pruneBatch struct {
	*Dialog
	rows  []*goalRow
	found map[*goalRow]render.LeftoverGroups
	total render.LeftoverGroups
	// accepted says that --accept gave up every rollback. agreed says that the operator gave up those that
	// the question listed.
	accepted, agreed bool
}

// PruneOne runs prune for one Goal without --free, but with --confirm or an accepted hold.
func (d *Dialog) PruneOne(ctx context.Context, goal locate.Choice) (*output.Answer, error) {
	return d.prune(ctx, []*goalRow{{command: d.NewCommand(goal, nil, "confirm", "yes", "accept", "owner", "reason")}})
}

// PruneAll runs prune --all.
func (d *Dialog) PruneAll(ctx context.Context, found []discovery.Found) (*output.Answer, error) {
	return d.prune(ctx, d.newGoalRows(found))
}

func (d *Dialog) prune(ctx context.Context, rows []*goalRow) (*output.Answer, error) {
	s := &pruneBatch{Dialog: d, rows: rows, found: map[*goalRow]render.LeftoverGroups{}, accepted: d.Typed.Has("accept")}
	if err := s.listLeftovers(ctx); err != nil {
		return nil, err
	}
	a := &output.Answer{Status: output.Done, Headline: s.total.DescribeFreeableSpace(), Tables: []screen.Table{s.table()}}
	if !d.Typed.Has("all") {
		if rows[0].outcome.Refusal != nil {
			return rows[0].outcome.Answer, nil
		}
		a.Goal, a.Tables = rows[0].Goal, rows[0].outcome.Tables
		a.Headline = a.Goal + ": " + s.total.DescribeFreeableSpace()
	}
	if names := s.nameGoals(s.endsRollback); names != "" {
		a.Headline += " This ends the rollback of " + names + "."
	}
	a.Sentence = a.Headline + " Nothing was changed."
	a.Fact("goals", rows)
	switch {
	case len(s.leftoversToRemove(s.total))+len(s.total.Rollback) == 0:
	case !d.Executes:
		a.Status, a.Next = output.Preview, d.Typed.WithoutGlobals().With(cmdline.On("confirm")).Argv()
	default:
		s.printLine(a.Headline)
		s.printNewRows(a.Tables...)
		if err := s.confirm(ctx); err != nil {
			return &output.Answer{Goal: a.Goal}, err
		}
		a.Sentence, a.Tables = s.execute(ctx), nil
		a.Headline = a.Sentence
	}
	return a, s.firstError(ctx, a)
}

// listLeftovers collects the leftovers of each Goal. A failure for one Goal does not stop the others.
func (s *pruneBatch) listLeftovers(ctx context.Context) error {
	var every []prune.Leftover
	for _, row := range s.rows {
		a := row.command.Run(ctx)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		row.Goal = row.command.Choice.GoalID
		row.recordResult(goalSkipped, a)
		if a.Refusal != nil {
			row.Status = goalBlocked
		}
		s.found[row] = render.LeftoverGroup(a.Leftovers)
		every = append(every, a.Leftovers...)
		if len(s.leftoversToRemove(s.found[row])) > 0 {
			row.Status = goalReady
		}
	}
	s.total = render.LeftoverGroup(every)
	return nil
}

func (s *pruneBatch) leftoversToRemove(found render.LeftoverGroups) render.LeftoverList {
	switch {
	case s.accepted:
		return slices.Concat(found.Free, found.Rollback, found.Originals)
	case s.agreed:
		return slices.Concat(found.Free, found.Rollback)
	}
	return found.Free
}

func (s *pruneBatch) table() screen.Table {
	t := screen.Table{Head: []string{"goal", "can be freed", "for a rollback", "must stay"}}
	for _, row := range s.rows {
		if found := s.found[row]; row.Status == goalBlocked {
			t.Mark(true, row.Goal, "", "", "not examined: "+row.Sentence)
		} else {
			t.Add(row.Goal, found.Free.FormatSize(), found.Rollback.FormatSize(), found.Kept.FormatSize())
		}
	}
	return t
}

// nameGoals lists the Goals whose leftovers match.
func (s *pruneBatch) nameGoals(matches func(render.LeftoverGroups) bool) string {
	var names []string
	for _, row := range s.rows {
		if matches(s.found[row]) {
			names = append(names, row.Goal)
		}
	}
	return strings.Join(names, ", ")
}

func (s *pruneBatch) endsRollback(found render.LeftoverGroups) bool {
	return len(s.leftoversToRemove(found)) > len(found.Free)
}

// confirm asks once whether to give up the rollbacks, and then for the final confirmation. If the operator
// keeps the rollbacks, the other leftovers are still removed.
func (s *pruneBatch) confirm(ctx context.Context) (err error) {
	if s.prompt == nil {
		return nil
	}
	names := s.nameGoals(func(found render.LeftoverGroups) bool { return len(found.Rollback) > 0 })
	if names != "" && !s.accepted {
		s.printLine("The authority has every commit of the original store. Without that store, " + names + " can never be rolled back.")
		if s.agreed, err = s.prompt.confirm(ctx, "Give up the rollback?"); err != nil {
			return err
		}
	}
	chosen := s.leftoversToRemove(s.total)
	switch {
	case len(chosen) == 0:
		return notConfirmedError()
	case chosen.TotalBytes() == 0:
		return s.askForConfirmation(ctx, "Give up the rollback now?")
	}
	return s.askForConfirmation(ctx, "Remove "+chosen.FormatSize()+" now?")
}

// execute previews and prunes the Goals one by one, and returns a sentence that says what was freed.
func (s *pruneBatch) execute(ctx context.Context) string {
	var freed render.LeftoverList
	var final []string
	for _, row := range s.rows {
		chosen := s.leftoversToRemove(s.found[row])
		if len(chosen) == 0 || ctx.Err() != nil {
			continue
		}
		command := row.command.Derive(chosen.PruneCommand())
		finishes := s.endsRollback(s.found[row])
		if finishes {
			command.Line = command.Line.With(cmdline.Attached("accept", RollbackGivenUp)).With(s.ownerAndReasonFlags()...)
		}
		a := command.Run(ctx)
		if a.CanExecute() {
			a = command.ExecutePreview(ctx, a)
		}
		row.recordResult(goalFailed, a)
		if a.Refusal == nil {
			row.Status, freed = goalMoved, append(freed, chosen...)
			if finishes {
				final = append(final, row.Goal)
			}
		}
	}
	text := "Freed " + human.Size(freed.TotalBytes()) + "."
	if len(final) > 0 {
		text += " " + human.Count(len(final), "migration") + " can no longer be rolled back: " +
			strings.Join(final, ", ") + "."
	}
	return text
}

// firstError returns the error of the first Goal that could not be examined or pruned.
func (s *pruneBatch) firstError(ctx context.Context, a *output.Answer) error {
	i := slices.IndexFunc(s.rows, func(row *goalRow) bool { return row.Status == goalBlocked || row.Status == goalFailed })
	a.Effect = a.Sentence
	if i < 0 {
		return ctx.Err()
	}
	row := s.rows[i]
	a.Goal = row.Goal
	if a.Next == nil {
		a.Next = row.commandForGoal(cmdline.New(prune.CommandPrune))
	}
	return failure.Refuse(row.outcome.Refusal.Kind, row.Reason, "%s", row.Sentence)
}
