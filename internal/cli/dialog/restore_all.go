package dialog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/engine/transfer"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/backup"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// restoreBatch restores each Goal of a backup whose project is under this user's home folder. Like a batch of
// moves, it stores nothing of its own, so the same command continues after an interruption.
type restoreBatch struct {
	*batch
	projects       map[*goalRow]transfer.Project
	withoutProject []*goalRow // Goals whose project folder was not found
	remarks        screen.Table
	followUps      []screen.Offer // commands to run afterwards
	needsAdoption  bool           // some Goal's database has a new address or identity
}

// RestoreSource is what a file or a folder has of one Goal. Its Choice has only the id if there is no backup.
type RestoreSource struct {
	backup.Choice
	// Folder is set if it has SQLite copies of the Goal. The Goal's restore then chooses the file.
	Folder string
	// Owner is the Goal of this machine to which those copies belong, or nil. IsInServer says where it is now.
	Owner      *fence.Registration
	IsInServer bool
	// Absence says why this machine must not get the Goal back unasked, and Code is the reason code for that.
	Absence, Code string
}

// RestoreAll restores the sources into the projects below home. The warnings are about files that were not chosen.
func (d *Dialog) RestoreAll(
	ctx context.Context, request request.Request, home string, sources []RestoreSource, warnings []string,
) (*output.Answer, error) {
	r := &restoreBatch{batch: &batch{Dialog: d, request: request}, projects: map[*goalRow]transfer.Project{}}
	for _, warning := range warnings {
		r.remarks.Add("Warning", warning)
	}
	for _, source := range sources {
		r.addGoal(source, home)
	}
	for _, row := range r.rowsWithStatus(goalBlocked) {
		if row.outcome != nil { // its file cannot be read
			continue
		}
		r.previewGoal(ctx, row)
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
	}
	if err := r.checkOneServerIsGivenUp(); err != nil {
		return nil, err
	}
	a := &output.Answer{Status: output.Done}
	a.Fact("goals", r.rows)
	r.printNewRows(append(r.previewTables(), r.table(), r.holdsTable(), r.remarks)...)
	if !d.Executes {
		a.Status = output.Preview
		if len(r.rowsWithStatus(goalReady))+len(r.rowsShownAs(goalUnconfirmed)) > 0 {
			a.Next = d.Typed.WithoutGlobals().WithFirst(cmdline.On("confirm")).Argv()
		}
		return a, r.summarize(a)
	}
	if err := r.askToResolveHolds(ctx); err != nil {
		return nil, err
	}
	r.printNewRows(r.previewTables()...) // prints only the rows that the replies have changed
	if ready := r.rowsWithStatus(goalReady); len(ready) > 0 {
		if err := r.askForConfirmation(ctx, "Restore "+human.Count(len(ready), "Goal")+" now?"); err != nil {
			return a, err
		}
		r.execute(ctx, ready)
		r.pointToStepsAfterLoss(a)
	}
	return a, cmp.Or(ctx.Err(), r.summarize(a))
}

// addGoal adds a Goal's row and looks for its project. If the Goal cannot be previewed, the row says why.
func (r *restoreBatch) addGoal(choice RestoreSource, home string) {
	row := &goalRow{Goal: choice.GoalID, Status: goalBlocked}
	row.command = r.NewCommand(locate.Choice{GoalID: choice.GoalID}, nil, "all", "confirm", "yes", "handoff-mode", "accept", "owner", "reason")
	row.command.Line.Arguments = []string{cmp.Or(choice.Folder, choice.Path)} // printed commands run in other folders
	r.rows = append(r.rows, row)
	if choice.Absence != "" && choice.HandOver == "" {
		row.Status, row.Reason, row.Sentence = goalSkipped, choice.Code, choice.Absence
		r.offerOwnRestore(row, choice, home)
		return
	}
	hasBackup := choice.Path != "" || choice.HandOver != ""
	if owner := choice.Owner; owner != nil && (choice.IsInServer || !hasBackup) {
		if !pathname.Exists(owner.Project) {
			r.projects[row] = transfer.Project{GoalID: row.Goal, Old: owner.Project}
			r.skipWithoutProject(row)
			return
		}
		r.projects[row] = transfer.Project{GoalID: row.Goal, New: owner.Project, Exists: true}
		row.command.Line = row.command.Line.WithGlobal("registry", owner.Path)
		if !choice.IsInServer {
			row.Status, row.Reason = goalSkipped, "goal_exists"
			row.Sentence = "it has no backup here, and is not in PostgreSQL"
		}
		return
	}
	if choice.HandOver != "" {
		row.Status, row.Reason, row.Sentence = goalSkipped, "handed_over", "it was handed over"
		r.remarks.Add(row.Goal, backup.DescribeLaterHandOver(choice.Choice))
		return
	}
	if choice.Err != nil {
		row.recordResult(goalBlocked, failedOutcome(choice.Err))
		return
	}
	project := transfer.Project{GoalID: row.Goal} // a copy does not know its project
	if choice.File != nil {
		project = transfer.FindProject(choice.File, row.Goal, home)
	}
	r.projects[row] = project
	if project.Exists || project.Err != nil { // the preview reports the error
		row.command.Line = row.command.Line.WithGlobal("registry", filepath.Join(cmp.Or(project.New, home), ".loopx", "registry.json"))
		return
	}
	r.skipWithoutProject(row)
}

