package transfer

import (
	"context"
	"path/filepath"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/backup"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// A nightly export continues after a store has lost commits, so a folder's newest backup may lack commits that an
// earlier one has.

// findLongerBackup sets x.longerBackup if another file has commits that neither this host's store nor the backup has.
func (x *restore) findLongerBackup(ctx context.Context) {
	kept := x.history.End.Cursor
	if live := x.here.liveStore(); live != nil {
		kept = max(kept, live.End())
	}
	if x.file.HandOver || x.choices.history {
		return
	}
	longest := kept
	if x.here.highestCursor > kept && !x.file.Portable {
		x.longerBackup, longest = x.findLongerExport(ctx, kept)
	}
	if path, end := x.findLongerCopy(ctx, kept); end > longest {
		x.longerBackup, longest = path, end
	}
	if x.longerBackup != "" {
		x.warnings = append(x.warnings,
			x.longerBackup+" has more commits than this backup, through cursor "+longest.String())
	}
}

// findLongerCopy looks at the recorded copies and at those beside the backup. It returns the longest one that
// continues the history after cursor kept, and its last cursor, or else "" and kept.
func (x *restore) findLongerCopy(ctx context.Context, kept authority.Cursor) (string, authority.Cursor) {
	live := x.here.liveStore()
	if live != nil && (x.here.server == nil || !x.here.server.isBlocked) { // a running copy may be ahead of our reading
		return "", kept
	}
	g := x.f.Goal()
	paths := slices.DeleteFunc(backup.ListDatabases(filepath.Dir(x.file.Path)), func(path string) bool {
		return filepath.Ext(path) != ".sqlite" // nobody has named this folder, which may have other programs' databases
	})
	known, _ := x.f.Folder.Known() // the Goal's status has read it before
	isRecordedCopy := func(path string) bool { return pathname.Same(path, known.LocalCopy) }
	if known.LocalCopy != "" && !slices.ContainsFunc(paths, isRecordedCopy) {
		paths = append(paths, known.LocalCopy)
	}
	copies, unread := examineCopies(ctx, g, paths)
	x.warnings = append(x.warnings, unread...)
	for _, c := range copies {
		if c.end <= kept || pathname.Same(c.ref.Path, x.file.Path) || x.hasGivenUpCommits(c, kept) {
			continue
		}
		digest, _, err := g.DigestThrough(ctx, c.ref, kept)
		if err != nil {
			x.warnings = append(x.warnings, describeUnreadCopy(c.ref.Path, err))
			continue
		}
		continuesBackup := kept == x.history.End.Cursor && (digest == x.history.Logical || x.history.imported != nil)
		if continuesBackup || (live != nil && live.Has(kept, digest)) {
			return c.ref.Path, c.end
		}
	}
	return "", kept
}

// hasGivenUpCommits reports whether a loss was accepted among the copy's commits after cursor kept, and the copy ends
// in a commit that this host has not seen since.
func (x *restore) hasGivenUpCommits(c sqliteCopy, kept authority.Cursor) bool {
	isLossInCopy := func(a manifest.Accepted) bool { return reconcile.NamesMissingCommits(a, kept, c.end) }
	isUnknown := recallCommit(x.here.seen, c.end, c.lastOperation) == neverSeen
	return isUnknown && slices.ContainsFunc(x.listAcceptedHolds(), isLossInCopy)
}

// findLongerExport is findLongerCopy for the backups beside this one.
func (x *restore) findLongerExport(ctx context.Context, kept authority.Cursor) (string, authority.Cursor) {
	for _, path := range x.file.ExportsBeside(ctx, x.goal) {
		other, err := backup.Open(ctx, path)
		if err != nil || other.HandOver || other.Check(x.goal.ID) != nil {
			continue
		}
		switch cursor := other.ReadLastCursor(ctx, x.goal.ID); {
		case cursor > kept:
			return path, cursor
		case cursor < x.history.End.Cursor && other.Created < x.file.Created: // the others are from before the loss
			return "", kept
		}
	}
	return "", kept
}

func (x *restore) adviseLongerBackup() []states.NextStep {
	if x.longerBackup == "" {
		return nil
	}
	r := request.Request{Command: CommandRestore, Backup: x.longerBackup}
	step := x.here.status.Position.Remedy("use the file that has more commits than this backup", r)
	step.Ends = ""
	return []states.NextStep{step}
}
