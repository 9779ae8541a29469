package filestore

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
)

// resumePoint is a decoded bookmark. Its exported fields are stored as JSON in Bookmark.Position.
type resumePoint struct {
	Format     authority.Format `json:"format"`
	Row        int64            `json:"row"`        // byte offset of the row
	Checkpoint int64            `json:"checkpoint"` // format v1: byte offset of the row's checkpoint
	Events     uint64           `json:"events"`     // total up to and including the row
	Receipts   uint64           `json:"receipts"`

	cursor   authority.Cursor
	revision authority.Revision
	digest   authority.Digest
	logical  authority.LogicalState
}

// parseBookmark decodes a bookmark. It returns nil if the audit starts at the beginning.
func parseBookmark(from *authority.Bookmark) (*resumePoint, error) {
	if from == nil || from.Cursor == 0 {
		return nil, nil
	}
	p := &resumePoint{cursor: from.Cursor, revision: from.Revision, digest: from.StateDigest, logical: from.Logical}
	if err := json.Unmarshal([]byte(from.Position), p); err != nil {
		return nil, rewrittenError(from.Cursor).Because(err)
	}
	return p, nil
}

// Audit verifies the whole journal, or resumes from a bookmark. A resumed audit reads the bookmarked row (in
// format v1, starting at its checkpoint), all later rows and the header. It assumes that earlier rows are
// unchanged, and does not detect that a later row repeats one of their operation ids. A non-canonical journal is
// always scanned from its beginning to find its layout.
//
// Each finding names the first row that has the irregularity, and counts the rows that have it.
func (s *Store) Audit(ctx context.Context, from *authority.Bookmark, visit func(authority.Row) error) (authority.Lineage, error) {
	if from == nil || from.Cursor == 0 {
		if lineage, done, err := s.replayCachedAudit(ctx, visit); done {
			return lineage, s.wrapError("audit", err)
		}
		v, err := s.auditedView(ctx, visit)
		if err != nil {
			return authority.Lineage{}, s.wrapError("audit", err)
		}
		if v.document != nil {
			v.document.close()
		}
		return v.lineage, nil
	}
	d, lineage, err := s.audit(ctx, from, newAuditWalk(visit))
	if err != nil {
		return authority.Lineage{}, s.wrapError("audit", err)
	}
	d.close()
	return lineage, nil
}

func newAuditWalk(visit func(authority.Row) error) *walk {
	w := &walk{audited: true}
	if visit != nil {
		w.visit = func(r *row) error { return visit(r.authorityRow()) }
	}
	return w
}

// auditedView audits the journal from its first row. It uses a cached audit instead if there is one and visit is
// nil.
func (s *Store) auditedView(ctx context.Context, visit func(authority.Row) error) (*view, error) {
	if visit == nil && ctx.Err() == nil {
		if v, ok := s.cachedAuditedView(ctx); ok {
			return v, nil
		}
	}
	w := newAuditWalk(visit)
	v := &view{Named: s.Named, store: s}
	var err error
	if v.document, v.lineage, err = s.audit(ctx, nil, w); err != nil {
		return nil, err
	}
	if v.document == nil {
		return v, nil
	}
	v.rowIndex, v.states = w.rowIndex, w.states
	lineage := v.lineage
	lineage.Findings = slices.Clone(lineage.Findings)
	s.proofs.cacheIfUseful(ctx, v, &lineage)
	return v, nil
}

// audit returns the verified document, still open, or nil if the journal does not exist.
func (s *Store) audit(ctx context.Context, from *authority.Bookmark, w *walk) (*document, authority.Lineage, error) {
	var err error
	if w.resume, err = parseBookmark(from); err != nil {
		return nil, authority.Lineage{}, err
	}
	d, err := s.openVerified(ctx, w)
	switch {
	case isMissing(err) && w.resume != nil:
		return nil, authority.Lineage{}, rewrittenError(w.resume.cursor)
	case isMissing(err):
		lineage, err := s.emptyLineage()
		return nil, lineage, err
	case err != nil:
		return nil, authority.Lineage{}, err
	}
	lineage, err := w.buildLineage(d)
	return d, lineage, err
}

// emptyLineage returns the audit result for a journal that does not exist.
func (s *Store) emptyLineage() (authority.Lineage, error) {
	identity, err := readIdentity(s.identityPath)
	if err != nil && !isMissing(err) {
		return authority.Lineage{}, err
	}
	logical := authority.NewLogicalHash()
	return authority.Lineage{
		Identity: identity, Logical: logical.Digest(),
		End: authority.Bookmark{Logical: logical.State()},
	}, nil
}

func (w *walk) buildLineage(d *document) (authority.Lineage, error) {
	note, err := json.Marshal(resumePoint{
		Format: d.header.format, Row: w.last.span.start, Checkpoint: w.checkpointAt, Events: w.events, Receipts: w.receipts,
	})
	if err != nil {
		return authority.Lineage{}, err
	}
	return authority.Lineage{
		Format: d.header.format, Identity: d.identity, Transactions: uint64(w.rows),
		Events: w.events, Receipts: w.receipts, Bytes: d.size, Logical: w.logical.Digest(),
		End: authority.Bookmark{
			Cursor: w.rows, Revision: authority.Revision(w.last.storedRevision), StateDigest: w.last.digest,
			Logical: w.logical.State(), Position: string(note),
		},
		Findings: w.findings.list(),
	}, nil
}
