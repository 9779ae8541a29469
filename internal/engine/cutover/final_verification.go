package cutover

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"strconv"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/internal/status/statefile"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/parity"
)

// recordPromotion saves in the manifest that the target now takes writes. It also records the retired
// source's last commit, so that a later write to that store can be detected.
func (d direction) recordPromotion() error {
	at := d.run.f.Now()
	d.run.m.Phase = manifest.PhasePromoted
	d.run.m.Promotion = &manifest.Promotion{
		OperationID: d.run.request.OperationID,
		PublishedAt: at,
		StallMillis: stallMillis(d.run.m.Fence.FrozenAt, at),
	}
	d.run.m.Authority = &manifest.Declared{
		Profile:      string(d.run.m.Target.Kind) + "_v0",
		Identity:     d.run.m.Target.Identity,
		Fields:       d.run.m.Target.FieldManifest,
		OperationID:  d.run.request.OperationID,
		At:           at,
		SourceDigest: d.run.m.Source.LogicalDigest,
	}
	retired, err := d.from.CurrentRef(driver.AccessReadOnly)
	if err != nil {
		return err
	}
	d.run.m.Tripwires = []manifest.Tripwire{{
		Kind:     d.run.m.Source.Kind,
		Identity: d.run.m.Source.Identity,
		Cursor:   d.run.m.Source.Cursor,
		Revision: d.run.m.Source.Revision,
		Logical:  d.run.m.Source.LogicalDigest,
		Where:    d.run.g.Where(retired),
	}}
	return d.run.saveManifest()
}

// verifyAndFinish is step 11. It reads both histories in full, because only the newest commits were
// verified during the downtime, and marks the migration or rollback as finished.
func (d direction) verifyAndFinish(ctx context.Context) error {
	if manifest.IsPromotionFinished(d.run.m) && d.run.m.Rollback == nil {
		return nil // step 10 has finished a superseded promotion
	}
	if d.rollback {
		return d.finishRollback(ctx)
	}
	if err := d.verifyPublishedTarget(ctx); err != nil {
		return d.freezeAfterMismatch(ctx, err)
	}
	if err := d.skipLeaseEpochsOfLostStore(ctx); err != nil {
		return err
	}
	list, err := d.verifyRetiredSource(ctx)
	if err != nil { // the target has passed; only the retired source failed verification
		return d.finishPromotionWithoutSource(err)
	}
	if err := statefile.InstallImportedValidations(d.run.f.env(), d.run.m); err != nil {
		return err
	}
	d.run.m.Translation = &manifest.Revisions{
		Rule:   describeRevisionFormat(d.run.m.Target, d.to),
		Count:  uint64(d.run.m.Source.Cursor),
		Digest: authority.DigestOf(list),
	}
	if err := d.run.f.Folder.WriteTranslation(d.run.m.MigrationID, list); err != nil {
		return err
	}
	d.run.m.Promotion.FullReread = true
	d.run.m.Promotion.Consumers = storeops.ConsumersIn(ctx, d.run.g, d.run.m)
	d.run.facts["authority"] = string(d.run.m.Target.Kind)
	d.run.facts["store_identity"] = string(d.run.m.Target.Identity)
	d.run.facts["cursor"] = d.run.m.Target.Cursor.String()
	d.run.facts["outage_ms"] = strconv.FormatInt(d.run.m.Promotion.StallMillis, 10)
	return nil
}

// describeRevisionFormat describes, for the manifest, how the target derives a commit's revision from
// its cursor.
func describeRevisionFormat(target manifest.Binding, store storeops.Endpoint) string {
	if store.Traits().HasNoFence {
		return "file:<cursor>:<24 hex of SHA-256 over goal, previous revision, store identity and transaction>"
	}
	return string(target.Identity) + ":<cursor>"
}

// verifyPublishedTarget verifies the target, and refuses unless its history begins with the whole
// history of the source. Agents may have added commits since.
func (d direction) verifyPublishedTarget(ctx context.Context) error {
	inPlace, err := d.to.Ref(storeops.DefaultLocation, driver.AccessLive)
	if err = errors.Join(err, d.to.CleanUp(ctx)); err != nil {
		return err
	}
	through, _, err := d.run.g.DigestThrough(ctx, inPlace, d.run.m.Target.Cursor)
	if err == nil && through != d.run.m.Source.LogicalDigest {
		err = failure.Refuse(failure.KindUnproved, "reread_differs",
			"the target does not hold the source's history through cursor %s", d.run.m.Source.Cursor)
	}
	return err
}

