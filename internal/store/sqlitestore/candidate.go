package sqlitestore

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"time"
	"unicode/utf8"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
)

// CandidateOptions gives the path, Goal and identity of a candidate.
type CandidateOptions struct {
	Path     string
	GoalID   string
	Identity authority.Identity
	// BusyWait is as in Options.
	BusyWait time.Duration
	// Proved is the last row that an audit has verified, or zero.
	Proved authority.Cursor
	// BatchRows is the number of rows per SQLite transaction; zero means 4096. A batch also ends at 16 MiB of
	// text.
	BatchRows int
	// IsExport keeps a new database private, also in a folder that others may write to.
	IsExport bool
}

const (
	defaultBatchRows = 4096
	batchBytes       = 16 << 20
)

// Candidate is a database that is being loaded and is not yet the authority. It is not safe for concurrent use.
// After Append, Flush or Seal fails, only Close may be called; the durable rows remain, and OpenCandidate resumes
// after them.
type Candidate struct {
	options      CandidateOptions
	session      *session
	durable      historyTip    // the last row that is durable
	lastAppended uint64        // cursor of the last appended row
	pipeline     *loadPipeline // nil before the first Append
	sealed       bool
}

// historyTip is the part of the newest row that is needed to append the next one.
type historyTip struct {
	cursor     uint64
	projection []byte
	sum        authority.Digest
}

// CreateCandidate creates an empty database with LoopX's schema and the given identity. The path must be free: no
// file, an empty file, or a database with no content. Anything else is left unchanged and refused: with
// ReasonFormatUnsupported for LoopX's version 1, and otherwise with ReasonForeignStore, even for this Goal's own
// database. On a network file system it fails with ReasonFileSystem before creating a file.
func CreateCandidate(ctx context.Context, o CandidateOptions) (*Candidate, error) {
	c, err := createCandidate(ctx, o)
	return c, wrapErrorFor(verbLoad, o.GoalID, err, writeFailure)
}

const verbLoad = "bulk_load"

func (o *CandidateOptions) validate() (Options, error) {
	path, err := filepath.Abs(o.Path)
	if err != nil {
		return Options{}, err
	}
	o.Path = path
	if !canonical.ValidID(o.GoalID) || !utf8.ValidString(o.GoalID) {
		return Options{}, violation("Goal id is invalid").Field("goal_id")
	}
	if !o.Identity.Valid(authority.KindSQLite) {
		return Options{}, violation(metadataInvalid).Field("store_identity")
	}
	if o.BatchRows <= 0 {
		o.BatchRows = defaultBatchRows
	}
	if o.BusyWait <= 0 {
		o.BusyWait = DefaultBusyWait
	}
	return Options{Path: path, GoalID: o.GoalID, ExpectedIdentity: o.Identity, BusyWait: o.BusyWait, Proved: o.Proved}, nil
}

func createCandidate(ctx context.Context, o CandidateOptions) (*Candidate, error) {
	store, err := o.validate()
	if err != nil {
		return nil, err
	}
	if err := checkFileSystem(filepath.Dir(o.Path)); err != nil {
		return nil, err
	}
	who, _, err := identifyFileAtPath(ctx, store)
	if err != nil {
		return nil, err
	}
	if who != noOccupant {
		return nil, foreignStoreError("there is already an authority of this Goal")
	}
	if o.IsExport {
		store.private = faultio.Private
	}
	if err := atomicfile.MkdirAll(filepath.Dir(o.Path), 0o700); err != nil {
		return nil, err
	}
	return startCandidate(ctx, o, store, accessCreate)
}

// startCandidate opens the database, installs the schema if it is new, and finds the end of its history.
func startCandidate(ctx context.Context, o CandidateOptions, store Options, how access) (*Candidate, error) {
	in, err := openSession(ctx, o.Path, how, walJournal, store)
	if err != nil {
		return nil, err
	}
	if how == accessCreate {
		if err = in.installSchema(ctx, o.Identity); err == nil {
			err = faultio.SyncDir(filepath.Dir(o.Path))
		}
	}
	c := &Candidate{options: o, session: in}
	if err == nil {
		err = in.inReadTransaction(ctx, c.readLastCommit)
	}
	if err != nil {
		return nil, errors.Join(err, in.close())
	}
	return c, nil
}

// OpenCandidate resumes a candidate after the row that Head returns. It fails with ClassMissing if there is no
// candidate or its creation was interrupted; use CreateCandidate then. It verifies the head as a commit does, and
// leaves the other rows to an audit.
func OpenCandidate(ctx context.Context, o CandidateOptions) (*Candidate, error) {
	c, err := openCandidate(ctx, o)
	return c, wrapErrorFor(verbLoad, o.GoalID, err, readFailure)
}

func openCandidate(ctx context.Context, o CandidateOptions) (*Candidate, error) {
	store, err := o.validate()
	if err != nil {
		return nil, err
	}
	who, id, err := identifyFileAtPath(ctx, store)
	if err != nil {
		return nil, err
	}
	if who == noOccupant {
		return nil, authority.Missing()
	}
	if id != o.Identity {
		return nil, foreignStoreError("the database belongs to this Goal, but has another store identity")
	}
	return startCandidate(ctx, o, store, accessWrite)
}

func (c *Candidate) readLastCommit() error {
	e, err := c.session.verifyHead()
	if err != nil || e.cursor == 0 {
		return err
	}
	c.lastAppended = e.cursor
	sum, err := authority.ParseDigest(e.digest)
	c.durable = historyTip{cursor: e.cursor, projection: e.projection, sum: sum}
	return err
}

