package cutover

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/bootstrap"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/parity"
)

// recordStart is step 1. It takes LoopX's locks, quarantines a preselected store, and records the coming
// freeze in the manifest. The downtime counts from here, even across a crash.
func (d direction) recordStart(ctx context.Context) error {
	writer, agentsWait := d.chooseTestWriter()
	d.run.prober = fence.StartProber(ctx, writer)
	d.run.agentsWait = agentsWait
	if err := d.run.takeLoopXLocks(ctx); err != nil {
		return err
	}
	if d.from.Traits().IsMarkdown { // before the selector is recorded, so that no undo puts it back without its database
		if err := d.run.quarantinePreselectedStore(ctx); err != nil {
			return err
		}
	}
	now := fence.ReadSelector(d.run.f.Place)
	id := d.run.m.Intent.OperationID
	switch {
	case d.rollback && !selectorNamesTarget(now, d.run.m) && !isFrozenByMigration(now, d.run.m):
		return selectorChangedError(now)
	case d.rollback && d.run.m.Rollback == nil:
		d.run.m.Rollback = &manifest.Rollback{OperationID: id, FenceID: d.fenceID, FrozenAt: d.run.f.Now()}
	case !d.rollback && d.run.m.Fence == nil:
		if d.from.Traits().IsMarkdown {
			if _, err := storeops.RecheckMarkdown(d.run.g, d.run.m); err != nil {
				return err
			}
		}
		d.run.m.Selector = now.Original()
		d.run.m.Fence = &manifest.Fence{ID: d.fenceID, FrozenAt: d.run.f.Now()}
		if d.from.Traits().IsMarkdown {
			d.run.m.Fence.Import = &manifest.Import{OperationID: id, PlanDigest: d.run.m.Intent.PlanDigest}
		}
	default:
		return nil
	}
	return d.run.saveManifest()
}

// freezeSelector is step 2. It publishes the frozen selector, which names no store.
func (d direction) freezeSelector(ctx context.Context) error {
	if d.run.agentsWait {
		return d.freezeSelectorSoReadersWait(ctx)
	}
	frozen, err := fence.FrozenBy(d.run.m)
	if err != nil {
		return err
	}
	return fence.Freeze(d.run.f.Place, frozen)
}

// fenceOldStore is step 3. It engages the old store's own fence and releases LoopX's locks. If agents wait
// during the downtime, it keeps the locks. Otherwise a writer could take a lock and keep it while it blocks
// on the frozen selector.
func (d direction) fenceOldStore(ctx context.Context) error {
	if err := d.from.Fence(ctx, d.fenceID, d.run.saveManifest); err != nil || d.run.agentsWait {
		return err
	}
	return d.run.releaseLoopXLocks()
}

// recordLastCommit is step 4. It verifies the fenced old store and records its last commit in the
// manifest. It fails if a hold, such as open work, has appeared since the plan was made; the caller
// then undoes the freeze.
func (d direction) recordLastCommit(ctx context.Context) error {
	verified, err := d.verifyOldStoreAndTestFreeze(ctx)
	if err != nil {
		return err
	}
	var holds []hold.Hold
	switch {
	case d.to.Traits().IsMarkdown:
		holds = hold.OpenWork(verified.Head, d.run.f.Now())
	case !d.rollback:
		holds = hold.Head(verified.Head, d.run.f.Place.GoalID(), verified.Identity)
	}
	if left := hold.Unaccepted(holds, d.run.m.Accepted, false); len(left) > 0 {
		refusal := failure.Refuse(failure.KindRefused, left[0].Code,
			"%d new hold(s) appeared while the plan was made; the fence was removed, and nothing else was changed", len(left))
		refusal.Holds = left
		return refusal
	}
	if d.rollback {
		d.run.m.Rollback.RolledBackFrom = verified.Binding(d.run.m.Target)
		d.run.m.Phase = manifest.PhaseTargetFenced
	} else {
		d.run.m.Source = verified.Binding(d.run.m.Source)
		d.run.m.Phase = manifest.PhaseFrozen
		d.run.m.Fence.Consumers = d.run.readConsumers(verified.Newest())
	}
	d.run.oldVerified = &verified
	// Until step 6, a run that began the downtime of a move into a local store writes only in the migration folder.
	local := d.run.beganDowntime() && !d.to.Traits().InServer
	d.run.lastCommitUnsaved = local || d.run.comparedBeforeFreeze && !d.isRollbackToServer()
	if d.run.lastCommitUnsaved {
		return nil // step 6 saves the manifest before any store moves; a resumed run repeats this step
	}
	return d.run.saveManifest()
}

