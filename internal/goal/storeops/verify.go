package storeops

import (
	"context"
	"crypto/sha256"
	"errors"
	"io"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Verification is the result of verifying a store: its lineage, its head, and the digest of the Todo
// fields that the head declares.
type Verification struct {
	authority.Lineage
	Fields authority.Digest
	Head   authority.Canonical // the state after the last commit that was read; empty if none was read
}

// Newest returns the verified head.
func (p Verification) Newest() authority.Head {
	return authority.Head{Cursor: p.End.Cursor, Revision: p.End.Revision, Projection: p.Head}
}

// Binding returns the manifest's entry for the verified store, with its last commit and digests. The
// store's kind and location are copied from the given entry.
func (p Verification) Binding(entry manifest.Binding) manifest.Binding {
	l := p.Lineage
	return manifest.Binding{
		Kind: entry.Kind, Format: l.Format, Identity: l.Identity, Tenant: entry.Tenant, Elsewhere: entry.Elsewhere,
		Revision: l.End.Revision, Cursor: l.End.Cursor, LogicalDigest: l.Logical, HeadDigest: l.End.StateDigest,
		FieldManifest: p.Fields, Transactions: l.Transactions, Events: l.Events, Receipts: l.Receipts,
		Bytes: l.Bytes, End: l.End,
	}
}

// Audit verifies a store's history, reports progress, and passes each commit to the visit function.
// It starts after the given bookmark, or at the first commit if the bookmark is nil.
func (g *Goal) Audit(ctx context.Context, store authority.History, from *authority.Bookmark,
	visit func(authority.Row) error) (authority.Lineage, error) {
	reported := progress.With(ctx, func(at authority.Cursor) {
		g.ReportProgress(progress.Report{Act: "verify", Arm: string(store.Kind()), Done: uint64(at)})
	})
	return store.Audit(ctx, from, progress.Visitor(reported, visit))
}

// AuditAgain is Audit for a store that was already verified up to a bookmark. If the bookmark no
// longer fits, it verifies the whole history instead, because LoopX's format upgrade rewrites a
// journal without changing its content. The caller must compare the result with what it expects.
func (g *Goal) AuditAgain(ctx context.Context, store authority.History, from *authority.Bookmark,
	visit func(authority.Row) error) (authority.Lineage, error) {
	lineage, err := g.Audit(ctx, store, from, visit)
	if _, reason := authority.ReasonOf(err); from != nil && reason == authority.ReasonRewritten {
		return g.Audit(ctx, store, nil, visit)
	}
	return lineage, err
}

// Verify opens a store and verifies it. Given the result of an earlier verification, it reads only the
// commits made since. If there are none, the new result has the earlier result's head.
//
// The bookmark argument is the commit that a plan recorded. The history must reach that commit. If
// the history is read from the start, it must also be unchanged up to that commit.
func (g *Goal) Verify(ctx context.Context, ref driver.Ref,
	earlier *Verification, through authority.Bookmark) (Verification, error) {
	return Query(ctx, g.Stores, ref, func(store authority.History, ctx context.Context) (Verification, error) {
		return g.VerifyOpened(ctx, store, earlier, through)
	})
}

// VerifyOpened is Verify for a store that is already open.
func (g *Goal) VerifyOpened(ctx context.Context, store authority.History,
	earlier *Verification, through authority.Bookmark) (p Verification, err error) {
	var from *authority.Bookmark
	if earlier != nil {
		from = &earlier.End
	}
	prefix := &prefixCheck{through: through, rows: authority.NewLogicalHash()}
	p.Lineage, err = g.AuditAgain(ctx, store, from, func(row authority.Row) error {
		prefix.hashCommit(row)
		p.Head = append(p.Head[:0], row.Projection...)
		return nil
	})
	if err == nil && (!prefix.matchesPlannedPrefix() || p.End.Cursor < through.Cursor) {
		err = failure.Refuse(failure.KindUnproved, "history_rewritten",
			"the history up to cursor %s has changed since the plan was made", through.Cursor)
	}
	p.Fields = head.FieldManifest(p.Head)
	if earlier != nil {
		p.Lineage = joinHistorySummaries(earlier.Lineage, p.Lineage)
		if len(p.Head) == 0 {
			p.Fields, p.Head = earlier.Fields, earlier.Head
		}
	}
	return p, err
}

// VerifyCandidate is Verify for a candidate in staging. It reports damage as candidate_diverged.
func (g *Goal) VerifyCandidate(ctx context.Context, staged driver.Ref, earlier *Verification) (Verification, error) {
	p, err := g.Verify(ctx, staged, earlier, authority.Bookmark{})
	return p, explainDamagedCandidate(staged.Kind, err)
}

// explainDamagedCandidate turns a verification error of the candidate into a refusal that tells the
// operator to begin again. An error is the candidate's if it names the candidate's kind of store.
// Other errors are returned unchanged.
func explainDamagedCandidate(candidate authority.Kind, err error) error {
	refused, is := errors.AsType[*authority.Error](err)
	if !is || refused.Kind != candidate || refused.Class != authority.ClassFailed || failure.AsRefusal(err).Kind != failure.KindRefused {
		return err
	}
	if candidate == authority.KindPostgreSQL && isAnotherDatabase(err) {
		return err
	}
	return &failure.Refusal{Kind: failure.KindConflict, Reason: "candidate_diverged", Err: err,
		Sentence: "the copy was damaged or changed since it was made; abort and begin again"}
}

// isAnotherDatabase reports whether an error means that the server answered from the wrong database:
// one with another identity than the manifest records, or one in which loopx-migrate is not
// installed.
func isAnotherDatabase(err error) bool {
	_, reason := authority.ReasonOf(err)
	return reason == "store_identity_mismatch" || reason == "loopx_migrate_not_installed"
}

// joinHistorySummaries combines the lineage of a verified prefix with that of the rest of the
// history. An audit of Markdown files that starts at a bookmark counts only the commits after it.
func joinHistorySummaries(before, tail authority.Lineage) authority.Lineage {
	if tail.Transactions == uint64(tail.End.Cursor) {
		return tail // the store counted the whole history
	}
	tail.Transactions += before.Transactions
	tail.Events += before.Events
	tail.Receipts += before.Receipts
	return tail
}

// prefixCheck checks during an audit that the history is unchanged up to the commit that a plan
// recorded.
type prefixCheck struct {
	through   authority.Bookmark
	revision  authority.Revision
	rows      *authority.LogicalHash // digest of the commits up to through
	fromStart bool                   // the audit began at the first commit, not at a bookmark
}

func (p *prefixCheck) hashCommit(row authority.Row) {
	p.fromStart = p.fromStart || row.Cursor == 1
	if p.fromStart && row.Cursor <= p.through.Cursor {
		p.rows.Add(row)
	}
	if row.Cursor == p.through.Cursor {
		p.revision = row.Revision
	}
}

// matchesPlannedPrefix returns false if the history was read from the start and differs from the
// recorded prefix.
func (p *prefixCheck) matchesPlannedPrefix() bool {
	if !p.fromStart || p.through.Cursor == 0 {
		return true
	}
	pinned, err := authority.ResumeLogicalHash(p.through.Logical)
	hasNoDigest := len(p.through.Logical) == 0 // earlier releases recorded no digest
	return p.revision == p.through.Revision && (hasNoDigest || err == nil && pinned.Digest() == p.rows.Digest())
}

// DigestThrough verifies a store, and returns the digest of its commits up to cursor and the lineage of
// its whole history. The digest is zero if the history ends before cursor.
func (g *Goal) DigestThrough(ctx context.Context, ref driver.Ref,
	cursor authority.Cursor) (d authority.Digest, l authority.Lineage, err error) {
	if known, ok := g.cachedHistorySummary(ctx, ref, cursor); ok {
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

// VerifyContains verifies that a store has the identity and the history of its entry in the manifest (pinned).
// Later commits are allowed. The name means "contains", and is unrelated to package hold.
func (g *Goal) VerifyContains(ctx context.Context, ref driver.Ref, pinned manifest.Binding) error {
	through, lineage, err := g.DigestThrough(ctx, ref, pinned.Cursor)
	if err == nil && through == pinned.LogicalDigest && lineage.Identity == pinned.Identity {
		return nil
	}
	if diagnosis.IsUnread(err) || err != nil && ctx.Err() != nil {
		return err
	}
	refusal := failure.Refuse(failure.KindUnproved, "store_not_as_bound",
		"the %s store does not match the manifest up to cursor %s; it was not made the authority", ref.Kind, pinned.Cursor)
	refusal.Err = err
	return refusal
}

// CheckLastCommit returns a refusal unless the store still ends at the commit that its entry in the
// manifest (pinned) records. Another last commit means that a writer bypassed the fence, or that the
// store was restored.
func (g *Goal) CheckLastCommit(ctx context.Context, ref driver.Ref, pinned manifest.Binding) error {
	if g.endsAtPinnedCommit(ctx, ref, pinned) {
		return nil
	}
	lineage, err := g.Reread(ctx, ref, &pinned.End, nil)
	if err != nil {
		return err
	}
	return CheckSameHistory(pinned, lineage)
}

// endsAtPinnedCommit checks the store's identity and last commit with one cheap query. If it
// returns false, the caller audits the store to find the cause.
func (g *Goal) endsAtPinnedCommit(ctx context.Context, ref driver.Ref, pinned manifest.Binding) bool {
	now, err := g.Stores.Glance(ctx, ref)
	return err == nil && now.Identity == pinned.Identity && now.End == authority.Applied{Cursor: pinned.Cursor, Revision: pinned.Revision}
}

// CheckSameHistory returns a refusal unless a verified store has the identity, last commit and digest of its
// entry in the manifest.
func CheckSameHistory(pinned manifest.Binding, found authority.Lineage) error {
	if pinned.Identity == found.Identity && pinned.Cursor == found.End.Cursor && pinned.Revision == found.End.Revision && pinned.LogicalDigest == found.Logical {
		return nil
	}
	return failure.Refuse(failure.KindUnproved, "source_moved_while_frozen",
		"the %s store was pinned at cursor %s and now ends at %s: a writer bypassed the fence",
		pinned.Kind, pinned.Cursor, found.End.Cursor)
}

// DigestFile returns the SHA-256 digest and the size of a file of any length.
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

// VerifyRebuiltSource verifies the whole source that a rollback has rebuilt. The rebuilt store must have the
// original source's identity, and the original revision at the original's last cursor. Its commits up
// to the given cursor must also have the given digest, which is that of the target's history.
func (g *Goal) VerifyRebuiltSource(ctx context.Context, ref driver.Ref, source manifest.Binding,
	cursor authority.Cursor, logical authority.Digest) (p Verification, err error) {
	g.ReportProgress(progress.Report{Act: "verify", Arm: string(ref.Kind)})
	if known, ok := g.cachedVerification(ctx, ref, cursor, source); ok && known.Identity == source.Identity && known.Logical == logical {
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
		err = failure.Refuse(failure.KindUnproved, "read_back_differs", "the restored source differs from the target's history")
	}
	return p, err
}
