package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/goals"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/recovery/backup"
	"github.com/loopx-project/loopx-migrate/internal/recovery/transfer"
	"github.com/loopx-project/loopx-migrate/view"
)

// restoreBatch restores each Goal of a backup whose project is under this user's home folder. Like a batch of
// moves, it stores nothing of its own, so the same command continues after an interruption.
type restoreBatch struct {
	*batch
	program        []string
	projects       map[*goalRow]transfer.Project
	withoutProject []*goalRow // Goals whose project folder was not found
	remarks        screen.Table
	followUpLines  []string // commands to run afterwards, each below a comment
}

func (e *env) restoreAll(ctx context.Context, c *cli.Context, g globals) (*answer.Answer, error) {
	r, err := e.newRestoreBatch(ctx, c, g)
	if err != nil {
		return nil, err
	}
	for _, row := range r.rowsWithStatus(goalBlocked) {
		if row.answer != nil { // its file cannot be read
			continue
		}
		r.previewGoal(ctx, row)
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
	}
	a := &answer.Answer{Status: answer.Done}
	a.Fact("goals", r.rows)
	r.printNewRows(append(r.previewTables(), r.table(), r.holdsTable(), r.remarks)...)
	if !c.Bool("confirm") && !c.Bool("yes") {
		a.Status = answer.Preview
		if len(r.rowsWithStatus(goalReady))+len(r.rowsShownAs(goalUnconfirmed)) > 0 {
			a.Next = withConfirmFlag(e.words)
		}
		return a, r.summarize(a)
	}
	if err := r.askToResolveHolds(ctx); err != nil {
		return nil, err
	}
	r.printNewRows(r.previewTables()...) // prints only the rows that the replies have changed
	if ready := r.rowsWithStatus(goalReady); len(ready) > 0 {
		if err := r.askForConfirmation(ctx, "Restore "+screen.Count(len(ready), "Goal")+" now?"); err != nil {
			return a, err
		}
		r.execute(ctx, ready)
	}
	return a, cmp.Or(ctx.Err(), r.summarize(a))
}

func (e *env) newRestoreBatch(ctx context.Context, c *cli.Context, g globals) (*restoreBatch, error) {
	if len(withoutFlags(e.typedGlobals, "registry")) < len(e.typedGlobals) {
		return nil, usageError("flags_exclude", "--registry names one project, and restore --all looks for each Goal's own")
	}
	if slices.ContainsFunc(c.StringSlice("take"), func(source string) bool { return source != "backup" && source != "host" }) {
		return nil, usageError("flag_value", "with --all, --take is backup or host, for every part that differs")
	}
	b, err := e.newBatch(c, g)
	if err != nil {
		return nil, err
	}
	around, err := e.readSurroundings()
	if err != nil {
		return nil, err
	}
	if around.Home == "" {
		return nil, usageError(goals.RootOpen, "restore --all looks for projects in the home folder, and there is none")
	}
	path, err := backup.Abs(backupArgument(c))
	if err != nil {
		return nil, err
	}
	choices, warnings, err := findBackups(ctx, path)
	if err != nil {
		return nil, err
	}
	r := &restoreBatch{batch: b, program: e.program, projects: map[*goalRow]transfer.Project{}}
	for _, warning := range warnings {
		r.remarks.Add("Warning", warning)
	}
	for _, choice := range choices {
		row := &goalRow{Goal: choice.GoalID, Status: goalBlocked,
			command: e.newSubcommand(goals.Choice{GoalID: choice.GoalID}, "all", "confirm", "yes", "handoff-mode", "accept", "owner", "reason")}
		if i := slices.Index(row.command.words, c.Args().First()); i > 0 { // the printed commands run in other folders
			row.command.words[i] = choice.Path
		}
		r.addGoal(row, choice, around.Home)
	}
	return r, nil
}

