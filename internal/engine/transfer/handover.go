package transfer

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/fenceid"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/manifest"
)

func beginHandOver(ctx context.Context, f *cutover.Flow, r request.Request) (cutover.Result, error) {
	var source exportSource
	id := recordID(fenceid.HandOver, f.Principal, r.OperationID)
	result, err := f.Once(ctx, r, cutover.Action{
		Found: func(ctx context.Context, op cutover.Operation) (*cutover.Result, error) {
			_, result, err := finishIfRecorded(ctx, f, op, id)
			return result, err
		},
		Plan: func(ctx context.Context) (p cutover.Plan, err error) {
			if err := checkHandOverAllowed(ctx, f); err != nil {
				return p, err
			}
			if source, p, err = planBackup(ctx, f, r); err != nil {
				return p, err
			}
			p.Effects = []string{"freeze the Goal and fence its store; agents are refused from then on", p.Effects[0],
				human.StepRecordHandOver, "remove the Goal from LoopX's registries; its store and files stay"}
			p.Notes = append(p.Notes, newNote("Undo", "abort, which cannot know whether the file was restored; or restore a later hand-over"))
			if hosts, err := gateway.JoinedHosts(f.Place); err != nil {
				p.Notes = append(p.Notes, newNote("Hosts", "any that have joined lose access, and their list cannot be read: "+failure.FirstLine(err)))
			} else if len(hosts) > 0 {
				p.Notes = append(p.Notes, newNote("Hosts", "these lose access, and need a new invitation from the machine that restores the file: "+strings.Join(hosts, ", ")))
			}
			p.Notes = slices.Concat(p.Notes, notesOnEndedRollback(f), notesOnMarkdownOriginals(f), notesOnGivenUpServers(f))
			others, err := storeops.DescribeLostAccess(ctx, f.Goal(), source.Store)
			if others != "" {
				p.Notes = append(p.Notes, newNote("Server", others))
			}
			return p, err
		},
		Do: func(ctx context.Context, op cutover.Operation) (cutover.Result, error) {
			open := newIntentRecord(f, op, id, nil)
			open.File, open.Store, open.Global = source.File, source.Store, source.Global
			open.Registry, open.Entry, open.Project, open.StateFile = source.Registry, source.Entry, source.Project, source.StateFile
			if err := open.Save(f.Folder, transferlog.Freezing); errors.Is(err, atomicfile.ErrUnsettled) {
				return cutover.Result{}, unfinishedError(&open, err)
			} else if err != nil {
				return cutover.Result{}, err
			}
			return runHandOver(ctx, f, &open)
		},
	})
	if r.Execute && err == nil {
		result.Next = nil // the only possible next command would undo the hand-over
		result.Notes = slices.Concat(result.Notes, notesOnMarkdownOriginals(f), notesOnGivenUpServers(f))
	}
	return result, err
}

// notesOnEndedRollback says that a migration's rollback does not travel in a backup.
func notesOnEndedRollback(f *cutover.Flow) []cutover.Note {
	snapshot, _ := f.Folder.Load() // an unreadable manifest allows no rollback
	destination := records.RollbackDestination(snapshot.Manifest)
	if destination == "" {
		return nil
	}
	return []cutover.Note{newNote("Rollback", "once the file is restored, "+records.DescribeRollbackEnd(destination))}
}

// notesOnMarkdownOriginals names the copies of Markdown files that migrations have saved. They may have lines that no
// store has, and no backup includes them.
func notesOnMarkdownOriginals(f *cutover.Flow) (notes []cutover.Note) {
	for _, path := range pathname.Glob(f.Folder.Frozen(""), "*/files.json") {
		notes = append(notes,
			newNote(LeftOut, "the original Markdown files stay on this machine; copy them if you need them: "+path))
	}
	return notes
}

// notesOnGivenUpServers names the servers that were given up and not closed. The machine that restores the file will
// not know of them.
func notesOnGivenUpServers(f *cutover.Flow) (notes []cutover.Note) {
	servers, err := records.ListLostServers(f.Folder)
	if err != nil {
		return []cutover.Note{newNote("Warning", "a server that was given up may still have the Goal open; their list cannot be read: "+failure.FirstLine(err))}
	}
	for _, s := range servers {
		notes = append(notes, newNote("Warning", "the PostgreSQL server that was given up on "+s.At.Format(time.DateOnly)+" ("+strings.Join(s.URLs, " or ")+
			", tenant "+s.Tenant+") may still have the Goal open. Keep this runtime root: when the server answers, status here reports it, and adopt closes it"))
	}
	return notes
}