// isRollbackToServer reports whether this is a rollback into PostgreSQL. In such a rollback, step 5 changes
// the retired store itself. The manifest must be saved before that step, because only its phase tells an
// abort of the change.
func (d direction) isRollbackToServer() bool { return d.rollback && d.to.Traits().InServer }

// preCopyIsCurrent reports whether the old store has taken no commit since the pre-copy was
// compared, so that nothing is left to copy.
func (d direction) preCopyIsCurrent() bool {
	if d.isRollbackToServer() {
		return false // the copy step must still turn the retired store into a candidate
	}
	recorded := d.run.m.Source
	if d.rollback && d.run.m.Rollback != nil {
		recorded = d.run.m.Rollback.RolledBackFrom
	}
	return d.run.comparedBeforeFreeze &&
		d.run.newVerified.End.Cursor == recorded.Cursor &&
		d.run.newVerified.Logical == recorded.LogicalDigest
}

// copyRemainder is step 5, and is also used for the pre-copy and for import. It copies the commits
// that the new store lacks. In a migration it then verifies the new store, skipping the part that
// this run has already verified.
func (d direction) copyRemainder(ctx context.Context) error {
	return d.copyAndVerify(ctx, func(authority.Bookmark) (storeops.Verification, error) { return d.verifyCandidate(ctx) })
}

// copyAndVerify is copyRemainder with a given verification of the new store, which is told the last copied commit.
func (d direction) copyAndVerify(ctx context.Context,
	verify func(end authority.Bookmark) (storeops.Verification, error)) error {
	if d.preCopyIsCurrent() {
		if !d.rollback {
			d.run.m.Phase = manifest.PhaseImported
		}
		return nil
	}
	if d.rollback {
		return d.copyToSource(ctx, d.run.m.Rollback.RolledBackFrom.Cursor, driver.AccessReadOnly)
	}
	access := driver.AccessReadOnly
	if d.run.m.Phase == manifest.PhasePlanned {
		access = driver.AccessLive // the source is not frozen, so agents may be writing to it continuously
	}
	source, err := d.from.Ref(storeops.DefaultLocation, access)
	if err != nil {
		return err
	}
	request := storeops.CopyRequest{From: source}
	if d.run.m.Copied != nil {
		request.Proved = []authority.Bookmark{d.run.m.Copied.Bookmark}
	} else if d.run.preCopied.Cursor != 0 {
		request.Proved = []authority.Bookmark{d.run.preCopied}
	}
	copied, err := d.to.CopyInto(ctx, request)
	if err != nil {
		return err
	}
	candidate, err := verify(copied.End)
	if err != nil {
		return err
	}
	if err := bootstrap.CheckEqual(copied, candidate.Lineage); err != nil {
		return err
	}
	d.run.newVerified = &candidate
	d.run.m.Target = candidate.Binding(d.run.m.Target)
	d.run.m.Copied = &manifest.Copied{Bookmark: copied.End, TargetDigest: copied.Logical}
	d.run.facts["copied_through"] = copied.End.Cursor.String()
	d.run.facts["logical_digest"] = copied.Logical.String()
	d.run.evidence["candidate"] = copied.Logical.String()
	if d.run.m.Phase == manifest.PhasePlanned {
		return nil // the phase stays planned while the source is live
	}
	if err := storeops.CheckSameHistory(d.run.m.Source, copied); err != nil {
		return err
	}
	d.run.m.Phase = manifest.PhaseImported
	return nil
}

