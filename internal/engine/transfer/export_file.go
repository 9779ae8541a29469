package transfer

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/backup"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// chooseBackupPath returns the path that a backup will have, and refuses a destination where it cannot be written.
func chooseBackupPath(f *cutover.Flow, r request.Request, handOver bool) (string, error) {
	file := r.Backup
	switch {
	case backup.IsPipe(file) && handOver:
		return "", failure.Refuse(failure.KindUsage, "flag_value", "a hand-over needs a file, since what went through a pipe cannot be read back; write the file, then send it")
	case backup.IsPipe(file):
		return file, nil
	case isFolder(file):
		const longest = 100
		goal := unportableChars.ReplaceAllString(f.Place.GoalID(), "_")
		file = filepath.Join(file, goal[:min(len(goal), longest)]+f.Now().UTC().Format(backup.DateLayout)+datedSuffix(f, r))
	}
	dir := filepath.Dir(file)
	if !isFolder(dir) {
		return "", failure.Refuse(failure.KindRefused, "folder_missing", "the folder of the backup, %s, does not exist", dir).
			WithRemedy(backup.MissingFolderRemedy)
	}
	if there, err := storeops.Exists(file); err != nil {
		return "", wrapDestinationError(file, err)
	} else if there && (r.Execute || file == r.Backup) { // an existing dated name comes from the same operation, whose execution is replayed
		return "", failure.Refuse(failure.KindConflict, "archive_exists", "%s exists already, and is never overwritten", filepath.Base(file)).
			WithRemedy("choose another name, or give --to backup:FOLDER, which picks a new one each time")
	}
	if err := system.Writable(dir, os.Geteuid()); err != nil {
		return "", unwritableError(file, err)
	}
	return file, nil
}

// unportableChars matches the characters that some file systems refuse in a name, and a leading dash or dot.
// A leading dot would hide the file.
var unportableChars = regexp.MustCompile(`^[.-]|[^\pL\pN._-]`)

// datedSuffix returns the end of the file name that export generates in a folder. It depends on the operation id,
// so that a repeated execution finds its file.
func datedSuffix(f *cutover.Flow, r request.Request) string {
	return recordID("", f.Principal, r.OperationID)[:len("-123456")] + ".tar.gz"
}

