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

// promoted puts on record that the target takes writes.
func (l leg) promoted() error {
	at := l.w.f.Now()
	l.w.m.Phase = manifest.PhasePromoted
	l.w.m.Promotion = &manifest.Promotion{OperationID: l.w.request.OperationID, PublishedAt: at, StallMillis: stall(l.w.m.Fence.FrozenAt, at)}
	l.w.m.Authority = &manifest.Declared{Profile: string(l.w.m.Target.Kind) + "_v0", Identity: l.w.m.Target.Identity,
		Fields: l.w.m.Target.FieldManifest, OperationID: l.w.request.OperationID, At: at, SourceDigest: l.w.m.Source.LogicalDigest}
	retired, err := l.from.Now(side.AccessUntouched)
	if err != nil {
		return err
	}
	l.w.m.Tripwires = []manifest.Tripwire{{Kind: l.w.m.Source.Kind, Identity: l.w.m.Source.Identity, Cursor: l.w.m.Source.Cursor,
		Revision: l.w.m.Source.Revision, Logical: l.w.m.Source.LogicalDigest, Where: l.w.g.Where(retired)}}
	return l.w.save()
}

// settle reads both whole histories again, which the fast path before the publication trusted
// in part, and closes the leg.
func (l leg) settle(ctx context.Context) error {
	if l.back {
		return l.cameBack(ctx)
	}
	if l.w.m.Promotion.FullReread {
		return nil
	}
	if err := l.targetHolds(ctx); err != nil {
		return l.foundWrong(ctx, err)
	}
	list, err := l.retiredWhole(ctx)
	if err != nil { // the authority is proved good; only what was retired is not
		return l.retiredLost(err)
	}
	l.w.m.Translation = &manifest.Revisions{Rule: revisionRule(l.w.m.Target, l.to), Count: uint64(l.w.m.Source.Cursor), Digest: authority.DigestOf(list)}
	if err := l.w.f.Folder.WriteTranslation(l.w.m.MigrationID, list); err != nil {
		return err
	}
	l.w.m.Promotion.FullReread, l.w.m.Promotion.Consumers = true, side.ConsumersIn(ctx, l.w.g, l.w.m)
	l.w.facts["authority"] = string(l.w.m.Target.Kind)
	l.w.facts["store_identity"] = string(l.w.m.Target.Identity)
	l.w.facts["cursor"] = l.w.m.Target.Cursor.String()
	l.w.facts["outage_ms"] = strconv.FormatInt(l.w.m.Promotion.StallMillis, 10)
	return nil
}

// revisionRule says how the target's revisions follow from the cursors.
func revisionRule(target manifest.Binding, store side.Store) string {
	if store.Traits().Bare {
		return "file:<cursor>:<24 hex of SHA-256 over goal, previous revision, store identity and transaction>"
	}
	return string(target.Identity) + ":<cursor>"
}

// targetHolds audits the target and refuses unless its rows through N are the source's. It
// may have grown meanwhile.
func (l leg) targetHolds(ctx context.Context) error {
	inPlace, err := l.to.Ref(side.OwnPlace, side.AccessLive)
	if err = errors.Join(err, l.to.Settle(ctx)); err != nil {
		return err
	}
	through, _, err := l.w.g.Through(ctx, inPlace, l.w.m.Target.Cursor)
	if err == nil && through != l.w.m.Source.LogicalDigest {
		err = hold.Refuse(hold.KindUnproved, "reread_differs",
			"the target does not hold the source's history through cursor %s", l.w.m.Source.Cursor)
	}
	return err
}

