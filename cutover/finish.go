package cutover

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"strconv"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/parity"
	"github.com/loopx-project/loopx-migrate/side"
)

// recordPromotion puts on record that the target takes writes.
func (d direction) recordPromotion() error {
	at := d.run.f.Now()
	d.run.m.Phase = manifest.PhasePromoted
	d.run.m.Promotion = &manifest.Promotion{OperationID: d.run.request.OperationID, PublishedAt: at, StallMillis: stallMillis(d.run.m.Fence.FrozenAt, at)}
	d.run.m.Authority = &manifest.Declared{Profile: string(d.run.m.Target.Kind) + "_v0", Identity: d.run.m.Target.Identity,
		Fields: d.run.m.Target.FieldManifest, OperationID: d.run.request.OperationID, At: at, SourceDigest: d.run.m.Source.LogicalDigest}
	retired, err := d.from.Now(side.AccessUntouched)
	if err != nil {
		return err
	}
	d.run.m.Tripwires = []manifest.Tripwire{{Kind: d.run.m.Source.Kind, Identity: d.run.m.Source.Identity, Cursor: d.run.m.Source.Cursor,
		Revision: d.run.m.Source.Revision, Logical: d.run.m.Source.LogicalDigest, Where: d.run.g.Where(retired)}}
	return d.run.saveManifest()
}

// verifyAndFinish reads both whole histories again, which the fast path before the publication trusted
// in part, and closes the leg.
func (d direction) verifyAndFinish(ctx context.Context) error {
	if d.rollback {
		return d.finishRollback(ctx)
	}
	if d.run.m.Promotion.FullReread {
		return nil
	}
	if err := d.verifyPublishedTarget(ctx); err != nil {
		return d.freezeAfterMismatch(ctx, err)
	}
	list, err := d.verifyRetiredSource(ctx)
	if err != nil { // the authority is proved good; only what was retired is not
		return d.finishWithoutRetiredSource(err)
	}
	d.run.m.Translation = &manifest.Revisions{Rule: revisionRule(d.run.m.Target, d.to), Count: uint64(d.run.m.Source.Cursor), Digest: authority.DigestOf(list)}
	if err := d.run.f.Folder.WriteTranslation(d.run.m.MigrationID, list); err != nil {
		return err
	}
	d.run.m.Promotion.FullReread, d.run.m.Promotion.Consumers = true, side.ConsumersIn(ctx, d.run.g, d.run.m)
	d.run.facts["authority"] = string(d.run.m.Target.Kind)
	d.run.facts["store_identity"] = string(d.run.m.Target.Identity)
	d.run.facts["cursor"] = d.run.m.Target.Cursor.String()
	d.run.facts["outage_ms"] = strconv.FormatInt(d.run.m.Promotion.StallMillis, 10)
	return nil
}

// revisionRule says how the target's revisions follow from the cursors.
func revisionRule(target manifest.Binding, store side.Store) string {
	if store.Traits().Bare {
		return "file:<cursor>:<24 hex of SHA-256 over goal, previous revision, store identity and transaction>"
	}
	return string(target.Identity) + ":<cursor>"
}

// verifyPublishedTarget audits the target and refuses unless its rows through N are the source's. It
// may have grown meanwhile.
func (d direction) verifyPublishedTarget(ctx context.Context) error {
	inPlace, err := d.to.Ref(side.OwnPlace, side.AccessLive)
	if err = errors.Join(err, d.to.Settle(ctx)); err != nil {
		return err
	}
	through, _, err := d.run.g.Through(ctx, inPlace, d.run.m.Target.Cursor)
	if err == nil && through != d.run.m.Source.LogicalDigest {
		err = hold.Refuse(hold.KindUnproved, "reread_differs",
			"the target does not hold the source's history through cursor %s", d.run.m.Source.Cursor)
	}
	return err
}