// checkHandOverAllowed refuses a hand-over in every case in which a migration out of the store would be refused.
func checkHandOverAllowed(ctx context.Context, f *cutover.Flow) error {
	if open, err := transferlog.Open(f.Folder); err != nil {
		return err
	} else if open != nil {
		return open.Refusal()
	}
	if err := storeops.CheckOwner(ctx, f.Goal(), storeops.OutOfServer); err != nil {
		return err
	}
	s, err := f.Status(ctx)
	if err != nil {
		return err
	}
	forbidden := s.Position.Refusal(request.Request{Command: request.CommandCutover})
	if err := errors.Join(forbidden, cutover.CheckFinished(s.Manifest)); err != nil {
		return err
	}
	switch m := s.Manifest; {
	case errors.Is(s.Observation.SelectedErr, authority.ErrUnavailable):
		return s.Observation.SelectedErr
	case f.Registration.Remote:
		return failure.Refuse(failure.KindRefused, hold.LedElsewhere, "the registry says that another host has the Goal's authority")
	case !s.Verdict.Blocked && s.Verdict.Kind == authority.KindLegacy:
		return failure.Refuse(failure.KindRefused, "no_store_is_authority", "Markdown files cannot be fenced for a hand-over").
			WithRemedy("migrate the Goal with `cutover --to sqlite` first")
	case m != nil && !m.Phase.Closed() && m.Phase != manifest.PhasePromoted:
		return failure.Refuse(failure.KindRefused, "wrong_phase", "a migration of the Goal is open").
			WithRemedy("finish or abort it first")
	case !s.Position.Live():
		return failure.Refuse(failure.KindRefused, "no_store_is_authority", "the Goal is not live: %s", s.Position.Describe()).
			WithRemedy("follow `status` until the Goal takes writes again")
	}
	return nil
}

// runHandOver runs a recorded hand-over to its end. A failure before the file has its final name undoes the
// hand-over.
func runHandOver(ctx context.Context, f *cutover.Flow, open *transferlog.Record) (cutover.Result, error) {
	switch frozen := fence.ReadSelector(f.Place); {
	case open.State == transferlog.Freezing:
		err := fenceAndWriteBackup(ctx, f, open)
		if err == nil {
			err = open.Save(f.Folder, transferlog.Publishing)
		}
		if err != nil {
			return cutover.Result{}, undoHandOver(ctx, f, open, err)
		}
	case frozen.Frozen == nil && frozen.Original() == open.Selector: // the hand-over was undone, but the undo could not update the record
		return cutover.Result{}, undoHandOver(ctx, f, open,
			failure.Refuse(failure.KindRefused, "hand_over_undone", "the hand-over of operation %s was undone", open.OperationID))
	}
	err := checkStillFenced(ctx, f, open) // check again, since the store may have changed before resume
	if err == nil {
		err = f.Goal().CheckLastCommit(ctx, f.Goal().Live(open.Store, driver.AccessReadOnly), open.Store)
	}
	if err != nil {
		return cutover.Result{}, unfinishedError(open, err)
	}
	result := exportResult(open)
	if err := publishBackup(ctx, open); err != nil && wasNeverPublished(ctx, open) {
		return cutover.Result{}, undoHandOver(ctx, f, open, err)
	} else if ctx.Err() != nil {
		return cutover.Result{}, ctx.Err()
	} else if err != nil || !pathname.Exists(open.File) { // the file may have been copied, so the Goal must stay retired
		result.Notes = []cutover.Note{newNote("Warning", "the file is no longer at "+open.File+", or its drive reported an error; "+
			"check it with verify FILE; if it is lost, export --to backup:FILE writes it again")}
	}
	if work := workFolder(open.File, open.ID); removeWorkFolder(work) != nil {
		result.Notes = append(result.Notes, newNote("Warning", "the folder "+work+" could not be removed; delete it"))
	}
	if entryChanged(open) { // possible if the command was killed after the file was complete
		kept := filepath.Join(f.Folder.Quarantine(open.ID), "registry-at-hand-over.json")
		if err := cmp.Or(atomicfile.MkdirAll(filepath.Dir(kept), 0o700), atomicfile.Copy(open.Registry, kept)); err != nil {
			return result, unfinishedError(open, err)
		}
		result.Notes = append(result.Notes, newNote("Warning", "the Goal's settings were changed after the file was written; they are kept in "+f.Place.Rel(kept)))
	}
	if err = unregisterGoal(ctx, f, open); err == nil {
		err = open.Save(f.Folder, transferlog.HandedOver)
	}
	return result, unfinishedError(open, err)
}

