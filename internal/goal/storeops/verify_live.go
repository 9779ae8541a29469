package storeops

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/footprint"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// LiveVerification is the result of verifying a store while it takes writes.
type LiveVerification struct {
	Verification
	At        authority.Bookmark // the commit that the plan records, with the digest of the history up to it
	Copied    authority.Cursor   // the last commit of a candidate that follows the store, or 0
	Oversized []hold.Hold        // records that the receiving store cannot represent
	Longest   int64              // upper bound on the journal size of the commits that the receiving store lacks
}

// VerifyLive verifies a live store. It also checks that the receiving store (onto) can represent the
// commits that it has yet to receive. The result's At field is the commit at the given cursor, or the
// last commit if that cursor is zero.
func VerifyLive(ctx context.Context, g *Goal, inPlace driver.Ref, onto manifest.Binding,
	through authority.Cursor) (found LiveVerification, err error) {
	checkRow := g.commitCheckerForTarget(onto, inPlace.Goal)
	rows := authority.NewLogicalHash()
	g.archiveBytes = 0
	err = g.With(ctx, inPlace, func(store authority.History) error {
		found.Lineage, err = g.Audit(ctx, store, nil, func(row authority.Row) error {
			if row.Cursor <= through {
				rows.Add(row)
			}
			if row.Cursor == through {
				found.At = authority.Bookmark{Cursor: row.Cursor, Revision: row.Revision, Logical: rows.State()}
			}
			if row.Cursor > onto.Cursor {
				found.Oversized = append(found.Oversized, checkRow(row)...)
				found.Longest += boundJournalGrowth(onto, found.Head, row)
			}
			if onto.Kind == authority.KindLegacy {
				g.archiveBytes += estimateArchivedSize(found.Head, row)
			}
			footprint.Record(ctx, found.Head, row)
			found.Head = append(found.Head[:0], row.Projection...)
			return nil
		})
		return err
	})
	if err != nil {
		return found, err
	}
	end := found.End
	if through == 0 {
		found.At = authority.Bookmark{Cursor: end.Cursor, Revision: end.Revision, Logical: end.Logical}
	}
	if found.At.Cursor != through && through != 0 {
		return found, failure.Refuse(failure.KindConflict, "plan_changed",
			"the history ends at cursor %s, before the pinned cursor %s", end.Cursor, through)
	}
	if end.Cursor == 0 {
		return found, failure.Refuse(failure.KindRefused, "source_empty", "the source store does not exist, or has no commit of this Goal")
	}
	found.Fields = head.FieldManifest(found.Head)
	return found, nil
}
