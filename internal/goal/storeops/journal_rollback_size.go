package storeops

import (
	"context"
	"os"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/footprint"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// journalFormatAfterConversion returns the format to which the running rollback converts the
// journal, or "" if the format stays. A converted journal is rebuilt from the target's whole
// history, and has the same revisions as before.
func journalFormatAfterConversion(m *manifest.Manifest) authority.Format {
	switch {
	case m.Intent == nil:
	case m.Intent.UpgradeJournal:
		return authority.FormatFileV1
	case m.Intent.OldestFormats && m.Source.Format == authority.FormatFileV1:
		return authority.FormatFileV0
	}
	return ""
}

func rollbackConvertsJournal(m *manifest.Manifest) bool { return journalFormatAfterConversion(m) != "" }

// RollbackBinding returns the source's manifest entry for use in a rollback's size check. If the rollback
// upgrades the journal's format, the entry describes an empty journal, because the journal then
// receives every commit and not only the new ones.
func RollbackBinding(m *manifest.Manifest, upgrade bool) (manifest.Binding, error) {
	b := m.Source
	switch {
	case !upgrade:
		return b, nil
	case b.Format != authority.FormatFileV0:
		return b, failure.Refuse(failure.KindUsage, "flag_without_effect",
			"--upgrade-journal is only for a rollback to a journal in format v0")
	}
	b.Format, b.Cursor, b.Revision, b.Bytes = authority.FormatFileV1, 0, "", 0
	return b, nil
}

// Headroom is how much a journal can still grow before LoopX can no longer read it.
type Headroom struct {
	Commits int64 // an estimate, based on the size of the newest commits
	Full    int   // percent of the limit that is used
}

// EstimateHeadroom estimates how many more commits the target can take before a rollback to a journal would
// exceed LoopX's size limit. It samples the newest commits and verifies nothing. It returns the
// zero value if no rollback is possible or the source has no such limit.
func EstimateHeadroom(ctx context.Context, g *Goal, m *manifest.Manifest) (room Headroom, err error) {
	if m == nil || m.Phase != manifest.PhasePromoted || m.Final() || m.Source.Kind != authority.KindFile {
		return room, nil
	}
	if open, _ := transferlog.Open(g.Folder); open != nil && open.State == transferlog.Restoring {
		return room, nil // a restore replaces the target before it closes the manifest
	}
	err = g.With(ctx, QuickReadRef(g, m.Target), func(target authority.History) error {
		head, err := target.Load(ctx)
		if err != nil || head.Cursor < m.Target.Cursor {
			return err
		}
		perCommit, err := g.estimateCommitSize(ctx, target, m.Source, head)
		if err != nil || perCommit == 0 {
			return err
		}
		limit, size := g.Stores.JournalLimit(), m.Source.Bytes+perCommit*int64(head.Cursor-m.Source.Cursor)
		room = Headroom{Commits: max(0, (limit-size)/perCommit), Full: int(min(100, 100*size/max(limit, 1)))}
		return nil
	})
	return room, err
}

// QuickReadRef returns a reference for a quick read of the authority while agents use it. A SQLite database
// with a non-empty write-ahead log is read with AccessLive, because AccessReadOnly would first copy
// the whole database. The reference also lets SQLite's check for gaps skip the commits that this host
// has already seen.
func QuickReadRef(g *Goal, live manifest.Binding) driver.Ref {
	ref := g.Live(live, driver.AccessReadOnly)
	if log, err := os.Stat(ref.Path + "-wal"); ref.Path != "" && err == nil && log.Size() != 0 {
		ref.Access = driver.AccessLive
	}
	if seen, err := g.Folder.Seen(); err == nil && seen.Identity == ref.Identity {
		ref.Proved = max(ref.Proved, seen.Cursor)
	}
	return ref
}

// estimateCommitSize returns the average journal size of the target's newest commits. It samples
// fewer commits if the head is large.
func (g *Goal) estimateCommitSize(ctx context.Context, target authority.History, journal manifest.Binding, head authority.Head) (int64, error) {
	const period, quick = footprint.CheckpointInterval, 256 << 10
	state := int64(len(head.Projection))
	rows := min(head.Cursor-1, authority.Cursor(min(period, max(2, quick/state))))
	page, err := target.Scan(ctx, head.Cursor-rows-1, int(rows)+1)
	if err != nil || len(page.Transactions) < 2 {
		return 0, err
	}
	first, rest := page.Transactions[0], page.Transactions[1:]
	ref := driver.Ref{Kind: journal.Kind, Goal: g.Place.GoalID(), Identity: journal.Identity, Format: journal.Format}
	measure, err := g.Stores.Measure(ref, 0, authority.Applied{Cursor: first.Cursor, Revision: first.Revision}, first.Projection)
	if err != nil {
		return 0, err
	}
	fullStates := int64(0)
	for _, row := range rest {
		if err := measure.Add(row); err != nil {
			return 0, err
		}
		if journal.Format == authority.FormatFileV1 && row.Cursor%period == 1 {
			fullStates += state
		}
	}
	perCommit := (measure.Rows() - fullStates) / int64(len(rest))
	if journal.Format == authority.FormatFileV1 {
		perCommit += state / period
	}
	return perCommit, nil
}