// verifyCandidate verifies the new store. In a cutover from Markdown files into a server, or with a
// retained history, it compares the stores as well, so that the new one is read only once during the downtime.
func (d direction) verifyCandidate(ctx context.Context) (storeops.Verification, error) {
	files, isMarkdown := d.from.(historyRetainer)
	if d.run.beganDowntime() && isMarkdown && (d.to.Traits().InServer || d.run.newVerified != nil) {
		candidate, report, err := files.CompareCandidate(ctx, d.run.request.Parity, d.run.newVerified)
		if err == nil {
			d.run.report = &report
		}
		return candidate, err
	}
	staged, err := d.to.Ref(storeops.Staged, driver.AccessReadOnly)
	if err != nil {
		return storeops.Verification{}, err
	}
	return d.run.g.VerifyCandidate(ctx, staged, d.run.newVerified)
}

// copyToSource copies the target's commits through a cursor to the retired source, for a rollback.
// It refuses a source that was written to after its retirement. If the operator accepted that, the
// source is rebuilt instead.
func (d direction) copyToSource(ctx context.Context, through authority.Cursor, access driver.Access) error {
	if d.to.Traits().CanPreCopy && !storeops.MustRebuildSource(d.run.m) {
		retired, err := d.to.CurrentRef(driver.AccessReadOnly)
		if err != nil {
			return err
		}
		if written, err := d.run.g.FindViolationsAt(ctx, d.run.m, retired, false); err != nil {
			return err
		} else if len(written) > 0 {
			return failure.Refuse(failure.KindUnproved, hold.RetiredWritten,
				"%s (operation %q); the rollback needs this hold to be accepted", written[0].Detail, written[0].OperationID)
		}
	}
	if d.to.Traits().IsMarkdown {
		if err := d.run.takeLoopXLocks(ctx); err != nil { // held until the files are writable again
			return err
		}
	}
	target, err := d.from.Ref(storeops.DefaultLocation, access)
	if err != nil {
		return err
	}
	target.Moving = access == driver.AccessLive
	request := storeops.CopyRequest{
		From:    target,
		Through: through,
		Proved:  []authority.Bookmark{d.run.m.Target.End, d.run.preCopied},
		Onto:    d.run.newVerified,
	}
	_, err = d.to.CopyInto(ctx, request)
	return err
}

// compareStores is step 6. It compares both stores in full, unless they were compared before the freeze. In
// that case, equal digests of the two histories suffice for the newer commits.
func (d direction) compareStores(ctx context.Context) error {
	if d.rollback {
		return d.compareStoresForRollback(ctx)
	}
	if !d.run.comparedBeforeFreeze {
		if err := d.run.recordParityVerdict(ctx); err != nil {
			return err
		}
	}
	d.run.m.Phase = manifest.PhaseVerified
	return d.run.saveManifest()
}

// stagedComparer is a store that cannot hold every value, and knows which of them a rollback has given up.
type stagedComparer interface {
	CompareStaged(ctx context.Context, options parity.Options, names []string, refs ...driver.Ref) (parity.Report, error)
}

