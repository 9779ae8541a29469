package dialog

import (
	"context"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/discovery"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/status/health"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// ExamineAll runs status or inspect for each Goal. If any fail, it returns the highest exit status.
func (e *Env) ExamineAll(ctx context.Context, found []discovery.Found) (*output.Answer, error) {
	rows := e.newGoalRows(found)
	var failing, stopped []*goalRow
	for _, row := range rows {
		a := row.outcome
		if row.command != nil {
			a = row.command.Run(ctx)
		}
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		row.recordResult(a.Status, a)
		row.store = a.Store
		if a.Refusal != nil {
			failing = append(failing, row)
		}
		if a.Health.Answer == "no" {
			stopped = append(stopped, row)
		}
	}
	a := &output.Answer{Status: output.Done, Sentence: human.Count(len(rows), "Goal") + "."}
	a.Fact("goals", rows)
	if e.Typed.Name() == "inspect" {
		showInspections(a, rows)
	} else {
		showStatuses(a, rows)
	}
	byExit := func(a, b *goalRow) int { return b.outcome.Exit() - a.outcome.Exit() }
	slices.SortStableFunc(failing, byExit)
	slices.SortStableFunc(stopped, byExit)
	switch {
	case len(stopped) > 0 && !stopped[0].failsPlainStatus():
		a.Sentence += " " + render.Sentence(stopped[0].outcome.Health.Summary)
		a.Next = e.adviseBlockedGoals(a, stopped, rows)
	case len(failing) > 0 && slices.Concat(stopped, failing)[0].command != nil:
		first := slices.Concat(stopped, failing)[0]
		a.Next = first.commandForGoal(first.command.step())
		if migrating := slices.DeleteFunc(slices.Clone(stopped), func(r *goalRow) bool { return !r.needsCutover() }); len(migrating) > 0 {
			a.SetNext(output.NextStep{Argv: a.Next}, output.NextStep{Argv: e.adviseBlockedGoals(a, migrating, rows)})
		}
	}
	if len(failing) == 0 {
		return a, nil
	}
	e.offerLocalCopies(a, failing)
	worst := failing[0]
	return a, failure.Refuse(worst.outcome.Refusal.Kind, worst.Reason, "there is a problem with %d of %s, such as %s", len(failing), human.Count(len(rows), "Goal"), worst.Goal)
}

func showStatuses(a *output.Answer, rows []*goalRow) {
	found := make([]render.GoalState, len(rows))
	for i, row := range rows {
		examined := row.outcome.Health
		if examined.Answer == "" {
			examined = cutover.Unexamined(row.Goal, row.outcome.Refusal)
		}
		if row.Reason == health.StrictCode && examined.Answer == "yes" && !health.HasFailingWarning(examined) {
			examined.Warnings = append(examined.Warnings, health.Warning{Summary: row.Sentence}) // no other row would say why
		}
		found[i] = render.GoalState{Goal: row.Goal, Authority: string(row.store), State: row.Status, Health: &examined}
	}
	a.Headline = output.SummarizeGoals(found)
	output.ShowGoals(a, found)
}

func showInspections(a *output.Answer, rows []*goalRow) {
	table := screen.Table{Head: []string{"goal", "store", "state"}}
	var problems output.GoalFindings
	for _, row := range rows {
		state, groups := "no holds", hold.ByKind(row.outcome.holds())
		for _, group := range groups {
			state = human.Count(len(groups), "hold")
			problems.Add(row.Goal, group.Code, group.Means())
		}
		if row.outcome.Refusal != nil && len(groups) == 0 {
			state = "cannot move"
			problems.Add(row.Goal, row.Reason, row.Sentence)
		}
		table.Mark(row.outcome.Refusal != nil, row.Goal, render.StoreName(row.store), state)
	}
	a.Show(table, problems.Table("Needs attention"))
}

// failsPlainStatus reports whether the Goal's status would fail even without --strict.
func (r *goalRow) failsPlainStatus() bool {
	return r.outcome.Refusal != nil && r.Reason != health.StrictCode
}

// needsCutover reports whether agents cannot work on the Goal only because it has not been migrated.
func (r *goalRow) needsCutover() bool {
	return r.outcome.Health.Answer == "no" && !r.failsPlainStatus() && r.outcome.NextLine.Name() == request.CommandCutover
}

// adviseBlockedGoals returns the next command for the first Goal on which agents cannot work. If several
// Goals need a cutover, and cutover --all would move no Goal that was put where it is on purpose, it returns that command instead.
// Otherwise it names them in the answer.
func (e *Env) adviseBlockedGoals(a *output.Answer, stopped, all []*goalRow) []string {
	first := stopped[0]
	shouldStay := func(r *goalRow) bool {
		isBlocked := r.store == "" || r.store == authority.KindLegacy && r.failsPlainStatus()
		isUnmigrated := r.outcome.NextLine.Name() == request.CommandCutover && r.store != authority.KindPostgreSQL
		return !isUnmigrated && r.store != authority.KindSQLite && !isBlocked
	}
	if len(stopped) == 1 || !first.needsCutover() || slices.ContainsFunc(all, shouldStay) {
		others := slices.DeleteFunc(slices.Clone(stopped[1:]), func(r *goalRow) bool { return !r.needsCutover() })
		if first.needsCutover() && len(others) > 0 {
			a.Show(screen.Pairs("", "One by one", "after "+first.Goal+", migrate "+joinGoalIDs(others)+
				" the same way; --all would also move Goals that are meant to stay"))
		}
		if e.IsDefaultGoal(first.command.Choice) {
			return first.outcome.Next // the command selects that Goal without further flags
		}
		return first.commandForGoal(first.outcome.NextLine)
	}
	next := cmdline.New(request.CommandCutover, cmdline.On("all"), cmdline.Separate("to", "sqlite"))
	selected, _, err := e.SelectGoals()
	isListed := func(found discovery.Found, r *goalRow) bool {
		return r.command != nil && found.Set.Choice.Registry == r.command.Choice.Registry
	}
	if err != nil || !slices.EqualFunc(selected, all, isListed) {
		next = next.WithGlobal("registry", first.command.Choice.Registry)
	}
	return next.Argv()
}
