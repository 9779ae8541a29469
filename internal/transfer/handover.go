package transfer

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/backup"
	"github.com/loopx-project/loopx-migrate/internal/faultio"
	"github.com/loopx-project/loopx-migrate/internal/pathname"
	"github.com/loopx-project/loopx-migrate/internal/registry"
	"github.com/loopx-project/loopx-migrate/internal/transfer/record"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

func beginHandOver(ctx context.Context, f *cutover.Flow, r cutover.Request) (cutover.Result, error) {
	var source record.Record
	id := idOf("handover", f.Principal, r.OperationID)
	result, err := f.Once(ctx, r, cutover.Deed{
		Found: func(ctx context.Context, op cutover.Operation) (*cutover.Result, error) {
			_, result, err := begun(ctx, f, op, id)
			return result, err
		},
		Plan: func(ctx context.Context) (p cutover.Plan, err error) {
			if err := mayHandOver(ctx, f); err != nil {
				return p, err
			}
			if source, p, err = planBackup(ctx, f, r); err != nil {
				return p, err
			}
			p.Effects = []string{"freeze the Goal and fence its store; agents are refused from then on", p.Effects[0],
				"record the hand-over, and only then give the file its name", "remove the Goal from LoopX's registries; its store and files stay"}
			p.Notes = append(p.Notes, note("Undo", "abort, which cannot know whether the file was restored; or restore a later hand-over"))
			others, err := side.Left(ctx, f.Goal(), source.Store)
			if others != "" {
				p.Notes = append(p.Notes, note("Server", others))
			}
			return p, err
		},
		Do: func(ctx context.Context, op cutover.Operation) (cutover.Result, error) {
			open := intent(f, op, id, nil)
			open.File, open.Store, open.Global = source.File, source.Store, source.Global
			open.Registry, open.Entry, open.Project, open.StateFile = source.Registry, source.Entry, source.Project, source.StateFile
			if err := open.Save(f.Folder, record.Freezing); errors.Is(err, atomicfile.ErrUnsettled) {
				return cutover.Result{}, unfinished(&open, err)
			} else if err != nil {
				return cutover.Result{}, err
			}
			return handOver(ctx, f, &open)
		},
	})
	if r.Execute && err == nil {
		result.Next = nil // the only way on from here takes the Goal back
	}
	return result, err
}

// mayHandOver refuses what a migration out of the store would be refused for.
func mayHandOver(ctx context.Context, f *cutover.Flow) error {
	if open, err := record.Open(f.Folder); err != nil {
		return err
	} else if open != nil {
		return open.Refusal()
	}
	if err := side.Leads(ctx, f.Goal(), side.Leaves); err != nil {
		return err
	}
	s, err := f.Status(ctx)
	if err != nil {
		return err
	}
	if err := errors.Join(s.Position.Refusal(cutover.Request{Command: cutover.CommandCutover}), cutover.Unfinished(s.Manifest)); err != nil {
		return err
	}
	switch m := s.Manifest; {
	case errors.Is(s.Observation.SelectedErr, authority.ErrUnavailable):
		return s.Observation.SelectedErr
	case f.Registration.Remote:
		return hold.Refuse(hold.KindRefused, hold.LedElsewhere, "the registry says that another host has the Goal's authority")
	case !s.Verdict.Blocked && s.Verdict.Kind == authority.KindLegacy:
		return hold.Refuse(hold.KindRefused, "no_store_is_authority", "Markdown files cannot be fenced for a hand-over; run cutover --to sqlite first")
	case m != nil && !m.Phase.Closed() && m.Phase != manifest.PhasePromoted:
		return hold.Refuse(hold.KindRefused, "wrong_phase", "a migration of the Goal is open; finish or abort it first")
	case !s.Position.Live():
		return hold.Refuse(hold.KindRefused, "no_store_is_authority", "the Goal is not live: %s", s.Position.Means())
	}
	return nil
}

