package transfer

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/head"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/export"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/backup"
	"github.com/loopx-project/loopx-migrate/internal/faultio"
	"github.com/loopx-project/loopx-migrate/internal/pathname"
	"github.com/loopx-project/loopx-migrate/internal/registry"
	"github.com/loopx-project/loopx-migrate/internal/transfer/record"
	"github.com/loopx-project/loopx-migrate/side"
)

// Export previews or executes a backup of the Flow's Goal, or with r.HandOver its hand-over.
func Export(ctx context.Context, f *cutover.Flow, r cutover.Request) (cutover.Result, error) {
	if r.HandOver {
		return beginHandOver(ctx, f, r)
	}
	// As with an archive, the file is the outcome, and the runtime root may be read-only.
	if err := f.Permitted(ctx, r); err != nil {
		return cutover.Result{}, err
	}
	done := cutover.Result{Command: r.Command, Status: "done", OperationID: r.OperationID}
	if r.Execute && pathname.Exists(r.Backup) {
		if file, err := backup.Open(ctx, r.Backup); err == nil && file.OperationID == r.OperationID {
			done.Status, done.Facts = "replayed", map[string]string{"backup_sha256": file.SHA256.String()}
			return done, faultio.RemoveAll(workFolder(r.Backup, idOf("backup", f.Principal, r.OperationID)))
		}
	}
	if Pending(f) {
		return exportAgain(ctx, f, r)
	}
	source, plan, err := planBackup(ctx, f, r)
	if err != nil {
		return cutover.Result{}, err
	}
	if !r.Execute {
		return f.PreviewCopy(r, plan)
	}
	if err := errors.Join(cutover.Held(plan), cutover.SamePlan(plan, r)); err != nil {
		return cutover.Result{}, err
	}
	if done.Facts, err = writeAndPublish(ctx, f, r, source); err != nil {
		return cutover.Result{}, err
	}
	return done, nil
}

func writeAndPublish(ctx context.Context, f *cutover.Flow, r cutover.Request, source record.Record) (map[string]string, error) {
	source.ID, source.OperationID = idOf("backup", f.Principal, r.OperationID), r.OperationID
	err := writeBackup(ctx, f, &source)
	if err == nil {
		err = publishBackup(&source)
	}
	if err != nil {
		return nil, errors.Join(err, faultio.RemoveAll(workFolder(source.File, source.ID)))
	}
	return facts(&source), nil
}

// exportAgain replaces the lost file of a hand-over. It is recorded, so that an abort removes it too.
func exportAgain(ctx context.Context, f *cutover.Flow, r cutover.Request) (cutover.Result, error) {
	var source record.Record
	result, err := f.Once(ctx, r, cutover.Deed{
		Plan: func(ctx context.Context) (p cutover.Plan, err error) {
			source, p, err = planBackup(ctx, f, r)
			return p, err
		},
		Do: func(ctx context.Context, _ cutover.Operation) (result cutover.Result, err error) {
			away, err := record.Open(f.Folder)
			if err == nil && away != nil { // else it was taken back meanwhile, and this is a plain backup
				away.Again = append(away.Again, record.Export{ID: idOf("backup", f.Principal, r.OperationID), OperationID: r.OperationID, File: r.Backup})
				err = away.Save(f.Folder, record.HandedOver)
			}
			if err == nil {
				result.Facts, err = writeAndPublish(ctx, f, r, source)
			}
			return result, err
		},
	})
	if r.Execute && err == nil {
		result.Next = nil
	}
	return result, err
}

// planBackup verifies the authority, and describes it as a record would. Commits made after the
// preview are included, so the plan binds the store and no cursor.
func planBackup(ctx context.Context, f *cutover.Flow, r cutover.Request) (source record.Record, p cutover.Plan, err error) {
	if source, err = backupSource(ctx, f, r); err != nil {
		return source, p, err
	}
	source.File, source.Command = r.Backup, r.Command
	if err := checkDestination(f, r.Backup); err != nil {
		return source, p, err
	}
	p = newPlan(f, r)
	p.Target = cutover.PlanSide{Kind: kindBackup, Elsewhere: true, Place: cutover.Target{Path: r.Backup}.Place()}
	p.Source = cutover.PlanSide{Kind: source.Store.Kind, Tenant: source.Store.Tenant}
	p.Notes = []cutover.Note{note("File", r.Backup)}
	p.Effects = []string{"write the history, state file, run history and registry entry to the file, and read it back"}
	if source.Store.Kind == authority.KindLegacy {
		p.Effects = []string{"write the state file, leases, run history and registry entry to the file, and read it back"}
		return source, p, nil
	}
	g := f.Goal()
	var newest authority.Canonical
	lineage, err := side.Patiently(ctx, g.Live(source.Store, side.AccessUntouched), func(ref side.Ref) (authority.Lineage, error) {
		p.Holds = nil
		return g.Reread(ctx, ref, nil, func(row authority.Row) error {
			p.Holds, newest = append(p.Holds, hold.UnholdableInSQLite(row)...), append(newest[:0], row.Projection...)
			return nil
		})
	})
	if err != nil {
		return source, p, err
	}
	state := head.Of(newest)
	source.Store.Identity, p.Source.Identity = lineage.Identity, lineage.Identity
	p.Summary = cutover.Summary{Todos: len(state.Todos), Leases: len(state.Leases), Commits: lineage.Transactions, Bytes: lineage.Bytes, HeadBytes: int64(len(newest))}
	return source, p, nil
}