func (d direction) compareStoresForRollback(ctx context.Context) error {
	staged, err := d.to.Ref(storeops.Staged, driver.AccessReadOnly)
	if err != nil {
		return err
	}
	from := d.run.m.Rollback.RolledBackFrom
	switch {
	case d.preCopyIsCurrent():
	case d.run.comparedBeforeFreeze:
		whole, err := d.run.g.Verify(ctx, staged, d.run.newVerified, authority.Bookmark{})
		if err != nil {
			return err
		}
		if whole.End.Cursor != from.Cursor || whole.Logical != from.LogicalDigest {
			return rollbackCopyDiffersError()
		}
		d.run.newVerified = &whole
	default:
		target, err := d.from.Ref(storeops.DefaultLocation, driver.AccessReadOnly)
		if err != nil {
			return err
		}
		names := []string{string(staged.Kind), string(target.Kind)}
		compare := d.run.g.Compare
		if files, is := d.to.(stagedComparer); is {
			compare = files.CompareStaged
		}
		report, err := compare(ctx, d.run.request.Parity, names, staged, target)
		if err != nil {
			return err
		}
		d.run.report = &report
		if report.Verdict != parity.Qualified {
			return rollbackCopyDiffersError()
		}
	}
	digest, err := manifest.DigestOf(d.run.report)
	if err != nil {
		return err
	}
	d.run.m.Rollback.Report = digest
	d.run.evidence["report"] = digest.String()
	d.run.m.Rollback.Exported = uint64(from.Cursor - d.run.m.Source.Cursor)
	d.run.m.Phase = manifest.PhaseExported
	return d.run.saveManifest()
}

func rollbackCopyDiffersError() error {
	return failure.Refuse(failure.KindUnproved, "export_differs",
		"the rollback's copy differs from the target, which still has every commit")
}

// installNewStore is step 7. It moves the new store to its default location while the selector is frozen. A
// writer that read the selector before the freeze may still be running. A database's fence refuses that
// writer; for a journal or Markdown files, this step takes LoopX's locks to keep it out. A rollback derives
// its Markdown files from the existing ones, so this step repeats steps 5 and 6 if those have changed.
func (d direction) installNewStore(ctx context.Context) error {
	if !d.run.beganDowntime() { // a cutover has checked just before its freeze, to keep the downtime short
		if err := d.recheckTargetSchema(ctx); err != nil {
			return err
		}
	}
	if d.from.Traits().HasNoFence || d.from.Traits().IsMarkdown || d.to.Traits().IsMarkdown {
		if err := d.run.takeLoopXLocks(ctx); err != nil {
			return err
		}
	}
	if err := d.checkOldStoreUnchanged(ctx); err != nil {
		return err
	}
	if d.rollback {
		stale, err := d.run.g.IsStagedMarkdownStale(d.run.m)
		if err != nil {
			return err
		}
		if stale {
			if err := d.copyRemainder(ctx); err != nil {
				return err
			}
			if err := d.compareStores(ctx); err != nil {
				return err
			}
		}
	}
	return d.run.direction().to.Install(ctx)
}

// checkOldStoreUnchanged refuses if the old store is a journal, which has no fence, and was written
// to after its last commit was recorded.
func (d direction) checkOldStoreUnchanged(ctx context.Context) error {
	if !d.from.Traits().HasNoFence {
		return nil
	}
	ref, err := d.from.CurrentRef(driver.AccessReadOnly)
	if err != nil {
		return err
	}
	if !d.rollback {
		return d.run.g.CheckLastCommit(ctx, ref, d.run.m.Source)
	}
	err = d.run.g.CheckLastCommit(ctx, ref, d.run.m.Rollback.RolledBackFrom)
	if refusal := (*failure.Refusal)(nil); errors.As(err, &refusal) {
		refusal.Reason = "target_moved_while_frozen"
	}
	return err
}

