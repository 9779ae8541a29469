package filestore

import (
	"context"
	"errors"
	"io/fs"
	"iter"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
)

// CandidateOptions says where a candidate is built. Its folder must not contain a journal with another identity,
// because all journals in a folder share the identity file.
type CandidateOptions struct {
	Path         string
	IdentityPath string
	GoalID       string
	Identity     authority.Identity
	// Proofs is as in Options.
	Proofs *Proofs
	// IsExport keeps the journal private, also in a folder that others may write to.
	IsExport bool
}

// Candidate is a v1 journal that is being loaded. Each Flush writes the rows appended since the previous one by
// atomically replacing the file, so the journal is always valid; unflushed rows are lost if the process dies. It
// is not safe for concurrent use. After an error, only Close may be called.
type Candidate struct {
	store      *Store
	end        authority.Applied // the last durable row
	endDigest  authority.Digest  // state digest of that row
	lastDigest authority.Digest  // state digest of the last appended row
	pending    *pendingAppend
}

// pendingAppend is a Store.Append running in a goroutine. It receives one row at a time on rows, and signals on
// used when it no longer needs the row's bytes.
type pendingAppend struct {
	rows      chan authority.Transaction
	used      chan struct{}
	stop      chan struct{} // closed to abort the append
	done      chan struct{}
	revisions []authority.Revision
	err       error
}

var errCandidateClosed = errors.New("the candidate was closed")

// OpenCandidate resumes a candidate at its last durable row, or starts a new one. If the folder has another
// identity, it fails with ReasonForeignStore and changes nothing. An existing journal is verified as for a commit.
func OpenCandidate(ctx context.Context, o CandidateOptions) (*Candidate, error) {
	store, err := OpenDocument(o.Path, o.IdentityPath, Options{GoalID: o.GoalID, Proofs: o.Proofs})
	if err != nil {
		return nil, err
	}
	if !o.Identity.Valid(authority.KindFile) {
		return nil, store.wrapError("open", violation("store identity does not match file:<32 lowercase hex>").
			Field("store-identity"))
	}
	if err := AdoptIdentity(o.IdentityPath, o.Identity); err != nil {
		return nil, err
	}
	if o.IsExport {
		store.private = faultio.Private
	}
	c := &Candidate{store: store}
	head, err := store.Load(ctx)
	if errors.Is(err, authority.ErrMissing) {
		return c, nil
	}
	if err != nil {
		return nil, err
	}
	c.end = authority.Applied{Cursor: head.Cursor, Revision: head.Revision}
	c.endDigest = authority.DigestOf(head.Projection)
	c.lastDigest = c.endDigest
	return c, nil
}

// AdoptIdentity creates the identity file if it does not exist. An existing file must contain the same identity,
// because all journals in a folder share it; otherwise the error is ReasonForeignStore.
func AdoptIdentity(identityPath string, identity authority.Identity) error {
	err := ensureIdentity(identityPath, identity)
	if errors.Is(err, fs.ErrExist) { // another process was first
		err = ensureIdentity(identityPath, identity)
	}
	return (&Store{}).wrapError("identity", err)
}

func ensureIdentity(identityPath string, identity authority.Identity) error {
	found, err := readIdentity(identityPath)
	switch {
	case isMissing(err):
	case err != nil:
		return err
	case found != identity:
		return failedError(authority.ReasonForeignStore, "the folder has another store identity").
			Field("store-identity")
	default:
		return nil
	}
	if err := atomicfile.MkdirAll(filepath.Dir(identityPath), 0o700); err != nil {
		return failedError(authority.ReasonWriteUnavailable, "the store's folder could not be made").Because(err)
	}
	if err := atomicfile.Create(identityPath, 0o600, []byte(identity)); err != nil {
		return failedError(authority.ReasonWriteUnavailable, "the store's identity could not be written").Because(err)
	}
	return nil
}

// Head returns the newest durable row and the digest of its state, zero values when
// there is none.
func (c *Candidate) Head(context.Context) (authority.Cursor, authority.Digest, error) {
	return c.end.Cursor, c.endDigest, nil
}

// Append adds the next row and does not keep its bytes. It refuses a row with the wrong cursor, a repeated
// operation id, and a row that would make the journal too long for LoopX to read (ReasonCapacity). A non-zero
// StateDigest is trusted, because the caller audits the candidate afterwards.
func (c *Candidate) Append(ctx context.Context, row authority.Row) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if c.pending == nil {
		c.startAppend(context.WithoutCancel(ctx)) // accepted rows can still be flushed after ctx ends
	}
	select {
	case c.pending.rows <- row.Transaction:
	case <-c.pending.done:
		return c.finishAppend()
	}
	select {
	case <-c.pending.used:
	case <-c.pending.done:
		return c.finishAppend()
	}
	c.lastDigest = row.StateDigest
	if c.lastDigest.IsZero() {
		c.lastDigest = authority.DigestOf(row.Projection)
	}
	return nil
}

