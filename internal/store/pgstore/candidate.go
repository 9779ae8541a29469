package pgstore

import (
	"context"
	"fmt"
	"io/fs"

	"github.com/loopx-project/loopx-migrate/authority"
)

// CandidateOptions says where a candidate is stored and how it is loaded.
type CandidateOptions struct {
	Server
	Tenant string
	GoalID string
	// Identity, if not empty, is the identity that the database must have.
	Identity authority.Identity
	// CandidateID names the candidate. It has the same syntax as a fence id.
	CandidateID string
	// Lead identifies the runtime root that builds the candidate.
	Lead authority.Lead
	// BatchRows is how many rows share a transaction; zero is 256. A batch also ends at
	// about 8 MiB of text.
	BatchRows int
}

const (
	defaultBatchRows = 256
	batchBytes       = 8 << 20
	verbLoad         = "bulk_load"
)

// Candidate is a Goal that is being imported into LoopX's own tables, with the fence state
// FenceCandidate. LoopX can read it but cannot write it, and it is not an authority until it is released.
//
// A Candidate must be used by one goroutine at a time. After an error from Append, Flush or Seal, only
// Close may be called. Durable rows are kept, and OpenCandidate continues after them.
type Candidate struct {
	options      CandidateOptions
	runner       *txRunner
	durable      rowSummary // the last durable row
	lastAppended int64      // cursor of the last appended row
	loader       *loader
	closed       bool

	format authority.Format    // of the database
	state  authority.Canonical // the state after the last appended row, for the deltas of format v1
}

// rowSummary identifies a row by its cursor and the digest of its state.
type rowSummary struct {
	cursor      int64
	stateDigest authority.Digest
}

// CreateCandidate starts a candidate for the Goal. The Goal must be empty: it has no head row, or one
// without commits. A Goal that was quarantined under its current fence counts as empty, whichever fence
// that is. If the same candidate exists and is still empty, it is left unchanged.
//
// It fails with ReasonForeignStore if the Goal has commits, ReasonFenceHeld under another fence or
// candidate, and ReasonNotInstalled if this tool's objects are missing.
func CreateCandidate(ctx context.Context, o CandidateOptions) (*Candidate, error) {
	c, err := newCandidate(o)
	if err == nil {
		err = c.claimEmptyGoal(ctx)
	}
	if err != nil {
		return nil, c.closeWithError(err, defaultWriteError)
	}
	return c, nil
}

// OpenCandidate reopens a candidate to continue after the row that Head returns. It fails with
// ClassMissing if there is no candidate yet. It does not verify the existing rows; use an audit for that.
func OpenCandidate(ctx context.Context, o CandidateOptions) (*Candidate, error) {
	c, err := newCandidate(o)
	if err == nil {
		err = c.runner.withRolledBackTx(ctx, snapshotTx, func(in *session) error { return c.resume(ctx, in) })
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

// closeWithError closes a candidate that could not be opened, and returns the wrapped error.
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

func (c *Candidate) claimEmptyGoal(ctx context.Context) error {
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

// vacantQuery asks whether the Goal was quarantined under its current fence, so that the fence protects no rows.
const vacantQuery = `SELECT NOT EXISTS (SELECT 1 FROM loopx_control_plane.authority_heads AS h WHERE h.tenant_id = $1 AND h.goal_id = $2)
	AND EXISTS (SELECT 1 FROM loopx_control_plane.loopx_migrate_quarantine AS q
		JOIN loopx_control_plane.loopx_migrate_fences AS f USING (tenant_id, goal_id, fence_id)
		WHERE q.tenant_id = $1 AND q.goal_id = $2 AND f.state = 'fenced' AND q.restored_at IS NULL)`

// resume checks that the Goal is this candidate, and reads its last row.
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

// Head returns the cursor and state digest of the newest durable row, or zero values if there is none.
// Rows appended since the last Flush may already be durable too.
func (c *Candidate) Head(context.Context) (authority.Cursor, authority.Digest, error) {
	return authority.Cursor(c.durable.cursor), c.durable.stateDigest, nil
}

// Append adds the next row. Its bytes are copied and must be canonical, as authority.Row requires. A
// StateDigest that is set is not checked. A row out of order is ReasonInvalidCommit. A row that
// PostgreSQL cannot store is refused with the first finding of CheckRow. A duplicate operation id is
// ClassConflict, possibly only in a later call.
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

// Flush makes every appended row durable. A COMMIT that the server does not answer is ClassAmbiguous;
// only OpenCandidate can then tell which rows were written.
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

// Seal is the same as Flush. The Goal remains a candidate until Store.ReleaseCandidate.
func (c *Candidate) Seal(ctx context.Context) error { return c.Flush(ctx) }

// Close closes the candidate and abandons the rows that were not flushed.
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

// translateDuplicateOperation turns a unique violation into ReasonOperationExists, and returns other
// errors unchanged.
func translateDuplicateOperation(err error) error {
	if sqlStateOf(err) != codeUniqueViolation {
		return err
	}
	return refuse(authority.ClassConflict, authority.ReasonOperationExists, "an operation id appears twice in the history").
		Field("authority_commits.operation_id").Because(err)
}