// handOver runs a recorded hand-over to its end. Until the file is on record, a failure is undone.
func handOver(ctx context.Context, f *cutover.Flow, open *record.Record) (cutover.Result, error) {
	if open.State == record.Freezing {
		if failure := fenceAndWrite(ctx, f, open); failure != nil {
			if _, err := takeBack(context.WithoutCancel(ctx), f, open); err != nil {
				return cutover.Result{}, errors.Join(err, failure)
			}
			return cutover.Result{}, failure
		}
		if err := open.Save(f.Folder, record.Publishing); err != nil {
			return cutover.Result{}, unfinished(open, err)
		}
	}
	err := stillFenced(ctx, f, open) // much can happen between a kill and resume
	if err == nil {
		err = f.Goal().EndsAsBound(ctx, f.Goal().Live(open.Store, side.AccessUntouched), open.Store)
	}
	if err == nil {
		err = publishBackup(open)
	}
	// One frozen Goal makes LoopX's machine-wide commands fail.
	for _, path := range []string{open.Registry, filepath.Join(f.Place.Root(), registry.Global)} {
		if err == nil && pathname.Exists(path) {
			err = registry.Edit(ctx, path, f.LockWait, func(r *registry.Registry) { r.Remove(open.GoalID) })
		}
	}
	if err == nil {
		err = open.Save(f.Folder, record.HandedOver)
	}
	result := cutover.Result{Facts: facts(open)}
	if !pathname.Exists(open.File) { // it was taken away between a kill and this run
		result.Notes = []cutover.Note{note("Warning", "the file is no longer at "+open.File+"; if it is lost, export --to backup:FILE writes it again")}
	}
	return result, unfinished(open, err)
}

func fenceAndWrite(ctx context.Context, f *cutover.Flow, open *record.Record) error {
	err := locked(ctx, f, open.StateFile, CommandExport, func() error {
		if now := fence.ReadSelector(f.Place); now.Original() != open.Selector {
			return hold.Refuse(hold.KindConflict, "authority_changed", "the selector changed while the hand-over began")
		}
		if err := freeze(f, open); err != nil {
			return err
		}
		return asOwner(ctx, f, open, func(store side.Store) error { return store.Close(ctx, open.FenceID(), nil) })
	})
	if err != nil {
		return err
	}
	if probe, err := f.Probes(open.Store.Kind).Probe(ctx); err != nil {
		return err
	} else if !probe.Refused {
		return hold.Refuse(hold.KindUnproved, "fence_does_not_hold", "a write went through the fence")
	}
	if err := writeBackup(ctx, f, open); err != nil {
		return err
	}
	now, err := f.Stores.Glance(ctx, f.Goal().Live(open.Store, side.AccessUntouched))
	if err == nil && now.End.Revision != open.Store.Revision { // a journal has no fence of its own
		err = hold.Refuse(hold.KindUnproved, "source_moved_while_frozen", "something wrote to the store behind the fence")
	}
	return err
}

// stillFenced refuses to act on a hand-over from PostgreSQL that this root no longer controls.
func stillFenced(ctx context.Context, f *cutover.Flow, away *record.Record) error {
	if away.Store.Tenant == "" {
		return nil
	}
	root, copied, err := f.Folder.Root()
	if err != nil {
		return err
	}
	now, err := f.Stores.Glance(ctx, f.Goal().Live(away.Store, side.AccessUntouched))
	switch {
	case err != nil:
		return err
	case copied || now.Lead != root.ID:
		return hold.Refuse(hold.KindRefused, hold.LedElsewhere, "the Goal in PostgreSQL is owned by %s, and this runtime root is another one or a copy", now.LeadName)
	case now.Fence != away.FenceID() && away.State != record.Freezing:
		return hold.Refuse(hold.KindRefused, "goal_in_server", "the Goal in PostgreSQL is no longer fenced by the hand-over; abort returns to it")
	}
	return nil
}

// Abort previews or executes that a hand-over is undone, finished or not. A restore can be aborted only before its first change.
func Abort(ctx context.Context, f *cutover.Flow, r cutover.Request) (cutover.Result, error) {
	var open *record.Record
	var accepted []manifest.Accepted
	result, err := f.Once(ctx, r, cutover.Deed{
		Plan: func(ctx context.Context) (p cutover.Plan, err error) {
			if open, err = record.Open(f.Folder); err != nil {
				return p, err
			}
			p, err = planTakeBack(ctx, f, r, open)
			accepted = p.Accepted
			return p, err
		},
		Do: func(ctx context.Context, _ cutover.Operation) (cutover.Result, error) {
			if open.State == record.Restoring {
				return cutover.Result{}, abandon(f, open)
			}
			open.Accepted = append(open.Accepted, accepted...)
			return takeBack(ctx, f, open)
		},
	})
	result.Idle = r.Execute && err == nil
	return result, err
}