func (r *restoreBatch) skipWithoutProject(row *goalRow) {
	row.Status, row.Reason, row.Sentence = goalSkipped, "folder_missing", "its project was not found"
	row.Facts, r.withoutProject = map[string]any{"argv": r.singleRestoreCommand(row)}, append(r.withoutProject, row)
}

// offerOwnRestore says how to restore a Goal that was skipped because it has left this machine.
func (r *restoreBatch) offerOwnRestore(row *goalRow, source RestoreSource, home string) {
	if source.File != nil {
		r.projects[row] = transfer.FindProject(source.File, row.Goal, home)
	}
	if row.Reason == hold.LedElsewhere { // only its owner can restore it
		return
	}
	row.Facts = map[string]any{"argv": r.singleRestoreCommand(row)}
	r.remarks.Add(row.Goal, "to have it here again, run in its project: `"+row.ownRestore().Offer(r.Program...)+"`")
}

// previewGoal previews one Goal's restore, and marks the Goal as skipped if no part of it is missing.
func (r *restoreBatch) previewGoal(ctx context.Context, row *goalRow) {
	preview := row.command.Run(ctx)
	// A decision for all Goals must not give up what another file has.
	if preview.BetterFile != "" && preview.hasHold(reason.ServerLost) {
		row.recordResult(goalBlocked, preview)
		return
	}
	r.completePreview(ctx, row, preview)
	if row.outcome.Refusal == nil {
		return
	}
	if complete, is := errors.AsType[*transfer.NothingMissingError](row.outcome.Refusal.Err); is {
		row.Status = goalSkipped
		row.Sentence = "it " + complete.State
		row.health = row.outcome.Health
		r.addFollowUpCommands(row, row.outcome)
	}
}

// addFollowUpCommands records the commands to advise after a Goal's restore: one that takes the other
// versions of its parts or what another file has, or one that connects it to its server.
func (r *restoreBatch) addFollowUpCommands(row *goalRow, a *Outcome) {
	add := func(purpose string, line cmdline.Line) {
		r.followUps = append(r.followUps, r.newOffer("", purpose+row.Goal, line))
	}
	if a.TakeOthers != nil {
		add("take the other versions of ", a.TakeOthers.With(cmdline.On("confirm")))
	}
	next := a.NextLine.WithGlobalsOf(row.command.Line).WithGlobal("goal-id", row.Goal).WithFirst(cmdline.On("confirm"))
	switch name := next.Name(); {
	case name == request.CommandAdopt && next.Has("to"):
		add("use the server of ", next)
	case name == request.CommandAdopt:
		r.needsAdoption = true
	case name != migrate.Restore, next.HasValue("take", transfer.TakeHistory):
	case next.Has("take"):
		add("take the other versions of ", next)
	default:
		add("restore the rest of ", next)
	}
}

// adviseAdoption advises one adopt for all Goals. That is the next command only if no restore remains to be done.
func (r *restoreBatch) adviseAdoption(a *output.Answer, isComplete bool) {
	adopt := cmdline.New(request.CommandAdopt, cmdline.On("all"))
	if isComplete && a.Next == nil {
		a.Next = adopt.Argv()
		return
	}
	adopt = adopt.WithGlobalsOf(r.Typed).With(cmdline.On("confirm"))
	r.followUps = append(r.followUps, r.newOffer("", "let the agents use the database", adopt))
}

// newOffer labels a command that is no alternative to the others.
func (r *restoreBatch) newOffer(need, purpose string, line cmdline.Line) screen.Offer {
	return screen.Offer{Need: need, Purpose: purpose, Command: line.Offer(r.Program...), Follows: true}
}

// singleRestoreCommand returns the command that restores only this Goal, with --confirm.
func (r *restoreBatch) singleRestoreCommand(row *goalRow) []string {
	return slices.Concat(r.Program, row.ownRestore().Argv())
}

func (r *goalRow) ownRestore() cmdline.Line {
	line := r.command.Line.Without("accept", "owner", "reason").WithGlobal("goal-id", r.Goal)
	return line.WithFirst(cmdline.On("confirm"))
}

// previewTables returns the first table of each Goal's preview. It has the validation commands and
// differences that the operator must see.
func (r *restoreBatch) previewTables() (tables []screen.Table) {
	for _, row := range slices.Concat(r.rowsWithStatus(goalReady), r.rowsWithStatus(goalBlocked)) {
		tables = append(tables, row.outcome.Summary()...)
	}
	return tables
}

