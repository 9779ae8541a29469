package storeops

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// CompleteRestoredManifest completes a manifest that was restored from before the promotion: it records the last
// commits of source and target from what the stores contain. If the retired source is missing or
// changed, no rollback is possible. CompleteRestoredManifest then closes the manifest and returns false, and the
// Goal stays in the target.
func CompleteRestoredManifest(ctx context.Context, g *Goal, record manifest.Snapshot) (pinned bool, err error) {
	m := record.Manifest
	if m.Source.Cursor != 0 && m.Target.Cursor == m.Source.Cursor {
		return true, nil // the manifest already records both
	}
	retired, err := g.Endpoint(m, Source).CurrentRef(driver.AccessReadOnly)
	if err != nil {
		return false, err
	}
	source, sourceErr := g.Verify(ctx, retired, nil, authority.Bookmark{})
	switch refused := failure.AsRefusal(sourceErr); {
	case sourceErr == nil:
	case refused.Kind == failure.KindUnreachable, refused.Kind == failure.KindInterrupted, refused.Kind == failure.KindUsage,
		refused.Reason == "store_identity_mismatch": // an unreachable or wrong server does not show that the source is lost
		return false, sourceErr
	}
	inPlace, err := g.Endpoint(m, Target).Ref(DefaultLocation, driver.AccessReadOnly)
	if err != nil {
		return false, err
	}
	target, rows := source.Binding(m.Target), authority.NewLogicalHash()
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
		m.Phase = manifest.PhaseAborted // the phase that the closed manifest records
		return false, g.Folder.CloseMigration(record)
	}
	// The original selector was not recorded, but it must have named the source.
	if m.Fence == nil && !g.Endpoint(m, Source).Traits().IsMarkdown {
		text, err := fence.SelectionText(fence.Selection{Provider: m.Source.Kind, GoalID: m.GoalID, StoreIdentity: source.Identity, TenantID: m.Source.Tenant})
		if err != nil {
			return false, err
		}
		m.Selector = manifest.Selector{Present: true, Text: string(text)}
	}
	target.Format, target.Identity, target.Bytes, target.End = lineage.Format, lineage.Identity, lineage.Bytes, authority.Bookmark{}
	m.Source, m.Target = source.Binding(m.Source), target
	m.Copied = &manifest.Copied{Bookmark: source.End, TargetDigest: source.Logical}
	return true, nil
}
