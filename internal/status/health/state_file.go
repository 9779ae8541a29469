package health

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/goal/hiddenstore"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/writable"
	"github.com/loopx-project/loopx-migrate/internal/status/statefile"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// checkStateFile examines the state file. For a Goal in Markdown files, that file is the authority. Otherwise
// it only displays the Todos, and is compared with the store's head.
func (x examination) checkStateFile(ctx context.Context, head authority.Head) {
	h := &x.Health
	inStore := x.env.InStore(x.seen)
	if x.seen.Verdict.Blocked || inStore && head.Cursor == 0 {
		return
	}
	d, err := statefile.CompareWithHead(ctx, x.env, x.seen, head)
	if d != nil {
		h.Display = *d
	}
	project := x.env.Registration.Project
	_, statErr := os.Stat(project)
	isProjectGone := project != "" && errors.Is(statErr, fs.ErrNotExist)
	switch d := h.Display; {
	case isProjectGone && (d.Missing || inStore && errors.Is(err, fs.ErrNotExist)):
		x.reportMissingProject(ctx, inStore)
	case d.Missing:
		x.markWritesBlocked(writable.Finding{
			Code:   markdown.CodeStateMissing,
			Cause:  markdown.Moved,
			Remedy: "restore the state file from version control or a backup" + x.nameSavedStateFile(),
		})
	case d.Elsewhere != "":
		x.reportMissingStore()
	case x.env.Registration.StateFile == "":
	case inStore:
		x.checkStateFileIsCurrent(ctx, head, err)
	case err != nil:
		h.markUnexamined("the state file", err)
	}
	for _, remark := range h.Display.Remarks {
		lacksWork := remark.Code == storeops.WorkOutside || remark.Code == hold.CommitsMissing
		risksWork := lacksWork || remark.Code == statefile.ShowsOtherStore
		h.Warnings = append(h.Warnings, Warning{Reason: remark.Code, Summary: remark.Detail, risksWork: risksWork})
		if remark.Code == reason.FileTooLarge && !inStore && h.Live {
			x.suggestNextStep("shorten it, if the Goal is to be migrated", request.Request{Command: "status"})
		}
		if lacksWork && h.err == nil {
			h.err = &failure.Refusal{
				Kind:     failure.KindUnproved,
				Reason:   remark.Code,
				Sentence: remark.Detail,
				Err:      errors.New(remark.Local),
			}
			// Do not suggest a migration, which the same finding would block.
			if remark.Code == storeops.WorkOutside && x.Position.Row().ID == states.RowNotMigrated {
				const remedy = "copy the state file, if you want to repeat that work"
				x.suggestNextStep(remedy, request.Request{Command: statefile.CommandProject})
			} else if remark.Code == hold.CommitsMissing {
				const remedy = "put back a newer copy of the store if there is one, and run status; otherwise give those commits up"
				x.suggestNextStep(remedy, request.Request{Command: statefile.CommandProject})
			}
		}
	}
	if slices.ContainsFunc(h.Display.Remarks, func(r hold.Hold) bool { return r.Code == statefile.ShowsOtherStore }) {
		x.suggestNextStep("get an invitation from the machine whose Goal is to continue",
			request.Request{Command: commandJoin})
		x.Next[len(x.Next)-1].Ends = ""
	}
}

// nameSavedStateFile returns a clause that says where the last migration saved the state file, or "" if it did not.
func (x examination) nameSavedStateFile() string {
	m := x.seen.Snapshot.Manifest
	if m == nil || m.Kept == nil {
		return ""
	}
	return "; the original from before the migration is the state_base64 of " + m.Kept.Where + " in the runtime root"
}