// verifyRetiredSource verifies the retired source, and returns its cursors and revisions as JSON
// lines.
func (d direction) verifyRetiredSource(ctx context.Context) ([]byte, error) {
	ref, err := d.from.CurrentRef(driver.AccessReadOnly)
	if err != nil {
		return nil, err
	}
	var b bytes.Buffer
	list := json.NewEncoder(&b)
	err = d.run.g.Revisions(ctx, ref, d.run.m.Source, func(cursor authority.Cursor, revision authority.Revision) error {
		schema := ""
		if cursor == 1 {
			schema = manifest.TranslationSchema
		}
		return list.Encode(struct {
			Cursor   string             `json:"cursor"`
			Revision authority.Revision `json:"revision"`
			Schema   string             `json:"schema_version,omitempty"`
		}{cursor.String(), revision, schema})
	})
	return b.Bytes(), err
}

// freezeAfterMismatch stops all writes after the published new store has failed verification. It freezes the
// selector again and fences that store, so that the operator can abort or adopt. If the verification was only
// interrupted or could not reach the store, it returns that error and freezes nothing.
func (d direction) freezeAfterMismatch(ctx context.Context, found error) error {
	if observe.IsTransient(found) {
		return found
	}
	// A rollback has already let agents write to the source, but has noted that only in memory
	// (Rollback.RestoredAt). Save the manifest before freezing. Once the selector is frozen, only the
	// manifest tells a later abort that the source may have new commits.
	if d.rollback {
		if err := d.run.saveManifest(); err != nil {
			return err
		}
	}
	if err := d.freezeSelector(ctx); err != nil {
		return err
	}
	d.run.addIncident(failure.AsRefusal(found).Reason, d.run.m.Source.Cursor,
		"the Goal was frozen again after publication")
	if err := d.run.saveManifest(); err != nil {
		return err
	}
	if err := d.to.Fence(ctx, d.fenceID, d.run.saveManifest); err != nil {
		return err
	}
	return &failure.Refusal{
		Kind:     failure.KindUnproved,
		Reason:   "incident",
		Sentence: "the new store was read again after publication and is not what was verified; the Goal is frozen",
		Err:      found,
	}
}

// isRefrozenAfterPromotion reports whether the Goal was frozen again because the promoted target failed
// verification. It reads the selector rather than the manifest's incidents, because a crash can occur after
// the selector is frozen and before the incident is saved.
func (f *Flow) isRefrozenAfterPromotion(m *manifest.Manifest) bool {
	isUnverified := records.PromotionAwaitsVerification(m) && m.Rollback == nil
	return isUnverified && isFrozenByMigration(fence.ReadSelector(f.Place), m)
}

// isFrozenAfterMismatch reports whether the new store was published and freezeAfterMismatch then
// froze the Goal again.
func (d direction) isFrozenAfterMismatch() bool {
	m := d.run.m
	if d.run.f.isRefrozenAfterPromotion(m) {
		return true
	}
	sourcePublished := d.rollback && m.Rollback != nil && !m.Rollback.RestoredAt.IsZero()
	return sourcePublished && isFrozenByMigration(fence.ReadSelector(d.run.f.Place), m)
}

func refuseToPublishAgain() error {
	return failure.Refuse(failure.KindUnproved, "incident",
		"the new store failed verification after its publication, and is not published again; the Goal is frozen")
}

// finishSupersededPromotion finishes an interrupted promotion whose target is no longer the authority,
// because LoopX has since moved the Goal to a third store. It records that as an incident.
func (d direction) finishSupersededPromotion(row string) error {
	d.run.addIncident("authority_moved_on", d.run.m.Target.Cursor,
		"another store was the authority when the promotion was finished: "+row)
	d.run.m.Promotion.FullReread = true
	d.run.facts["authority"] = "moved on: " + row
	return d.run.releaseLoopXLocks()
}

// finishPromotionWithoutSource finishes a promotion whose retired source no longer verifies, and
// records an incident. The target stays the authority, since it is verified to have the whole
// history.
func (d direction) finishPromotionWithoutSource(found error) error {
	if observe.IsTransient(found) {
		return found
	}
	d.run.addIncident("retired_store_lost", d.run.m.Source.Cursor,
		"the retired source does not verify; the target holds all of it")
	d.run.m.Promotion.FullReread = true
	d.run.facts["authority"] = string(d.run.m.Target.Kind)
	d.run.facts["retired"] = "does not verify: " + failure.AsRefusal(found).Reason
	return nil
}

