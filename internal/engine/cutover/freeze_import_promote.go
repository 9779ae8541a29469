package cutover

import (
	"context"
	"errors"

	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// performFreeze runs steps 1 to 4, after which no store takes writes and the source's last commit
// is recorded. If a step fails, the freeze is undone at once.
func (r *run) performFreeze(ctx context.Context) error {
	if r.undoWasInterrupted(ctx) {
		return r.finishUndo(ctx)
	}
	if r.m.Phase == manifest.PhasePlanned {
		err := r.setAbandonedCopyAside(ctx)
		if err == nil {
			err = r.direction().testRenamesBetweenFolders()
		}
		if err == nil {
			err = r.runStepsThrough(ctx, StepRecordLastCommit)
		}
		if err != nil {
			return errors.Join(err, r.undoAndClearIntent(ctx, err))
		}
	}
	if len(r.m.Fence.Probes) == 0 { // an older release could save the freeze before it had tested the fence
		_, err := r.direction().verifyOldStoreAndTestFreeze(ctx)
		if err := errors.Join(err, r.saveManifest()); err != nil { // save the test's result even if it failed
			return err
		}
	}
	r.facts["fence_id"] = r.m.Fence.ID
	r.facts["cursor"] = r.m.Source.Cursor.String()
	r.facts["logical_digest"] = r.m.Source.LogicalDigest.String()
	return nil
}

// performImport copies the commits that the candidate lacks, even if the candidate was compared already.
func (r *run) performImport(ctx context.Context) error {
	if err := r.setAbandonedCopyAside(ctx); err != nil {
		return err
	}
	return r.direction().copyRemainder(ctx)
}

// performPromote runs the remaining steps, which make the candidate the authority and verify both
// stores again.
func (r *run) performPromote(ctx context.Context) error {
	if r.direction().isFrozenAfterMismatch() {
		return refuseToPublishAgain()
	}
	return r.runStepsThrough(ctx, StepVerifyAndFinish)
}

// verifySource verifies the source's history before LoopX's locks are taken, so that only newer
// commits have to be read during the downtime.
func (r *run) verifySource(ctx context.Context) error {
	source := r.g.Endpoint(r.m, storeops.Source)
	if r.oldVerified != nil || !source.Traits().CanReadLive {
		return nil // the source was verified while planning, or can be verified only once it is fenced
	}
	inPlace, err := source.Ref(storeops.DefaultLocation, driver.AccessReadOnly)
	if err != nil {
		return err
	}
	p, err := r.g.Verify(ctx, inPlace, nil, r.pinnedCommit())
	r.oldVerified = &p
	return err
}

// verifyBothStores verifies both histories in full before promote moves any store. A cutover
// verifies them before the freeze instead, because its downtime must not grow with the history.
func (r *run) verifyBothStores(ctx context.Context) error {
	if r.m.Phase != manifest.PhaseVerified || !isFrozenByMigration(fence.ReadSelector(r.f.Place), r.m) {
		return nil // an interrupted run has already published the target
	}
	for end, recorded := range []manifest.Binding{storeops.Source: r.m.Source, storeops.Target: r.m.Target} {
		ref, err := r.g.Endpoint(r.m, storeops.Role(end)).CurrentRef(driver.AccessReadOnly)
		if err != nil {
			return err
		}
		err = r.g.VerifyContains(ctx, ref, recorded)
		refusal, is := errors.AsType[*failure.Refusal](err)
		if is && storeops.Role(end) == storeops.Target && refusal.Kind == failure.KindUnproved {
			return refusal.WithRemedy("abort, and migrate again; the source has every commit")
		}
		if err != nil {
			return err
		}
	}
	r.bothVerified = true
	return nil
}
