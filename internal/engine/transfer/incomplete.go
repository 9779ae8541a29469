package transfer

import (
	"context"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/goal/backup"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
)

// A nightly export continues after a project has lost its files, so a folder's newest backup may lack the prose or the
// settings that the one before it has.

// FactNotRestored is the result fact that names the parts which both this host and the backup lack.
const FactNotRestored = "not_restored"

// otherBackup is a file that has parts which the chosen backup lacks.
type otherBackup struct {
	path  string
	parts []string
}

func (b otherBackup) describe() string {
	return "the backup lacks the " + strings.Join(b.parts, " and the ") + "; the newest file that does not is " + b.path
}

// lackingParts returns the parts that a backup with this state file lacks. The machine's registry has only an abridged
// copy of the settings.
func lackingParts(goal backup.Goal, state []byte) (names []string) {
	if state == nil || isStateFileWithoutProse(state) {
		names = append(names, nameProse)
	}
	if goal.Entry == nil || goal.Entry.Text("source_registry") != "" {
		names = append(names, nameEntry)
	}
	return names
}

// findBackupsWithParts finds, for each wanted part, the newest intact export beside file that has it. Hand-overs are
// passed over, as in any restore of a folder.
func findBackupsWithParts(ctx context.Context, file *backup.File, goal backup.Goal, wanted []string) (found []otherBackup) {
	if len(wanted) == 0 || file.Portable {
		return nil
	}
	for _, path := range file.ExportsBeside(ctx, goal) {
		lacks, usable := readLackingParts(ctx, path, goal.ID)
		has := withoutNames(wanted, lacks)
		if !usable || len(has) == 0 {
			continue
		}
		found = append(found, otherBackup{path, has})
		wanted = withoutNames(wanted, has)
		if len(wanted) == 0 {
			break
		}
	}
	return found
}

func withoutNames(names, removed []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(removed, name) })
}

func readLackingParts(ctx context.Context, path, id string) (names []string, usable bool) {
	file, err := backup.Open(ctx, path)
	if err != nil || file.HandOver || file.Check(id) != nil {
		return nil, false
	}
	goal, _ := file.Goal(id) // Check has read it
	state, err := file.ReadStateFile(ctx, goal)
	return lackingParts(goal, state), err == nil
}

// findPartsInOtherBackups looks beside the backup for the parts that neither it nor this host has.
func (x *restore) findPartsInOtherBackups(ctx context.Context) error {
	hasProse := x.here.state != nil && !isStateFileWithoutProse(x.here.state) || x.contents.Kind == authority.KindLegacy
	here := map[string]bool{nameProse: hasProse, nameEntry: x.here.entry != nil}
	x.notRestored = slices.DeleteFunc(lackingParts(x.goal, x.backupState), func(name string) bool {
		return here[name] || x.choices.quarantined[name] != ""
	})
	x.otherBackups = findBackupsWithParts(ctx, x.file, x.goal, x.notRestored)
	var clauses []string
	if x.unrestorable != "" {
		clauses = append(clauses, x.unrestorable)
	}
	for _, other := range x.otherBackups {
		clauses = append(clauses, other.describe())
	}
	x.unrestorable = strings.Join(clauses, "; ")
	return ctx.Err()
}

// adviseOtherBackups makes the restores of the files that have the missing parts the next steps of a result.
func (x *restore) adviseOtherBackups(result cutover.Result) cutover.Result {
	var steps []states.NextStep
	for _, other := range x.otherBackups {
		r := request.Request{Command: CommandRestore, Backup: other.path}
		if slices.Contains(other.parts, nameEntry) { // the abridged settings that this restore wrote would otherwise stay
			r.Take = []string{takeBackup + ":" + nameEntry}
		}
		steps = append(steps, states.NextStep{Do: r})
	}
	if steps != nil && !x.needsToSelectServer() {
		result.Next, result.Idle = steps, false
	}
	return result
}

// checkProseWasNotLost returns an error if an existing project has lost the prose that another backup in the new
// file's folder still has. A nightly job then fails before its rotation removes that backup.
func checkProseWasNotLost(ctx context.Context, s exportSource) error {
	state, _ := markdown.ReadState(s.StateFile) // the inventory reports an unreadable state file
	if state != nil && !isStateFileWithoutProse(state) || s.Store.Kind == authority.KindLegacy || backup.IsPipe(s.File) || !isFolder(s.Project) {
		return nil
	}
	file, err := backup.Open(ctx, s.File)
	if err != nil {
		return err
	}
	goal, err := file.Goal(s.GoalID)
	if others := findBackupsWithParts(ctx, file, goal, []string{nameProse}); len(others) > 0 {
		return failure.Refuse(failure.KindRefused, markdown.CodeStateMissing, "the Goal has lost its prose; restore %s, which has it", others[0].path)
	}
	return err
}
