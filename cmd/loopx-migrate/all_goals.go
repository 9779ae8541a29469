package main

import (
	"context"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/goals"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/cli/discovery"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/cli/strict"
	"github.com/loopx-project/loopx-migrate/internal/cli/wording"
	"github.com/loopx-project/loopx-migrate/internal/failure/advice"
	"github.com/loopx-project/loopx-migrate/position"
	"github.com/loopx-project/loopx-migrate/rehearsal"
	"github.com/loopx-project/loopx-migrate/view"
)

// commandsWithAll lists the commands that --all repeats for each Goal. adopt is not among them: it makes one
// plan for all Goals.
var commandsWithAll = []string{cutover.CommandCutover, cutover.CommandRollback, "status", "inspect", "prune", migrate.Export, migrate.Restore}

func allFlag() cli.Flag {
	return &cli.BoolFlag{Name: "all", Usage: "every Goal of this machine, or of the registry that --registry names"}
}

// goalRow is the status and result of one Goal in a command with --all.
type goalRow struct {
	Goal       string         `json:"goal_id"`
	Status     string         `json:"status"`
	Reason     string         `json:"reason_code,omitempty"`
	Sentence   string         `json:"sentence,omitempty"`
	Remedy     string         `json:"remedy,omitempty"`
	MigratedAt time.Time      `json:"migrated_at,omitzero"`
	Facts      map[string]any `json:"facts,omitempty"` // the JSON facts of the command for this Goal alone

	command *subcommand
	answer  *answer.Answer // the output of the command's latest run
	store   authority.Kind // the authority before the command
}

func (r *goalRow) recordResult(status string, a *answer.Answer) {
	r.Status = status
	r.answer = a
	r.Facts = advice.WithRemedies(a.Facts)
	r.Reason = ""
	r.Sentence = a.Sentence
	r.Remedy = ""
	if a.Refusal != nil {
		r.Reason = a.Refusal.Reason
		r.Sentence = a.Refusal.Sentence
		r.Remedy = remedyOf(a)
	}
}

// remedyOf returns what must be done about the failure of one Goal's command, or "".
func remedyOf(a *answer.Answer) string {
	if len(a.Ways) > 0 && a.Ways[0].Need != "" {
		return a.Ways[0].Need
	}
	return advice.For(a.Refusal).Remedy()
}

// adviseRetry returns the step for a Goal whose command has failed: words after the remedy, unless the Goal needs
// another command first.
func (r *goalRow) adviseRetry(words []string) answer.Way {
	if len(r.answer.Ways) > 0 && !r.answer.Alone {
		first := r.answer.Ways[0]
		if first.Need == "" && first.Argv[0] != words[0] && slices.Contains(recoveryCommands, first.Argv[0]) {
			return answer.Way{Argv: r.commandForGoal(first.Argv...), Ends: first.Ends}
		}
	}
	return answer.Way{Argv: r.commandForGoal(words...), Need: r.Remedy}
}

// recoveryCommands continue, undo or repair what an earlier command has left.
var recoveryCommands = []string{cutover.CommandImport, cutover.CommandCompare, cutover.CommandPromote,
	cutover.CommandResume, cutover.CommandAbort, position.CommandAdopt}

// commandForGoal prefixes a command with the flags that select this Goal, so that it works in any directory.
func (r *goalRow) commandForGoal(words ...string) []string {
	s := r.command
	if s.choice.Registry != "" && len(withoutFlags(s.typedGlobals, "registry")) == len(s.typedGlobals) {
		words = append([]string{"--registry=" + s.choice.Registry}, words...)
	}
	return append([]string{"--goal-id=" + r.Goal}, words...)
}

