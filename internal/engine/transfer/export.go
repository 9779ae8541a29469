package transfer

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/goal/backup"
	"github.com/loopx-project/loopx-migrate/internal/goal/moment"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// LeftOut labels the notes of a preview that name what a backup lacks.
const LeftOut = human.LeftOutLabel

// Export previews or executes a backup of the Flow's Goal, or with r.HandOver its hand-over.
func Export(ctx context.Context, f *cutover.Flow, r request.Request) (cutover.Result, error) {
	if r.HandOver {
		return beginHandOver(ctx, f, r)
	}
	// As with an archive, no outcome is stored: the file itself is the result, and the runtime root may be
	// read-only.
	if err := f.Permitted(ctx, r); err != nil {
		return cutover.Result{}, err
	}
	if file := findEarlierExport(ctx, f, r); file != nil {
		removeAbandonedWork(f, filepath.Dir(file.Path))
		facts := map[string]string{"backup_sha256": file.SHA256.String(), "file": filepath.Base(file.Path)}
		return cutover.Result{Command: r.Command, Status: "replayed", OperationID: r.OperationID, Facts: facts}, nil
	}
	if now := moment.Note(f.Place); Pending(f) {
		if busy := now.CheckQuiet(); busy != nil && !r.Execute { // an execution waits for the operator lock
			return cutover.Result{}, busy
		}
		return rewriteLostHandOverFile(ctx, f, r)
	}
	return moment.Read(ctx, f.Place, f.LockWait, func(ctx context.Context) (cutover.Result, error) {
		result, err := backUpOnce(ctx, f, r)
		isPublished := result.Effect != ""
		if busy := moment.Of(ctx).Explain(err); busy != nil && !isPublished {
			return cutover.Result{}, busy
		}
		if isWrittenNow(ctx, r) && diagnosis.IsDamaged(err) {
			rememberDamage(f)
		}
		return result, err
	})
}

// backUpOnce is one attempt to preview or write a plain backup, within [moment.Read].
func backUpOnce(ctx context.Context, f *cutover.Flow, r request.Request) (cutover.Result, error) {
	source, plan, err := planBackup(ctx, f, r)
	switch {
	case err != nil:
		return cutover.Result{}, err
	case source.State != "": // a hand-over has overtaken the backup, which must not become its second file
		return cutover.Result{}, source.Refusal()
	case !r.Execute:
		return f.PreviewCopy(r, plan)
	}
	err = cutover.CheckHolds(plan)
	if !moment.Of(ctx).IsRepeated() { // an overtaken backup follows the Goal into its new store
		err = errors.Join(err, cutover.CheckSamePlan(plan, r))
	}
	if err != nil {
		return cutover.Result{}, err
	}
	result, err := writeAndPublish(ctx, f, r, source)
	if err == nil {
		result.Command, result.Status, result.OperationID = r.Command, "done", r.OperationID
	}
	return result, err
}

// findEarlierExport returns the file that an earlier execution with the same operation id wrote, or nil.
func findEarlierExport(ctx context.Context, f *cutover.Flow, r request.Request) *backup.File {
	if !r.Execute || backup.IsPipe(r.Backup) {
		return nil
	}
	candidates := []string{r.Backup}
	if isFolder(r.Backup) {
		candidates = pathname.Glob(r.Backup, "*"+datedSuffix(f, r))
	}
	for _, path := range candidates {
		if file, err := backup.Open(ctx, path); err == nil && file.OperationID == r.OperationID && file.Check(f.Place.GoalID()) == nil {
			return file
		}
	}
	return nil
}

// writeAndPublish writes a backup and gives it its final name, without recording an intent. A backup that lacks a
// file or a commit is still better than none, so it is published and then reported as a failure.
func writeAndPublish(ctx context.Context, f *cutover.Flow, r request.Request, s exportSource) (cutover.Result, error) {
	s.ID, s.OperationID = exportID(f, r), r.OperationID
	work := workFolder(s.File, s.ID)
	removeAbandonedWork(f, filepath.Dir(work))
	var incomplete error
	release, err := makeLockedWorkFolder(work, f.LockWait)
	if err == nil {
		incomplete, err = writeBackup(ctx, f, &s.Record, s.omissions)
		// The file has its date by now, so a hand-over that begins after this check writes the newer one.
		if reading := moment.Of(ctx); err == nil && reading != nil {
			err = reading.Keep()
		}
		if err == nil {
			err = publishBackup(ctx, &s.Record)
		}
		release()
	}
	left := removeWorkFolder(work)
	if err != nil {
		return cutover.Result{}, wrapDestinationError(s.File, err)
	}
	result := exportResult(&s.Record)
	for _, sentence := range s.omissions { // --yes --output json prints no preview
		result.Notes = append(result.Notes, newNote("Warning", sentence))
	}
	if left != nil {
		result.Notes = append(result.Notes, newNote("Warning", "the folder "+work+" could not be removed; the next export removes it"))
	}
	if incomplete == nil {
		incomplete = checkProseWasNotLost(ctx, s)
	}
	if incomplete != nil {
		cause := failure.AsRefusal(incomplete)
		refusal := failure.Refuse(cause.Kind, cause.Reason, "%s", describeDoubtfulBackup(incomplete))
		if cause.Reason == hold.Outdated || cause.Reason == hold.CommitsMissing {
			refusal.Remedy = cause.Remedy
		}
		if errors.Is(incomplete, diagnosis.ErrStandby) {
			refusal.Err = diagnosis.ErrStandby // so that the advice for a standby is shown
		}
		return cutover.Result{Effect: "the backup is " + cmp.Or(result.Facts["file"], "in the pipe")}, refusal
	}
	return result, nil
}

