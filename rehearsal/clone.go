package rehearsal

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/faultio"
)

// goalCopy is a copy of a Goal in a folder of its own.
type goalCopy struct {
	dir          string
	place        authority.Place
	registration fence.Registration
	tenant       string // its tenant in the disposable server, if it has its own
}

// copyGoal copies a Goal's files into a new folder. It copies only content and permissions. Links are
// refused, because they could lead back to the source.
func copyGoal(ctx context.Context, place authority.Place, registration fence.Registration, dir string) (goalCopy, error) {
	c := goalCopy{dir: dir}
	var err error
	if c.place, err = authority.NewPlace(filepath.Join(dir, runtimeRel), place.GoalID()); err != nil {
		return c, err
	}
	all, err := listGoalFiles(place, registration)
	if err != nil {
		return c, err
	}
	if err := faultio.MkdirAll(c.place.Root(), 0o700); err != nil {
		return c, err
	}
	if registration.StateFile != "" {
		c.registration.StateFile = filepath.Join(dir, filepath.FromSlash(stateRel))
	}
	for key := range registration.EventLogs {
		if c.registration.EventLogs == nil {
			c.registration.EventLogs = map[string]string{}
		}
		c.registration.EventLogs[key] = filepath.Join(dir, filepath.FromSlash(logsRel), key)
	}
	for _, p := range all {
		if err := ctx.Err(); err != nil {
			return c, err
		}
		if err := copyFile(p.from, filepath.Join(dir, filepath.FromSlash(p.rel))); err != nil {
			return c, err
		}
	}
	return c, nil
}

func copyFile(from, to string) error {
	if err := faultio.MkdirAll(filepath.Dir(to), 0o700); err != nil {
		return err
	}
	info, err := os.Stat(from)
	if err != nil {
		return err
	}
	return atomicfile.CopyScratch(from, to, info.Mode().Perm())
}

// maxCopyAttempts is how often cloneSource tries to copy a source that is being written to.
const maxCopyAttempts = 5

// cloneSource copies the source and verifies the copy by its digest, retrying if the source changes
// meanwhile. It returns the digest that the source had before the copy.
func cloneSource(ctx context.Context, place authority.Place, registration fence.Registration, dir string) (c goalCopy, before authority.Digest, bytes int64, err error) {
	for range maxCopyAttempts {
		if before, bytes, err = Tree(place, registration); err != nil {
			return c, before, bytes, wrapCopyError(err)
		}
		c, err = copyGoal(ctx, place, registration, dir)
		if err == nil {
			var is authority.Digest
			if is, _, err = Tree(c.place, c.registration); err == nil && is == before {
				return c, before, bytes, nil
			}
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return c, before, bytes, wrapCopyError(err)
		}
		if err := faultio.RemoveAll(dir); err != nil {
			return c, before, bytes, err
		}
	}
	return c, before, bytes, &hold.Refusal{Kind: hold.KindUnreachable, Reason: "source_busy", Err: err,
		Sentence: "the source was written to during every copy, so no copy is consistent"}
}

// wrapCopyError converts a linkError to a refusal, and returns other errors unchanged.
func wrapCopyError(err error) error {
	var link *linkError
	if errors.As(err, &link) {
		return hold.Refuse(hold.KindRefused, "source_holds_link",
			"a copied link would still point to the source: %s is not a regular file", link.rel)
	}
	return err
}
