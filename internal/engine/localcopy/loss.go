package localcopy

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// SetAsideFolder is a subfolder, so that a restore from the folder of copies never takes a file that was given up.
const SetAsideFolder = "set-aside"

// setAsideSuffix is a layout of time. Seconds would not keep two files of one Goal apart.
const setAsideSuffix = "-20060102T150405.000Z.sqlite"

const followStatus = "follow `loopx-migrate status --all`"

var errAwaitsRecovery = errors.New("the lost commits were neither restored nor given up")

func awaitRecovery(reason, cause, remedy string) error {
	refusal := failure.Refuse(failure.KindConflict, reason, "%s", cause).WithRemedy(remedy)
	refusal.Err = errAwaitsRecovery
	return refusal
}

// loss watches a server that lacks commits of the file. It compares only operation ids, since it may wait for days.
type loss struct {
	operations []string         // of the file's commits
	shared     authority.Cursor // how many of them the server had at comparedAt
	comparedAt authority.Glance
}

func (c *copier) beginLoss(ctx context.Context) (*loss, error) {
	l := &loss{}
	_, err := c.g.Reread(ctx, c.file, nil, func(row authority.Row) error {
		l.operations = append(l.operations, row.OperationID)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return l, nil
}

func (l *loss) end() authority.Cursor { return authority.Cursor(len(l.operations)) }

// compare sets l.shared.
func (l *loss) compare(ctx context.Context, g *storeops.Goal, server driver.Ref, now authority.Glance) error {
	if now == l.comparedAt {
		return nil
	}
	var there []string
	through := min(now.End.Cursor, l.end())
	err := g.With(ctx, server, func(store authority.History) (err error) {
		if lister, able := store.(driver.RecentCommitLister); able {
			there, _, err = lister.RecentCommits(ctx, through, int(through))
		}
		return err
	})
	if err != nil {
		return err
	}
	slices.Reverse(there)
	l.shared = 0
	for int(l.shared) < len(there) && there[l.shared] == l.operations[l.shared] {
		l.shared++
	}
	l.comparedAt = now
	return nil
}

// wasAccepted reports whether an accepted hold covers the commits that the server lacks. That the host does not
// remember them is not enough, since seen.json can lag behind the file.
func (l *loss) wasAccepted(ctx context.Context, g *storeops.Goal, server driver.Ref) (bool, error) {
	seen, err := g.Folder.Seen()
	if err != nil {
		return false, err
	}
	lastKept := reconcile.FindLastKeptCommit(l.operations, l.shared, seen)
	isBeingReloaded := l.comparedAt.End.Cursor == 0
	if lastKept == l.end() || isBeingReloaded {
		return false, nil
	}
	if records.IsTestCopy(g.Folder, l.comparedAt.Lead) { // its dump may be loaded again, and no hold asks about that
		return true, nil
	}
	snap, err := g.Folder.Load()
	if err != nil {
		return false, err
	}
	// The hold names the server's end, which the commits of other hosts may have moved to the file's end or beyond.
	end := max(l.end(), l.comparedAt.End.Cursor+1)
	covers := func(a manifest.Accepted) bool {
		return reconcile.NamesMissingCommits(a, lastKept, end) ||
			reconcile.MayCoverMissingCommits(a, lastKept, snap.Manifest)
	}
	if slices.ContainsFunc(reconcile.ListAcceptedHolds(g.Folder, snap.Manifest), covers) {
		return true, nil
	}
	return l.isReserved(ctx, g, server), nil
}

// isReserved reports whether the server refuses one of the missing operations, as it does once any host has accepted
// their loss. A role that may not ask has no evidence.
func (l *loss) isReserved(ctx context.Context, g *storeops.Goal, server driver.Ref) (found bool) {
	err := g.With(ctx, server, func(store authority.History) (err error) {
		if reader, able := store.(driver.ReservationReader); able {
			found, err = reader.HasReserved(ctx, l.operations[l.shared:])
		}
		return err
	})
	return found && err == nil
}

// resolveLoss returns nil if the server has the file's commits again. If they were given up, it sets the file aside,
// and returns errFileReplaced.
func (k *keeper) resolveLoss(ctx context.Context, server driver.Ref, now authority.Glance) error {
	g, l := k.copier.g, k.loss
	if err := l.compare(ctx, g, server, now); err != nil {
		return err
	}
	if l.shared == l.end() {
		k.loss = nil
		return nil
	}
	cause := "the server lacks " + human.Count(l.end()-l.shared, "commit") + " of " + k.File
	remedy := "restore that file, or move it out of the folder to begin a new copy"
	if l.shared < now.End.Cursor {
		cause += ", and has others in their place"
		remedy = "move that file out of the folder to begin a new copy, and keep it"
	}
	if !k.isFileRecorded() {
		cause += "; the file is not recorded as this Goal's, so it may be that of another with the same id"
		return awaitRecovery("history_rewritten", cause, "find out whose it is; then "+remedy)
	}
	switch isAccepted, err := l.wasAccepted(ctx, g, server); {
	case err != nil:
		return err
	case !isAccepted:
		return awaitRecovery("history_rewritten", cause, remedy)
	}
	return k.setFileAside(ctx)
}

func (k *keeper) setFileAside(ctx context.Context) error {
	c := k.copier
	folder := filepath.Join(filepath.Dir(k.File), SetAsideFolder)
	name := strings.TrimSuffix(filepath.Base(k.File), ".sqlite") + time.Now().UTC().Format(setAsideSuffix)
	if err := c.g.Stores.Settle(ctx, c.file); err != nil { // the write-ahead log may have commits
		return err
	}
	if err := atomicfile.MkdirAll(folder, 0o700); err != nil {
		return err
	}
	path := filepath.Join(folder, name)
	if err := c.g.MoveStoreFile(k.File, path, atomicfile.Move); err != nil {
		return err
	}
	k.machine.Log(k.ID + ": the commits after cursor " + k.loss.shared.String() + " were given up, and stay in " + path)
	return errFileReplaced
}
