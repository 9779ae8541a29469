package migrate

import (
	"context"

	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/engine/transfer"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/backup"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
)

// Values of Request.Command that need Request.Backup. Export writes the Goal to that file; with
// Request.HandOver it also retires the Goal on this machine. Restore needs a Goal from [OpenBackup], unless
// the Goal is still registered.
const (
	Restore = transfer.CommandRestore
	Export  = transfer.CommandExport
)

// OpenBackup verifies a backup and returns its Goal, located where a [Restore] would put it: in the project
// of the working directory, or in that of Options.Registry. It changes nothing.
func OpenBackup(ctx context.Context, path string, o Options) (*Goal, error) {
	if o.LockTimeout < 0 {
		return nil, failure.Refuse(failure.KindUsage, "flag_value", "LockTimeout must not be negative")
	}
	if err := stores.CheckServerURL(pgurl.Conceal(o.Postgres)); err != nil {
		return nil, failure.Ensure(err)
	}
	around, err := o.environment()
	if err != nil {
		return nil, failure.Ensure(err)
	}
	if path, err = backup.Abs(path); err != nil {
		return nil, failure.Ensure(err)
	}
	file, err := openBackupFile(ctx, path)
	if err != nil {
		return nil, failure.Ensure(err)
	}
	home, err := transfer.Locate(file, locate.Choice{GoalID: o.GoalID, Registry: o.Registry, RuntimeRoot: o.RuntimeRoot, StateFile: o.StateFile}, around)
	if err != nil {
		return nil, failure.Ensure(err)
	}
	goal := newGoal(home, o)
	goal.backup, goal.Found = file, locate.Choice{GoalID: home.Place.GoalID(), Registry: home.Registration.Path, RuntimeRoot: home.Place.Root()}
	return goal, nil
}

// isTransferRequest reports whether a request runs, resumes or aborts a backup, a restore or a hand-over.
func isTransferRequest(flow *cutover.Flow, r Request) bool {
	return r.Command == Restore || r.Command == Export || (r.Command == Resume || r.Command == Abort) && transfer.Pending(flow)
}

func (g *Goal) runTransfer(ctx context.Context, flow *cutover.Flow, r Request) (result Result, err error) {
	switch r.Command {
	case Abort:
		return transfer.Abort(ctx, flow, r)
	case Resume:
		result, err = transfer.Resume(ctx, flow, r)
	default:
		result, err = g.exportOrRestore(ctx, flow, r)
	}
	if flow.Registration.StateFile != g.Flow.Registration.StateFile { // a restore has registered the Goal
		g.Flow.Registration = flow.Registration
	}
	return result, err
}

func (g *Goal) exportOrRestore(ctx context.Context, flow *cutover.Flow, r Request) (_ Result, err error) {
	if r.Backup == "" {
		return Result{}, failure.Refuse(failure.KindUsage, "target_required", "%s needs the path of a backup", r.Command)
	}
	if r.Backup, err = backup.Abs(r.Backup); err != nil {
		return Result{}, err
	}
	if r.Command == Export {
		if !r.HandOver {
			g.allowHookLogin(flow)
		}
		return transfer.Export(ctx, flow, r)
	}
	file := g.backup
	if file == nil || file.Path != r.Backup {
		if file, err = openBackupFile(ctx, r.Backup); err != nil {
			return Result{}, err
		}
	}
	return transfer.Restore(ctx, flow, r, file)
}
