package pgstore

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/digestcache"
)

// Audit verifies the history on one snapshot. It checks that the cursors have no gap, that every row and
// column matches its seal (checksum), that every seal follows from the previous one, that the head
// matches the last row, and that no seal or row lies outside the history. Damage that only the seals
// reveal is ReasonDefect, a row without a seal is ReasonUnsealed, and nesting deeper than LoopX can read
// back is ReasonDepth.
//
// This shows that no committed row was edited, except by someone who can also rewrite the seals. A
// superuser can, and only a value kept outside the database exposes that: the Bookmark carries the last
// seal in Position, and an audit from it requires that its row, state and seal are unchanged
// (ReasonRewritten otherwise).
//
// In an audit from a bookmark, Bytes and Findings cover only the rows that were read.
func (s *Store) Audit(ctx context.Context, from *authority.Bookmark, visit func(authority.Row) error) (authority.Lineage, error) {
	a, err := newAudit(from, visit)
	how := streamingTx
	if a.from != nil {
		// No statement then covers the whole history, and a follower must notice a connection that has gone silent.
		// The usual limit applies to each row, so a long read still finishes.
		how.silenceLimit = 0
	}
	if err == nil {
		err = s.runner.withPagedTx(ctx, how, func(in *session) error { return a.run(ctx, in) })
	}
	return a.Lineage, s.wrapError("audit", err, defaultReadError)
}

// Codes of findings that do not affect what the store returns.
const (
	// FindingAdopted: rows were sealed after their commit, with the content that they had by then.
	FindingAdopted = "adopted_seals"
	// FindingBypass: the connection's role bypasses row-level security.
	FindingBypass = "row_security_bypassed"
)

// audit holds the progress of one audit.
type audit struct {
	authority.Trail
	from          *authority.Bookmark // the starting bookmark; nil once its row is verified
	startCursor   authority.Cursor    // the bookmark's cursor; zero in a full audit
	seal          []byte              // the last verified seal
	lastWasV1     bool                // the last row had format v1
	headMovedAt   []byte              // updated_at of the head when it moved to the last row
	states        stateReader
	adoptedRows   uint64
	lastOperation string
	head          *headRow
	// restrictingPolicy names a third-party policy that can hide rows, which then appear to be missing.
	restrictingPolicy string
}

func newAudit(from *authority.Bookmark, visit func(authority.Row) error) (*audit, error) {
	if from != nil && from.Cursor == 0 {
		from = nil
	}
	trail, err := authority.NewTrail(from, visit)
	if from != nil {
		_, counts, _ := strings.Cut(from.Position, " ")
		_, _ = fmt.Sscanf(counts, countsFormat, &trail.Lineage.Events, &trail.Lineage.Receipts) // an earlier release stored no counts
	}
	return &audit{Trail: trail, from: from, startCursor: trail.Last.Cursor}, err
}

// countsFormat is the part of a bookmark's Position after the seal: the totals up to the bookmark's row.
const countsFormat = "%d events, %d receipts"

func (l *auditRow) defectError(field, detail string) *refusal {
	return defectError(field, detail).At(uint64(l.cursor)).Operation(l.operation)
}

func defectError(field, detail string) *refusal {
	return refuse(authority.ClassFailed, authority.ReasonDefect, detail).Field(field)
}

func unsealedError(l *auditRow) *refusal {
	return refuse(authority.ClassFailed, ReasonUnsealed, "the row has no seal, so nothing proves that it is what was committed").
		Field("loopx_migrate_seals").At(uint64(l.cursor)).Operation(l.operation)
}

// run audits the session's snapshot from the bookmark to the head.
func (a *audit) run(ctx context.Context, s *session) error {
	a.Lineage.Findings, a.restrictingPolicy = nil, "" // withPagedTx may have begun before
	a.Lineage.Format, a.head = s.format, s.queueHead()
	s.queueCheck(func() error {
		a.Lineage.Identity = s.identity
		return a.checkBookmarkCursor(s, *a.head)
	})
	var bypass bool
	s.queueScan([]any{&bypass}, "SELECT rolsuper OR rolbypassrls FROM pg_catalog.pg_roles WHERE rolname = current_user")
	verify := a.verifySealedHistory
	if !s.installed {
		verify = a.requireEmptyWithoutSeals
	}
	if err := verify(ctx, s); err != nil {
		if _, ours := errors.AsType[*refusal](err); ours && a.restrictingPolicy != "" && !bypass {
			return refuse(authority.ClassFailed, authority.ReasonReadUnavailable, "the "+a.restrictingPolicy+" may hide rows from this role; "+
				"drop it, or connect as a role with BYPASSRLS")
		}
		return err
	}
	a.finish(bypass)
	return nil
}

