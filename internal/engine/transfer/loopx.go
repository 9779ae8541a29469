package transfer

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/notchecked"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// checkLoopXCompatibility raises a hold if the installed LoopX could not work on the restored Goal.
func (x *restore) checkLoopXCompatibility(ctx context.Context) error {
	installed := x.f.LoopX.In(x.f.Registration.Project)
	program, err := installed.Find(ctx)
	switch {
	case err != nil:
		return cmp.Or(ctx.Err(), error(&failure.Refusal{Kind: failure.KindRefused, Reason: loopx.NotUsable, Err: err,
			Sentence: "the program that --loopx names cannot be used: " + failure.FirstLine(err)}))
	case program.Release == "":
		x.addNote("LoopX", notchecked.Summary(program.Missing))
		return nil
	case x.contents.Kind == authority.KindLegacy: // the import by cutover has already checked LoopX
		return nil
	}
	c := check.Checker{Program: program, Installation: installed, Goal: x.f.Goal()}
	schema := cmp.Or(fence.ReadWriterFence(x.stage.Place).Schema, fence.ReadWriterFence(x.f.Place).Schema, fence.WriterFenceSchema)
	problem, err := c.Planned(ctx, loopx.Layout{Kind: authority.KindSQLite, Selected: true, Fence: schema}, x.head)
	if problem != nil {
		x.addHold(problem.Code, string(program.Release), problem.Detail)
	}
	return err
}

// checkRestoreWithLoopX checks that LoopX can use the restored Goal. As after a migration, the result is not part
// of the stored outcome.
func checkRestoreWithLoopX(ctx context.Context, f *cutover.Flow, done *transferlog.Record, result cutover.Result, err error) (cutover.Result, error) {
	keptStore := done.Replaces == "" && done.Store.Kind != authority.KindLegacy
	if err != nil || !keptStore && !(installation{f: f, open: done}).isNewStoreSelected() {
		return result, err
	}
	result.Idle = true // do not suggest a migration after a restore
	if f.Registration, err = fence.ReadRegistry(done.Registry, done.GoalID); err != nil {
		return result, err
	}
	if done.Store.Tenant != "" && fence.ReadSelector(f.Place).State == fence.SelectorAbsent { // LoopX cannot find the server yet
		result.Next, result.Idle = adoptServerCommand(f, done.Store), false
		return result, nil
	}
	if reconcile.Accepts(done.Accepted, reason.ServerLost) && reconcile.MayCloseServer(ctx, f.Goal()) {
		closeServer := states.NextStep{Do: request.Request{Command: request.CommandAdopt}, Ends: done.Store.Kind}
		result.Next = []states.NextStep{closeServer}
		result.Idle = false
		const stillOpen = "the Goal's rows there stay as they are until adopt closes them"
		result.Notes = append(result.Notes, newNote("Server", stillOpen))
	}
	if slices.ContainsFunc(done.Accepted, func(a manifest.Accepted) bool { return loopx.IsProblem(a.Hold) }) {
		return result, nil
	}
	if result.LoopX, err = f.CheckLoopX(ctx); result.LoopX.Unusable() {
		err = failure.Refuse(failure.KindUnproved, loopx.CheckFailed, "the Goal was restored with all its data, but %s", result.LoopX.Summary)
	}
	if err != nil {
		result.Status, result.Idle, result.Next, result.Effect = "", false, nil, "the Goal is restored"
	}
	return result, err
}

// syncGlobalRegistryOrWarn runs loopx sync-global, which copies the Goal's entry to the machine's registry. A failure
// is only a warning, since the Goal works without that copy.
func syncGlobalRegistryOrWarn(ctx context.Context, f *cutover.Flow, r *transferlog.Record) []cutover.Note {
	if !r.Global {
		return nil
	}
	if err := runSyncGlobal(ctx, f, r); err != nil {
		return []cutover.Note{newNote("Warning", "run loopx sync-global in the project, so that LoopX's machine-wide commands list the Goal ("+failure.FirstLine(err)+")")}
	}
	return nil
}

func runSyncGlobal(ctx context.Context, f *cutover.Flow, r *transferlog.Record) (err error) {
	installed := f.LoopX.In(r.Project)
	program, err := installed.Find(ctx)
	switch {
	case err != nil:
		return err
	case program.Release == "":
		return errors.New(program.Missing)
	case f.LoopX.SkipCheck:
		return errors.New("--no-loopx-check was given")
	}
	session, err := installed.Session(program, loopx.Owner(f.Place.Root()))
	if err != nil {
		return err
	}
	defer storeops.Closing(session, &err)
	// The plan has already refused an id that another project uses, so a different entry in the machine's registry
	// is stale and can be replaced.
	reply, err := session.Run(ctx, loopx.Goal{Registry: r.Registry, Place: f.Place}, "sync-global", "--replace-state")
	if err == nil && reply.Code() != "" {
		err = errors.New("LoopX answered " + reply.Refusal())
	}
	return err
}
