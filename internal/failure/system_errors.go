package failure

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/fscheck"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
)

// classifyPlatformError classifies errors that depend on the operating system or on a container.
func classifyPlatformError(err error) *Refusal {
	var busy *lockfile.BusyError
	var failed *fscheck.Error
	switch {
	case system.DiskFull(err) && !errors.Is(err, authority.ErrAmbiguous):
		return &Refusal{Kind: KindUnreachable, Reason: "no_space", Sentence: "the disk is full", Err: err}
	case errors.As(err, &failed):
		return &Refusal{Kind: KindRefused, Reason: "platform_unsupported", Err: err,
			Sentence: "the file system of the runtime root failed the test of " + failed.Check}
	case errors.As(err, &busy) && busy.Invisible:
		return &Refusal{Kind: KindUnreachable, Reason: "lock_timeout", Err: err, Sentence: fmt.Sprintf(
			"process %d holds a lock and is not visible from here, so it may still be writing", busy.PID),
			Remedy: "run this command on the host, or in a container with --pid=host. If all agents run in this container, set " + lockfile.NamespaceVariable + "=1"}
	case errors.Is(err, lockfile.ErrLost):
		return &Refusal{Kind: KindUnreachable, Reason: "lock_lost", Sentence: "another process removed a lock that this command held", Err: err}
	case system.InUse(err) && classifyStoreError(err) == nil:
		return &Refusal{Kind: KindUnreachable, Reason: "file_in_use", Err: err,
			Sentence: "a file of the Goal is open in another program, or is write-protected"}
	}
	return nil
}

// classifyOtherFileError classifies the file errors that no other classifier matched. It must run
// last.
func classifyOtherFileError(err error) *Refusal {
	_, onPath := errors.AsType[*fs.PathError](err)
	_, onRename := errors.AsType[*os.LinkError](err)
	switch {
	case errors.Is(err, lockfile.ErrUnsafe):
		return &Refusal{Kind: KindUnreachable, Reason: "place_taken", Err: err,
			Sentence: "a lock file is a link or a folder, or has a second name", Remedy: "remove it while no agent works"}
	case errors.Is(err, fence.ErrForeignFence):
		return &Refusal{Kind: KindUnreachable, Reason: "place_taken", Err: err, Sentence: "the Goal has a writer fence that this migration did not engage",
			Remedy: "let the LoopX command that engaged the fence finish, and do not remove the fence"}
	case errors.Is(err, markdown.ErrKept):
		return &Refusal{Kind: KindUnproved, Reason: "kept_files_damaged", Err: err, Sentence: "a copy of the Markdown and lease files is damaged"}
	case errors.Is(err, markdown.ErrMoving):
		return &Refusal{Kind: KindUnreachable, Reason: "source_busy", Err: err, Sentence: "the Markdown files are being written"}
	case errors.Is(err, syscall.ENOLCK), errors.Is(err, errors.ErrUnsupported):
		return &Refusal{Kind: KindRefused, Reason: "platform_unsupported", Err: err,
			Sentence: "the file system lacks an operation that this command needs"}
	case !onPath && !onRename:
		return nil
	case errors.Is(err, fs.ErrExist):
		return &Refusal{Kind: KindUnreachable, Reason: "place_taken", Err: err, Sentence: "something else occupies the path of one of the Goal's files or folders"}
	case errors.Is(err, syscall.EXDEV):
		return &Refusal{Kind: KindRefused, Reason: "different_file_systems", Err: err, Sentence: "a file cannot be moved to another file system"}
	}
	return &Refusal{Kind: KindUnreachable, Reason: "io_error", Err: err, Sentence: "the file system reported an error"}
}