// addGoal adds a Goal's row and looks for its project. If the Goal cannot be previewed, the row says why.
func (r *restoreBatch) addGoal(row *goalRow, choice backup.Choice, home string) {
	r.rows = append(r.rows, row)
	if choice.HandOver != "" {
		row.Status, row.Reason, row.Sentence = goalSkipped, "handed_over", "it was handed over"
		r.remarks.Add(row.Goal, describeLaterHandOver(choice))
		return
	}
	if choice.Err != nil {
		failed := &answer.Answer{}
		failed.Refuse(choice.Err)
		row.recordResult(goalBlocked, failed)
		return
	}
	project := transfer.FindProject(choice.File, row.Goal, home)
	r.projects[row] = project
	if project.Exists || project.Err != nil { // the preview reports the error
		row.command.typedGlobals = append(slices.Clone(row.command.typedGlobals), "--registry="+filepath.Join(cmp.Or(project.New, home), ".loopx", "registry.json"))
		return
	}
	row.Status, row.Reason, row.Sentence = goalSkipped, "folder_missing", "its project was not found"
	row.Facts, r.withoutProject = map[string]any{"argv": r.singleRestoreCommand(row)}, append(r.withoutProject, row)
}

// previewGoal previews one Goal's restore, and marks the Goal as skipped if no part of it is missing.
func (r *restoreBatch) previewGoal(ctx context.Context, row *goalRow) {
	r.previewRow(ctx, row)
	if row.answer.Refusal == nil {
		return
	}
	if complete, is := errors.AsType[*transfer.NothingMissingError](row.answer.Refusal.Err); is {
		row.Status = goalSkipped
		row.Sentence = "it " + complete.State
		r.addFollowUpCommands(row, row.answer)
	}
}

// addFollowUpCommands records the commands to advise after a Goal's restore: one that takes the other
// versions of its parts, or one that connects it to its server.
func (r *restoreBatch) addFollowUpCommands(row *goalRow, a *answer.Answer) {
	if argv, differs := a.Facts[factTakeOthers].([]string); differs {
		r.followUpLines = append(r.followUpLines, "# to take the other versions of "+screen.Clean(row.Goal), screen.Shell(append(argv, "--confirm")))
	}
	if len(a.Next) == 0 || slices.Contains(a.Next, transfer.TakeHistory) {
		return
	}
	if why := map[string]string{cutover.CommandAdopt: "to use the server of ", migrate.Restore: "to take the other versions of "}[a.Next[0]]; why != "" {
		r.followUpLines = append(r.followUpLines, "# "+why+screen.Clean(row.Goal), screen.Shell(slices.Concat(r.program, row.command.typedGlobals, []string{"--goal-id=" + row.Goal}, withConfirmFlag(a.Next))))
	}
}

// singleRestoreCommand returns the command that restores only this Goal, with --confirm.
func (r *restoreBatch) singleRestoreCommand(row *goalRow) []string {
	s := row.command
	return slices.Concat(r.program, s.typedGlobals, []string{"--goal-id=" + row.Goal}, withConfirmFlag(withoutFlags(s.words, "accept", "owner", "reason")))
}

func withConfirmFlag(words []string) []string {
	return slices.Insert(slices.Clone(words), 1, "--confirm")
}

// previewTables returns the first table of each Goal's preview. It has the validation commands and
// differences that the operator must see.
func (r *restoreBatch) previewTables() (tables []screen.Table) {
	for _, row := range slices.Concat(r.rowsWithStatus(goalReady), r.rowsWithStatus(goalBlocked)) {
		tables = append(tables, row.answer.Tables[:min(1, len(row.answer.Tables))]...)
	}
	return tables
}