// verifySealedHistory verifies the rows against their seals, then the head, and that no orphaned seals or rows exist.
func (a *audit) verifySealedHistory(ctx context.Context, s *session) error {
	around := s.queueOrphanReport(a.startCursor)
	s.queueForeignObjectsQuery(func(name string, _ bool) {
		a.addFinding("extra_object", "pg_catalog", name)
		if strings.HasPrefix(name, restrictivePolicy) {
			a.restrictingPolicy = name
		}
	})
	if err := a.streamAndVerifyRows(ctx, s); err != nil {
		return err
	}
	if a.from != nil {
		return authority.Rewritten("the commit that was verified last is gone").At(uint64(a.from.Cursor)).
			Field("authority_commits.cursor")
	}
	return cmp.Or(around.checkNoOrphanSeal(*a.head), a.verifyHead(*a.head, around.headMovedAt), around.checkNoOrphanRows())
}

// checkBookmarkCursor starts the chain of seals, and refuses a bookmark that lies beyond the head.
func (a *audit) checkBookmarkCursor(s *session, h headRow) error {
	a.seal = initialSeal(s.tenant, s.goal)
	if a.from == nil {
		return nil
	}
	if a.from.Cursor > authority.Cursor(h.cursor) {
		return authority.Rewritten(fmt.Sprintf(
			"the database was restored or rewound: its head is at cursor %d, it had been seen at cursor %s",
			h.cursor, a.from.Cursor)).At(uint64(a.from.Cursor)).Field("authority_heads.cursor")
	}
	return nil
}

// requireEmptyWithoutSeals audits a database that has no table of seals. Nothing can be verified there,
// so only an empty Goal passes.
func (a *audit) requireEmptyWithoutSeals(ctx context.Context, s *session) error {
	if err := s.flush(ctx); err != nil || a.head.cursor == 0 {
		return err
	}
	return refuse(authority.ClassFailed, ReasonUnsealed, "the database has no seals; run pg install").Field("loopx_migrate_seals")
}

// streamAndVerifyRows reads and verifies the rows. A separate goroutine reads the next page from the connection
// and hashes the server's text. The caller's goroutine converts the rows to canonical form and passes them to
// the visitor.
func (a *audit) streamAndVerifyRows(ctx context.Context, s *session) error {
	reading, stop := context.WithCancel(ctx)
	defer stop()
	query := pagedQuery{selectFrom: auditRowQuery, after: a.firstCursor() - 1, limit: unlimited, rowsPerPage: pageRows}
	pages, readErr := make(chan []auditRow), make(chan error, 1)
	go func() {
		defer close(pages)
		readErr <- s.readAuditRows(reading, query, func(page []auditRow) error {
			select {
			case pages <- page:
				return nil
			case <-reading.Done():
				return reading.Err()
			}
		})
	}()
	err := a.verifyPages(ctx, pages)
	stop() // after an error, the remaining rows are not needed
	return cmp.Or(err, <-readErr, ctx.Err())
}

// firstCursor returns where reading starts: at the bookmark's row or, in format v1, at the last
// checkpoint up to that row.
func (a *audit) firstCursor() int64 {
	from := int64(a.Last.Cursor)
	if a.Lineage.Format == FormatV1 && from > 0 {
		from -= (from - 1) % checkpointInterval
	}
	return from
}

