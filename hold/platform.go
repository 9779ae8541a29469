package hold

import (
	"errors"
	"fmt"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/trial"
)

// ofPlatform classifies errors that depend on the operating system or on a container.
func ofPlatform(err error) *Refusal {
	var busy *lockfile.BusyError
	var failed *trial.Error
	switch {
	case system.DiskFull(err) && !errors.Is(err, authority.ErrAmbiguous):
		return &Refusal{Kind: KindUnreachable, Reason: "no_space", Sentence: "the disk is full", Err: err}
	case errors.As(err, &failed):
		return &Refusal{Kind: KindRefused, Reason: "platform_unsupported", Err: err,
			Sentence: "the file system of the runtime root failed the test of " + failed.Check + "; move the runtime root to a local disk"}
	case errors.As(err, &busy) && busy.Invisible:
		return &Refusal{Kind: KindUnreachable, Reason: "lock_timeout", Err: err, Sentence: fmt.Sprintf(
			"process %d holds a lock and is not visible from here, so it may still be writing. Run this command on the host, or in a "+
				"container with --pid=host. If all agents run in this container, set %s=1", busy.PID, lockfile.NamespaceVariable)}
	case errors.Is(err, lockfile.ErrLost):
		return &Refusal{Kind: KindUnreachable, Reason: "lock_lost", Sentence: "another process removed a lock that this command held", Err: err}
	case system.InUse(err) && ofStore(err) == nil:
		return &Refusal{Kind: KindUnreachable, Reason: "file_in_use", Err: err,
			Sentence: "a file of the Goal is open in another program, or is write-protected"}
	}
	return nil
}
