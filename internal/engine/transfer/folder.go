package transfer

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/engine/localcopy"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/copyrecord"
	"github.com/loopx-project/loopx-migrate/internal/goal/backup"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// A plan binds one file. A host that has all other parts of a Goal lacks only history, for which its local copy is the
// better source. Any other host needs the backup first, and findLongerCopy then names the copy.

// sqliteCopy is a SQLite file with a history of the Goal.
type sqliteCopy struct {
	ref           driver.Ref
	end           authority.Cursor
	lastOperation string
}

// examineCopies returns those of the files that have commits of the Goal, longest first, and a sentence for each that
// may be the Goal's and cannot be read. It verifies no history.
func examineCopies(ctx context.Context, g *storeops.Goal, paths []string) (copies []sqliteCopy, unread []string) {
	recorded, _ := copyrecord.Read(g.Folder.Dir()) // an unreadable record vouches for no file
	for _, path := range paths {
		ref := g.Ref(authority.KindSQLite, driver.AccessReadOnly)
		name := filepath.Base(path)
		// LoopX's name for a store says whose it is, so a folder with many need not be opened for each Goal.
		if strings.HasPrefix(name, "authority-") && len(name) == len(filepath.Base(ref.Path)) &&
			name != filepath.Base(ref.Path) {
			continue
		}
		ref.Path = path
		isOwn := recorded.Has(path) || name == filepath.Base(g.Place.Database())
		switch c, err := examineCopy(ctx, g, ref); {
		case err == nil && c.end > 0:
			copies = append(copies, c)
		case err != nil && (isOwn || errors.Is(err, fs.ErrPermission)):
			unread = append(unread, describeUnreadCopy(path, err))
		}
	}
	slices.SortStableFunc(copies, func(a, b sqliteCopy) int { return cmp.Compare(b.end, a.end) })
	return copies, unread
}

func describeUnreadCopy(path string, err error) string {
	if info, errStat := os.Stat(path); errStat == nil && info.Size() == 0 { // SQLite would blame its version
		return path + " is empty, and may have had more commits"
	}
	return path + " may have more commits, but could not be read: " + diagnosis.Describe(err)
}

func examineCopy(ctx context.Context, g *storeops.Goal, ref driver.Ref) (sqliteCopy, error) {
	c := sqliteCopy{ref: ref}
	now, err := g.Stores.Glance(ctx, ref)
	if err != nil || now.End.Cursor == 0 {
		return c, err
	}
	c.end = now.End.Cursor
	c.lastOperation, err = reconcile.ReadOperation(ctx, g, ref, c.end)
	return c, err
}

// ChooseCopy returns the SQLite file in a folder that a restore is to take instead of the Goal's newest backup there,
// or "". If there is only a copy, of which the server needs nothing, the error wraps a [NothingMissingError].
func ChooseCopy(ctx context.Context, g *storeops.Goal, folder string, newest backup.Choice) (string, error) {
	copies, _ := examineCopies(ctx, g, backup.ListDatabases(folder)) // the restore names the others
	if len(copies) == 0 {
		return "", ctx.Err()
	}
	hasBackup := newest.Path != "" || newest.HandOver != ""
	own, isKnown := findOwnCopy(g, copies)
	switch {
	case !hasBackup && !isKnown: // a hold says so if its commits are in doubt
		return copies[0].ref.Path, nil
	case !isKnown:
		return "", nil
	case !hasAllButHistory(g) && hasBackup:
		return "", nil
	case !hasAllButHistory(g) || needsHistory(ctx, g, own):
		return chooseBetween(ctx, g, own, newest)
	case hasBackup:
		return "", ctx.Err()
	}
	finding := "lacks nothing that its local copy has"
	setAside := backup.ListDatabases(filepath.Join(folder, localcopy.SetAsideFolder))
	if aside, _ := examineCopies(ctx, g, setAside); len(aside) > 0 {
		finding += "; commits that were given up are in " + aside[0].ref.Path
	}
	refusal := failure.Refuse(failure.KindRefused, "goal_exists", "Goal %s is in PostgreSQL, and %s", newest.GoalID, finding).
		WithRemedy("to look at the copy, restore it in another folder with another --runtime-root")
	refusal.Err = &NothingMissingError{State: finding, finding: finding}
	return "", refusal
}

