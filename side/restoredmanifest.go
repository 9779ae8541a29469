package side

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// BindAgain binds both ends of a promotion by what the stores hold, for a record from before they were compared. Without the
// retired source as it was there is no way back: then the record is closed, the Goal goes on, and bound is false.
func BindAgain(ctx context.Context, g *Goal, record manifest.Snapshot) (pinned bool, err error) {
	m := record.Manifest
	if m.Source.Cursor != 0 && m.Target.Cursor == m.Source.Cursor {
		return true, nil // by this record
	}
	retired, err := g.Store(m, Source).Now(AccessUntouched)
	if err != nil {
		return false, err
	}
	source, sourceErr := g.Prove(ctx, retired, nil, authority.Bookmark{})
	switch refused := hold.AsRefusal(sourceErr); {
	case sourceErr == nil:
	case refused.Kind == hold.KindUnreachable, refused.Kind == hold.KindInterrupted, refused.Kind == hold.KindUsage,
		refused.Reason == "store_identity_mismatch": // no server, or another one, says nothing of the old store
		return false, sourceErr
	}
	inPlace, err := g.Store(m, Target).Ref(OwnPlace, AccessUntouched)
	if err != nil {
		return false, err
	}
	target, rows := source.Bound(m.Target), authority.NewLogicalHash()
	lineage, err := g.Reread(ctx, inPlace, nil, func(row authority.Row) error {
		if row.Cursor <= source.End.Cursor {
			target.Revision = row.Revision
			rows.Add(row)
		}
		return nil
	})
	if err != nil {
		return false, err
	}
	if sourceErr != nil || source.End.Cursor == 0 || source.Identity != m.Source.Identity || rows.Digest() != source.Logical {
		m.Phase = manifest.PhaseAborted // as the closed record says
		return false, g.Folder.Close(record)
	}
	if m.Fence == nil && !g.Store(m, Source).Traits().Files { // what the selector said before is not on record: it named the source
		text, err := fence.SelectionText(fence.Selection{Provider: m.Source.Kind, GoalID: m.GoalID, StoreIdentity: source.Identity, TenantID: m.Source.Tenant})
		if err != nil {
			return false, err
		}
		m.Selector = manifest.Selector{Present: true, Text: string(text)}
	}
	target.Format, target.Identity, target.Bytes, target.End = lineage.Format, lineage.Identity, lineage.Bytes, authority.Bookmark{}
	m.Source, m.Target = source.Bound(m.Source), target
	m.Copied = &manifest.Copied{Bookmark: source.End, TargetDigest: source.Logical}
	return true, nil
}