// retireOldStore is step 8. It takes the old store out of its default location, and reads both
// stores back.
func (d direction) retireOldStore(ctx context.Context) error {
	if err := d.from.Retire(ctx, d.retireTo); err != nil {
		return err
	}
	if d.rollback && d.from.Traits().InServer {
		d.run.timer.allowStepsPastLimit() // an undo would now have to move the whole history back, which takes longer
	}
	if err := d.checkOldStoreUnchanged(ctx); err != nil {
		return err
	}
	inPlace, err := d.to.Ref(storeops.DefaultLocation, driver.AccessReadOnly)
	if err != nil || d.rollback && d.to.Traits().IsMarkdown {
		return err // Markdown files were read back when they were written
	}
	verified := d.run.m.Target
	if d.rollback {
		if d.run.newVerified == nil { // an earlier, interrupted run made the copy
			return d.verifyRestoredSource(ctx, inPlace)
		}
		verified = d.run.newVerified.Binding(d.run.m.Source)
	} else if d.run.newVerified == nil && d.run.report == nil && !d.run.bothVerified {
		// Only an earlier, interrupted run has verified the new store, so verify it again in full.
		return d.run.g.VerifyContains(ctx, inPlace, verified)
	}
	d.run.g.ReportProgress(progress.Report{Act: "verify", Arm: string(inPlace.Kind)})
	err = d.run.g.CheckLastCommit(ctx, inPlace, verified)
	isOtherServer := inPlace.Tenant != "" && observe.IsOtherDatabase(err)
	if err == nil || diagnosis.IsUnread(err) || isOtherServer {
		return err
	}
	return failure.Refuse(failure.KindUnproved, "read_back_differs",
		"the %s store at its default location is not the one that was verified", inPlace.Kind)
}

// publishSelector is step 9. It publishes the selector that leads LoopX to the new store, after
// which a failure no longer undoes the steps automatically.
func (d direction) publishSelector(ctx context.Context) error {
	if isSuperseded, err := d.isPromotionSuperseded(ctx); err != nil || isSuperseded {
		return err // step 10 reports what has taken the target's place
	}
	if err := d.checkNoOtherWriter(ctx); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	var err error
	if d.rollback {
		err = fence.Restore(d.run.f.Place, d.run.m.Selector)
	} else {
		err = fence.Select(d.run.f.Place, selectorFor(d.run.m, d.run.m.Target))
	}
	if err == nil {
		d.run.sendWaitingReadersTo(d.to)
	}
	return err
}

// unfenceNewStore is step 10. It lifts the new store's fence and releases LoopX's locks. In a
// migration, it first checks that the selector makes the target the authority, and afterwards
// records the promotion in the manifest.
func (d direction) unfenceNewStore(ctx context.Context) error {
	if d.rollback {
		if err := d.to.Unfence(ctx, ""); err != nil {
			return err
		}
		d.run.m.Rollback.RestoredAt = d.run.f.Now()
		return d.run.releaseLoopXLocks()
	}
	now, err := d.readBackSelector(ctx)
	if err != nil {
		return err
	}
	verdict := now.Authority()
	if d.run.m.Promotion != nil && !verdict.Blocked && verdict.Identity != d.run.m.Target.Identity {
		return d.finishSupersededPromotion(verdict.Row)
	}
	if verdict.Blocked || verdict.Kind != d.run.m.Target.Kind || verdict.Identity != d.run.m.Target.Identity {
		return observe.PreferReadError(now, failure.Refuse(failure.KindUnproved, "authority_not_published",
			"publishing the selector did not make the target the authority: the state is %q", verdict.Row))
	}
	if d.run.m.Promotion == nil { // otherwise an interrupted run has already done this
		if err := d.to.Unfence(ctx, ""); err != nil {
			return err
		}
		if err := d.run.releaseLoopXLocks(); err != nil { // writers need not wait for the manifest to be saved
			return err
		}
		return d.recordPromotion()
	}
	return d.run.releaseLoopXLocks()
}

// readBackSelector reads the selector back after its publication. In a cutover into PostgreSQL, it does not
// ask the server for its identity. Step 8 has just read that server, and the transaction that lifts the fence
// checks the identity again.
func (d direction) readBackSelector(ctx context.Context) (fence.Observation, error) {
	if !d.run.beganDowntime() || !d.to.Traits().InServer {
		return d.run.g.Observe(ctx)
	}
	return fence.Observe(ctx, d.run.f.Place, func(context.Context, fence.Selection) (authority.Identity, error) {
		return d.run.m.Target.Identity, nil
	})
}

// frozenSelectorErrorCodes are the error codes that a frozen selector causes: in the simulated writer, and in
// LoopX (docs/formats.md, "Answers").
var frozenSelectorErrorCodes = []string{"migration_frozen", "local_authority_selector_invalid"}

