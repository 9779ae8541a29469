package side

import (
	"context"
	"crypto/sha256"
	"errors"
	"io"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/head"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Proof is what an audit has proved of a store, and the record contract its head declares.
type Proof struct {
	authority.Lineage
	Fields authority.Digest
	Head   authority.Canonical // the newest row that was read, empty when none was
}

// Newest is the head that was proved.
func (p Proof) Newest() authority.Head {
	return authority.Head{Cursor: p.End.Cursor, Revision: p.End.Revision, Projection: p.Head}
}

// Bound is a side of a migration as it was proved; which store it is does not change.
func (p Proof) Bound(side manifest.Binding) manifest.Binding {
	l := p.Lineage
	return manifest.Binding{
		Kind: side.Kind, Format: l.Format, Identity: l.Identity, Tenant: side.Tenant, Elsewhere: side.Elsewhere,
		Revision: l.End.Revision, Cursor: l.End.Cursor, LogicalDigest: l.Logical, HeadDigest: l.End.StateDigest,
		FieldManifest: p.Fields, Transactions: l.Transactions, Events: l.Events, Receipts: l.Receipts,
		Bytes: l.Bytes, End: l.End,
	}
}

// Audit proves a store, from a bookmark if one is given, with signs of life.
func (g *Goal) Audit(ctx context.Context, store History, from *authority.Bookmark,
	visit func(authority.Row) error) (authority.Lineage, error) {
	const everyRows = 256
	return store.Audit(ctx, from, func(row authority.Row) error {
		if row.Cursor%everyRows == 0 {
			g.Tell(Progress{Act: "verify", Arm: string(store.Kind()), Done: uint64(row.Cursor)})
		}
		if visit == nil {
			return nil
		}
		return visit(row)
	})
}

// AuditAgain proves a store that was proved up to a bookmark. A store that stands
// otherwise now (LoopX's format upgrade rewrites a journal without changing what it
// says) is proved from the beginning instead; the caller compares what it says.
func (g *Goal) AuditAgain(ctx context.Context, store History, from *authority.Bookmark,
	visit func(authority.Row) error) (authority.Lineage, error) {
	lineage, err := g.Audit(ctx, store, from, visit)
	if _, reason := authority.ReasonOf(err); from != nil && reason == authority.ReasonRewritten {
		return g.Audit(ctx, store, nil, visit)
	}
	return lineage, err
}

// Prove opens a store and audits it, from an earlier proof if there is one, and sees what
// its head declares. A history that is read from its beginning must pass through a place
// that a plan bound. From a proof of the end there is no new row to see the contract in: the
// earlier one then still holds.
func (g *Goal) Prove(ctx context.Context, ref Ref, earlier *Proof, through authority.Bookmark) (Proof, error) {
	return Ask(ctx, g.Stores, ref, func(store History, ctx context.Context) (Proof, error) {
		return g.ProveOpen(ctx, store, earlier, through)
	})
}

// ProveOpen is Prove for a store that is open.
func (g *Goal) ProveOpen(ctx context.Context, store History, earlier *Proof, through authority.Bookmark) (p Proof, err error) {
	var from *authority.Bookmark
	if earlier != nil {
		from = &earlier.End
	}
	prefix := &prefixCheck{through: through, rows: authority.NewLogicalHash()}
	p.Lineage, err = g.AuditAgain(ctx, store, from, func(row authority.Row) error {
		prefix.addRow(row)
		p.Head = append(p.Head[:0], row.Projection...)
		return nil
	})
	if err == nil && (!prefix.matches() || p.End.Cursor < through.Cursor) {
		err = hold.Refuse(hold.KindUnproved, "history_rewritten",
			"the history no longer passes through cursor %s as it did when it was planned", through.Cursor)
	}
	p.Fields = head.FieldManifest(p.Head)
	if earlier != nil {
		p.Lineage = joinLineages(earlier.Lineage, p.Lineage)
		if len(p.Head) == 0 {
			p.Fields, p.Head = earlier.Fields, earlier.Head
		}
	}
	return p, err
}

// ProveCandidate is Prove of a copy where it is built.
func (g *Goal) ProveCandidate(ctx context.Context, staged Ref, earlier *Proof) (Proof, error) {
	p, err := g.Prove(ctx, staged, earlier, authority.Bookmark{})
	return p, explainDamagedCandidate(staged.Kind, err)
}

// explainDamagedCandidate is the refusal of a copy, which is of that kind, where it does not verify: it is nothing to go on with.
func explainDamagedCandidate(candidate authority.Kind, err error) error {
	refused, is := errors.AsType[*authority.Error](err)
	if !is || refused.Kind != candidate || refused.Class != authority.ClassFailed || hold.AsRefusal(err).Kind != hold.KindRefused {
		return err
	}
	return &hold.Refusal{Kind: hold.KindConflict, Reason: "candidate_diverged", Err: err,
		Sentence: "the copy was damaged or changed since it was made; abort and begin again"}
}

// joinLineages is the lineage of a whole history whose beginning was proved earlier. An
// audit from a bookmark counts only what it read.
func joinLineages(before, tail authority.Lineage) authority.Lineage {
	if tail.Transactions == uint64(tail.End.Cursor) {
		return tail // it was read from the beginning after all
	}
	tail.Transactions += before.Transactions
	tail.Events += before.Events
	tail.Receipts += before.Receipts
	return tail
}

// prefixCheck is an audit's proof that a history goes through a place that was bound.
type prefixCheck struct {
	through   authority.Bookmark
	revision  authority.Revision
	rows      *authority.LogicalHash // through that place
	fromStart bool                   // it was read from its beginning, and not on from a bookmark behind the place
}

func (p *prefixCheck) addRow(row authority.Row) {
	p.fromStart = p.fromStart || row.Cursor == 1
	if p.fromStart && row.Cursor <= p.through.Cursor {
		p.rows.Add(row)
	}
	if row.Cursor == p.through.Cursor {
		p.revision = row.Revision
	}
}

// matches is false for a history that was read from its beginning and does not pass through.
func (p *prefixCheck) matches() bool {
	if !p.fromStart || p.through.Cursor == 0 {
		return true
	}
	pinned, err := authority.ResumeLogicalHash(p.through.Logical)
	unbound := len(p.through.Logical) == 0 // by an earlier release
	return p.revision == p.through.Revision && (unbound || err == nil && pinned.Digest() == p.rows.Digest())
}

// Through audits a store and returns the digest of its rows through a cursor, with the
// lineage of all of them. The digest is zero when the store ends before.
func (g *Goal) Through(ctx context.Context, ref Ref, cursor authority.Cursor) (d authority.Digest, l authority.Lineage, err error) {
	if known, ok := g.cachedLineage(ctx, ref, cursor); ok {
		return known.Logical, known, nil
	}
	rows := authority.NewLogicalHash()
	l, err = g.Reread(ctx, ref, nil, func(row authority.Row) error {
		if row.Cursor <= cursor {
			rows.Add(row)
		}
		return nil
	})
	if err != nil || l.End.Cursor < cursor {
		return authority.Digest{}, l, err
	}
	return rows.Digest(), l, nil
}

// Holds proves that a store has what was bound, through the bound cursor. Commits that came
// after it are its own.
func (g *Goal) Holds(ctx context.Context, ref Ref, pinned manifest.Binding) error {
	through, lineage, err := g.Through(ctx, ref, pinned.Cursor)
	if err == nil && through == pinned.LogicalDigest && lineage.Identity == pinned.Identity {
		return nil
	}
	if err != nil && ctx.Err() != nil { // whoever stopped the reading has not found anything
		return err
	}
	refusal := hold.Refuse(hold.KindUnproved, "store_not_as_bound",
		"the %s store does not hold what was recorded through cursor %s; it was not made the authority", ref.Kind, pinned.Cursor)
	refusal.Err = err
	return refusal
}

// EndsAsBound refuses a store that does not end where it was bound: somebody wrote behind
// the fence, or it was restored.
func (g *Goal) EndsAsBound(ctx context.Context, ref Ref, pinned manifest.Binding) error {
	if g.endsAtPinnedCommit(ctx, ref, pinned) {
		return nil
	}
	lineage, err := g.Reread(ctx, ref, &pinned.End, nil)
	if err != nil {
		return err
	}
	return SameEnd(pinned, lineage)
}

// endsAtPinnedCommit asks a store one cheap question. Where the answer is no, an audit says what is wrong.
func (g *Goal) endsAtPinnedCommit(ctx context.Context, ref Ref, pinned manifest.Binding) bool {
	now, err := g.Stores.Glance(ctx, ref)
	return err == nil && now.Identity == pinned.Identity && now.End == authority.Applied{Cursor: pinned.Cursor, Revision: pinned.Revision}
}

// SameEnd refuses a source that is not where it was bound.
func SameEnd(pinned manifest.Binding, found authority.Lineage) error {
	if pinned.Identity == found.Identity && pinned.Cursor == found.End.Cursor && pinned.Revision == found.End.Revision && pinned.LogicalDigest == found.Logical {
		return nil
	}
	return hold.Refuse(hold.KindUnproved, "source_moved_while_frozen",
		"the %s store was pinned at cursor %s and now ends at %s: somebody wrote behind the fence",
		pinned.Kind, pinned.Cursor, found.End.Cursor)
}

// DigestFile is SHA-256 and size of a file of any length.
func DigestFile(path string) (d authority.Digest, size int64, err error) {
	file, err := system.Open(path)
	if err != nil {
		return d, 0, err
	}
	defer Closing(file, &err)
	sum := sha256.New()
	size, err = io.Copy(sum, file)
	sum.Sum(d[:0])
	return d, size, err
}

// Carries proves all of a store that is, or is to be, the source again: it has the source's
// identity, what the source held under its own revisions, and rows through a cursor with a
// logical digest.
func (g *Goal) Carries(ctx context.Context, ref Ref, source manifest.Binding, cursor authority.Cursor, logical authority.Digest) (p Proof, err error) {
	g.Tell(Progress{Act: "verify", Arm: string(ref.Kind)})
	if known, ok := g.cachedProof(ctx, ref, cursor, source); ok && known.Identity == source.Identity && known.Logical == logical {
		return known, nil
	}
	rows := authority.NewLogicalHash()
	var pinned authority.Revision
	p.Lineage, err = g.Reread(ctx, ref, nil, func(row authority.Row) error {
		if row.Cursor <= cursor {
			rows.Add(row)
		}
		if row.Cursor == source.Cursor {
			pinned = row.Revision
		}
		p.Head = append(p.Head[:0], row.Projection...)
		return nil
	})
	p.Fields = head.FieldManifest(p.Head)
	if err == nil && (p.End.Cursor < cursor || p.Identity != source.Identity || rows.Digest() != logical || pinned != source.Revision) {
		err = hold.Refuse(hold.KindUnproved, "read_back_differs", "the restored source does not hold what the target held")
	}
	return p, err
}