// verifyRetiredSource audits the retired source and returns the list of its revisions.
func (d direction) verifyRetiredSource(ctx context.Context) ([]byte, error) {
	ref, err := d.from.Now(side.AccessUntouched)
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

// isTransient reports trouble that proves nothing: a store that could not be read just now.
func isTransient(err error) bool {
	kind := hold.AsRefusal(err).Kind
	return kind == hold.KindUnreachable || kind == hold.KindInterrupted
}

// freezeAfterMismatch stops all writing after a leg that turned out to be wrong: the selector is frozen
// again and the new store fenced inside itself. Abort leads out.
func (d direction) freezeAfterMismatch(ctx context.Context, found error) error {
	if isTransient(found) {
		return found
	}
	if d.rollback { // the record does not say yet that the source was open, and a frozen selector would hide it
		if err := d.run.saveManifest(); err != nil {
			return err
		}
	}
	if err := d.freezeSelector(ctx); err != nil {
		return err
	}
	d.run.m.Incidents = append(d.run.m.Incidents, manifest.Incident{Code: hold.AsRefusal(found).Reason, Cursor: d.run.m.Source.Cursor,
		Detail: "the goal was frozen again after publication", At: d.run.f.Now()})
	if err := d.run.saveManifest(); err != nil {
		return err
	}
	if err := d.to.Close(ctx, d.fenceID, d.run.saveManifest); err != nil {
		return err
	}
	return &hold.Refusal{Kind: hold.KindUnproved, Reason: "incident",
		Sentence: "the new store was read again after publication and is not what was verified; the goal is frozen", Err: found}
}

// promotionFrozenAgain reports whether a promotion froze the Goal again because it turned out wrong. The
// selector says it, which turns before anything else of it is on record.
func (f *Flow) promotionFrozenAgain(m *manifest.Manifest) bool {
	return m.Promotion != nil && !m.Promotion.FullReread && m.Rollback == nil && frozenByMigration(fence.ReadSelector(f.Place), m)
}

// frozenAfterMismatch reports whether the leg's new store was open, and the Goal was then frozen again by foundWrong.
func (d direction) frozenAfterMismatch() bool {
	m := d.run.m
	return d.run.f.promotionFrozenAgain(m) || d.rollback && m.Rollback != nil && !m.Rollback.RestoredAt.IsZero() && frozenByMigration(fence.ReadSelector(d.run.f.Place), m)
}

func republishError() error {
	return hold.Refuse(hold.KindUnproved, "incident",
		"the new store was found to differ after its publication and the Goal was frozen; it is not published again")
}

// finishSupersededPromotion closes a promotion that died after LoopX had taken the Goal elsewhere.
func (d direction) finishSupersededPromotion(row string) error {
	d.run.m.Incidents = append(d.run.m.Incidents, manifest.Incident{Code: "authority_moved_on", Cursor: d.run.m.Target.Cursor,
		Detail: "another store was the authority when the promotion was finished: " + row, At: d.run.f.Now()})
	d.run.m.Promotion.FullReread = true
	d.run.facts["authority"] = "moved on: " + row
	return d.run.unlock()
}

// finishWithoutRetiredSource closes a promotion whose target holds everything and whose retired source
// does not verify any more. The authority stays: it is the store that is proved.
func (d direction) finishWithoutRetiredSource(found error) error {
	if isTransient(found) {
		return found
	}
	d.run.m.Incidents = append(d.run.m.Incidents, manifest.Incident{Code: "retired_store_lost", Cursor: d.run.m.Source.Cursor,
		Detail: "the retired source does not verify; the target holds all of it", At: d.run.f.Now()})
	d.run.m.Promotion.FullReread = true
	d.run.facts["authority"] = string(d.run.m.Target.Kind)
	d.run.facts["retired"] = "does not verify: " + hold.AsRefusal(found).Reason
	return nil
}

// finishRollback proves that the source is the authority again and closes the migration.
// LoopX may have continued with it already, when a dead run had published it.
func (d direction) finishRollback(ctx context.Context) error {
	now, err := d.run.g.Observe(ctx)
	if err != nil {
		return err
	}
	if v := now.Authority(); v.Blocked || v.Kind != d.run.m.Source.Kind {
		return hold.Refuse(hold.KindUnproved, "authority_not_restored", "after the rollback the authority reads as %q", v.Row)
	}
	inPlace, err := d.to.Ref(side.OwnPlace, side.AccessUntouched)
	if err != nil {
		return err
	}
	if !d.to.Traits().Files { // they were read before they were given back, and may be written since
		if err := d.verifyRestoredSource(ctx, inPlace); err != nil {
			return d.freezeAfterMismatch(ctx, err)
		}
	}
	if err := d.compareServerAfterRollback(ctx, inPlace); err != nil {
		return d.freezeAfterMismatch(ctx, err)
	}
	if err := errors.Join(side.List(ctx, d.run.g, d.run.m, d.from, d.retireTo), d.to.Settle(ctx)); err != nil {
		return err
	}
	if d.to.Traits().Ahead {
		d.recordSeenHead(ctx, inPlace)
	}
	back := d.run.m.Rollback
	back.StallMillis = stallMillis(back.FrozenAt, back.RestoredAt)
	d.run.m.Tripwires, d.run.m.Phase = nil, manifest.PhaseRolledBack
	d.run.facts["authority"] = string(d.run.m.Source.Kind)
	d.run.facts["cursor"] = back.RolledBackFrom.Cursor.String()
	d.run.facts["exported_transactions"] = strconv.FormatUint(back.Exported, 10)
	d.run.facts["outage_ms"] = strconv.FormatInt(back.StallMillis, 10)
	if a := back.Archive; a != nil {
		d.run.facts["archive"], d.run.facts["archive_sha256"] = a.Where, a.SHA256.String()
	}
	return nil
}

// compareServerAfterRollback compares what a server took in the stall, where only its digests were, field by field.
func (d direction) compareServerAfterRollback(ctx context.Context, live side.Ref) error {
	if !d.run.preCompared || !d.isRollbackToServer() || d.run.m.Rollback.Exported == 0 {
		return nil
	}
	aside, err := d.from.Ref(d.retireTo, side.AccessUntouched)
	if err != nil {
		return err
	}
	options := d.run.request.Parity
	options.Through, live.Moving = d.run.m.Rollback.RolledBackFrom.Cursor, true
	report, err := d.run.f.compareArms(ctx, options, live, aside)
	switch {
	case err != nil && !isTransient(err): // the server has just passed its audit, so this is no reason to freeze it
		d.run.m.Incidents = append(d.run.m.Incidents, manifest.Incident{Code: "set_aside_unreadable",
			Detail: string(aside.Kind) + ": " + hold.AsRefusal(err).Reason, At: d.run.f.Now()})
		return nil
	case err == nil && report.Verdict != parity.Qualified:
		return exportDiffersError()
	}
	return err
}

// recordSeenHead notes the head of a file that came back, before the manifest is closed. The manifest does not have
// its revision, so after a crash nothing else would tell it from an older backup that was written to.
func (d direction) recordSeenHead(ctx context.Context, ref side.Ref) {
	if now, err := d.run.g.Stores.Glance(ctx, ref); err == nil {
		seen := manifest.Seen{Identity: now.Identity, Cursor: now.End.Cursor, Mark: now.Mark}
		if d.to.Traits().Bare {
			seen.Mark = string(now.End.Revision)
		}
		_ = side.Remember(ctx, d.run.g, seen) // the Goal is live, and the command tries again at its end
	}
}

// verifyRestoredSource refuses a source that comes back unless it holds what the target held.
func (d direction) verifyRestoredSource(ctx context.Context, ref side.Ref) error {
	from := d.run.m.Rollback.RolledBackFrom
	_, err := d.run.g.Carries(ctx, ref, d.run.m.Source, from.Cursor, from.LogicalDigest)
	return err
}
