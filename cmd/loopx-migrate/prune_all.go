package main

import (
	"context"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/beside"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
)

const rollbackGivenUp = "rollback_given_up"

// pruneBatch is prune without --free. It removes every leftover that is not needed, for one Goal or for many.
type pruneBatch struct {
	*dialog
	rows  []*goalRow
	found map[*goalRow]leftoverGroups
	total leftoverGroups
	// accepted says that --accept gave up every rollback. agreed says that the operator gave up those that
	// the question listed.
	accepted, agreed bool
}

// pruneOne runs prune for one Goal without --free, but with --confirm or an accepted hold.
func (e *env) pruneOne(ctx context.Context, c *cli.Context, g globals) (*answer.Answer, error) {
	row := &goalRow{command: e.newSubcommand(g.Choice, "confirm", "yes", "accept", "owner", "reason")}
	return e.pruneAll(ctx, c, g, []*goalRow{row})
}

func (e *env) pruneAll(ctx context.Context, c *cli.Context, g globals, rows []*goalRow) (*answer.Answer, error) {
	s, err := e.newPruneBatch(c, g, rows)
	if err != nil {
		return nil, err
	}
	if err := s.listLeftovers(ctx); err != nil {
		return nil, err
	}
	a := &answer.Answer{Status: answer.Done, Headline: s.total.describeFreeableSpace(), Tables: []screen.Table{s.table()}}
	if !c.Bool("all") {
		if rows[0].answer.Refusal != nil {
			return rows[0].answer, nil
		}
		a.Goal, a.Tables = rows[0].Goal, rows[0].answer.Tables
		a.Headline = s.total.describeFreeableSpaceOf(a.Goal)
	}
	if names := s.nameGoals(s.endsRollback); names != "" {
		a.Headline += " This ends the rollback of " + names + "."
	}
	a.Sentence = a.Headline + " Nothing was changed."
	a.Fact("goals", rows)
	switch {
	case len(s.leftoversToRemove(s.total))+len(s.total.rollback) == 0:
	case !c.Bool("confirm") && !c.Bool("yes"):
		a.Status, a.Next = answer.Preview, append(slices.Clone(e.words), "--confirm")
	default:
		s.printLine(a.Headline)
		s.printNewRows(a.Tables...)
		if err := s.confirm(ctx); err != nil {
			return &answer.Answer{Goal: a.Goal}, err
		}
		a.Sentence, a.Tables = s.execute(ctx), nil
		a.Headline = a.Sentence
	}
	return a, s.firstError(ctx, a)
}

func (e *env) newPruneBatch(c *cli.Context, g globals, rows []*goalRow) (s *pruneBatch, err error) {
	s = &pruneBatch{rows: rows, found: map[*goalRow]leftoverGroups{}, accepted: c.IsSet("accept")}
	if c.IsSet("free") {
		return nil, usageError("flags_exclude", "--free applies to one Goal and cannot be combined with --all")
	}
	if c.IsSet("operation-id") {
		return nil, usageError("flag_without_effect", "--operation-id goes with --free only")
	}
	for _, code := range c.StringSlice("accept") {
		if code != rollbackGivenUp {
			return nil, usageError("acceptance_without_hold", "--accept names %s, and prune without --free takes only %s", code, rollbackGivenUp)
		}
	}
	s.dialog, err = e.newDialog(c, g)
	return s, err
}

// listLeftovers collects the leftovers of each Goal. A failure for one Goal does not stop the others.
func (s *pruneBatch) listLeftovers(ctx context.Context) error {
	var every []beside.Leftover
	for _, row := range s.rows {
		a := row.command.run(ctx)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		row.Goal = row.command.choice.GoalID
		row.recordResult(goalSkipped, a)
		if a.Refusal != nil {
			row.Status = goalBlocked
		}
		all, _ := a.Facts["leftovers"].([]beside.Leftover)
		s.found[row], every = groupLeftovers(all), append(every, all...)
		if len(s.leftoversToRemove(s.found[row])) > 0 {
			row.Status = goalReady
		}
	}
	s.total = groupLeftovers(every)
	return nil
}

