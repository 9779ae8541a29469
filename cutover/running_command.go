package cutover

import (
	"os"

	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/stores/moment"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/position"
)

// findRunningCommand returns the name of the loopx-migrate command that is running on the Goal, or "". A
// command of this very process counts only if it runs migration steps. Otherwise adopt and prune, which read
// the status while they hold the operator lock, would find themselves.
func (f *Flow) findRunningCommand() string {
	holder, name := moment.FindCommand(f.Folder)
	if holder.PID == os.Getpid() && !runsMigrationSteps(name) {
		return ""
	}
	return name
}

func runsMigrationSteps(command string) bool {
	_, is := migrationCommands()[command]
	return is || command == CommandResume
}

// ignoreStoresBeingMoved keeps status from reporting a store as lost or changed while a running command
// copies, locks or renames it. It discards what was observed of such a store. That is safe, because the
// running command verifies the store, and no other command can act on it meanwhile. Observations of the
// authority are always kept.
func ignoreStoresBeingMoved(record position.Record, seen *position.Sight) {
	if record.Manifest == nil || record.Manifest.Intent == nil {
		return
	}
	seen.Outdated = position.Outdated{}
	p := position.Locate(record, *seen)
	suspect := func(s position.Spot) bool {
		return s.Where == position.WhereNowhere || s.Where == position.WhereTwo || s.How != position.HowBound
	}
	if p.Leads != position.EndA && p.Leads != position.EndOther && suspect(p.A) {
		seen.A = position.Glance{Name: seen.A.Name}
	}
	if p.Leads != position.EndB && suspect(p.B) {
		seen.B = position.Glance{Name: seen.B.Name}
	}
}

// refuseIfStillRunning refuses a preview if the manifest's unfinished command was not interrupted, but is running.
func (f *Flow) refuseIfStillRunning() error {
	running := f.findRunningCommand()
	if !runsMigrationSteps(running) {
		return nil
	}
	return hold.Refuse(hold.KindUnreachable, "lock_timeout", "the command %s is running on this Goal, as process %d",
		running, lockfile.Running(f.Folder.OperatorLock()).PID)
}