// chooseBetween returns the path of the copy, or "" for the backup. If one history contains the other, it takes the
// longer, unless the rest was given up. Otherwise it takes the one whose last commit this host has kept.
func chooseBetween(ctx context.Context, g *storeops.Goal, own sqliteCopy, newest backup.Choice) (string, error) {
	if newest.File == nil {
		return own.ref.Path, ctx.Err()
	}
	operations := newest.File.ReadOperations(ctx, newest.GoalID)
	end := authority.Cursor(len(operations))
	shared := min(end, own.end)
	if shared == 0 {
		return own.ref.Path, ctx.Err()
	}
	inCopy, err := reconcile.ReadOperation(ctx, g, own.ref, shared)
	if err != nil {
		return "", ctx.Err() // the restore names the copy
	}
	seen, _ := g.Folder.Seen() // findOwnCopy has read it
	haveParted := inCopy != operations[shared-1]
	isCopyKept := recallCommit(seen, own.end, own.lastOperation) == remembered
	isBackupKept := recallCommit(seen, end, operations[end-1]) == remembered
	switch {
	case !haveParted && (end < own.end || wasRestGivenUp(g, operations, shared, seen)):
		return own.ref.Path, nil
	case !haveParted, isBackupKept && !isCopyKept:
		return "", nil
	case isCopyKept && !isBackupKept:
		return own.ref.Path, nil
	}
	return "", failure.Refuse(failure.KindRefused, "backup_form",
		"%s and %s have different commits, and this host has no record of which were kept", newest.Path, own.ref.Path).
		WithRemedy("give the file that you want instead of the folder")
}

// wasRestGivenUp reports whether an accepted hold names any of a file's commits after cursor shared.
func wasRestGivenUp(g *storeops.Goal, operations []string, shared authority.Cursor, seen manifest.Seen) bool {
	snapshot, _ := g.Folder.Load() // the restore reports an unreadable manifest
	lastKept := reconcile.FindLastKeptCommit(operations, shared, seen)
	return slices.ContainsFunc(reconcile.ListAcceptedHolds(g.Folder, snapshot.Manifest), func(a manifest.Accepted) bool {
		return reconcile.NamesMissingCommits(a, lastKept, authority.Cursor(len(operations)))
	})
}

// findOwnCopy returns the longest copy that this host has recorded for a Goal in PostgreSQL. It passes over those that
// end in a commit which the host does not know, as after an accepted loss.
func findOwnCopy(g *storeops.Goal, copies []sqliteCopy) (own sqliteCopy, isKnown bool) {
	// An unreadable record vouches for no file.
	recorded, _ := copyrecord.Read(g.Folder.Dir())
	seen, _ := g.Folder.Seen()
	i := slices.IndexFunc(copies, func(c sqliteCopy) bool {
		return recorded.Has(c.ref.Path) && recallCommit(seen, c.end, c.lastOperation) != neverSeen
	})
	if i < 0 || seen.Identity == "" || seen.Identity != locateServer(g).Identity {
		return sqliteCopy{}, false
	}
	return copies[i], true
}

// locateServer returns the Goal's store in PostgreSQL. Its identity is empty if the Goal is not in a server.
func locateServer(g *storeops.Goal) driver.Ref {
	snapshot, _ := g.Folder.Load() // the selector is enough, unless the Goal is frozen
	if !reconcile.IsInServer(g, snapshot.Manifest) {
		return driver.Ref{}
	}
	return g.Live(storeops.LocateInServer(g, snapshot.Manifest), driver.AccessReadOnly)
}

// hasAllButHistory reports whether the project has the Goal's registry entry and its state file.
func hasAllButHistory(g *storeops.Goal) bool {
	registration, err := fence.ReadRegistry(g.Registration.Path, g.Place.GoalID())
	return err == nil && pathname.Exists(registration.StateFile)
}

// needsHistory reports whether the Goal's server is unusable or damaged, or lacks commits that this host has seen or
// copied. The restore itself finds out which.
func needsHistory(ctx context.Context, g *storeops.Goal, own sqliteCopy) bool {
	server := locateServer(g)
	seen, _ := g.Folder.Seen() // findOwnCopy has read it
	missing, now, err := storeops.CheckLastSeen{Goal: g, Seen: seen}.CountMissing(reconcile.WithBriefWaits(ctx), server)
	if err != nil || missing > 0 || now.End.Cursor < own.end || now.Identity != server.Identity || !now.Open {
		return true
	}
	_, err = g.Reread(ctx, server, nil, nil)
	return err != nil
}