// runForAllGoals runs a command with --all.
func (e *env) runForAllGoals(ctx context.Context, c *cli.Context, g globals) (*answer.Answer, error) {
	typed := slices.Concat(e.typedGlobals, e.words)
	if c.IsSet("rehearsal") {
		return e.adviseRehearsedGoal(c.String("rehearsal")), usageError("flags_exclude", "--rehearsal applies to one Goal: give --goal-id in place of --all")
	}
	for _, name := range []string{"goal-id", "state-file", "operation-id", "watch", "every", "details"} {
		if len(withoutFlags(typed, name)) < len(typed) {
			return nil, usageError("flags_exclude", "--%s applies to one Goal and cannot be combined with --all", name)
		}
	}
	g.GoalID, g.StateFile = "", "" // a configured default Goal does not limit --all
	if c.Command.Name == migrate.Restore {
		return e.restoreAll(ctx, c, g)
	}
	ctx, endLoopX := e.shareLoopX(ctx)
	defer endLoopX()
	if c.Command.Name == migrate.Export {
		return e.exportAll(ctx, c, g)
	}
	if c.Bool("strict") {
		return e.checkAllGoalsStrictly(ctx, g)
	}
	selected, others, err := e.selectGoals(g.Choice)
	if err != nil {
		return nil, err
	}
	var a *answer.Answer
	switch rows := e.newGoalRows(selected); {
	case wording.Moves(c.Command.Name):
		a, err = e.moveAll(ctx, c, g, rows)
	case c.Command.Name == "prune":
		a, err = e.pruneAll(ctx, c, g, rows)
	default:
		a, err = e.examineAllGoals(ctx, rows)
	}
	e.nameOtherGoals(a, others)
	return a, err
}

// adviseRehearsedGoal advises the typed command for the one Goal that a rehearsal has tried.
func (e *env) adviseRehearsedGoal(file string) *answer.Answer {
	a := &answer.Answer{}
	if rehearsed, err := rehearsal.Read(file); err == nil && rehearsed != nil {
		a.Next = append([]string{"--goal-id=" + rehearsed.GoalID}, withoutFlags(e.words, "all")...)
	}
	return a
}

// newGoalRows creates a row for each Goal. Its command is the typed one, without the flags that are
// decided separately for each Goal.
func (e *env) newGoalRows(all []discovery.Found) []*goalRow {
	rows := make([]*goalRow, len(all))
	for i, found := range all {
		s := e.newSubcommand(found.Set.Choice, "all", "since", "confirm", "yes", "writers-stopped", "handoff-mode", "accept", "owner", "reason")
		s.choice.GoalID, s.set = found.ID, found.Set
		rows[i] = &goalRow{Goal: found.ID, command: s}
	}
	return rows
}

// examineAllGoals runs status or inspect for each Goal. If any fail, it returns the highest exit status.
func (e *env) examineAllGoals(ctx context.Context, rows []*goalRow) (*answer.Answer, error) {
	var failing, stopped []*goalRow
	for _, row := range rows {
		a := row.answer
		if row.command != nil {
			a = row.command.run(ctx)
		}
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		row.recordResult(a.Status, a)
		found, _ := a.Facts["authority"].(map[string]any)
		row.store, _ = found["kind"].(authority.Kind)
		if a.Refusal != nil {
			failing = append(failing, row)
		}
		if healthOf(a).Answer == "no" {
			stopped = append(stopped, row)
		}
	}
	a := &answer.Answer{Status: answer.Done, Sentence: screen.Count(len(rows), "Goal") + "."}
	a.Fact("goals", rows)
	if e.words[0] == "inspect" {
		showInspections(a, rows)
	} else {
		showStatuses(a, rows)
	}
	byExit := func(a, b *goalRow) int { return b.answer.Exit() - a.answer.Exit() }
	slices.SortStableFunc(failing, byExit)
	slices.SortStableFunc(stopped, byExit)
	switch {
	case len(stopped) > 0 && !stopped[0].failsPlainStatus():
		a.Sentence += " " + view.Sentence(healthOf(stopped[0].answer).Summary)
		a.Next = e.commandForBlockedGoals(stopped, rows)
	case len(failing) > 0 && slices.Concat(stopped, failing)[0].command != nil:
		first := slices.Concat(stopped, failing)[0]
		a.Next = first.commandForGoal(first.command.words...)
		if migrating := slices.DeleteFunc(slices.Clone(stopped), func(r *goalRow) bool { return !r.needsCutover() }); len(migrating) > 0 {
			a.Follow(answer.Way{Argv: a.Next}, answer.Way{Argv: e.commandForBlockedGoals(migrating, rows)})
		}
	}
	if len(failing) == 0 {
		return a, nil
	}
	worst := failing[0]
	return a, hold.Refuse(worst.answer.Refusal.Kind, worst.Reason, "there is a problem with %d of %s, such as %s", len(failing), screen.Count(len(rows), "Goal"), worst.Goal)
}

