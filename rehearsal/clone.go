package rehearsal

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
)

// goalCopy is a copy of a Goal in a folder of its own.
type goalCopy struct {
	dir          string
	place        authority.Place
	registration fence.Registration
	tenant       string // its tenant in the disposable server, if it has its own
}

// duplicate copies a copy. The two share their run reports by hard links, since those can be most of a Goal's size.
// LoopX gives each new report a new name; it rewrites only their index, which is copied.
func (c goalCopy) duplicate(ctx context.Context, dir string) (goalCopy, error) {
	runs := filepath.Join(c.place.Root(), "goals", c.place.GoalID(), "runs")
	linkOrCopy := func(from, to string) error {
		if filepath.Dir(from) == runs && (filepath.Ext(from) == ".json" || filepath.Ext(from) == ".md") {
			if err := faultio.Link(from, to); err == nil { // not every file system has hard links
				return nil
			}
		}
		return copyFile(from, to)
	}
	return copyGoal(ctx, linkOrCopy, c.place, c.registration, dir)
}

// copyGoal copies a Goal's files into a new folder, each with copyOne. It copies only content and permissions.
// Links in the source are refused, because they could lead back to it.
func copyGoal(
	ctx context.Context,
	copyOne func(from, to string) error,
	place authority.Place,
	registration fence.Registration,
	dir string,
) (goalCopy, error) {
	c := goalCopy{dir: dir, registration: fence.Registration{Agents: registration.Agents}}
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
		to := filepath.Join(dir, filepath.FromSlash(p.rel))
		if err := faultio.MkdirAll(filepath.Dir(to), 0o700); err != nil {
			return c, err
		}
		err := copyOne(p.from, to)
		// Agents remove temporary files; cloneSource notices any other.
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return c, err
		}
	}
	return c, nil
}

func copyFile(from, to string) error {
	info, err := os.Stat(from)
	if err != nil {
		return err
	}
	return atomicfile.CopyScratch(from, to, info.Mode().Perm())
}

const (
	// maxCopyAttempts is how often cloneSource tries to copy a source that is being written to.
	maxCopyAttempts = 10
	// copyRetryPause keeps the attempts from all falling into one command of an agent.
	copyRetryPause = 100 * time.Millisecond
)

// cloneSource copies the source, and returns the state of the copied files. It retries if a file that decides the
// move has changed meanwhile. Logs, locks and run history may change at any time.
func cloneSource(
	ctx context.Context,
	place authority.Place,
	registration fence.Registration,
	dir string,
) (goalCopy, fileStates, error) {
	ofAuthority := authorityFileFilter(place)
	ofMarkdown := markdownFileFilter(place)
	verified := func(rel string) bool { return ofAuthority(rel) || ofMarkdown(rel) || rel == manifestInCopy(place) }
	var changed []string
	for range maxCopyAttempts {
		before, err := readGoalFileStates(place, registration, verified)
		if err != nil {
			return goalCopy{}, nil, err
		}
		c, err := copyGoal(ctx, copyFile, place, registration, dir)
		if err != nil {
			return c, nil, wrapCopyError(err)
		}
		copied, err := readGoalFileStates(c.place, c.registration, anyFile)
		changed = before.changedIn(copied, verified)
		if err != nil || len(changed) == 0 {
			return c, copied, err
		}
		if err := faultio.RemoveAll(dir); err != nil {
			return c, nil, err
		}
		time.Sleep(copyRetryPause)
	}
	return goalCopy{}, nil, failure.Refuse(failure.KindUnreachable, "source_busy",
		"the source was written to during every copy, so no copy is consistent: %s changed",
		nameSourceFiles(registration, changed))
}

// wrapCopyError converts a linkError to a refusal, and returns other errors unchanged.
func wrapCopyError(err error) error {
	if link, is := errors.AsType[*linkError](err); is {
		return failure.Refuse(failure.KindRefused, "source_holds_link",
			"a copied link would still point to the source: %s is not a regular file", link.rel)
	}
	return err
}