func (r *restoreBatch) table() screen.Table {
	t := screen.Table{Title: "Restore " + screen.Count(len(r.rows), "Goal"), Head: []string{"goal", "project", "plan"}}
	for _, row := range r.rows {
		plan := map[string]string{goalReady: "restore", goalUnconfirmed: "restore, if confirmed", goalWaiting: "blocked by leases",
			goalBlocked: "blocked", goalSkipped: "skip: " + row.Sentence}[row.shownStatus()]
		project := r.projects[row]
		t.Mark(row.shownStatus() == goalBlocked, row.Goal, cmp.Or(project.New, project.Old), plan)
	}
	return t
}

// execute restores the Goals in order. It continues after a failure, since the Goals do not depend on each
// other.
func (r *restoreBatch) execute(ctx context.Context, ready []*goalRow) {
	for i, row := range ready {
		if ctx.Err() != nil {
			return
		}
		a := row.command.executePreview(ctx, row.answer)
		row.recordResult(goalMoved, a)
		if a.Refusal != nil {
			row.Status = goalFailed
			r.printLine(screen.Clean(fmt.Sprintf("[%d/%d] %s: %s", i+1, len(ready), row.Goal, view.Sentence(row.Sentence+" ("+row.Reason+")"))))
			continue
		}
		r.printLine(screen.Clean(fmt.Sprintf("[%d/%d] %s %s", i+1, len(ready), a.Sentence, view.Sentence(healthOf(a).Summary))))
		var warnings screen.Table
		notes, _ := a.Facts["notes"].([]cutover.Note)
		for _, note := range notes {
			warnings.Add(note.Label, note.Text)
		}
		r.printNewRows(warnings)
		r.addFollowUpCommands(row, a)
	}
}

// summarize counts the Goals, prints a command for each Goal that was not restored, and returns the first
// error.
func (r *restoreBatch) summarize(a *answer.Answer) error {
	r.addStatusCounts(a)
	troubled := slices.Concat(r.rowsWithStatus(goalFailed), r.rowsShownAs(goalBlocked))
	var lines []string
	for _, row := range r.withoutProject {
		lines = append(lines, "# in the project that was at "+screen.Clean(cmp.Or(r.projects[row].Old, "an unknown path")), screen.Shell(r.singleRestoreCommand(row)))
	}
	for _, row := range troubled {
		why := row.Sentence + " (" + row.Reason + ")"
		if slices.ContainsFunc(holdsOf(row.answer), func(h hold.Hold) bool { return h.Code == "goal_in_server" }) {
			why = `it was in PostgreSQL; fill in the server's URL (see "A Goal in PostgreSQL" in docs/backup.md)`
			row.command.typedGlobals = append(withoutFlags(row.command.typedGlobals, "postgres"), "--postgres", "URL")
		}
		lines = append(lines, "# "+screen.Clean(row.Goal+": "+why), screen.Shell(r.singleRestoreCommand(row)))
	}
	if len(lines) > 0 {
		r.write("These Goals need a command of their own:\n  " + strings.Join(lines, "\n  ") + "\n\n")
	}
	if len(r.followUpLines) > 0 {
		r.write("Afterwards:\n  " + strings.Join(r.followUpLines, "\n  ") + "\n\n")
	}
	switch {
	case len(troubled) > 0:
		kind := hold.KindRefused
		if first := troubled[0]; first.Status == goalFailed {
			kind = first.answer.Refusal.Kind
		}
		reason := map[string]string{goalFailed: troubled[0].Reason, goalBlocked: "goals_blocked"}[troubled[0].Status]
		return hold.Refuse(kind, reason, "%s cannot be restored, first %s: %s", screen.Count(len(troubled), "Goal"), troubled[0].Goal, troubled[0].Sentence).
			WithRemedy(troubled[0].Remedy)
	case len(r.withoutProject) == len(r.rows):
		return hold.Refuse(hold.KindRefused, "folder_missing", "none of the projects was found at the path that is listed for it").
			WithRemedy("check the projects out at those paths; only a project that is elsewhere needs its own command, in its folder")
	}
	return r.blockedGoalsError(a)
}