func exportResult(r *transferlog.Record) cutover.Result {
	result := cutover.Result{Facts: recordFacts(r)}
	if !backup.IsPipe(r.File) {
		result.Facts["file"] = filepath.Base(r.File)
	}
	return result
}

// rewriteLostHandOverFile writes a new file for a hand-over whose file was lost. It records the file, so that an
// abort removes it too.
func rewriteLostHandOverFile(ctx context.Context, f *cutover.Flow, r request.Request) (cutover.Result, error) {
	var source exportSource
	result, err := f.Once(ctx, r, cutover.Action{
		Plan: func(ctx context.Context) (p cutover.Plan, err error) {
			source, p, err = planBackup(ctx, f, r)
			return p, err
		},
		Do: func(ctx context.Context, _ cutover.Operation) (result cutover.Result, err error) {
			away, err := transferlog.Open(f.Folder)
			if err == nil && away != nil { // otherwise the hand-over was aborted meanwhile, and this is a plain backup
				away.Again = append(away.Again, transferlog.Export{ID: exportID(f, r), OperationID: r.OperationID, File: source.File})
				err = away.Save(f.Folder, transferlog.HandedOver)
			}
			if err == nil {
				result, err = writeAndPublish(ctx, f, r, source)
			}
			return result, err
		},
	})
	if r.Execute && err == nil {
		result.Next = nil
	}
	return result, err
}

// planBackup reads the authority, and returns the export's source and plan. The backup includes commits made
// after the preview, so the plan is tied to the store but not to a cursor.
func planBackup(ctx context.Context, f *cutover.Flow, r request.Request) (source exportSource, p cutover.Plan, err error) {
	if source, err = findSource(ctx, f, r); err != nil {
		return source, p, err
	}
	source.Command = r.Command
	if source.File, err = chooseBackupPath(f, r, r.HandOver || source.State != ""); err != nil {
		return source, p, err
	}
	p = newPlan(f, r)
	p.Target = cutover.PlanSide{Kind: kindBackup, Elsewhere: true, Place: request.Target{Path: r.Backup}.LocationDigest()}
	p.Source = cutover.PlanSide{Kind: source.Store.Kind, Tenant: source.Store.Tenant}
	commits, to := "history", "to the file, and read it back"
	if source.Store.Kind == authority.KindLegacy {
		commits = "leases"
	}
	if backup.IsPipe(r.Backup) {
		to = "to a temporary file, read it back, and send it through the pipe"
	}
	p.Effects = []string{"write the Goal's " + commits + ", files and settings " + to}
	if source.Store.Kind == authority.KindLegacy {
		p.Notes, err = previewFileNotes(ctx, f, r, &source)
		return source, p, err
	}
	history, err := surveyHistory(ctx, f, r, source)
	if err != nil {
		return source, p, err
	}
	state := head.Of(history.head)
	source.Store.Identity, p.Source.Identity = history.identity, history.identity
	p.Holds = history.holds
	p.Summary = cutover.Summary{Todos: len(state.Todos), Leases: len(state.Leases), Commits: history.commits,
		Bytes: history.bytes, HeadBytes: int64(len(history.head))}
	source.noteMissingCommands(f, history.head)
	p.Notes, err = previewFileNotes(ctx, f, r, &source)
	return source, p, err
}

// previewFileNotes returns the preview's notes on where the backup is written and what it leaves out.
func previewFileNotes(ctx context.Context, f *cutover.Flow, r request.Request, source *exportSource) ([]cutover.Note, error) {
	files, err := newBackupSource(ctx, f, &source.Record, source.omissions)
	if err != nil {
		return nil, err
	}
	if source.Store.Kind == authority.KindLegacy && source.StateFile == "" {
		return nil, failure.Refuse(failure.KindRefused, "state_file_missing", registry.NoStateFile).
			WithRemedy(registry.NoStateFileRemedy)
	}
	if source.Store.Kind == authority.KindLegacy && !pathname.Exists(source.StateFile) {
		return nil, failure.Refuse(failure.KindRefused, "state_file_missing", "the Goal is in Markdown files, and its state file %q does not exist", source.StateFile)
	}
	inventory, err := backup.TakeInventory(files)
	if err != nil {
		return nil, err
	}
	// An unreadable file is an error for a hand-over, which must be complete, and for a Goal in Markdown files,
	// which has nothing but files.
	if err := inventory.Unread(); err != nil && (r.HandOver || source.State != "" || source.Store.Kind == authority.KindLegacy) {
		return nil, err
	}
	notes := []cutover.Note{newNote("File", source.File)}
	switch {
	case r.Backup == backup.Stdio:
		notes = []cutover.Note{newNote("File", "standard output")}
	case inventory.Covers(source.File):
		return nil, failure.Refuse(failure.KindUsage, "flag_value", "the backup cannot be written into one of the Goal's own folders")
	case source.File != r.Backup:
		notes = []cutover.Note{newNote("Folder", r.Backup), newNote("File", "is named after the Goal and the time")}
	}
	if files.Retained != nil {
		retained := human.Count(files.Retained.Cursor, "commit")
		notes = append(notes, newNote("Receipts", "includes "+retained+" from an earlier store"))
	}
	for _, sentence := range inventory.Omitted() {
		notes = append(notes, newNote(LeftOut, sentence))
	}
	return notes, nil
}