// Head returns the newest durable row and the digest of its state, zero values when
// there is none. Rows appended since the last Flush may be durable already.
func (c *Candidate) Head(context.Context) (authority.Cursor, authority.Digest, error) {
	return authority.Cursor(c.durable.cursor), c.durable.sum, nil
}

// Append copies and queues the next row, which must be canonical. A non-zero StateDigest is trusted, because the
// caller audits the candidate afterwards. A row with the wrong cursor, or one that SQLite cannot hold, is
// ReasonInvalidCommit or ReasonCapacity. A repeated operation id is ClassConflict, possibly only in a later call.
func (c *Candidate) Append(ctx context.Context, row authority.Row) error {
	return wrapErrorFor(verbLoad, c.options.GoalID, c.append(ctx, row), writeFailure)
}

func (c *Candidate) append(ctx context.Context, row authority.Row) error {
	if c.session == nil {
		return fs.ErrClosed
	}
	if uint64(row.Cursor) != c.lastAppended+1 {
		return authority.InvalidCommit("cursor", row.OperationID, "rows must be loaded in cursor order").
			At(uint64(row.Cursor))
	}
	if err := checkWritableID(row.OperationID); err != nil {
		return withCursor(err, uint64(row.Cursor))
	}
	if c.pipeline == nil {
		var err error
		if c.pipeline, err = startPipeline(c.session, c.durable, c.options.BatchRows); err != nil {
			return err
		}
	}
	size := request{c.session.identity, uint64(row.Cursor), row.OperationID, row.Events, row.Projection, row.Receipts}.size()
	if err := checkCapacity(size, row.OperationID); err != nil {
		return withCursor(err, uint64(row.Cursor))
	}
	parcel := c.pipeline.getItem(ctx, size)
	parcel.copyRow(c.session.identity, row)
	if err := c.pipeline.send(ctx, parcel); err != nil {
		return err
	}
	c.lastAppended++
	return nil
}

// Flush makes every appended row durable. A failed COMMIT is ClassAmbiguous; call OpenCandidate to learn which
// rows were saved.
func (c *Candidate) Flush(ctx context.Context) error {
	return wrapErrorFor(verbLoad, c.options.GoalID, c.flush(ctx), writeFailure)
}

func (c *Candidate) flush(ctx context.Context) error {
	if c.session == nil {
		return fs.ErrClosed
	}
	if c.pipeline == nil {
		return nil
	}
	durable, err := c.pipeline.flush(ctx)
	if err == nil {
		c.durable = durable
	}
	return err
}

// Seal flushes, checkpoints the write-ahead log, closes the database and syncs the file and its folder. The
// database is then a single file that can be moved. A second call does nothing. If another process has the
// database open, the error is ReasonWriteUnavailable.
func (c *Candidate) Seal(ctx context.Context) error {
	return wrapErrorFor(verbLoad, c.options.GoalID, c.seal(ctx), writeFailure)
}

// Settle is Seal for a database to which other processes may keep idle connections. Their log, now empty, and its
// index then remain. On Windows it is the same as Seal, because an open file cannot be moved there.
func (c *Candidate) Settle(ctx context.Context) error {
	if runtime.GOOS == "windows" {
		return c.Seal(ctx)
	}
	err := c.checkpointAndClose(ctx)
	if err == nil {
		err = syncFile(c.options.Path)
	}
	return wrapErrorFor(verbLoad, c.options.GoalID, err, writeFailure)
}

func (c *Candidate) seal(ctx context.Context) error {
	if c.sealed {
		return nil
	}
	if err := c.checkpointAndClose(ctx); err != nil {
		return err
	}
	for _, suffix := range []string{"-wal", "-shm", "-journal"} {
		_, err := os.Lstat(c.options.Path + suffix)
		if err == nil {
			return stillOpenError("a " + suffix + " file remains beside the closed candidate")
		}
		if err := ignoreNotExist(err); err != nil {
			return err
		}
	}
	if err := syncFile(c.options.Path); err != nil {
		return err
	}
	c.sealed = true
	return nil
}

func (c *Candidate) checkpointAndClose(ctx context.Context) error {
	if err := c.flush(ctx); err != nil {
		return err
	}
	c.stopPipeline()
	err := faultio.Commit("candidate checkpoint", c.session.truncateWAL)
	err = errors.Join(err, c.session.close())
	c.session = nil
	return err
}

func stillOpenError(detail string) *refusal {
	return newDraft(authority.ClassFailed, authority.ReasonWriteUnavailable, detail+"; another process has it open")
}

// truncateWAL checkpoints the whole write-ahead log into the database and truncates it.
func (s *session) truncateWAL() error {
	var busy, frames, moved int64
	if err := s.queryRow([]any{&busy, &frames, &moved}, "PRAGMA wal_checkpoint(TRUNCATE)"); err != nil {
		return err
	}
	if busy != 0 {
		return stillOpenError("the log of the candidate cannot be emptied")
	}
	return nil
}

func syncFile(path string) error {
	file, err := faultio.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	if err := errors.Join(file.Sync(), file.Close()); err != nil {
		return err
	}
	return faultio.SyncDir(filepath.Dir(path))
}

// Close discards the rows that were not flushed. After Seal it does nothing.
func (c *Candidate) Close() error {
	c.stopPipeline()
	if c.session == nil {
		return nil
	}
	err := c.session.close()
	c.session = nil
	return err
}

func (c *Candidate) stopPipeline() {
	if c.pipeline != nil {
		c.pipeline.stop()
		c.pipeline = nil
	}
}
