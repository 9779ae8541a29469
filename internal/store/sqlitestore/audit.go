package sqlitestore

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/store/digestcache"
)

// Audit verifies the history from the empty state: it applies every delta and checks every digest, parent and
// checkpoint, canonical form, and the database's integrity and schema. A defect that LoopX's audit also reports
// gets LoopX's reason and message; any other is ReasonDefect. A version 1 database is ReasonFormatUnsupported, and
// nesting too deep for LoopX is ReasonDepth. Irregularities that do not affect reads are findings.
//
// With a bookmark, Audit verifies the bookmarked row from its checkpoint (rereading at most 63 rows) and continues
// after it. It skips the checks of the whole file, and its findings cover only the rows that it read. The counts
// still cover the whole history.
//
// If a database in mode Untouched is written meanwhile, the audit reopens it and continues after the last visited
// row.
func (s *Store) Audit(ctx context.Context, from *authority.Bookmark,
	visit func(authority.Row) error) (authority.Lineage, error) {
	a, err := newAudit(from, visit)
	if err == nil {
		err = s.auditWithRetryOnChange(ctx, a)
	}
	if err != nil {
		return authority.Lineage{}, s.wrapError("audit", err, readFailure)
	}
	return a.Lineage, nil
}

func (s *Store) auditWithRetryOnChange(ctx context.Context, a *audit) error {
	for { // at most twice
		l, err := s.openReader(ctx)
		if err != nil {
			return err
		}
		if l == nil {
			return a.finishWithoutFile()
		}
		fromStart := a.fromStart && a.Last.Cursor == 0
		err = l.inReadTransaction(ctx, func() error { return a.run(ctx, l.session) })
		if err == nil && fromStart {
			s.options.Proofs.add(ctx, l, a.Lineage)
		}
		steady := !s.detectWrite(l)
		err = errors.Join(err, l.close())
		var visitors *authority.VisitError
		if steady || errors.As(err, &visitors) {
			return err
		}
	}
}

// audit is the state of one running audit.
type audit struct {
	authority.Trail
	fromStart        bool           // no bookmark was given, so the file itself is checked too
	lastCommitDigest string         // empty if an earlier release's bookmark lacks it
	findings         map[string]int // number of findings by code
}

func newAudit(from *authority.Bookmark, visit func(authority.Row) error) (*audit, error) {
	trail, err := authority.NewTrail(from, visit)
	if err != nil {
		return nil, err
	}
	a := &audit{Trail: trail, fromStart: from == nil, findings: map[string]int{}}
	if a.Lineage.Events, a.Lineage.Receipts, a.lastCommitDigest, err = parsePosition(a.Last.Position); err != nil {
		return nil, authority.Rewritten("the bookmark does not belong to this store").Because(err)
	}
	return a, nil
}

// formatPosition encodes Bookmark.Position: the numbers of events and receipts so far, and the commit digest. The
// digest is needed because a SQLite revision is only a counter, and a different commit may lead to the same state.
func formatPosition(l authority.Lineage, mark string) string {
	return strings.TrimSpace(fmt.Sprintf("%d events, %d receipts %s", l.Events, l.Receipts, mark))
}

func parsePosition(text string) (events, receipts uint64, mark string, err error) {
	if text == "" {
		return 0, 0, "", nil
	}
	_, err = fmt.Sscanf(text, "%d events, %d receipts", &events, &receipts)
	_, mark, _ = strings.Cut(text, " receipts ")
	return events, receipts, mark, err
}

// finishWithoutFile completes the audit of a database that does not exist.
func (a *audit) finishWithoutFile() error {
	if a.Last.Cursor != 0 {
		return authority.Rewritten("the database is gone").At(uint64(a.Last.Cursor))
	}
	a.Lineage = authority.Lineage{Format: authority.FormatSQLiteV2}
	a.Finish("")
	return nil
}