// backupSource finds the authority and the project's registry entry. A Goal that was handed over
// has both in its record, so that a lost file can be written again.
func backupSource(ctx context.Context, f *cutover.Flow, r cutover.Request) (source record.Record, err error) {
	switch open, err := record.Open(f.Folder); {
	case err != nil:
		return source, err
	case open != nil && open.State == record.HandedOver && !r.HandOver:
		return *open, stillFenced(ctx, f, open)
	case open != nil:
		return source, open.Refusal()
	}
	now, err := f.Look(ctx)
	if err != nil {
		return source, err
	}
	if errors.Is(now.Observation.SelectedErr, authority.ErrUnavailable) {
		return source, now.Observation.SelectedErr
	}
	if now.Verdict.Blocked {
		return source, hold.Refuse(hold.KindRefused, "no_store_is_authority", "no store is the authority now: %s", now.Verdict.Detail)
	}
	at, id := f.Registration, f.Place.GoalID()
	source = record.Record{GoalID: id, Store: now.Authority(), Registry: at.Path, Project: at.Project, StateFile: at.StateFile}
	if at.Path == "" {
		return source, hold.Refuse(hold.KindUsage, "registry_required", "a backup includes the Goal's registry entry: run export in the project's folder, or give --registry")
	}
	given, err := registry.Read(at.Path)
	if own := given.Entry(id).Text("source_registry"); err == nil && own != "" && filepath.Base(at.Path) == registry.Global {
		source.Registry = pathname.Resolve(own, at.Project)
		given, err = registry.Read(source.Registry)
	}
	if err == nil && given.Entry(id) == nil {
		err = hold.Refuse(hold.KindRefused, "goal_not_registered", "the project's registry has no Goal %q", id)
	}
	machine, _ := registry.Read(filepath.Join(f.Place.Root(), registry.Global)) // LoopX cannot use a damaged one either
	source.Entry, source.Global = string(given.Entry(id).JSON()), machine.Entry(id) != nil
	return source, err
}

func checkDestination(f *cutover.Flow, path string) error {
	if info, err := os.Stat(filepath.Dir(path)); err != nil || !info.IsDir() {
		return &hold.Refusal{Kind: hold.KindRefused, Reason: "folder_missing", Sentence: "the folder of the backup does not exist", Err: err}
	}
	if pathname.Within(pathname.Resolve(path, ""), pathname.Resolve(backup.GoalFiles(f.Place), "")) {
		return hold.Refuse(hold.KindUsage, "flag_value", "the backup cannot be written into the Goal's own folder")
	}
	if there, err := side.Exists(path); err != nil || !there {
		return err
	}
	return hold.Refuse(hold.KindConflict, "archive_exists", "%s exists already, and is never overwritten", filepath.Base(path))
}

// workFolder holds a backup until it has its name. It is beside the file, so that one rename publishes it.
func workFolder(file, id string) string {
	return filepath.Join(filepath.Dir(file), ".loopx-migrate-"+id)
}

func unpublished(r *record.Record) string { return filepath.Join(workFolder(r.File, r.ID), "partial") }

// writeBackup writes the file in its work folder and reads it back as restore would. It fills in
// the record's digest and head.
func writeBackup(ctx context.Context, f *cutover.Flow, r *record.Record) (err error) {
	g, work := f.Goal(), workFolder(r.File, r.ID)
	if err := faultio.RemoveAll(work); err != nil {
		return err
	}
	stage, err := backup.NewStage(filepath.Join(work, "check"), r.GoalID)
	if err == nil {
		err = atomicfile.MkdirAll(stage.Dir, 0o700)
	}
	if err != nil {
		return err
	}
	source := backup.Source{Place: f.Place, Project: r.Project, StateFile: r.StateFile, Entry: []byte(r.Entry),
		OperationID: r.OperationID, HandOver: r.State != "", At: f.Now()}
	write := func() error {
		return atomicfile.ReplaceFrom(unpublished(r), 0o600, func(out io.Writer) error { return backup.Write(ctx, out, source) })
	}
	if r.Store.Kind == authority.KindLegacy {
		err = locked(ctx, f, r.StateFile, CommandExport, write)
	} else {
		// The history comes first, so that the files have the validation command of each of its Todos.
		source.Archive = filepath.Join(work, "history")
		var seal export.Seal
		seal, err = side.Patiently(ctx, g.Live(r.Store, side.AccessUntouched), func(ref side.Ref) (export.Seal, error) {
			return side.Ask(ctx, f.Stores, ref, func(store side.History, ctx context.Context) (export.Seal, error) {
				return export.WriteArchive(ctx, source.Archive, store)
			})
		})
		if err == nil {
			end := seal.Lineage.End
			r.Store.Cursor, r.Store.Revision, r.Store.LogicalDigest = end.Cursor, end.Revision, seal.Lineage.Logical
			err = errors.Join(write(), faultio.Remove(source.Archive))
		}
	}
	if err != nil {
		return err
	}
	r.SHA256, err = readBack(ctx, unpublished(r), stage)
	return errors.Join(err, faultio.RemoveAll(stage.Dir))
}

func readBack(ctx context.Context, path string, stage backup.Stage) (authority.Digest, error) {
	file, err := backup.Open(ctx, path)
	if err != nil {
		return authority.Digest{}, err
	}
	goal, err := file.Goal(stage.Place.GoalID())
	if err == nil {
		_, err = file.Extract(ctx, goal, stage)
	}
	return file.SHA256, err
}

// publishBackup gives the file its name, unless an earlier run did.
func publishBackup(r *record.Record) error {
	if there, err := side.Exists(unpublished(r)); err != nil {
		return err
	} else if there {
		if err := atomicfile.Move(unpublished(r), r.File); err != nil {
			return err
		}
	}
	return faultio.RemoveAll(workFolder(r.File, r.ID))
}