func (s *pruneBatch) leftoversToRemove(found leftoverGroups) leftoverList {
	switch {
	case s.accepted:
		return slices.Concat(found.free, found.rollback, found.originals)
	case s.agreed:
		return slices.Concat(found.free, found.rollback)
	}
	return found.free
}

func (s *pruneBatch) table() screen.Table {
	t := screen.Table{Head: []string{"goal", "can be freed", "for a rollback", "must stay"}}
	for _, row := range s.rows {
		if found := s.found[row]; row.Status == goalBlocked {
			t.Mark(true, row.Goal, "", "", "not examined: "+row.Sentence)
		} else {
			t.Add(row.Goal, found.free.formatSize(), found.rollback.formatSize(), found.kept.formatSize())
		}
	}
	return t
}

// nameGoals lists the Goals whose leftovers match.
func (s *pruneBatch) nameGoals(matches func(leftoverGroups) bool) string {
	var names []string
	for _, row := range s.rows {
		if matches(s.found[row]) {
			names = append(names, row.Goal)
		}
	}
	return strings.Join(names, ", ")
}

func (s *pruneBatch) endsRollback(found leftoverGroups) bool {
	return len(s.leftoversToRemove(found)) > len(found.free)
}

// confirm asks once whether to give up the rollbacks, and then for the final confirmation. If the operator
// keeps the rollbacks, the other leftovers are still removed.
func (s *pruneBatch) confirm(ctx context.Context) (err error) {
	if s.prompt == nil {
		return nil
	}
	names := s.nameGoals(func(found leftoverGroups) bool { return len(found.rollback) > 0 })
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
	case chosen.totalBytes() == 0:
		return s.askForConfirmation(ctx, "Give up the rollback now?")
	}
	return s.askForConfirmation(ctx, "Remove "+chosen.formatSize()+" now?")
}

// execute previews and prunes the Goals one by one, and returns a sentence that says what was freed.
func (s *pruneBatch) execute(ctx context.Context) string {
	var freed leftoverList
	var final []string
	for _, row := range s.rows {
		chosen := s.leftoversToRemove(s.found[row])
		if len(chosen) == 0 || ctx.Err() != nil {
			continue
		}
		command := row.command.withWords(append([]string{beside.CommandPrune}, chosen.flagsToFreeAll()...)...)
		finishes := s.endsRollback(s.found[row])
		if finishes {
			command.addFlags(append([]string{"--accept=" + rollbackGivenUp}, s.ownerAndReasonFlags...)...)
		}
		a := command.run(ctx)
		if canExecute(a) {
			a = command.executePreview(ctx, a)
		}
		row.recordResult(goalFailed, a)
		if a.Refusal == nil {
			row.Status, freed = goalMoved, append(freed, chosen...)
			if finishes {
				final = append(final, row.Goal)
			}
		}
	}
	text := "Freed " + screen.Size(freed.totalBytes()) + "."
	if len(final) > 0 {
		text += " " + screen.Count(len(final), "migration") + " can no longer be rolled back: " +
			strings.Join(final, ", ") + "."
	}
	return text
}

// firstError returns the error of the first Goal that could not be examined or pruned.
func (s *pruneBatch) firstError(ctx context.Context, a *answer.Answer) error {
	i := slices.IndexFunc(s.rows, func(row *goalRow) bool { return row.Status == goalBlocked || row.Status == goalFailed })
	a.Effect = a.Sentence
	if i < 0 {
		return ctx.Err()
	}
	row := s.rows[i]
	a.Goal = row.Goal
	if a.Next == nil {
		a.Next = row.commandForGoal(beside.CommandPrune)
	}
	return hold.Refuse(row.answer.Refusal.Kind, row.Reason, "%s", row.Sentence)
}
