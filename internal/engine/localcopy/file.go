package localcopy

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/copyrecord"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

var (
	errServerBehind = errors.New("the server ends before the file")
	errFileReplaced = errors.New("the file was removed or replaced")
)

// copyNewCommits appends the server's later commits to the file, and reads them back. guard may be nil.
func (c *copier) copyNewCommits(ctx context.Context, server driver.Ref, guard *storeops.CommitGuard) error {
	if c.lastStat == nil {
		if err := c.openFile(ctx); err != nil {
			return err
		}
	}
	var last lastCommit
	source, err := c.appendCommits(ctx, server, c.compared, &last)
	if _, reason := authority.ReasonOf(err); reason == authority.ReasonRewritten {
		// The same commits have other checksums after a restore, and other revisions under a new identity.
		source, err = c.appendCommits(ctx, server, nil, &last)
	}
	if c.hasDamagedCommit(err) {
		source, err = c.appendAfterDamage(ctx, server, err, &last)
	}
	if !isTemporary(err) || last.applied.Cursor != 0 { // otherwise the next poll need not compare everything again
		c.compared = nil
	}
	// The file keeps what a failing server has sent.
	if err := c.verifyFile(ctx); err != nil {
		return err
	}
	recordAsSeen(ctx, guard, last)
	if err != nil {
		return err
	}
	if source.End.Cursor < c.verified.End.Cursor {
		return c.explainShorterServer(ctx, source)
	}
	if source.Logical != c.verified.Logical {
		return failure.Refuse(failure.KindUnproved, "read_back_differs", "the file differs from what was written to it").
			WithRemedy("check the disk, and give --to a new file")
	}
	c.compared = &source.End
	c.serverEnd = source.End.Cursor
	c.recordFile(ctx)
	return nil
}

// hasDamagedCommit reports whether the server's error is about a commit that the file has intact.
func (c *copier) hasDamagedCommit(err error) bool {
	failed, ofStore := errors.AsType[*authority.Error](err)
	return ofStore && failed.Kind == authority.KindPostgreSQL && diagnosis.IsDamaged(err) &&
		failed.Cursor != 0 && failed.Cursor <= c.verified.End.Cursor
}

// appendAfterDamage continues from the file's last commit, at which the server must have the same operation and state.
// Agents write on after damage to an earlier commit, and no backup gets their work.
func (c *copier) appendAfterDamage(ctx context.Context, server driver.Ref, damage error,
	last *lastCommit) (authority.Lineage, error) {
	from := c.verified.End
	inFile, errFile := reconcile.ReadOperation(ctx, c.g, c.file, from.Cursor)
	inServer, errServer := reconcile.ReadOperation(ctx, c.g, server, from.Cursor)
	if errFile != nil || errServer != nil || inFile != inServer {
		return authority.Lineage{}, damage
	}
	from.Revision = authority.Revision(string(c.server.Identity) + ":" + from.Cursor.String())
	from.Position = ""
	source, err := c.appendCommits(ctx, server, &from, last)
	if _, reason := authority.ReasonOf(err); reason == authority.ReasonRewritten {
		return source, damage
	}
	return source, err
}

// recordFile records the file as this Goal's. A record that cannot be written stops no copy.
func (c *copier) recordFile(ctx context.Context) {
	entry := copyrecord.Copy{Path: c.file.Path, Identity: c.server.Identity, Tenant: c.server.Tenant}
	c.unrecorded = copyrecord.Add(ctx, c.g.Folder.Dir(), entry)
}

// openFile creates the file if need be, and verifies all of it.
func (c *copier) openFile(ctx context.Context) error {
	file, err := c.g.Stores.Candidate(ctx, c.file)
	if err != nil {
		return err
	}
	if err := file.Close(); err != nil {
		return err
	}
	return c.verifyFile(ctx)
}