func (a *audit) verifyPages(ctx context.Context, pages <-chan []auditRow) error {
	for page := range pages {
		for i := range page {
			if err := ctx.Err(); err != nil {
				return err
			}
			if err := a.verifyRow(&page[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

// readAuditRows passes each decoded page of an auditRowQuery to visit.
func (s *session) readAuditRows(ctx context.Context, query pagedQuery, visit func([]auditRow) error) error {
	return s.readPages(ctx, query, func(page []rawRow) error {
		rows := make([]auditRow, len(page))
		for i, values := range page {
			if err := rows[i].scan(s.identity, values); err != nil {
				return err
			}
		}
		return visit(rows)
	})
}

// verifyRow verifies one row and passes it to the visitor. The bookmark's own row is only compared with the bookmark.
func (a *audit) verifyRow(l *auditRow) error {
	if a.from != nil && l.cursor < int64(a.from.Cursor) {
		_, err := a.states.stateAfter(a.Lineage.Identity, &l.commitRow) // verified earlier; replayed to rebuild the bookmark's state
		return withRowPosition(err, l.cursor, l.operation)
	}
	if a.from != nil {
		return a.verifyBookmarkRow(l)
	}
	if uint64(l.cursor) != uint64(a.Last.Cursor)+1 {
		return missingRowError(uint64(a.Last.Cursor) + 1)
	}
	if err := l.verifySeal(a.seal); err != nil {
		return err
	}
	if a.lastWasV1 && l.projection != nil {
		return l.defectError("authority_commits.projection", "the row has the form of an earlier release of LoopX, and rows before it have not")
	}
	row, err := l.canonicalRow(a.Lineage.Identity, &a.states)
	if err != nil {
		return err
	}
	if err := a.Show(row); err != nil {
		return err
	}
	a.recordVerifiedRow(l)
	if l.seal.maker == makerAdopted {
		a.adoptedRows++
	}
	return nil
}

func missingRowError(cursor uint64) *refusal {
	return defectError("authority_commits.cursor", "the row is missing").At(cursor)
}

func (a *audit) recordVerifiedRow(l *auditRow) {
	a.seal = append(a.seal[:0], l.seal.seal...)
	a.lastOperation = l.operation
	a.lastWasV1 = l.projection == nil
	a.headMovedAt = append(a.headMovedAt[:0], l.seal.movedAt...)
	a.Lineage.Bytes += int64(len(l.projection) + len(l.delta) + len(l.checkpoint))
	for _, value := range append(l.events[:len(l.events):len(l.events)], l.receipts...) {
		a.Lineage.Bytes += int64(len(value))
	}
}

// canonicalRow converts the row to canonical form.
func (l *auditRow) canonicalRow(id authority.Identity, states *stateReader) (authority.Row, error) {
	t, err := l.toTransaction(id, states)
	return authority.Row{Transaction: t, StateDigest: digestcache.Of(id, t.Projection).Digest()}, err
}

const (
	makerAdopted = "adopted"
	sealPrefix   = "seal:"
)

// verifyBookmarkRow checks that the bookmark's row still has the same revision, state and seal. That seal
// covers all earlier rows.
func (a *audit) verifyBookmarkRow(l *auditRow) error {
	at := func(detail, field string) error {
		return authority.Rewritten(detail).At(uint64(l.cursor)).Operation(l.operation).Field(field)
	}
	if uint64(a.from.Cursor) != uint64(l.cursor) {
		return authority.Rewritten("the commit that was verified last is gone").At(uint64(a.from.Cursor)).
			Field("authority_commits.cursor")
	}
	if a.from.Revision != revisionOf(a.Lineage.Identity, l.revision) {
		return at("the commit that was verified last is not in this history", "authority_commits.provider_revision")
	}
	row, err := l.canonicalRow(a.Lineage.Identity, &a.states)
	if err != nil {
		return err
	}
	if row.StateDigest != a.from.StateDigest {
		return at("the remembered state is not the one that is there", "authority_commits.projection")
	}
	if !l.seal.exists {
		return unsealedError(l)
	}
	position, _, _ := strings.Cut(a.from.Position, " ")
	if anchor, found := strings.CutPrefix(position, sealPrefix); found && anchor != hex.EncodeToString(l.seal.seal) {
		return at("the remembered seal is not the one that stands there: rows or seals before it were rewritten", "loopx_migrate_seals.seal")
	}
	a.recordVerifiedRow(l)
	a.from = nil
	return nil
}

// orphanReport holds what an audit reads besides the commits. Every pointer is nil if the history is intact.
type orphanReport struct {
	headMovedAt []byte    // updated_at of the head
	orphanSeal  *int64    // the first seal after the last row, which shows that a row was deleted
	orphanRows  [2]*int64 // for each of listTables, the first cursor that belongs to no commit
}

var listTables = [2]string{"authority_events", "authority_receipts"}

// queueOrphanReport queues the queries for an orphanReport. It looks for orphaned rows only after the
// given cursor, because earlier rows were already verified.
func (s *session) queueOrphanReport(behind authority.Cursor) *orphanReport {
	found := &orphanReport{}
	s.queueScan([]any{&found.headMovedAt}, `SELECT timestamptz_send(updated_at) FROM loopx_control_plane.authority_heads AS h
		WHERE tenant_id = $1 AND goal_id = $2`, s.tenant, s.goal)
	s.queueScan([]any{&found.orphanSeal}, `SELECT min(s.cursor) FROM loopx_control_plane.loopx_migrate_seals AS s
		WHERE s.tenant_id = $1 AND s.goal_id = $2 AND s.cursor > coalesce((SELECT c.cursor FROM loopx_control_plane.authority_commits AS c
			WHERE c.tenant_id = $1 AND c.goal_id = $2 ORDER BY c.cursor DESC LIMIT 1), 0)`, s.tenant, s.goal)
	for i, table := range listTables {
		s.queueScan([]any{&found.orphanRows[i]}, `SELECT min(x.cursor) FROM loopx_control_plane.`+table+` AS x WHERE x.tenant_id = $1 AND x.goal_id = $2 AND x.cursor > $3
			AND (SELECT TRUE FROM loopx_control_plane.authority_commits AS c WHERE c.tenant_id = $1 AND c.goal_id = $2 AND c.cursor = x.cursor LIMIT 1) IS NULL`,
			s.tenant, s.goal, int64(behind))
	}
	return found
}

func (s *orphanReport) checkNoOrphanSeal(h headRow) error {
	switch {
	case s.orphanSeal == nil:
		return nil
	case *s.orphanSeal <= h.cursor:
		return missingRowError(uint64(*s.orphanSeal))
	}
	return defectError("authority_heads.cursor", "the database was restored or rewound: this cursor was sealed once").At(uint64(*s.orphanSeal))
}

// checkNoOrphanRows refuses events and receipts that belong to no commit.
func (s *orphanReport) checkNoOrphanRows() error {
	for i, cursor := range s.orphanRows {
		if cursor != nil {
			return defectError(listTables[i], "the row belongs to no commit").At(uint64(*cursor))
		}
	}
	return nil
}

// verifyHead checks that the head row matches the last commit.
func (a *audit) verifyHead(h headRow, moved []byte) error {
	last := uint64(a.Last.Cursor)
	switch {
	case uint64(h.cursor) > last:
		return missingRowError(last + 1)
	case uint64(h.cursor) < last:
		return defectError("authority_heads.cursor", "the head stands before the last row").At(last)
	case h.cursor == 0:
		return nil
	case revisionOf(a.Lineage.Identity, h.revision) != a.Last.Revision:
		return defectError("authority_heads.provider_revision", "it is not the last row's").At(last)
	}
	if digestcache.Of(a.Lineage.Identity, h.projection).Digest() != a.Last.StateDigest {
		return defectError("authority_heads.head", "it is not the last row's projection").At(last)
	}
	if !bytes.Equal(moved, a.headMovedAt) {
		return defectError("authority_heads.updated_at", "it is not what was sealed when the head moved").At(last)
	}
	return nil
}

// finish completes the audit's result with the bookmark's position and the findings.
func (a *audit) finish(bypass bool) {
	a.Finish(sealPrefix + hex.EncodeToString(a.seal) + " " + fmt.Sprintf(countsFormat, a.Lineage.Events, a.Lineage.Receipts))
	if a.adoptedRows > 0 {
		a.addFinding(FindingAdopted, "loopx_migrate_seals.made_by", fmt.Sprintf(
			"%d rows were sealed after the fact; nothing proves what they were before", a.adoptedRows))
	}
	if bypass {
		a.addFinding(FindingBypass, "pg_roles",
			"this connection's role bypasses row-level security; use one that does not")
	}
}

func (a *audit) addFinding(code, field, detail string) {
	found := authority.Finding{Code: code, Field: field, Detail: detail}
	a.Lineage.Findings = append(a.Lineage.Findings, found)
}