func isFolder(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// wrapDestinationError turns a file error at the backup's destination into a refusal, and returns any other error
// unchanged.
func wrapDestinationError(file string, err error) error {
	var path string
	var cause error
	if failed, is := errors.AsType[*fs.PathError](err); is {
		path, cause = failed.Path, failed
	} else if failed, is := errors.AsType[*os.LinkError](err); is {
		path, cause = failed.Old, failed
	}
	dir := filepath.Dir(workFolder(file, ""))
	if cause == nil || path != file && path != dir && !strings.HasPrefix(path, filepath.Join(dir, workPrefix)) {
		return err
	}
	return unwritableError(file, cause)
}

func unwritableError(file string, err error) error {
	cause := errors.Unwrap(err)
	sentence := "the backup cannot be written in " + filepath.Dir(workFolder(file, "")) + ": " + failure.FirstLine(cmp.Or(cause, err))
	switch {
	case system.DiskFull(err):
		return &failure.Refusal{Kind: failure.KindUnreachable, Reason: "no_space", Sentence: sentence}
	case errors.Is(err, fs.ErrExist):
		return &failure.Refusal{Kind: failure.KindConflict, Reason: "archive_exists", Sentence: sentence}
	}
	return &failure.Refusal{Kind: failure.KindUnreachable, Reason: "backup_unwritable", Sentence: sentence}
}

const workPrefix = ".loopx-migrate-"

// workFolder returns the folder in which a backup is written before it gets its final name. The folder is beside
// the destination, so that one rename publishes the file.
func workFolder(file, id string) string {
	if backup.IsPipe(file) {
		return filepath.Join(os.TempDir(), workPrefix+id)
	}
	return filepath.Join(filepath.Dir(file), workPrefix+id)
}

func unpublishedPath(r *transferlog.Record) string {
	return filepath.Join(workFolder(r.File, r.ID), "partial")
}

// exportIDPrefix returns the prefix of the id of every backup that this host makes of the Goal, other than a
// hand-over.
func exportIDPrefix(f *cutover.Flow) string {
	return recordID("backup", system.Host(), f.Place.Root()+"\n"+f.Place.GoalID())[:len("backup-12345678")]
}

func exportID(f *cutover.Flow, r request.Request) string {
	return exportIDPrefix(f) + recordID("", f.Principal, r.OperationID)[len("-12345678"):]
}

// makeWorkFolder creates an empty work folder. It never reuses an existing one, which another user may have put
// there.
func makeWorkFolder(work string) error {
	if err := faultio.RemoveAll(work); err != nil {
		return err
	}
	if err := faultio.Mkdir(work, 0o700|faultio.Private); err != nil {
		return err
	}
	return faultio.SyncDir(filepath.Dir(work))
}

// removeWorkFolder removes a work folder, and succeeds on a read-only drive if there is none. It tries twice,
// since a failure is only a warning and no later command cleans up a hand-over's folder.
func removeWorkFolder(work string) error {
	if there, err := storeops.Exists(work); err == nil && !there || faultio.RemoveAll(work) == nil {
		return nil
	}
	return faultio.RemoveAll(work)
}

// makeLockedWorkFolder creates a work folder and, where the drive has locks, locks it to show other exports that
// it is in use. Until it is locked they may remove it as abandoned; it is then created again. They remove it by its
// path, so it must not be replaced while one of them holds its lock.
func makeLockedWorkFolder(work string, wait time.Duration) (release func(), err error) {
	const leastAttempts = 100
	for attempt, end := 0, time.Now().Add(wait); attempt < leastAttempts || time.Now().Before(end); attempt++ {
		locked, known, unlock := tryLockFolder(work)
		if locked {
			err = faultio.RemoveAll(work)
		}
		unlock()
		if err != nil {
			return nil, err
		}
		if known && pathname.Exists(work) {
			time.Sleep(time.Millisecond) // another export is removing the folder
			continue
		}
		err := makeWorkFolder(work)
		if wasRemovedAfterCreation(err, work) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if locked, known, unlock = tryLockFolder(work); locked || !known {
			return unlock, nil // without locks, only the folder's age shows whether it is abandoned
		}
		unlock()
	}
	return nil, failure.Refuse(failure.KindUnreachable, "lock_timeout", "another export holds the folder %s", work)
}

// wasRemovedAfterCreation reports whether faultio.Mkdir created a folder but could not open it to set its access.
func wasRemovedAfterCreation(err error, folder string) bool {
	failed, is := errors.AsType[*fs.PathError](err)
	return is && failed.Op == "open" && failed.Path == folder && errors.Is(failed, fs.ErrNotExist)
}

// removeAbandonedWork removes the work folders that killed exports have left in dir. A lock on a network drive may
// be invisible to other hosts, so a free lock suffices only for this host's exports of this Goal. Any other folder
// must also be a day old.
func removeAbandonedWork(f *cutover.Flow, dir string) {
	const abandonedAfter = 24 * time.Hour
	for _, work := range pathname.Glob(dir, workPrefix+"backup-"+strings.Repeat("[0-9a-f]", 16)) {
		name := filepath.Base(work)
		info, err := os.Lstat(work)
		if err != nil || !info.IsDir() {
			continue
		}
		unused, known, unlock := tryLockFolder(work)
		if old := time.Since(info.ModTime()) > abandonedAfter; old && !known || unused && (old || strings.HasPrefix(name, workPrefix+exportIDPrefix(f))) {
			_ = faultio.RemoveAll(work) // a failure must not prevent the backup; the next export tries again
		}
		unlock()
	}
}

// tryLockFolder locks the folder at a path without waiting. known is false if it cannot be locked at all.
func tryLockFolder(work string) (locked, known bool, unlock func()) {
	dir, err := system.Open(work)
	if err != nil {
		return false, errors.Is(err, fs.ErrNotExist), func() {}
	}
	locked, err = tryLockIfStillAt(dir, work)
	return locked, err == nil, func() { _ = dir.Close() }
}

// tryLockIfStillAt locks an open folder. It returns false if the folder has been removed or replaced since it was
// opened, because its lock then says nothing about the path.
func tryLockIfStillAt(dir *os.File, path string) (bool, error) {
	if locked, err := system.TryLock(dir.Fd()); !locked {
		return false, err
	}
	opened, err := dir.Stat()
	current, missing := os.Stat(path)
	return err == nil && missing == nil && os.SameFile(opened, current), err
}

// checkDestinationWritable writes, renames and removes a small file, to check that a hand-over can write its own. The work
// folder remains.
func checkDestinationWritable(r *transferlog.Record) error {
	work := workFolder(r.File, r.ID)
	if err := makeWorkFolder(work); err != nil {
		return err
	}
	written, named := filepath.Join(work, "trial-of-"+r.ID), filepath.Join(work, filepath.Base(r.File))
	if err := atomicfile.Replace(written, 0o600, []byte(r.ID)); err != nil {
		return err
	}
	if err := atomicfile.Move(written, named); err != nil {
		return err
	}
	return faultio.Remove(named)
}

// writeBackup writes the file in its work folder and reads it back as restore would. It fills in
// the record's digest and head. incomplete says why a file that was written lacks part of the Goal.
func writeBackup(ctx context.Context, f *cutover.Flow, r *transferlog.Record, lost []string) (incomplete, err error) {
	source, err := newBackupSource(ctx, f, r, lost)
	if err != nil {
		return nil, err
	}
	write := func() error {
		inventory, err := backup.TakeInventory(source)
		if err != nil {
			return err
		}
		incomplete = cmp.Or(incomplete, inventory.Unread())
		return atomicfile.ReplaceFrom(unpublishedPath(r), 0o600, func(out io.Writer) error { return backup.Write(ctx, out, inventory) })
	}
	seen, _ := f.Folder.Seen() // status reports a damaged file
	if g := f.Goal(); r.Store.Tenant != "" {
		storeops.CheckLastSeen{Goal: g, Seen: seen}.AwaitOnStandby(ctx, g.Live(r.Store, driver.AccessReadOnly))
	}
	noteMissingWork := func() {
		if incomplete = markIfUnchecked(f.CheckHasAllWork(ctx, r.Store, seen)); incomplete != nil {
			source.Omitted = append(source.Omitted, failure.AsRefusal(incomplete).Sentence)
		}
	}
	if r.Store.Kind == authority.KindLegacy {
		noteMissingWork()
		err = withLoopXLocks(ctx, f, r.StateFile, CommandExport, write)
	} else {
		// Read the history before the files, so that they include the validation command of each of its Todos.
		source.Archive = filepath.Join(workFolder(r.File, r.ID), "history")
		if err = writeHistory(ctx, f, r, source.Archive); err == nil {
			noteMissingWork()
			err = errors.Join(write(), faultio.Remove(source.Archive))
		}
	}
	if err != nil {
		return nil, err
	}
	r.SHA256, err = verifyWrittenBackup(ctx, unpublishedPath(r), r.GoalID)
	return incomplete, err
}

// verifyWrittenBackup checks a new file as a restore would. It replaces the reader's reason codes, whose advice
// would be to copy the file again.
func verifyWrittenBackup(ctx context.Context, path, id string) (authority.Digest, error) {
	file, err := backup.Open(ctx, path)
	if err == nil {
		err = file.Check(id)
	}
	switch {
	case ctx.Err() != nil:
		return authority.Digest{}, ctx.Err()
	case err != nil:
		return authority.Digest{}, failure.Refuse(failure.KindUnproved, "read_back_differs", "the new file could not be restored, and is discarded: %s", failure.AsRefusal(err).Sentence)
	}
	return file.SHA256, nil
}

// publishBackup renames the file to its final name, or sends it through its pipe.
func publishBackup(ctx context.Context, r *transferlog.Record) error {
	if backup.IsPipe(r.File) && r.State == "" {
		err := backup.Send(ctx, unpublishedPath(r), r.File)
		if err != nil && ctx.Err() == nil {
			return failure.Refuse(failure.KindUnreachable, "backup_unwritable", "the pipe did not take the whole backup: %s", failure.FirstLine(err)).
				WithRemedy("check the program that reads the pipe, and repeat the whole pipeline")
		}
		return err
	}
	if there, err := storeops.Exists(unpublishedPath(r)); err == nil && !there && r.State == transferlog.Publishing {
		return nil // an earlier run has renamed it
	}
	return atomicfile.Move(unpublishedPath(r), r.File)
}

// wasNeverPublished reports whether a hand-over's file is known never to have had its final name.
func wasNeverPublished(ctx context.Context, r *transferlog.Record) bool {
	info, err := os.Lstat(r.File)
	if !pathname.Exists(unpublishedPath(r)) || err != nil || !info.Mode().IsRegular() {
		return pathname.Exists(unpublishedPath(r)) && (err == nil || errors.Is(err, fs.ErrNotExist))
	}
	file, err := backup.Open(ctx, r.File) // after a power cut, a renamed file may have both names
	return err == nil && file.SHA256 != r.SHA256 || err != nil && failure.AsRefusal(err).Reason == "backup_invalid"
}
