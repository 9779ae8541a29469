package authority

import (
	"context"
	"strings"
	"time"
)

// Named implements the Kind and GoalID methods of Reader.
type Named struct {
	kind Kind
	goal string
}

// Name returns a Named, for a store or a view to embed.
func Name(kind Kind, goal string) Named { return Named{kind, goal} }

// Kind returns the kind of store.
func (n Named) Kind() Kind { return n.kind }

// GoalID is the Goal the store was opened for.
func (n Named) GoalID() string { return n.goal }

// Reader reads one Goal's history. All its errors are *Error.
//
// Every result reflects a committed state, but two calls may see different states.
type Reader interface {
	Kind() Kind
	GoalID() string

	// Identity returns the store identity.
	Identity(ctx context.Context) (Identity, error)

	// Load returns the head. A store without a transaction is ClassMissing.
	Load(ctx context.Context) (Head, error)

	// Receipt returns the stored result of a committed operation. An unknown operation id is ClassMissing; a
	// malformed one is ClassFailed.
	Receipt(ctx context.Context, operationID string) (Receipt, error)

	// Scan returns up to limit transactions after a cursor, in order. A limit below 1 is ReasonInvalidScan,
	// checked before any I/O; a cursor beyond the head is ReasonScanRange. To set HasMore, Scan reads one more row
	// and validates it like the others.
	Scan(ctx context.Context, after Cursor, limit int) (Page, error)
}

// Store is a Reader that also takes commits.
type Store interface {
	Reader

	// Commit appends one transaction if the head still has the expected revision and the operation id is new. The
	// state and the receipt become durable atomically. A ClassConflict error contains the current head. After
	// ClassAmbiguous, call Receipt to learn whether the commit happened.
	Commit(ctx context.Context, request CommitRequest) (Applied, error)

	// CheckCommit runs the checks of Commit and returns the same error, but writes nothing and takes no lock. Nil
	// means that Commit would proceed to write.
	CheckCommit(ctx context.Context, request CommitRequest) error

	Close() error
}

// Bookmark records how far an audit has verified a history, so that a later audit can resume there. It is valid
// only for the store that created it.
type Bookmark struct {
	Cursor      Cursor   `json:"cursor"`
	Revision    Revision `json:"revision"`
	StateDigest Digest   `json:"state_digest"`
	// Logical is the state of the logical digest after that row.
	Logical LogicalState `json:"logical"`
	// Position is store-specific data, such as byte offsets. In a store that sets Glance.Mark, it ends with the
	// row's digest.
	Position string `json:"position,omitempty"`
}

// Row is one verified transaction, as passed to an audit's visitor. Its bytes are valid only until the visitor
// returns.
type Row struct {
	Transaction
	StateDigest Digest // of Projection
}

// Lineage is the result of auditing a whole history: its format, identity, counts and digest.
//
// After an audit from a bookmark, Logical and End still cover the whole history, but Findings and Bytes may cover
// only the rows that were read. The counts depend on the store:
//
//   - A journal, SQLite and PostgreSQL count the whole history. They take the earlier Events and Receipts from
//     Bookmark.Position, and start them at zero if a bookmark of an earlier release lacks them.
//   - NoKV counts all Transactions, but only the Events and Receipts after the bookmark.
//   - The Markdown files count only the rows after the bookmark.
type Lineage struct {
	Format       Format
	Identity     Identity
	Transactions uint64
	Events       uint64
	Receipts     uint64
	Bytes        int64  // size of the store as read
	Logical      Digest // digest of all rows; the same in every kind of store
	End          Bookmark
	Findings     Findings // harmless irregularities; a defect is returned as an error
}

// Auditor verifies a whole history: the revision chain, every digest, canonical form, identity and order. This
// includes data that LoopX's reads do not check.
type Auditor interface {
	// Audit verifies from the beginning, or from a bookmark, and passes each row in order to visit, which may be
	// nil. If the bookmark's row has changed or moved, the error is ReasonRewritten. Audit stops at the first
	// defect, with ClassFailed, the cursor and the field; if visit fails, it returns that error. An empty store
	// gives an empty Lineage and no error.
	Audit(ctx context.Context, from *Bookmark, visit func(Row) error) (Lineage, error)
}

// View is a verified snapshot of a history. It serves many reads without verifying the history again, and does not
// see later commits.
type View interface {
	Reader
	Lineage() Lineage
	// Operations returns every operation id in cursor order.
	Operations(ctx context.Context) ([]string, error)
	Close() error
}

