package observe

import (
	"os"
	"slices"

	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/goal/moment"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
)

// FindRunningCommand returns the name of the loopx-migrate command that is running on the Goal, or "". A
// command of this very process counts only if it runs migration steps. Otherwise adopt and prune, which read
// the status while they hold the operator lock, would find themselves.
func (env *Env) FindRunningCommand() string {
	holder, name := moment.FindCommand(env.Folder)
	if holder.PID == os.Getpid() && !RunsMigrationSteps(name) {
		return ""
	}
	return name
}

// MigrationCommands are the commands that begin a run of migration steps.
var MigrationCommands = []string{
	request.CommandFreeze, request.CommandImport, request.CommandCompare, request.CommandPromote,
	request.CommandAbort, request.CommandCutover, request.CommandRollback,
}

// RunsMigrationSteps reports whether a command begins or resumes such a run.
func RunsMigrationSteps(command string) bool {
	return slices.Contains(MigrationCommands, command) || command == request.CommandResume
}

// IgnoreStoresBeingMoved keeps status from reporting a store as lost or changed while a running command
// copies, locks or renames it. It discards what was observed of such a store. That is safe, because the
// running command verifies the store, and no other command can act on it meanwhile. Observations of the
// authority are always kept.
func IgnoreStoresBeingMoved(record states.LoadedManifest, seen *states.Facts) {
	if record.Manifest == nil || record.Manifest.Intent == nil {
		return
	}
	seen.Outdated = states.Outdated{}
	p := states.Locate(record, *seen)
	suspect := func(s states.StoreState) bool {
		return s.Where == states.WhereNowhere || s.Where == states.WhereTwo || s.How != states.StoreMatches
	}
	if p.Leads != states.RoleSource && p.Leads != states.RoleOther && suspect(p.A) {
		seen.A = states.StoreStatus{Name: seen.A.Name}
	}
	if p.Leads != states.RoleTarget && suspect(p.B) {
		seen.B = states.StoreStatus{Name: seen.B.Name}
	}
}

// StuckLocks lists the Goal's locks that waiting will probably not free. It changes nothing.
func (env *Env) StuckLocks() []lockfile.Stuck {
	stuck := lockfile.FindStuck(env.Folder.OperatorLock())
	for i := range stuck {
		stuck[i].Cause = lockfile.SuspendedCommand
	}
	for _, target := range fence.LockTargets(env.Place, env.Registration.StateFile) {
		stuck = append(stuck, lockfile.FindStuck(target)...)
	}
	for i := range stuck {
		stuck[i].Name = env.Place.Rel(stuck[i].File)
	}
	return stuck
}
