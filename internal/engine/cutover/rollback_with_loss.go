package cutover

import (
	"context"
	"errors"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/fact"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// planRollbackWithLostCommits plans a rollback from a target that is missing or ends before the
// commit at which it was promoted. The source returns as it was retired, and commits that only the
// target had are lost.
func (pl planner) planRollbackWithLostCommits(p Plan, lastCursor authority.Cursor) Plan {
	m := pl.seen.Snapshot.Manifest
	found := "has only " + human.Count(lastCursor, "commit") +
		" of the " + m.Target.Cursor.String() + " that were migrated"
	if lastCursor == 0 {
		found = "is missing or empty"
	}
	p.Holds = []hold.Hold{{
		Code:       hold.TargetRewound,
		Record:     lastCursor.String(),
		Acceptable: true,
		Detail: "the Goal's store in " + m.Target.Kind.Called() + " " + found + ". If you roll back without it: " +
			reconcile.DescribeLoss(reconcile.LastKnownCursor(pl.f.Goal(), m, m.Target), m.Source.Cursor),
	}}
	p.Effects = []string{
		"freeze the selector",
		"bring the source back as it was retired, at cursor " + m.Source.Cursor.String(),
		"set aside what is left of the target (it is kept)",
		describeSelectorRestore(m.Selector),
		"commits that only the target had are lost; new leases get higher epochs than any seen in the target",
	}
	if kept := reconcile.DescribeStateFileKept(pl.f.Goal(), m.Source.Kind, m.Source.Cursor); kept != "" {
		p.Effects = append(p.Effects, kept)
	}
	return p
}

// checkServerIsUsableTarget checks a PostgreSQL target that seems to have lost commits, before a rollback
// gives them up. It refuses if the server is another database than the target. It also refuses if the
// rollback could not fence the Goal there, as on a standby.
func (pl planner) checkServerIsUsableTarget(ctx context.Context, found storeops.StoreStatus) error {
	target := pl.seen.Snapshot.Manifest.Target
	if target.Tenant == "" {
		return nil
	}
	if err := pl.checkServerCanFence(ctx, target); err != nil || found.Identity == target.Identity {
		return err
	}
	return pl.targetNotAuthorityError()
}

// rollBackWithoutCopying rolls back from a target that has lost commits. It undoes the promotion
// and copies nothing, so the source returns exactly as it was retired.
func (r *run) rollBackWithoutCopying(ctx context.Context) error {
	if err := r.takeLoopXLocks(ctx); err != nil {
		return err
	}
	back := &manifest.Rollback{
		OperationID:    r.m.Intent.OperationID,
		FenceID:        r.direction().fenceID,
		FrozenAt:       r.f.Now(),
		RolledBackFrom: r.m.Source,
	}
	// Reopen the promotion (see records.IsPromotionFinished), so that the steps undone below are the migration's.
	r.m.Promotion.FullReread = false
	if err := r.direction().freezeSelector(ctx); err != nil {
		return err
	}
	if err := r.quarantineReplacementOfTarget(ctx); err != nil {
		return err
	}
	r.notes = append(r.notes, notesOnProse(reconcile.FindLostProse(r.g, r.m.Source.Kind))...)
	saved, err := reconcile.KeepStateFile(r.g, r.m.MigrationID, r.m.Source.Kind, r.m.Source.Cursor)
	if err != nil {
		return err
	}
	if saved != "" {
		r.facts["saved_state_file"] = saved
	}
	if err := r.undoSteps(ctx, storeops.Quarantine); err != nil {
		return err
	}
	// Forget the lost store's last commit, but keep its lease epochs for skipLeaseEpochsOfLostStore.
	if seen, _ := r.f.Folder.Seen(); r.direction().from.Traits().IsMarkdown && len(seen.Epochs) > 0 {
		if err := r.f.Folder.ResetSeen(manifest.Seen{Epochs: seen.Epochs}); err != nil {
			return err
		}
	}
	back.RestoredAt = r.f.Now()
	back.StallMillis = stallMillis(back.FrozenAt, back.RestoredAt)
	r.m.Promotion.FullReread = true
	r.m.Rollback = back
	r.m.Phase = manifest.PhaseRolledBack
	r.m.Tripwires = nil
	r.facts["authority"] = string(r.m.Source.Kind)
	r.facts["cursor"] = r.m.Source.Cursor.String()
	r.facts["exported_transactions"] = "0"
	return nil
}

// quarantineReplacementOfTarget moves to quarantine an empty file or database that has replaced a SQLite
// target. The undo moves only the target itself, so the replacement would otherwise stay and keep LoopX from
// using the source.
func (r *run) quarantineReplacementOfTarget(ctx context.Context) error {
	found := r.g.LocateStore(ctx, r.m, storeops.Target)
	replaced := found.Err == nil && found.Identity != r.m.Target.Identity || errors.Is(found.Err, authority.ErrMissing)
	t := r.g.Endpoint(r.m, storeops.Target).Traits()
	isEmptyReplacement := found.Asked && replaced && found.End.Cursor == 0
	if t.InServer || t.HasNoFence || !isEmptyReplacement {
		return nil
	}
	inPlace := r.g.Ref(r.m.Target.Kind, driver.AccessWrite)
	quarantined := filepath.Join(r.f.Folder.Quarantine(r.m.MigrationID), "found-"+filepath.Base(inPlace.Path))
	return reconcile.Move(ctx, r.g, inPlace, quarantined)
}

// renderStateFileIfSaved shows the authority's Todos in the state file after a command that has given up commits, and
// has saved the file that showed them. If that fails, the result and status print the command that updates the file.
func (f *Flow) renderStateFileIfSaved(ctx context.Context, r request.Request, result Result) {
	if !fact.HasSavedStateFile(result.Facts) {
		return
	}
	id := "project-" + authority.DigestOf([]byte(r.OperationID)).String()[:16] // the command's own id has an outcome
	preview, err := f.Project(ctx, request.Request{OperationID: id})
	if err == nil && len(preview.Next) > 0 && preview.Next[0].Do.Execute {
		_, _ = f.Project(ctx, preview.Next[0].Do)
	}
}

// refuseAvoidableCommitLoss refuses an abort that would lose commits which adopt could keep. These are
// commits that agents made in the new store after it was published. The abort is allowed if the operator has
// accepted the loss.
func (pl planner) refuseAvoidableCommitLoss(ctx context.Context, lastCursor string) error {
	if reconcile.Accepts(pl.r.Accept, hold.CommitsLost) {
		return nil
	}
	record, seen, err := pl.f.env().Observe(ctx)
	if err != nil {
		return err
	}
	pl.f.env().FindDamage(ctx, record, &seen)
	if p := states.Locate(record, seen); !p.Incident || seen.Repair == "" {
		return nil
	}
	return failure.Refuse(failure.KindUnproved, "incident",
		"an abort would lose the commits since the publication, through cursor %s; adopt keeps them", lastCursor)
}