func showStatuses(a *answer.Answer, rows []*goalRow) {
	found := make([]goals.State, len(rows))
	for i, row := range rows {
		health := healthOf(row.answer)
		if health.Answer == "" {
			health = cutover.Unexamined(row.Goal, row.answer.Refusal)
		}
		if row.Reason == strict.Code && health.Answer == "yes" && !strict.HasFailingWarning(health) {
			health.Warnings = append(health.Warnings, cutover.Warning{Summary: row.Sentence}) // no other row would say why
		}
		found[i] = goals.State{Goal: row.Goal, Authority: string(row.store), State: row.Status, Health: &health}
	}
	a.Headline = summarizeGoalHealth(found)
	showGoals(a, found)
}

func showInspections(a *answer.Answer, rows []*goalRow) {
	table := screen.Table{Head: []string{"goal", "store", "state"}}
	var problems findings
	for _, row := range rows {
		state, groups := "no holds", hold.ByKind(holdsOf(row.answer))
		for _, group := range groups {
			state = screen.Count(len(groups), "hold")
			problems.add(row.Goal, group.Code, group.Means())
		}
		if row.answer.Refusal != nil && len(groups) == 0 {
			state = "cannot move"
			problems.add(row.Goal, row.Reason, row.Sentence)
		}
		table.Mark(row.answer.Refusal != nil, row.Goal, wording.Store(row.store), state)
	}
	a.Show(table, problems.table("Needs attention"))
}

// failsPlainStatus reports whether the Goal's status would fail even without --strict.
func (r *goalRow) failsPlainStatus() bool {
	return r.answer.Refusal != nil && r.Reason != strict.Code
}

// needsCutover reports whether agents cannot work on the Goal only because it has not been migrated.
func (r *goalRow) needsCutover() bool {
	return healthOf(r.answer).Answer == "no" && !r.failsPlainStatus() && len(r.answer.Next) > 0 && r.answer.Next[0] == cutover.CommandCutover
}

// commandForBlockedGoals returns the next command for the first Goal on which agents cannot work. If several
// Goals need a cutover, and cutover --all would move no Goal that was put where it is on purpose, it returns that command instead.
func (e *env) commandForBlockedGoals(stopped, all []*goalRow) []string {
	first := stopped[0]
	shouldStay := func(r *goalRow) bool {
		isBlocked := r.store == "" || r.store == authority.KindLegacy && r.failsPlainStatus()
		isUnmigrated := slices.Index(r.answer.Next, cutover.CommandCutover) == 0 && r.store != authority.KindPostgreSQL
		return !isUnmigrated && r.store != authority.KindSQLite && !isBlocked
	}
	if len(stopped) == 1 || !first.needsCutover() || slices.ContainsFunc(all, shouldStay) {
		if goal, err := migrate.Open(e.optionsWithLocation(e.globals)); err == nil && goal.Found == first.command.choice {
			return first.answer.Next // the command selects that Goal without further flags
		}
		return first.commandForGoal(first.answer.Next...)
	}
	next := []string{cutover.CommandCutover, "--all", "--to", "sqlite"}
	selected, _, err := e.selectGoals(e.globals.Choice)
	isListed := func(found discovery.Found, r *goalRow) bool {
		return r.command != nil && found.Set.Choice.Registry == r.command.choice.Registry
	}
	if err != nil || !slices.EqualFunc(selected, all, isListed) {
		return append([]string{"--registry=" + first.command.choice.Registry}, next...)
	}
	return next
}

// healthOf returns the health that an answer reports, or the zero value.
func healthOf(a *answer.Answer) cutover.Health {
	health, _ := a.Facts["health"].(cutover.Health)
	return health
}
