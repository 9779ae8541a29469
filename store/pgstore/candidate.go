package pgstore

import (
	"context"
	"fmt"
	"io/fs"

	"github.com/loopx-project/loopx-migrate/authority"
)

// CandidateOptions says where a candidate stands and how it is loaded.
type CandidateOptions struct {
	Server
	Tenant string
	GoalID string
	// Identity, when not empty, is the only identity of the database accepted.
	Identity authority.Identity
	// CandidateID names the candidate; it has the shape of a fence id.
	CandidateID string
	// Lead is who builds the candidate.
	Lead authority.Lead
	// BatchRows is how many rows share a transaction; zero is 256. A batch also ends at
	// 8 MiB of text.
	BatchRows int
}

const (
	defaultBatchRows = 256
	batchBytes       = 8 << 20
	verbLoad         = "bulk_load"
)

// Candidate is a Goal under construction, in its place under fence state candidate: LoopX
// can read it and cannot write it, and nobody takes it for an authority before it is
// released. It is used by one goroutine at a time. After an error of Append, Flush or Seal
// only Close is of use; what was durable stays so, and OpenCandidate goes on from there.
type Candidate struct {
	options      CandidateOptions
	runner       *txRunner
	durable      rowSummary // the last row that is durable
	lastAppended int64      // the last row that was appended
	loader       *loader
	closed       bool

	format authority.Format    // of the database
	state  authority.Canonical // after the last row that was appended, where a row says what changed in it
}

// rowSummary is a row as far as its successor needs it.
type rowSummary struct {
	cursor      int64
	stateDigest authority.Digest // of the projection
}

// CreateCandidate takes the Goal's place for a candidate. It must be empty: no row, or a
// head row without a head. A place whose Goal was set aside under its fence counts as
// empty, whatever fence that was. The same candidate, still empty, is left as it is.
// Refused: ReasonForeignStore where transactions stand, ReasonFenceHeld under another
// fence or candidate, ReasonNotInstalled without this tool's objects.
func CreateCandidate(ctx context.Context, o CandidateOptions) (*Candidate, error) {
	c, err := newCandidate(o)
	if err == nil {
		err = c.claim(ctx)
	}
	if err != nil {
		return nil, c.closeWithError(err, defaultWriteError)
	}
	return c, nil
}

// OpenCandidate takes a candidate up again, at the row Head tells. ClassMissing when there
// is none yet. The rest of it is for an audit.
func OpenCandidate(ctx context.Context, o CandidateOptions) (*Candidate, error) {
	c, err := newCandidate(o)
	if err == nil {
		err = c.runner.withReadTx(ctx, snapshotTx, func(in *session) error { return c.resume(ctx, in) })
	}
	if err != nil {
		return nil, c.closeWithError(err, defaultReadError)
	}
	return c, nil
}

func newCandidate(o CandidateOptions) (*Candidate, error) {
	o.Server.setDefaults()
	if o.BatchRows <= 0 {
		o.BatchRows = defaultBatchRows
	}
	c := &Candidate{options: o}
	if err := checkNames(o.Tenant, o.GoalID, o.Identity); err != nil {
		return c, err
	}
	if err := authority.CheckFenceID(o.CandidateID); err != nil {
		return c, err
	}
	var err error
	if c.runner, err = newTxRunner(o.Server); err != nil {
		return c, err
	}
	c.runner.tenant, c.runner.goal, c.runner.expectedIdentity, c.runner.lead = o.Tenant, o.GoalID, o.Identity, o.Lead
	return c, nil
}

// closeWithError closes a candidate that could not be opened and says why.
func (c *Candidate) closeWithError(err error, otherwise authority.Error) error {
	if c.runner != nil {
		c.runner.close()
	}
	return c.wrapError(err, otherwise)
}

func (c *Candidate) wrapError(err error, otherwise authority.Error) error {
	err = translateAmbiguousCommit(err, "PostgreSQL COMMIT outcome is unknown; open the candidate again to see what is there")
	return wrapStoreError(verbLoad, c.options.GoalID, err, otherwise)
}

func (c *Candidate) txOptions() txOptions {
	how := writeTx
	how.passID = c.options.CandidateID
	return how
}

func (c *Candidate) claim(ctx context.Context) error {
	return c.runner.withWriteTx(ctx, c.txOptions(), "claim candidate", func(_ context.Context, in *session) error {
		c.format = in.format
		in.requireTriggers()
		h := in.queueHeadRow("NULL::text", " FOR UPDATE")
		in.queueCheck(func() error {
			if h.cursor == 0 {
				return nil
			}
			return refuse(authority.ClassFailed, authority.ReasonForeignStore,
				"there is already an authority of this Goal").Field("authority_heads").At(uint64(h.cursor))
		})
		now, want := in.queueOwnerCheck(), Standing{FenceCandidate, c.options.CandidateID}
		var vacant bool
		in.queueScan([]any{&vacant}, vacantQuery, in.tenant, in.goal)
		in.queueCheck(func() error {
			if *now == want || now.State == FenceOpen || vacant {
				return nil
			}
			return fenceHeldError(*now)
		})
		in.queueFenceUpdate(want, ifDifferent)
		in.queue(insertEmptyHeadSQL, in.tenant, in.goal)
		return nil
	})
}