func (r *restoreBatch) table() screen.Table {
	t := screen.Table{Title: "Restore " + human.Count(len(r.rows), "Goal"), Head: []string{"goal", "project", "plan"}}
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
		a := row.command.ExecutePreview(ctx, row.outcome)
		row.recordResult(goalMoved, a)
		if a.Refusal != nil {
			row.Status = goalFailed
			r.printLine(human.Clean(fmt.Sprintf("[%d/%d] %s: %s", i+1, len(ready), row.Goal, render.Sentence(row.Sentence+" ("+row.Reason+")"))))
			continue
		}
		r.printLine(human.Clean(fmt.Sprintf("[%d/%d] %s %s", i+1, len(ready), a.Sentence, render.Sentence(a.Health.Summary))))
		var warnings screen.Table
		for _, note := range a.Notes {
			warnings.Add(note.Label, note.Text)
		}
		r.printNewRows(warnings)
		r.addFollowUpCommands(row, a)
	}
}

// pointToStepsAfterLoss names the Goals that were restored although commits were given up.
func (r *restoreBatch) pointToStepsAfterLoss(a *output.Answer) {
	afterLoss := slices.DeleteFunc(r.rowsWithStatus(goalMoved), func(row *goalRow) bool {
		return !slices.ContainsFunc([]string{reason.ServerLost, hold.CommitsMissing, hold.OtherCommits}, row.command.accepts)
	})
	if len(afterLoss) > 0 {
		a.Show(screen.Pairs("", human.WarningLabel, "agents may hold receipts for lost commits of "+joinGoalIDs(afterLoss)+
			"; take the steps in docs/recovery.md#after-accepting-a-loss"))
	}
}

// summarize counts the Goals, prints a command for each Goal that was not restored, and returns the first
// error.
func (r *restoreBatch) summarize(a *output.Answer) error {
	r.addStatusCounts(a)
	a.Warnings = r.warnings
	defer r.warnOfSkippedGoals(a) // after the next command is chosen
	troubled := slices.Concat(r.rowsWithStatus(goalFailed), r.rowsShownAs(goalBlocked))
	var offers []screen.Offer
	for _, row := range r.withoutProject {
		need := "go to the project that was at " + cmp.Or(r.projects[row].Old, "an unknown path")
		offers = append(offers, r.newOffer(need, "restore "+row.Goal, row.ownRestore()))
	}
	ofLostServer := r.rowsOfLostServer()
	if len(ofLostServer) > 0 {
		a.SetNext(r.adviseGivingUpServer(r.Typed.WithoutGlobals().Without("yes"), ofLostServer))
	}
	if r.needsAdoption {
		r.adviseAdoption(a, len(troubled) == 0)
	}
	for _, row := range troubled {
		if slices.Contains(ofLostServer, row) {
			continue
		}
		why := row.Sentence + " (" + row.Reason + ")"
		if slices.ContainsFunc(row.outcome.holds(), func(h hold.Hold) bool { return h.Code == "goal_in_server" }) {
			why = `it was in PostgreSQL; fill in the server's URL (see "A Goal in PostgreSQL" in docs/backup.md)`
			row.command.Line.Globals = append(row.command.Line.Without("postgres").Globals, cmdline.Separate("postgres", "URL"))
		}
		if better := row.outcome.BetterFile; better != "" {
			why = "this file has more commits than the one that was chosen"
			row.command.Line.Arguments = []string{better}
		}
		offers = append(offers, r.newOffer("", "restore "+row.Goal+" separately, since "+why, row.ownRestore()))
	}
	if offers = append(offers, r.followUps...); len(offers) > 0 {
		r.write(screen.FormatOffers(r.Out, offers) + "\n")
	}
	switch {
	case len(troubled) > 0:
		kind := failure.KindRefused
		if first := troubled[0]; first.Status == goalFailed {
			kind = first.outcome.Refusal.Kind
		}
		code := map[string]string{goalFailed: troubled[0].Reason, goalBlocked: "goals_blocked"}[troubled[0].Status]
		return failure.Refuse(kind, code, "%s cannot be restored, first %s: %s",
			human.Count(len(troubled), "Goal"), troubled[0].Goal, troubled[0].Sentence).
			WithRemedy(cmp.Or(troubled[0].Remedy, "run the Goal's own command, which says how to continue"))
	case len(r.withoutProject) == len(r.rows):
		return failure.Refuse(failure.KindRefused, "folder_missing", "none of the projects was found at the path that is listed for it").
			WithRemedy("check the projects out at those paths; only a project that is elsewhere needs its own command, in its folder")
	}
	return cmp.Or(r.blockedGoalsError(a), r.unrestoredGoalsError())
}

// unrestoredGoalsError fails a batch that has skipped a Goal without a record that it lives elsewhere. That a Goal was
// uninstalled is only inferred, and a lost one can look the same.
func (r *restoreBatch) unrestoredGoalsError() error {
	left := slices.DeleteFunc(r.rowsWithStatus(goalSkipped), func(row *goalRow) bool {
		return row.Reason != "folder_missing" && row.Reason != "goal_not_registered"
	})
	if len(left) == 0 {
		return nil
	}
	return failure.Refuse(failure.KindRefused, "goals_blocked", "did not restore %s, first %s: %s",
		human.Count(len(left), "Goal"), left[0].Goal, left[0].Sentence).
		WithRemedy("run the Goal's own command in its project; if the Goal is no longer wanted, move its files away")
}