func planTakeBack(ctx context.Context, f *cutover.Flow, r cutover.Request, open *record.Record) (p cutover.Plan, err error) {
	switch {
	case open == nil:
		return p, hold.Refuse(hold.KindRefused, "wrong_phase", "no hand-over of this Goal is open")
	case open.State == record.Restoring:
		if in := (installation{f: f, open: open}); in.frozen() || in.selected() {
			return p, open.Refusal()
		}
		p = newPlan(f, r)
		p.Effects = []string{"discard the interrupted restore, which has changed nothing"}
		return p, nil
	case open.State == record.TakingBack:
		return planToFinish(f, r, open), nil
	}
	if err := stillFenced(ctx, f, open); err != nil && hold.AsRefusal(err).Reason != "goal_in_server" {
		return p, err
	}
	p = newPlan(f, r)
	p.Source = cutover.PlanSide{Kind: open.Store.Kind, Identity: open.Store.Identity, Tenant: open.Store.Tenant}
	p.Effects = []string{"remove the unfinished file of the hand-over", "unfreeze the Goal in " + open.Store.Kind.Called()}
	if open.State != record.Freezing {
		g := f.Goal()
		if err := g.Holds(ctx, g.Live(open.Store, side.AccessUntouched), open.Store); err != nil {
			return p, err
		}
		p.Notes = []cutover.Note{note("File", open.File)}
		p.Effects = []string{"remove the file of the hand-over, if it is still there", "register the Goal again", p.Effects[1]}
		p.Holds = []hold.Hold{{Code: "handed_over", Record: open.Store.Cursor.String(), Acceptable: true,
			Detail: "the file may have been restored on another machine; then two copies of the Goal take writes, and they cannot be merged"}}
	}
	p.Accepted, err = hold.Accept(p.Holds, r.Accept)
	return p, err
}

// takeBack undoes a hand-over. The file goes first, so that it never exists beside a live Goal.
func takeBack(ctx context.Context, f *cutover.Flow, open *record.Record) (cutover.Result, error) {
	published := open.SHA256 != authority.Digest{}
	steps := []func() error{
		func() error { return open.Save(f.Folder, record.TakingBack) },
		func() error { return removeBackups(ctx, open) },
		func() error { return register(ctx, f, open) },
		func() error {
			return locked(ctx, f, open.StateFile, cutover.CommandAbort, func() error { return unfreeze(ctx, f, open) })
		},
	}
	if open.State == record.Freezing { // a full disk must not keep the Goal frozen, and a resumed hand-over starts again
		open.SHA256, published, steps = authority.Digest{}, false, []func() error{steps[1], steps[3]}
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return cutover.Result{}, unfinished(open, err)
		}
	}
	result := cutover.Result{Facts: map[string]string{"authority": string(open.Store.Kind)}}
	if published {
		result.Notes = syncGlobal(ctx, f, open)
	}
	return result, unfinished(open, open.Close(f.Folder, record.TakenBack))
}

// removeBackups removes each file of a hand-over that is still where it was written.
func removeBackups(ctx context.Context, r *record.Record) error {
	for _, written := range append([]record.Export{{ID: r.ID, OperationID: r.OperationID, File: r.File}}, r.Again...) {
		if err := faultio.RemoveAll(workFolder(written.File, written.ID)); err != nil {
			return err
		}
		file, err := backup.Open(ctx, written.File) // it may be gone, or be another file by now
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err == nil && file.HandOver && file.OperationID == written.OperationID:
			err = atomicfile.Remove(written.File)
		default:
			err = faultio.SyncDir(filepath.Dir(written.File))
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // a drive may have been taken away
			return err
		}
	}
	return nil
}

// unfreeze restores the selector before it lifts the store's own fence, as a migration does.
func unfreeze(ctx context.Context, f *cutover.Flow, open *record.Record) error {
	if now := fence.ReadSelector(f.Place); now.Selection == nil && (now.Frozen == nil || now.Frozen.MigrationID == open.ID) {
		if err := fence.Restore(f.Place, open.Selector); err != nil {
			return err
		}
	}
	return asOwner(ctx, f, open, func(store side.Store) error { return store.Open(ctx, open.FenceID()) })
}