// verifyOldStoreAndTestFreeze verifies the frozen old store and tests the freeze. A test writer reads the
// selector and tries to write, as LoopX does. If the old store is a database, a second test
// bypasses the selector and tries to commit directly. The function always waits for the test
// writer, which could otherwise write after an undo has unfrozen the Goal.
func (d direction) verifyOldStoreAndTestFreeze(ctx context.Context) (p storeops.Verification, err error) {
	inPlace, err := d.from.Ref(storeops.DefaultLocation, driver.AccessReadOnly)
	if err != nil {
		return p, err
	}
	try := sync.OnceValues(func() (manifest.Probe, error) {
		return cmp.Or(d.run.prober, d.run.f.Probes(d.fromKind)).Probe(ctx)
	})
	go func() {
		defer func() { _ = recover() }() // the deferred call of try below raises the panic again
		_, _ = try()
	}()
	defer func() {
		found, failed := try()
		if err == nil {
			err = d.checkTestWriteRefused(found, failed)
		}
	}()
	if t := d.from.Traits(); t.HasNoFence || t.IsMarkdown {
		return d.run.g.Verify(ctx, inPlace, d.run.oldVerified, d.run.m.Intent.Through)
	}
	inPlace.Access = driver.AccessWrite
	err = d.run.g.With(ctx, inPlace, func(store authority.History) error {
		if p, err = d.run.g.VerifyOpened(ctx, store, d.run.oldVerified, d.run.m.Intent.Through); err != nil {
			return err
		}
		return d.testWriteAgainstFence(ctx, store, p.Newest())
	})
	return p, err
}

// checkTestWriteRefused records the test writer's result, and returns an error unless the freeze is
// what refused the write. A write that succeeded is recorded as an incident.
func (d direction) checkTestWriteRefused(found manifest.Probe, err error) error {
	if err != nil {
		return err
	}
	d.run.m.Fence.Probes = append(d.run.m.Fence.Probes, found)
	d.run.facts["probe"] = found.By + ": " + found.Answer
	if !found.Refused {
		return d.recordFenceBreach(0)
	}
	if !slices.Contains(frozenSelectorErrorCodes, found.Answer) {
		return failure.Refuse(failure.KindUnproved, "probe_inconclusive",
			"a test write was refused, but not by this fence: %s", found.Answer)
	}
	return nil
}

func (d direction) testWriteAgainstFence(ctx context.Context, store authority.History, head authority.Head) (err error) {
	if len(head.Projection) == 0 { // the verification resumed at the last commit, and read no row
		if head, err = store.Load(ctx); err != nil {
			return err
		}
	}
	_, tried := store.Commit(ctx, authority.CommitRequest{
		Expected:    head.Revision,
		OperationID: "loopx-migrate-probe:" + d.run.m.Intent.OperationID,
		Events:      []byte("[]"),
		Projection:  head.Projection,
		Receipts:    []byte("[]"),
	})
	_, reason := authority.ReasonOf(tried)
	d.run.m.Fence.Probes = append(d.run.m.Fence.Probes, manifest.Probe{
		By:      "commit",
		Arm:     string(store.Kind()),
		Refused: tried != nil,
		Answer:  string(reason),
		At:      d.run.f.Now(),
	})
	if tried == nil {
		return d.recordFenceBreach(head.Cursor + 1)
	}
	isOtherServerError := d.from.Traits().InServer && !strings.Contains(tried.Error(), authority.FenceMessage)
	if reason != authority.ReasonTransactionFailed || isOtherServerError {
		return tried // the commit failed for another reason, so the fence is untested
	}
	return nil
}

// recordFenceBreach adds an incident to the manifest for a test write that got through the fence,
// and returns the refusal.
func (d direction) recordFenceBreach(at authority.Cursor) error {
	const found = "a write went through the fence"
	d.run.addIncident("fence_does_not_hold", at, found)
	return failure.Refuse(failure.KindUnproved, "fence_does_not_hold", found)
}