// verifyFile reads the commits that have not been verified yet.
func (c *copier) verifyFile(ctx context.Context) error {
	var from *authority.Bookmark
	if c.verified.End.Cursor > 0 {
		from = &c.verified.End
	}
	verified, err := c.g.Reread(ctx, c.file, from, nil)
	if err != nil {
		return err
	}
	c.verified = verified
	c.file.Proved = verified.End.Cursor
	c.lastStat, err = os.Stat(c.file.Path)
	return err
}

// appendCommits reads the server from a bookmark at the file's last commit. If from is nil, it first compares all of
// the file's commits, where bootstrap.Copy would compare only the last state. It leaves the file unsealed, since
// sealing fails beside a reader.
func (c *copier) appendCommits(ctx context.Context, server driver.Ref, from *authority.Bookmark,
	last *lastCommit) (source authority.Lineage, err error) {
	var file authority.Candidate
	end := c.verified.End.Cursor
	earlier := authority.NewLogicalHash()
	visit := func(row authority.Row) (err error) {
		if row.Cursor <= end {
			earlier.Add(row)
		}
		switch {
		case row.Cursor < end:
			return nil
		case row.Cursor == end && earlier.Digest() != c.verified.Logical:
			return divergedError(end)
		case row.Cursor == end:
			last.set(row)
			return nil
		}
		if file == nil {
			if file, err = c.g.Stores.Candidate(ctx, c.file); err != nil {
				return err
			}
		}
		last.set(row)
		return file.Append(ctx, row)
	}
	err = c.g.With(ctx, server, func(store authority.History) (err error) {
		source, err = c.g.Audit(ctx, store, from, visit)
		return err
	})
	if file != nil {
		err = errors.Join(err, file.Flush(context.WithoutCancel(ctx)), file.Close())
	}
	return source, err
}

func divergedError(end authority.Cursor) error {
	return failure.Refuse(failure.KindConflict, "history_rewritten",
		"the server has other commits up to cursor %s than the file, as after a failover that lost some", end).
		WithRemedy("keep the file, which may have lost work, and follow the server into a new one")
}

// explainShorterServer reports a loss only if the file continues the server's history.
func (c *copier) explainShorterServer(ctx context.Context, server authority.Lineage) error {
	end := server.End.Cursor
	shared, _, err := c.g.DigestThrough(ctx, c.file, end)
	if err != nil {
		return err
	}
	if end > 0 && shared != server.Logical {
		return divergedError(end)
	}
	refusal := failure.Refuse(failure.KindConflict, "history_rewritten",
		"the server ends at cursor %s, and lacks at least %s that the file has",
		end, human.Count(c.verified.End.Cursor-end, "commit")).
		WithRemedy("keep the file, and stop the agents of other hosts")
	refusal.Err = errServerBehind
	return refusal
}

// checkFileNotReplaced keeps a new time from being set on a file that lacks the copied commits.
func (c *copier) checkFileNotReplaced(ctx context.Context) error {
	if c.lastStat == nil {
		return nil
	}
	now, err := os.Stat(c.file.Path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err == nil && os.SameFile(now, c.lastStat) {
		if now.ModTime().Equal(c.lastStat.ModTime()) && now.Size() == c.lastStat.Size() {
			return nil
		}
		// Another program's checkpoint changes the file too.
		if found, err := c.g.Reread(ctx, c.file, nil, nil); err == nil && found.Logical == c.verified.Logical {
			c.lastStat = now
			return nil
		}
	}
	refusal := failure.Refuse(failure.KindConflict, "candidate_diverged", "%s while the copy ran", errFileReplaced).
		WithRemedy("find out what changed the file")
	refusal.Err = errFileReplaced
	return refusal
}

func (c *copier) setFileTime() error {
	if err := os.Chtimes(c.file.Path, time.Time{}, time.Now()); err != nil {
		return err
	}
	now, err := os.Stat(c.file.Path)
	if err == nil && os.SameFile(now, c.lastStat) && now.Size() == c.lastStat.Size() { // or the next poll examines it
		c.lastStat = now
	}
	return err
}