// reportMissingStore handles a Goal that only seems to be in Markdown files. Its state file was rendered from
// a store that is now missing, or is on another machine. Migrating those files would start a second history,
// so a migration is the last of the suggested steps.
func (x examination) reportMissingStore() {
	const code = statefile.ShowsOtherStore
	const cause = "its store is missing: the state file shows one that this runtime root does not have"
	h := &x.Health
	if !h.downgradeAnswer(Unknown, code, cause) {
		return
	}
	h.Evidence = append(h.Evidence, "the state file shows the revision "+string(h.Display.Elsewhere))
	h.err = failure.Refuse(failure.KindUnproved, code, "%s", cause)
	migrations := slices.DeleteFunc(x.Position.NextSteps(),
		func(w states.NextStep) bool { return w.Do.Command != request.CommandCutover })
	for i := range migrations {
		migrations[i].Need = "make sure that the store is gone for good, since this starts a new history"
	}
	const findStore = "mount the runtime root's disk, restore a backup, or set the registry's common_runtime_root to the root that has the store"
	restore := x.Position.Remedy(findStore, request.Request{Command: "status"})
	restore.Ends = ""
	const getInvitation = "get an invitation from the machine that has the store, if this is a clone"
	join := x.Position.Remedy(getInvitation, request.Request{Command: commandJoin})
	join.Ends = ""
	x.Next = append([]states.NextStep{restore, join}, migrations...)
	x.Idle = false
}

// reportMissingProject handles a Goal that the registry still lists although its project folder is
// gone.
func (x examination) reportMissingProject(ctx context.Context, inStore bool) {
	const cause = "its project folder is gone"
	remedy := "if the project was moved, correct its repo in the registry; if it was deleted, run `" +
		cmdline.Shell([]string{"loopx", "retire-global-goal", "--goal-id", x.env.Place.GoalID(), "--execute"}) + "`"
	moved := hiddenstore.MovedProject(x.env.Registration)
	if moved != "" {
		remedy = "in " + x.env.Registration.Path + ", set repo to " + moved
	}
	if !inStore {
		x.markWritesBlocked(writable.Finding{Code: markdown.CodeStateMissing, Cause: cause, Remedy: remedy})
		return
	}
	if x.findLoopXRelease(ctx).NeedsStateFile() {
		x.markAgentsGetNoTurn(markdown.CodeStateMissing, cause, remedy, request.Request{Command: "status"})
		return
	}
	if moved != "" { // a warning may not contain a path
		x.Health.warn(markdown.CodeStateMissing, "its project has moved, and the registry's repo names the old folder")
		x.suggestNextStep(remedy, request.Request{Command: "status"})
		return
	}
	x.Health.warn(markdown.CodeStateMissing, cause+", and the store stays in the runtime root: "+remedy)
	x.Idle = false
}

// checkStateFileIsCurrent examines the state file of a Goal in a store. readErr is the error from reading the
// file, if any.
func (x examination) checkStateFileIsCurrent(ctx context.Context, head authority.Head, readErr error) {
	h := &x.Health
	if errors.Is(readErr, fs.ErrNotExist) && x.findLoopXRelease(ctx).NeedsStateFile() {
		need := "if you need its prose, restore the state file from version control or a backup" +
			x.nameSavedStateFile()
		then := statefile.CommandProject
		if h.Joined {
			need = ""
			then = commandJoin
		}
		const cause = "its state file is missing, and LoopX gives no turn without one"
		x.markAgentsGetNoTurn(markdown.CodeStateMissing, cause, need, request.Request{Command: then})
		return
	}
	if errors.Is(readErr, fs.ErrNotExist) {
		h.warn(markdown.CodeStateMissing, "the state file is missing. "+
			"Restore it, or "+cmdline.GoalCommand(ctx, x.env.Place.GoalID(), "project --confirm")+
			" creates one without its prose"+x.nameSavedStateFile())
		x.Idle = false
		return
	}
	if f := writable.StateFile(x.env.Goal()); f != nil {
		x.warnOfStateFile(f.Code, cannotUpdate+f.Cause, f.Remedy)
		return
	}
	if readErr != nil {
		summary := cannotUpdate + failure.AsRefusal(readErr).Sentence
		x.warnOfStateFile(markdown.CodeStateUnreadable, summary, "make the state file readable")
		return
	}
	x.checkTodoSections(ctx, head)
}