func (c *Candidate) startAppend(ctx context.Context) {
	l := &pendingAppend{rows: make(chan authority.Transaction), used: make(chan struct{}), stop: make(chan struct{}), done: make(chan struct{})}
	c.pending = l
	expected := c.end
	go func() {
		defer close(l.done)
		l.revisions, l.err = c.store.Append(ctx, expected, l.transactions())
	}()
}

func (l *pendingAppend) transactions() iter.Seq2[authority.Transaction, error] {
	return func(yield func(authority.Transaction, error) bool) {
		for {
			select {
			case <-l.stop:
				yield(authority.Transaction{}, errCandidateClosed)
				return
			case row, more := <-l.rows:
				if !more || !yield(row, nil) {
					return
				}
			}
			select {
			case l.used <- struct{}{}:
			case <-l.stop:
			}
		}
	}
}

func (c *Candidate) finishAppend() error {
	err := c.pending.err
	c.pending = nil
	return err
}

// Flush makes every appended row durable.
func (c *Candidate) Flush(context.Context) error {
	if c.pending == nil {
		return nil
	}
	close(c.pending.rows)
	<-c.pending.done
	made := c.pending.revisions
	if err := c.finishAppend(); err != nil || len(made) == 0 {
		return err
	}
	c.end = authority.Applied{Cursor: c.end.Cursor + authority.Cursor(len(made)), Revision: made[len(made)-1]}
	c.endDigest = c.lastDigest
	return nil
}

// Seal is the same as Flush, because a journal is always a single file.
func (c *Candidate) Seal(ctx context.Context) error { return c.Flush(ctx) }

// Close discards the rows that were not flushed.
func (c *Candidate) Close() error {
	if c.pending == nil {
		return nil
	}
	close(c.pending.stop)
	<-c.pending.done
	if err := c.finishAppend(); !errors.Is(err, errCandidateClosed) {
		return err
	}
	return nil
}

// Measure computes how long a journal would become. It encodes rows as an append does, but discards the output.
type Measure struct {
	appender *appender
	states   *canonical.Tracker // a pointer, so that a Measure stays comparable
	err      error
}

// NewMeasure starts from an existing journal: its format, its size in bytes, its last commit and that commit's
// projection. For a new journal, size, end and projection are zero.
func NewMeasure(goal string, identity authority.Identity, format authority.Format, size int64, end authority.Applied, projection authority.Canonical) (*Measure, error) {
	store, err := OpenDocument("", "", Options{GoalID: goal, NewFormat: format})
	if err != nil {
		return nil, err
	}
	a := store.newAppender(&commitBase{identity: identity, head: end, projection: projection, rowIndex: rowIndex{operations: map[operationKey]uint32{}}})
	a.out = &unitWriter{out: discard{}, units: size}
	a.onlyMeasures = true
	return &Measure{appender: a, states: &canonical.Tracker{}}, nil
}

type discard struct{}

// Write discards text.
func (discard) Write(text []byte) (int, error) { return len(text), nil }

// Add counts one more row. Once the journal is too long for LoopX to read, this and all later calls fail with
// ReasonCapacity.
func (m *Measure) Add(t authority.Transaction) error {
	if m.err != nil {
		return m.err
	}
	next, err := rowFromTransaction(t, m.states)
	if err == nil {
		err = m.appender.writeRow(next)
	}
	m.err = err
	if m.err == nil && m.appender.out.units+m.headerLength() > MaxUnits {
		m.err = failedError(authority.ReasonCapacity, "the journal would be longer than LoopX can read")
	}
	m.err = m.appender.store.wrapError("commit", m.err)
	return m.err
}

// Rows is the length of all rows so far, in UTF-16 units.
func (m *Measure) Rows() int64 { return m.appender.out.units }

// headerLength estimates the length of the header that follows the rows. Most of it is the head.
func (m *Measure) headerLength() int64 {
	const keys = 256
	return int64(len(m.appender.state)) + keys + int64(len(m.appender.hasher.goal))
}

// FindingDepth names a value that is nested deeper than LoopX reads back from a journal.
const FindingDepth = "nested_too_deep"

// CheckRow returns the reasons why a journal cannot hold a row from another store.
func CheckRow(row authority.Row) authority.Findings {
	var found authority.Findings
	for _, part := range []struct {
		field string
		value []byte
	}{{"projection", row.Projection}, {"events", row.Events}, {"receipts", row.Receipts}} {
		if err := checkDepth(part.value); err != nil {
			found = append(found, authority.Finding{Code: FindingDepth, Cursor: row.Cursor, Field: part.field, Detail: "nested deeper than LoopX reads back from a journal"})
		}
	}
	const keys = 1 << 10 // allowance for the keys, the cursor and the revision
	if size := keys + len(row.OperationID) + len(row.Projection) + len(row.Events) + len(row.Receipts); size > largestCommit {
		found = append(found, authority.Finding{Code: "commit_too_large", Cursor: row.Cursor, Field: "projection", Detail: "the commit exceeds the limit of " + system.MiB(largestCommit)})
	}
	return found
}