// finishRollback verifies that the source is the authority again and has the target's history, and
// marks the migration as rolled back. LoopX may already have added commits to the source.
func (d direction) finishRollback(ctx context.Context) error {
	now, err := d.run.g.Observe(ctx)
	if err != nil {
		return err
	}
	if v := now.Authority(); v.Blocked || v.Kind != d.run.m.Source.Kind {
		refusal := failure.Refuse(failure.KindUnproved, "authority_not_restored",
			"the rollback did not make the source the authority: the state is %q", v.Row)
		return observe.PreferReadError(now, refusal)
	}
	inPlace, err := d.to.Ref(storeops.DefaultLocation, driver.AccessReadOnly)
	if err != nil {
		return err
	}
	if !d.to.Traits().IsMarkdown { // Markdown files were verified before publication, and may have changed since
		if err := d.verifyRestoredSource(ctx, inPlace); err != nil {
			return d.freezeAfterMismatch(ctx, err)
		}
	}
	if err := d.compareServerAfterRollback(ctx, inPlace); err != nil {
		return d.freezeAfterMismatch(ctx, err)
	}
	if err := errors.Join(storeops.RecordSetAside(ctx, d.run.g, d.run.m, d.from, d.retireTo), d.to.CleanUp(ctx)); err != nil {
		return err
	}
	if d.to.Traits().CanPreCopy {
		d.saveLastSeenCommit(ctx, inPlace)
	}
	back := d.run.m.Rollback
	back.StallMillis = stallMillis(back.FrozenAt, back.RestoredAt)
	d.run.m.Tripwires = nil
	d.run.m.Phase = manifest.PhaseRolledBack
	d.run.facts["authority"] = string(d.run.m.Source.Kind)
	d.run.facts["cursor"] = back.RolledBackFrom.Cursor.String()
	if d.run.m.Export != nil {
		d.run.finishExport(ctx)
	} else {
		d.run.facts["exported_transactions"] = strconv.FormatUint(back.Exported, 10)
	}
	d.run.notes = append(d.run.notes, notesOnProse(d.run.g.CompareReplacedProse(d.run.m))...)
	d.run.warnOfReplacedEdits()
	d.run.facts["outage_ms"] = strconv.FormatInt(back.StallMillis, 10)
	if a := back.Archive; a != nil {
		d.run.facts["archive"] = a.Where
		d.run.facts["archive_sha256"] = a.SHA256.String()
	}
	return nil
}

// compareServerAfterRollback compares the stores field by field after a rollback into PostgreSQL. This is
// needed because the commits that were copied during the downtime were compared only by digest.
func (d direction) compareServerAfterRollback(ctx context.Context, live driver.Ref) error {
	if !d.run.comparedBeforeFreeze || !d.isRollbackToServer() || d.run.m.Rollback.Exported == 0 {
		return nil
	}
	aside, err := d.from.Ref(d.retireTo, driver.AccessReadOnly)
	if err != nil {
		return err
	}
	options := d.run.request.Parity
	options.Through = d.run.m.Rollback.RolledBackFrom.Cursor
	live.Moving = true
	report, err := d.run.f.compareArms(ctx, options, live, aside)
	switch {
	case err != nil && !observe.IsTransient(err): // the server has just passed verification, so do not freeze the Goal
		d.run.addIncident("set_aside_unreadable", 0, string(aside.Kind)+": "+failure.AsRefusal(err).Reason)
		return nil
	case err == nil && report.Verdict != parity.Qualified:
		return rollbackCopyDiffersError()
	}
	return err
}

// saveLastSeenCommit records on this host the newest commit of a journal or SQLite store after a rollback.
// The manifest does not contain that commit's revision. Without this record, a later command could not tell
// the store from an older backup that was restored and then written to. It runs before the manifest is
// closed, so that a crash cannot skip it.
func (d direction) saveLastSeenCommit(ctx context.Context, ref driver.Ref) {
	if now, err := d.run.g.Stores.Glance(ctx, ref); err == nil {
		seen := manifest.Seen{Identity: now.Identity, Cursor: now.End.Cursor, Mark: now.Mark}
		if d.to.Traits().HasNoFence {
			seen.Mark = string(now.End.Revision)
		}
		// A failure is harmless: the command records the commit again when it ends.
		_ = storeops.SaveLastSeen(ctx, d.run.g, seen)
	}
}

// verifyRestoredSource refuses unless the source, after a rollback, contains the target's whole
// history.
func (d direction) verifyRestoredSource(ctx context.Context, ref driver.Ref) error {
	from := d.run.m.Rollback.RolledBackFrom
	_, err := d.run.g.VerifyRebuiltSource(ctx, ref, d.run.m.Source, from.Cursor, from.LogicalDigest)
	return err
}
