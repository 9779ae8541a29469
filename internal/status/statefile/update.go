package statefile

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"strconv"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// CommandProject is the command that updates the state file from the store.
const CommandProject = "project"

// DigestContentToBeLost returns a digest of the facts that a person must review before the state file is
// replaced: whether its Todo sections are missing, the copies, and the rows that the store lacks. Archived rows are
// left out, because LoopX's next write would drop them anyway.
func (d Rendering) DigestContentToBeLost() string {
	losses := strconv.AppendBool(nil, d.Rebuilt)
	for _, row := range d.After.Vanished {
		if !row.Archived {
			losses = strconv.AppendQuote(losses, row.Text)
		}
	}
	for _, c := range d.Copies {
		losses = append(strconv.AppendQuote(losses, c.Status+" "+c.Text), c.Fields.Spell()...)
	}
	return authority.DigestOf(losses).String()
}

// stateFileBackupPath returns the path for a backup of the state file, named after its content. A
// Goal that LoopX itself moved to a store has no migration id, and uses a fixed folder name.
func stateFileBackupPath(env *observe.Env, seen observe.State, files markdown.Files) string {
	migration := "no-migration"
	if m := seen.Snapshot.Manifest; m != nil {
		migration = m.MigrationID
	}
	name := "before-project-" + authority.DigestOf(files.State).String()[:16] + ".json"
	return filepath.Join(env.Folder.Frozen(migration), name)
}

// ListEffects says, for a plan, what replacing the state file would do.
func (d Rendering) ListEffects(place authority.Place) []string {
	effects := []string{"render the Todo sections of the state file at cursor " +
		d.Head.Cursor.String() + "; the sections are " + classifyStateFile(d)}
	if d.Unfit != nil {
		effects = append(effects, "leave out the later commits: "+d.Unfit.Cause)
	}
	if d.formatted {
		effects = append(effects, "undo a formatter's changes to the sections; exclude the file from that formatter")
	}
	if d.Rebuilt && len(d.Copies) == 0 {
		effects = append(effects,
			"add the Todo sections, which the file lacks; the store has no prose, so restore lost prose from version control")
	}
	for _, row := range d.After.Vanished {
		effects = append(effects, describeTodoDroppedFromStateFile(row))
	}
	if len(d.Recovered) > 0 {
		commands := human.Count(len(d.Recovered), "validation command")
		effects = append(effects, "recover "+commands+" from the Markdown files that the migration saved")
	}
	stays := "every byte outside the sections stays"
	if len(d.Copies) > 0 {
		effects = append(effects, "remove "+DescribeCopies(d.Copies)+
			", which LoopX does not update; the sections show these Todos, each on one line")
		stays = "every other line outside the sections stays, so a heading may be left without rows"
	}
	effects = append(effects, "keep the state file as it is now in "+place.Rel(d.backupPath))
	return append(effects, stays+"; the store is not touched")
}

// describeTodoDroppedFromStateFile is the plan's entry for a row that rendering removes from the state file.
// A row added by hand has no id, and a plan must not contain Todo text, so the line number
// identifies it.
func describeTodoDroppedFromStateFile(row *markdown.Row) string {
	todo := cmp.Or(row.TodoID, "a Todo without an id")
	return "drop " + todo + " from the file, because the store does not have it (line " + strconv.Itoa(row.Line) + ")"
}

// classifyStateFile says whether the state file's Todo sections are missing, current, stale or edited by
// hand. Each rendered section has a mark that names its revision. The sections count as missing if no mark is
// readable. They count as edited if their marks match the head but their text does not.
func classifyStateFile(d Rendering) string {
	marks, err := markdown.Watermarks(d.Before.State)
	switch {
	case d.formatted && d.After.Changed:
		return "edited by hand"
	case err != nil || len(marks) == 0:
		return "missing"
	case !d.After.Changed:
		return "current"
	}
	found, _ := markdown.CheckDisplay(d.Before.State, d.Head) // Watermarks has parsed the file
	for _, mark := range marks {
		if mark.Revision != d.Head.Revision || mark.Records != d.After.Sections[mark.Role] && !found.Shortened {
			return "stale"
		}
	}
	if found.Edited == 0 && (found.Shortened || len(d.Copies) > 0) {
		return "current"
	}
	return "edited by hand"
}

// Facts describes a rendering in a command's result.
func Facts(d Rendering) map[string]string {
	return map[string]string{
		"cursor":            d.Head.Cursor.String(),
		"provider_revision": string(d.Head.Revision),
		"todos":             strconv.Itoa(len(head.Of(d.Head.Projection).Todos)),
		"display":           classifyStateFile(d),
		"prose_sha256":      d.After.Narrative.String(),
	}
}

// Update renders the state file again under LoopX's locks, replaces it and reads it
// back. It refuses if the file would then lose more than planned. begun says whether it may have changed a file.
func Update(
	ctx context.Context,
	env *observe.Env,
	r request.Request,
	planned Rendering,
) (facts map[string]string, begun bool, err error) {
	held, err := fence.Lock(ctx, env.Place, fence.LockRequest{
		StateFile: env.Registration.StateFile,
		Wait:      env.LockWait,
		Operation: "loopx-migrate " + r.Command,
	})
	if err != nil {
		return nil, false, err
	}
	defer func() { err = errors.Join(err, held.Release()) }()
	seen, err := env.ReadAuthority(ctx)
	if err != nil {
		return nil, false, err
	}
	d, err := renderOrRepairStateFile(ctx, env, seen)
	switch {
	case err != nil:
		return nil, false, err
	case !d.After.Changed: // LoopX or a gateway has updated the file meanwhile
		return Facts(d), false, nil
	case d.From.Identity != planned.From.Identity || d.DigestContentToBeLost() != planned.DigestContentToBeLost():
		return nil, false, failure.Refuse(failure.KindConflict, "plan_changed",
			"the Goal has another store, or the state file other Todos of its own, than in the preview")
	}
	if err := backUpAndReplaceStateFile(env, r, d); err != nil {
		return nil, true, err
	}
	// Read the file back and compare it with the head that was just rendered. The head is not loaded again,
	// because LoopX's locks do not keep other hosts from committing.
	again, err := RenderFrom(ctx, env, seen, func(context.Context, driver.Ref) (authority.Head, error) {
		return d.Head, nil
	})
	if err != nil {
		return nil, true, err
	}
	if again.After.Changed || again.After.Narrative != d.After.Narrative {
		return nil, true, failure.Refuse(failure.KindUnproved, "read_back_differs",
			"the state file does not read back as it was rendered")
	}
	facts = Facts(again)
	if d.Unfit != nil {
		facts["display"] = "stale"
	}
	facts["kept"] = env.Place.Rel(d.backupPath)
	return facts, true, nil
}

// backUpAndReplaceStateFile saves the old state file before replacing it, because text that people
// wrote inside the Todo sections exists nowhere else.
func backUpAndReplaceStateFile(env *observe.Env, r request.Request, d Rendering) error {
	before := markdown.Files{Goal: env.Place.GoalID(), State: d.Before.State}
	_, err := env.Goal().WriteSavedCopy(d.backupPath, markdown.Kept{Files: before, OperationID: r.OperationID})
	if err != nil {
		return err
	}
	if err := installValidations(env, d.Recovered); err != nil {
		return err
	}
	return storeops.PutFile(env.Registration.StateFile, d.After.State)
}

// DescribeCopies gives the number of copied rows, and the line of the first.
func DescribeCopies(copies []markdown.Copy) string {
	return human.Count(len(copies), "row") + " from line " + strconv.Itoa(copies[0].Line)
}