// vacantQuery asks whether a Goal was set aside under the fence that stands: nothing is behind it.
const vacantQuery = `SELECT NOT EXISTS (SELECT 1 FROM loopx_control_plane.authority_heads AS h WHERE h.tenant_id = $1 AND h.goal_id = $2)
	AND EXISTS (SELECT 1 FROM loopx_control_plane.loopx_migrate_quarantine AS q
		JOIN loopx_control_plane.loopx_migrate_fences AS f USING (tenant_id, goal_id, fence_id)
		WHERE q.tenant_id = $1 AND q.goal_id = $2 AND f.state = 'fenced' AND q.restored_at IS NULL)`

// resume finds where the candidate stands.
func (c *Candidate) resume(ctx context.Context, in *session) error {
	h := in.queueHead()
	now, err := in.readFenceRow(ctx)
	switch {
	case err != nil:
		return err
	case now.State == FenceOpen && h.cursor == 0:
		return authority.Missing()
	case now.State == FenceOpen:
		return refuse(authority.ClassFailed, authority.ReasonForeignStore,
			"there is already an authority of this Goal").Field("authority_heads").At(uint64(h.cursor))
	case now != Standing{FenceCandidate, c.options.CandidateID}:
		return fenceHeldError(now)
	}
	c.lastAppended, c.format, c.state = h.cursor, in.format, h.projection
	if h.cursor != 0 {
		c.durable = rowSummary{cursor: h.cursor, stateDigest: authority.DigestOf(h.projection)}
	}
	return nil
}

// Head returns the newest durable row and the digest of its state, zero values when
// there is none. Rows appended since the last Flush may be durable already.
func (c *Candidate) Head(context.Context) (authority.Cursor, authority.Digest, error) {
	return authority.Cursor(c.durable.cursor), c.durable.stateDigest, nil
}

// Append takes the next row. Its bytes must be canonical, as authority.Row promises, and
// are copied; a StateDigest that is set is believed. A row out of turn is
// ReasonInvalidCommit; one that PostgreSQL cannot hold is refused with the first finding
// of CheckRow; an operation id that was there before is ClassConflict, maybe only at a
// later call.
func (c *Candidate) Append(ctx context.Context, row authority.Row) error {
	return c.wrapError(c.append(ctx, row), defaultWriteError)
}

func (c *Candidate) append(ctx context.Context, row authority.Row) error {
	if c.closed {
		return fs.ErrClosed
	}
	if uint64(row.Cursor) != uint64(c.lastAppended)+1 {
		return authority.InvalidCommit("cursor", row.OperationID, "rows must be loaded in cursor order").
			At(uint64(row.Cursor))
	}
	if found := CheckRow(c.options.Tenant, c.options.GoalID, row); len(found) > 0 {
		reason := authority.ReasonInvalidCommit
		if found[0].Code == FindingSize {
			reason = authority.ReasonCapacity
		}
		return refuse(authority.ClassFailed, reason, fmt.Sprintf("PostgreSQL cannot hold the row: %s", found[0].Code)).
			Field(found[0].Field).At(uint64(row.Cursor)).Operation(row.OperationID)
	}
	if c.loader == nil {
		c.loader = startLoader(ctx, c)
	}
	if err := c.loader.addRow(ctx, row); err != nil {
		return err
	}
	c.lastAppended++
	return nil
}

// Flush makes every appended row durable. A COMMIT without an answer is ClassAmbiguous:
// only OpenCandidate can tell what it left.
func (c *Candidate) Flush(ctx context.Context) error {
	return c.wrapError(c.flush(ctx), defaultWriteError)
}

func (c *Candidate) flush(ctx context.Context) error {
	if c.closed {
		return fs.ErrClosed
	}
	if c.loader == nil {
		return nil
	}
	durable, err := c.loader.flush(ctx)
	if err == nil {
		c.durable = durable
	}
	return err
}

// Seal flushes. The candidate stays one, in its place, until Store.ReleaseCandidate.
func (c *Candidate) Seal(ctx context.Context) error { return c.Flush(ctx) }

// Close gives up what was not flushed.
func (c *Candidate) Close() error {
	if c.closed {
		return nil
	}
	c.closed = true
	if c.loader != nil {
		c.loader.stop()
	}
	c.runner.close()
	return nil
}

// translateDuplicateOperation tells the unique index's refusal from other errors.
func translateDuplicateOperation(err error) error {
	if sqlStateOf(err) != codeUniqueViolation {
		return err
	}
	return refuse(authority.ClassConflict, authority.ReasonOperationExists, "an operation id appears twice in the history").
		Field("authority_commits.operation_id").Because(err)
}
