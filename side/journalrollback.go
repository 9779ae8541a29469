package side

import (
	"context"
	"os"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// rewriteFormat is the other format in which the rollback that was begun writes the journal, or "". It
// is built anew then, from the target's first row on, and has the same revisions.
func rewriteFormat(m *manifest.Manifest) authority.Format {
	switch {
	case m.Intent == nil:
	case m.Intent.UpgradeJournal:
		return authority.FormatFileV1
	case m.Intent.OldestFormats && m.Source.Format == authority.FormatFileV1:
		return authority.FormatFileV0
	}
	return ""
}

func rewritesJournal(m *manifest.Manifest) bool { return rewriteFormat(m) != "" }

// Returning is the source as the plan of a way back has to measure it: one that is upgraded takes
// every row, and not only those that came since.
func Returning(m *manifest.Manifest, upgrade bool) (manifest.Binding, error) {
	b := m.Source
	switch {
	case !upgrade:
		return b, nil
	case b.Format != authority.FormatFileV0:
		return b, hold.Refuse(hold.KindUsage, "flag_without_effect",
			"--upgrade-journal is only for a rollback to a journal in format v0")
	}
	b.Format, b.Cursor, b.Revision, b.Bytes = authority.FormatFileV1, 0, "", 0
	return b, nil
}

// Room is what a journal can still take before LoopX cannot read it any more.
type Room struct {
	Commits int64 // about as many as the newest ones are long
	Full    int   // percent
}

// BackRoom says how long a way back to a journal stays open. It goes by the newest commits of the
// target and proves nothing. The zero value is a way back that has no such end, or none at all.
func BackRoom(ctx context.Context, g *Goal, m *manifest.Manifest) (room Room, err error) {
	if m == nil || m.Phase != manifest.PhasePromoted || m.Final() || m.Source.Kind != authority.KindFile {
		return room, nil
	}
	err = g.With(ctx, Beside(g, m.Target), func(target History) error {
		head, err := target.Load(ctx)
		if err != nil || head.Cursor < m.Target.Cursor {
			return err
		}
		perCommit, err := g.estimateCommitSize(ctx, target, m.Source, head)
		if err != nil || perCommit == 0 {
			return err
		}
		limit, size := g.Stores.JournalLimit(), m.Source.Bytes+perCommit*int64(head.Cursor-m.Source.Cursor)
		room = Room{Commits: max(0, (limit-size)/perCommit), Full: int(min(100, 100*size/max(limit, 1)))}
		return nil
	})
	return room, err
}

// Beside names the authority for a quick look. While others have a database open it is read as they
// read it: a copy of all of it would cost more than the look is worth. What an earlier look saw is not counted again.
func Beside(g *Goal, live manifest.Binding) Ref {
	ref := g.Live(live, AccessUntouched)
	if log, err := os.Stat(ref.Path + "-wal"); ref.Path != "" && err == nil && log.Size() != 0 {
		ref.Access = AccessLive
	}
	if seen, err := g.Folder.Seen(); err == nil && seen.Identity == ref.Identity {
		ref.Proved = max(ref.Proved, seen.Cursor)
	}
	return ref
}

// estimateCommitSize is about what one of the newest commits takes in a journal. Of long ones a few are measured.
func (g *Goal) estimateCommitSize(ctx context.Context, target History, journal manifest.Binding, head authority.Head) (int64, error) {
	const period, quick = 64, 256 << 10 // format v1 has a whole state in every 64th row
	state := int64(len(head.Projection))
	rows := min(head.Cursor-1, authority.Cursor(min(period, max(2, quick/state))))
	page, err := target.Scan(ctx, head.Cursor-rows-1, int(rows)+1)
	if err != nil || len(page.Transactions) < 2 {
		return 0, err
	}
	first, rest := page.Transactions[0], page.Transactions[1:]
	ref := Ref{Kind: journal.Kind, Goal: g.Place.GoalID(), Identity: journal.Identity, Format: journal.Format}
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
