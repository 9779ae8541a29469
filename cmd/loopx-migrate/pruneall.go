package main

import (
	"context"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/beside"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/screen"
)

const rollbackGivenUp = "rollback_given_up"

// sweep is prune without --free: it removes all that can go, of one Goal or of many.
type sweep struct {
	*dialog
	rows  []*goalRow
	found map[*goalRow]prunable
	total prunable
	// accepted gives up every rollback, and agreed those that the question named.
	accepted, agreed bool
}

// pruneOne is prune without a name, with --confirm or an accepted hold.
func (e *env) pruneOne(ctx context.Context, c *cli.Context, g globals) (*answer.Answer, error) {
	row := &goalRow{command: e.subcommand(g.Choice, "confirm", "yes", "accept", "owner", "reason")}
	return e.pruneAll(ctx, c, g, []*goalRow{row})
}

func (e *env) pruneAll(ctx context.Context, c *cli.Context, g globals, rows []*goalRow) (*answer.Answer, error) {
	s, err := e.newSweep(c, g, rows)
	if err != nil {
		return nil, err
	}
	if err := s.list(ctx); err != nil {
		return nil, err
	}
	a := &answer.Answer{Status: answer.Done, Headline: s.total.verdict(), Tables: []screen.Table{s.table()}}
	if !c.Bool("all") {
		if rows[0].answer.Refusal != nil {
			return rows[0].answer, nil
		}
		a.Goal, a.Tables = rows[0].Goal, rows[0].answer.Tables
	}
	a.Sentence = a.Headline + " Nothing was changed."
	a.Fact("goals", rows)
	switch {
	case len(s.chosen(s.total))+len(s.total.rollback) == 0:
	case !c.Bool("confirm") && !c.Bool("yes"):
		a.Status, a.Next = answer.Preview, append(slices.Clone(e.words), "--confirm")
	default:
		s.say(a.Headline)
		s.show(a.Tables...)
		if err := s.confirm(ctx); err != nil {
			return &answer.Answer{Goal: a.Goal}, err
		}
		a.Sentence, a.Tables = s.execute(ctx), nil
		a.Headline = a.Sentence
	}
	return a, s.failure(ctx, a)
}

func (e *env) newSweep(c *cli.Context, g globals, rows []*goalRow) (s *sweep, err error) {
	s = &sweep{rows: rows, found: map[*goalRow]prunable{}, accepted: c.IsSet("accept")}
	if c.IsSet("free") {
		return nil, usage("flags_exclude", "--free applies to one Goal and cannot be combined with --all")
	}
	if c.IsSet("operation-id") {
		return nil, usage("flag_without_effect", "--operation-id goes with --free only")
	}
	for _, code := range c.StringSlice("accept") {
		if code != rollbackGivenUp {
			return nil, usage("acceptance_without_hold", "--accept names %s, and prune without --free takes only %s", code, rollbackGivenUp)
		}
	}
	s.dialog, err = e.newDialog(c, g)
	return s, err
}

// list asks each Goal for its leftovers. One that fails hides no other.
func (s *sweep) list(ctx context.Context) error {
	var every []beside.Leftover
	for _, row := range s.rows {
		a := row.command.run(ctx)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		row.Goal = row.command.choice.GoalID
		if row.record(goalSkipped, a); a.Refusal != nil {
			row.Status = goalBlocked
		}
		all, _ := a.Facts["leftovers"].([]beside.Leftover)
		s.found[row], every = sortLeftovers(all), append(every, all...)
		if len(s.chosen(s.found[row])) > 0 {
			row.Status = goalReady
		}
	}
	s.total = sortLeftovers(every)
	return nil
}

func (s *sweep) chosen(found prunable) leftoverList {
	switch {
	case s.accepted:
		return slices.Concat(found.free, found.rollback, found.originals)
	case s.agreed:
		return slices.Concat(found.free, found.rollback)
	}
	return found.free
}

func (s *sweep) table() screen.Table {
	t := screen.Table{Head: []string{"goal", "can be freed", "for a rollback", "must stay"}}
	for _, row := range s.rows {
		if found := s.found[row]; row.Status == goalBlocked {
			t.Mark(true, row.Goal, "", "", "not examined: "+row.Sentence)
		} else {
			t.Add(row.Goal, found.free.size(), found.rollback.size(), found.kept.size())
		}
	}
	return t
}

// confirm asks about the rollbacks once. A no still frees the rest.
func (s *sweep) confirm(ctx context.Context) (err error) {
	if s.prompt == nil {
		return nil
	}
	ids := slices.DeleteFunc(slices.Clone(s.rows), func(row *goalRow) bool { return len(s.found[row].rollback) == 0 })
	if len(ids) > 0 && !s.accepted {
		var names []string
		for _, row := range ids {
			names = append(names, row.Goal)
		}
		s.say("The authority has every commit of the original store. Without that store, " + strings.Join(names, ", ") + " can never be rolled back.")
		if s.agreed, err = s.prompt.confirm(ctx, "Give up the rollback?"); err != nil {
			return err
		}
	}
	chosen := s.chosen(s.total)
	switch {
	case len(chosen) == 0:
		return notConfirmed()
	case chosen.bytes() == 0:
		return s.agree(ctx, "Give up the rollback now?")
	}
	return s.agree(ctx, "Remove "+chosen.size()+" now?")
}

// execute prunes the Goals one by one, each by its own preview, and says what was freed.
func (s *sweep) execute(ctx context.Context) string {
	var freed leftoverList
	final := 0
	for _, row := range s.rows {
		chosen := s.chosen(s.found[row])
		if len(chosen) == 0 || ctx.Err() != nil {
			continue
		}
		command := row.command.with(append([]string{beside.CommandPrune}, chosen.flags()...)...)
		finishes := len(chosen) > len(s.found[row].free)
		if finishes {
			command.add(append([]string{"--accept=" + rollbackGivenUp}, s.ownership...)...)
		}
		a := command.run(ctx)
		if canExecute(a) {
			a = command.execute(ctx, a)
		}
		if row.record(goalFailed, a); a.Refusal == nil {
			row.Status, freed = goalMoved, append(freed, chosen...)
			if finishes {
				final++
			}
		}
	}
	text := "Freed " + screen.Size(freed.bytes()) + "."
	if final > 0 {
		text += " " + screen.Count(final, "migration") + " can no longer be rolled back."
	}
	return text
}

// failure is the error of the first Goal that could not be examined or pruned.
func (s *sweep) failure(ctx context.Context, a *answer.Answer) error {
	i := slices.IndexFunc(s.rows, func(row *goalRow) bool { return row.Status == goalBlocked || row.Status == goalFailed })
	if a.Effect = a.Sentence; i < 0 {
		return ctx.Err()
	}
	row := s.rows[i]
	if a.Goal = row.Goal; a.Next == nil {
		a.Next = row.alone(beside.CommandPrune)
	}
	return hold.Refuse(row.answer.Refusal.Kind, row.Reason, "%s", row.Sentence)
}