// retiredWhole audits the retired source and returns the list of its revisions.
func (l leg) retiredWhole(ctx context.Context) ([]byte, error) {
	ref, err := l.from.Now(side.AccessUntouched)
	if err != nil {
		return nil, err
	}
	var b bytes.Buffer
	list := json.NewEncoder(&b)
	err = l.w.g.Revisions(ctx, ref, l.w.m.Source, func(cursor authority.Cursor, revision authority.Revision) error {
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

// passing reports trouble that proves nothing: a store that could not be read just now.
func passing(err error) bool {
	kind := hold.AsRefusal(err).Kind
	return kind == hold.KindUnreachable || kind == hold.KindInterrupted
}

// foundWrong stops all writing after a leg that turned out to be wrong: the selector is frozen
// again and the new store fenced inside itself. Abort leads out.
func (l leg) foundWrong(ctx context.Context, found error) error {
	if passing(found) {
		return found
	}
	if l.back { // the record does not say yet that the source was open, and a frozen selector would hide it
		if err := l.w.save(); err != nil {
			return err
		}
	}
	if err := l.freeze(ctx); err != nil {
		return err
	}
	l.w.m.Incidents = append(l.w.m.Incidents, manifest.Incident{Code: hold.AsRefusal(found).Reason, Cursor: l.w.m.Source.Cursor,
		Detail: "the goal was frozen again after publication", At: l.w.f.Now()})
	if err := l.w.save(); err != nil {
		return err
	}
	if err := l.to.Close(ctx, l.fenceID, l.w.save); err != nil {
		return err
	}
	return &hold.Refusal{Kind: hold.KindUnproved, Reason: "incident",
		Sentence: "the new store was read again after publication and is not what was verified; the goal is frozen", Err: found}
}

// refrozen reports whether a promotion froze the Goal again because it turned out wrong. The
// selector says it, which turns before anything else of it is on record.
func (f *Flow) refrozen(m *manifest.Manifest) bool {
	return m.Promotion != nil && !m.Promotion.FullReread && m.Rollback == nil && ours(fence.ReadSelector(f.Place), m)
}

// failed reports whether the leg's new store was open, and the Goal was then frozen again by foundWrong.
func (l leg) failed() bool {
	m := l.w.m
	return l.w.f.refrozen(m) || l.back && m.Rollback != nil && !m.Rollback.RestoredAt.IsZero() && ours(fence.ReadSelector(l.w.f.Place), m)
}

func notAgain() error {
	return hold.Refuse(hold.KindUnproved, "incident",
		"the new store was found to differ after its publication and the Goal was frozen; it is not published again")
}

// closeMoved closes a promotion that died after LoopX had taken the Goal elsewhere.
func (l leg) closeMoved(row string) error {
	l.w.m.Incidents = append(l.w.m.Incidents, manifest.Incident{Code: "authority_moved_on", Cursor: l.w.m.Target.Cursor,
		Detail: "another store was the authority when the promotion was finished: " + row, At: l.w.f.Now()})
	l.w.m.Promotion.FullReread = true
	l.w.facts["authority"] = "moved on: " + row
	return l.w.unlock()
}

// retiredLost closes a promotion whose target holds everything and whose retired source
// does not verify any more. The authority stays: it is the store that is proved.
func (l leg) retiredLost(found error) error {
	if passing(found) {
		return found
	}
	l.w.m.Incidents = append(l.w.m.Incidents, manifest.Incident{Code: "retired_store_lost", Cursor: l.w.m.Source.Cursor,
		Detail: "the retired source does not verify; the target holds all of it", At: l.w.f.Now()})
	l.w.m.Promotion.FullReread = true
	l.w.facts["authority"] = string(l.w.m.Target.Kind)
	l.w.facts["retired"] = "does not verify: " + hold.AsRefusal(found).Reason
	return nil
}

// cameBack proves that the source is the authority again and closes the migration.
// LoopX may have continued with it already, when a dead run had published it.
func (l leg) cameBack(ctx context.Context) error {
	now, err := l.w.g.Observe(ctx)
	if err != nil {
		return err
	}
	if v := now.Authority(); v.Blocked || v.Kind != l.w.m.Source.Kind {
		return hold.Refuse(hold.KindUnproved, "authority_not_restored", "after the rollback the authority reads as %q", v.Row)
	}
	inPlace, err := l.to.Ref(side.OwnPlace, side.AccessUntouched)
	if err != nil {
		return err
	}
	if !l.to.Traits().Files { // they were read before they were given back, and may be written since
		if err := l.carries(ctx, inPlace); err != nil {
			return l.foundWrong(ctx, err)
		}
	}
	if err := l.compareExported(ctx, inPlace); err != nil {
		return l.foundWrong(ctx, err)
	}
	if err := errors.Join(side.List(ctx, l.w.g, l.w.m, l.from, l.rest), l.to.Settle(ctx)); err != nil {
		return err
	}
	if l.to.Traits().Ahead {
		l.remember(ctx, inPlace)
	}
	back := l.w.m.Rollback
	back.StallMillis = stall(back.FrozenAt, back.RestoredAt)
	l.w.m.Tripwires, l.w.m.Phase = nil, manifest.PhaseRolledBack
	l.w.facts["authority"] = string(l.w.m.Source.Kind)
	l.w.facts["cursor"] = back.RolledBackFrom.Cursor.String()
	l.w.facts["exported_transactions"] = strconv.FormatUint(back.Exported, 10)
	l.w.facts["outage_ms"] = strconv.FormatInt(back.StallMillis, 10)
	if a := back.Archive; a != nil {
		l.w.facts["archive"], l.w.facts["archive_sha256"] = a.Where, a.SHA256.String()
	}
	return nil
}

// compareExported compares what a server took in the stall, where only its digests were, field by field.
func (l leg) compareExported(ctx context.Context, live side.Ref) error {
	if !l.w.joins || !l.intoServer() || l.w.m.Rollback.Exported == 0 {
		return nil
	}
	aside, err := l.from.Ref(l.rest, side.AccessUntouched)
	if err != nil {
		return err
	}
	options := l.w.request.Parity
	options.Through, live.Moving = l.w.m.Rollback.RolledBackFrom.Cursor, true
	report, err := l.w.f.compareArms(ctx, options, live, aside)
	switch {
	case err != nil && !passing(err): // the server has just passed its audit, so this is no reason to freeze it
		l.w.m.Incidents = append(l.w.m.Incidents, manifest.Incident{Code: "set_aside_unreadable",
			Detail: string(aside.Kind) + ": " + hold.AsRefusal(err).Reason, At: l.w.f.Now()})
		return nil
	case err == nil && report.Verdict != parity.Qualified:
		return exportDiffers()
	}
	return err
}

// remember notes the head of a file that came back, before the manifest is closed. The manifest does not have
// its revision, so after a crash nothing else would tell it from an older backup that was written to.
func (l leg) remember(ctx context.Context, ref side.Ref) {
	if now, err := l.w.g.Stores.Glance(ctx, ref); err == nil {
		seen := manifest.Seen{Identity: now.Identity, Cursor: now.End.Cursor, Mark: now.Mark}
		if l.to.Traits().Bare {
			seen.Mark = string(now.End.Revision)
		}
		_ = side.Remember(ctx, l.w.g, seen) // the Goal is live, and the command tries again at its end
	}
}

// carries refuses a source that comes back unless it holds what the target held.
func (l leg) carries(ctx context.Context, ref side.Ref) error {
	from := l.w.m.Rollback.RolledBackFrom
	_, err := l.w.g.Carries(ctx, ref, l.w.m.Source, from.Cursor, from.LogicalDigest)
	return err
}