// Outliner is a View that can scan without the projections, which are the bulk of each row.
type Outliner interface {
	// Outline is Scan without the projections. It returns the digest of each instead, as verified by the audit.
	Outline(ctx context.Context, after Cursor, limit int) (Page, []Digest, error)
}

// Viewer creates a View by auditing the store once.
type Viewer interface {
	View(ctx context.Context) (View, error)
}

// Glance is the result of a quick status query of a store. Nothing is copied or verified, so it does not show that
// the stored data is intact.
type Glance struct {
	Identity Identity
	// End is the newest transaction, zero while there is none.
	End Applied
	// Fence is the id of the fence that is engaged inside the store, empty for none.
	Fence string
	// Candidate is the candidate id if the Goal is a candidate in a server, and otherwise empty.
	Candidate string
	// Lacks is the server's message about a missing privilege. It is set together with an error.
	Lacks string
	// Mark is the digest of the newest transaction, and Marked is the digest of the transaction at the requested
	// cursor. Both are empty if the store keeps no such digests.
	Mark, Marked string
	// Lead is the id of the runtime root that owns the Goal in a server, and LeadName is its display name. Both
	// are empty if there is no owner, and for stores that are files.
	Lead, LeadName string
	// Went is the kind of store to which the owner moved a fenced Goal, or empty if it has not recorded one.
	Went Kind
	// LeadEpoch, LeadStep and LeadAt describe the last change of who may write the Goal in a server; see Lead.
	LeadEpoch uint64
	LeadStep  string
	LeadAt    time.Time
	// Open reports that nothing inside the store would stop a LoopX writer. The selector may still stop it.
	Open bool
	// Standby is set if the server is a standby. It takes no writes, and may lack the newest commits.
	Standby bool `json:"-"`
	// NoPrimary says what each host answered, if a standby was read because none of several was a usable primary.
	NoPrimary error `json:"-"`
}

// EndsAt reports whether the bookmark is at the newest transaction.
func (g Glance) EndsAt(b Bookmark) bool {
	return g.End == Applied{Cursor: b.Cursor, Revision: b.Revision} && strings.Contains(b.Position, g.Mark)
}

// Lead identifies the runtime root that asks a database server to change who may write to a Goal, and says how far
// its manifest has come. The server compares both with its own records. The zero value owns nothing, and can
// change only a Goal that has no owner.
type Lead struct {
	Root  string // id of the runtime root
	Name  string // display name
	Epoch uint64 // epoch of the last change in the server that the manifest records
	Step  string // id of the next change, which the manifest already names
	// Doing is the command that requests the change, or the zero value. The server stores it with the change.
	Doing Operation
	// Done, if not nil, is called with the epoch of each completed change.
	Done func(epoch uint64) `json:"-"`
}

// Glancer is a store whose status can be queried while LoopX writes to it. The cost does not grow with the
// history.
type Glancer interface {
	// Glance fails with ClassMissing if the store does not exist, and with ClassUnavailable if it does not
	// respond. For a server, the connection timeout applies.
	Glance(ctx context.Context) (Glance, error)
}

// Finding is a defect or a harmless irregularity in a history.
type Finding struct {
	Code        string `json:"code"`
	Cursor      Cursor `json:"cursor,omitempty"`
	OperationID string `json:"operation_id,omitempty"`
	Field       string `json:"field,omitempty"`
	Detail      string `json:"detail,omitempty"`
}

// Findings is a list of findings.
type Findings []Finding

// Codes of harmless irregularities.
const (
	// FindingSpelling: valid JSON, but not in canonical form.
	FindingSpelling = "spelled_otherwise"
	// FindingDuplicateKey: a key occurs twice in one object; the last one counts.
	FindingDuplicateKey = "duplicate_key"
	// FindingInexactInteger: an integer beyond 2^53; two readers may see two values.
	FindingInexactInteger = "integer_beyond_2_53"
	// FindingExtraTable: the database has a table that is not LoopX's.
	FindingExtraTable = "extra_table"
	// FindingStrayCheckpoint: a checkpoint row at a cursor where none is due. LoopX ignores it.
	FindingStrayCheckpoint = "stray_checkpoint"
	// FindingReadModel: todo_read_model does not match the Todos of the same state.
	FindingReadModel = "read_model_mismatch"
)