// existingRegistries returns the paths of the project's registry and the machine's, where they exist.
func existingRegistries(f *cutover.Flow, open *transferlog.Record) []string {
	paths := []string{open.Registry, filepath.Join(f.Place.Root(), registry.Global)}
	return slices.DeleteFunc(paths, func(path string) bool { return !pathname.Exists(path) })
}

// unregisterGoal removes the Goal from each registry that can be written, since one frozen Goal makes LoopX's
// machine-wide commands fail. An error after a durable removal, such as a lock file left behind, is ignored.
func unregisterGoal(ctx context.Context, f *cutover.Flow, open *transferlog.Record) (failed error) {
	for _, path := range existingRegistries(f, open) {
		err := registry.Edit(ctx, path, f.LockWait, func(r *registry.Registry) { r.Remove(open.GoalID) })
		if now, unread := registry.Read(path); unread != nil || now.Entry(open.GoalID) != nil || errors.Is(err, atomicfile.ErrUnsettled) {
			failed = errors.Join(failed, err)
		}
	}
	return failed
}

// fenceAndWriteBackup checks that the destination and the registries can be written, freezes and fences the Goal, and
// writes the file in its work folder.
func fenceAndWriteBackup(ctx context.Context, f *cutover.Flow, open *transferlog.Record) error {
	if err := checkDestinationWritable(open); err != nil {
		return err
	}
	for _, path := range existingRegistries(f, open) {
		if err := registry.Edit(ctx, path, f.LockWait, func(*registry.Registry) {}); err != nil {
			return err
		}
	}
	err := withLoopXLocks(ctx, f, open.StateFile, CommandExport, func() error {
		if now := fence.ReadSelector(f.Place); now.Original() != open.Selector {
			return failure.Refuse(failure.KindConflict, "authority_changed", "the selector changed while the hand-over began")
		}
		if err := freezeSelector(f, open); err != nil {
			return err
		}
		return changeFenceAsOwner(ctx, f, open, func(store storeops.Endpoint) error {
			return store.Fence(ctx, open.FenceID(), nil)
		})
	})
	if err != nil {
		return err
	}
	if probe, err := f.Probes(open.Store.Kind).Probe(ctx); err != nil {
		return err
	} else if !probe.Refused {
		return failure.Refuse(failure.KindUnproved, "fence_does_not_hold", "a write went through the fence")
	}
	if incomplete, err := writeBackup(ctx, f, open, nil); err != nil || incomplete != nil {
		return cmp.Or(err, incomplete)
	}
	now, err := f.Stores.Glance(ctx, f.Goal().Live(open.Store, driver.AccessReadOnly))
	if err == nil && now.End.Revision != open.Store.Revision { // a journal has no fence of its own
		err = failure.Refuse(failure.KindUnproved, "source_moved_while_frozen", "something wrote to the store behind the fence")
	}
	if err == nil && entryChanged(open) { // the file would lack the change, such as stopping the Goal
		err = failure.Refuse(failure.KindConflict, "plan_changed", "the Goal's settings were changed while it was handed over")
	}
	return err
}

// entryChanged reports whether the Goal's entry in the project's registry differs from the one in the hand-over.
func entryChanged(open *transferlog.Record) bool {
	now, _ := registry.Read(open.Registry) // unregisterGoal reports an unreadable registry
	entry := now.Entry(open.GoalID)
	return entry != nil && string(entry.JSON()) != open.Entry
}

// checkStillFenced refuses to act on a hand-over from PostgreSQL if this runtime root no longer owns the Goal
// there, or if the hand-over's fence is gone.
func checkStillFenced(ctx context.Context, f *cutover.Flow, away *transferlog.Record) error {
	if away.Store.Tenant == "" {
		return nil
	}
	root, copied, err := f.Folder.Root()
	if err != nil {
		return err
	}
	now, err := f.Stores.Glance(ctx, f.Goal().Live(away.Store, driver.AccessReadOnly))
	switch {
	case err != nil:
		return err
	case copied || now.Lead != root.ID:
		return failure.Refuse(failure.KindRefused, hold.LedElsewhere, "the Goal in PostgreSQL is owned by %s, and this runtime root is another one or a copy", now.LeadName)
	case now.Fence != away.FenceID() && away.State != transferlog.Freezing:
		return failure.Refuse(failure.KindRefused, "goal_in_server", "the Goal in PostgreSQL is no longer fenced by the hand-over").
			WithRemedy("run abort to return to it")
	}
	return nil
}