// run audits the rows after a.Last up to the head.
func (a *audit) run(ctx context.Context, s *session) error {
	if err := s.checkMetadata(); err != nil {
		return markUpgradeNeeded(err)
	}
	a.Lineage.Format, a.Lineage.Identity = authority.FormatSQLiteV2, s.identity
	s.countedThrough = uint64(a.Last.Cursor)
	end, err := s.verifyHead()
	if err != nil {
		return err
	}
	if a.fromStart {
		if err := a.inspectFile(s); err != nil {
			return err
		}
	}
	start, err := a.startReplayer(ctx, s, end)
	if err != nil {
		return err
	}
	if err := a.verifyRows(ctx, s, start, end); err != nil {
		return err
	}
	return a.finish(s, end)
}

// markUpgradeNeeded changes the error for a version 1 database to ReasonFormatUnsupported, because LoopX can
// upgrade it and it is not damaged.
func markUpgradeNeeded(err error) error {
	if said, is := errors.AsType[*refusal](err); is && said.Made.Detail == versionOne {
		said.Made.Reason = authority.ReasonFormatUnsupported
	}
	return err
}

// startReplayer returns a replayer positioned at a.Last, after checking that this row is unchanged.
func (a *audit) startReplayer(ctx context.Context, s *session, end headState) (*replayer, error) {
	p := &replayer{identity: s.identity}
	at := uint64(a.Last.Cursor)
	if at == 0 {
		return p, p.reset(0, "", emptyState)
	}
	if a.Last.Revision != revisionAt(s.identity, at) || at > end.cursor {
		return nil, authority.Rewritten("a commit that was verified earlier is not in this history").At(at)
	}
	err := s.verifyRange(ctx, at, at, func(r record, state []byte) error {
		if !digestEquals(a.Last.StateDigest, r.state) {
			return authority.Rewritten("the state of a commit that was verified earlier has changed").At(at).
				Operation(r.operationID)
		}
		if a.lastCommitDigest != "" && a.lastCommitDigest != r.commit {
			return authority.Rewritten("a commit that was verified earlier was replaced by another").At(at).Operation(r.operationID)
		}
		a.lastCommitDigest = r.commit
		return p.reset(at, r.state, state)
	})
	return p, err
}

// finish checks that the last row is the head, and completes the lineage.
func (a *audit) finish(s *session, end headState) error {
	if uint64(a.Last.Cursor) != end.cursor {
		return violation(notContiguous).Field("commits.cursor").At(uint64(a.Last.Cursor) + 1)
	}
	if end.cursor != 0 && !digestEquals(a.Last.StateDigest, end.digest) {
		return violation(headDigestMismatch).Field("head.state_digest").At(end.cursor)
	}
	if end.nonCanonical {
		a.addFinding(authority.Finding{Code: authority.FindingSpelling, Field: "head.projection"})
	}
	if member := digestcache.Of(s.identity, end.projection).FindFault("read model", head.ModelFault); member != "" {
		a.addFinding(authority.Finding{Code: authority.FindingReadModel, Cursor: authority.Cursor(end.cursor),
			OperationID: end.last.operationID, Field: "head.projection.todo_read_model." + member})
	}
	var pages, size int64
	if err := s.queryRow([]any{&pages}, "PRAGMA page_count"); err != nil {
		return err
	}
	if err := s.queryRow([]any{&size}, "PRAGMA page_size"); err != nil {
		return err
	}
	a.Lineage.Bytes = pages * size
	a.Finish(formatPosition(a.Lineage, a.lastCommitDigest))
	return nil
}

// maxFindingsPerCode limits how many findings with the same code are kept.
const maxFindingsPerCode = 100

func (a *audit) addFinding(finding authority.Finding) {
	if a.findings[finding.Code]++; a.findings[finding.Code] <= maxFindingsPerCode {
		a.Lineage.Findings = append(a.Lineage.Findings, finding)
	}
}
