package authority

import (
	"context"
	"strings"
	"time"
)

// Named is a Goal in a kind of store, as a Reader tells them.
type Named struct {
	kind Kind
	goal string
}

// Name returns what a store and its views embed.
func Name(kind Kind, goal string) Named { return Named{kind, goal} }

// Kind is that of the store.
func (n Named) Kind() Kind { return n.kind }

// GoalID is the Goal the store was opened for.
func (n Named) GoalID() string { return n.goal }

// Reader answers questions about one Goal's history. All its refusals are *Error.
//
// Every answer stands on a state that was committed; two calls may see two states.
type Reader interface {
	Kind() Kind
	GoalID() string

	// Identity returns the incarnation of the store.
	Identity(ctx context.Context) (Identity, error)

	// Load returns the head. A store without a transaction is ClassMissing.
	Load(ctx context.Context) (Head, error)

	// Receipt returns what the operation got when it was committed. An operation
	// that never was is ClassMissing; a malformed id is ClassFailed.
	Receipt(ctx context.Context, operationID string) (Receipt, error)

	// Scan returns the transactions after a cursor, at most limit of them, in
	// order. A limit below 1 is ReasonInvalidScan, decided before any I/O; a
	// cursor beyond the head is ReasonScanRange. HasMore is proved by reading
	// one more row, which is validated like the others.
	Scan(ctx context.Context, after Cursor, limit int) (Page, error)
}

// Store is a Reader that also takes commits.
type Store interface {
	Reader

	// Commit appends one transaction if the head still has the expected revision
	// and the operation id is new: both or neither of state and receipt are then
	// durable. ClassConflict carries the current head. ClassAmbiguous means that
	// only Receipt can tell whether it happened.
	Commit(ctx context.Context, request CommitRequest) (Applied, error)

	// CheckCommit answers what Commit would refuse, from the same decision, and
	// writes nothing and takes no lock. Nil means that Commit would go on to write.
	CheckCommit(ctx context.Context, request CommitRequest) error

	Close() error
}

// Bookmark is a place in a history that an audit has proved, so that a later
// audit need only read on from there. It is meaningful to the store that made it.
type Bookmark struct {
	Cursor      Cursor   `json:"cursor"`
	Revision    Revision `json:"revision"`
	StateDigest Digest   `json:"state_digest"`
	// Logical is the state of the logical digest after that row.
	Logical LogicalState `json:"logical"`
	// Position is the store's own note (byte offsets and the like). It ends with the row's digest in a store
	// whose glance has a Mark.
	Position string `json:"position,omitempty"`
}

// Row is one verified transaction as an audit meets it. Its bytes are valid only
// until the visit returns.
type Row struct {
	Transaction
	StateDigest Digest // of Projection
}

// Lineage is what an audit has proved of a whole history.
type Lineage struct {
	Format       Format
	Identity     Identity
	Transactions uint64
	Events       uint64
	Receipts     uint64
	Bytes        int64  // size of the store as read
	Logical      Digest // over all rows, the same whatever store holds them
	End          Bookmark
	Findings     Findings // harmless oddities; a defect is an error instead
}

// Auditor proves a whole history: every link of the chain, every digest,
// canonical form, identity and order, also where LoopX's reads would not look.
type Auditor interface {
	// Audit verifies from the beginning, or from a bookmark, and shows each row in
	// order to visit (which may be nil). A bookmark whose row no longer stands
	// where it stood is ReasonRewritten. The first defect ends the audit, as
	// ClassFailed with cursor and field; an error of visit ends it with that error.
	// A store without a transaction gives an empty Lineage and no error.
	Audit(ctx context.Context, from *Bookmark, visit func(Row) error) (Lineage, error)
}

// View is a verified snapshot of a history that answers many questions without
// proving everything again. It shows the history as it was when it was made.
type View interface {
	Reader
	Lineage() Lineage
	// Operations returns every operation id in cursor order.
	Operations(ctx context.Context) ([]string, error)
	Close() error
}

// Outliner is a View that can leave out what is long in its rows.
type Outliner interface {
	// Outline is Scan without the projections. In their place it returns the digest of each, as the audit
	// proved it.
	Outline(ctx context.Context, after Cursor, limit int) (Page, []Digest, error)
}

// Viewer makes a View by one audit.
type Viewer interface {
	View(ctx context.Context) (View, error)
}

// Glance is what a store says of itself when it is asked one cheap question. Nothing is
// copied and nothing is proved: it tells where to look, never that what stands there is whole.
type Glance struct {
	Identity Identity
	// End is the newest transaction, zero while there is none.
	End Applied
	// Fence is the id of the fence that is engaged inside the store, empty for none.
	Fence string
	// Candidate is the id under which a server's Goal is a candidate, empty when it is none.
	Candidate string
	// Lacks is the right that a server refused, in the server's words. It comes with an error.
	Lacks string
	// Mark is the digest of the newest transaction, and Marked that of the one at the cursor that was
	// asked for; both are empty where a store keeps none.
	Mark, Marked string
	// Lead is the id of the runtime root that leads the Goal in a server, and LeadName its name for
	// people; empty where nobody does, and for stores that are files.
	Lead, LeadName string
	// Went is the kind of store that the leading root took a fenced Goal to, empty while it says nothing of that.
	Went Kind
	// LeadEpoch and LeadStep are the last change of who may write there, at LeadAt; see Lead.
	LeadEpoch uint64
	LeadStep  string
	LeadAt    time.Time
	// Open: nothing inside the store would stop a writer that follows LoopX's rules. Whether
	// one may write says the selector as well.
	Open bool
	// Standby is set if the server replays another's log. It takes no writes, and may lack the newest commits.
	Standby bool `json:"-"`
}

// EndsAt reports whether the newest transaction is the one of a bookmark.
func (g Glance) EndsAt(b Bookmark) bool {
	return g.End == Applied{Cursor: b.Cursor, Revision: b.Revision} && strings.Contains(b.Position, g.Mark)
}

// Lead is the runtime root that asks a database server to change who may write to a Goal, and where
// its record stands. The server compares both with what it knows. The zero value leads nothing, and
// can change only what nobody leads.
type Lead struct {
	Root  string // id of the root
	Name  string // for people
	Epoch uint64 // of the last change there that the record knows
	Step  string // id of the next one, which the record names already
	// Doing is the command that asks, the zero value for none. The server keeps it with the change.
	Doing Operation
	// Done is told the epoch of each change that was made, unless it is nil.
	Done func(epoch uint64) `json:"-"`
}

// Glancer is a store that can be glanced at while LoopX writes it. The cost does not grow
// with the history.
type Glancer interface {
	// Glance refuses with ClassMissing where no store stands, and with ClassUnavailable one
	// that does not answer; a server has as long as for a connection.
	Glance(ctx context.Context) (Glance, error)
}

// Finding is one remark about a history: a defect, or an oddity that is harmless.
type Finding struct {
	Code        string `json:"code"`
	Cursor      Cursor `json:"cursor,omitempty"`
	OperationID string `json:"operation_id,omitempty"`
	Field       string `json:"field,omitempty"`
	Detail      string `json:"detail,omitempty"`
}

// Findings is a list of remarks.
type Findings []Finding

// Codes of harmless oddities.
const (
	// FindingSpelling: valid JSON, but not in canonical form.
	FindingSpelling = "spelled_otherwise"
	// FindingDuplicateKey: a key stands twice in one object; the last one counts.
	FindingDuplicateKey = "duplicate_key"
	// FindingInexactInteger: an integer beyond 2^53; two readers may see two values.
	FindingInexactInteger = "integer_beyond_2_53"
	// FindingExtraTable: a table beside LoopX's own.
	FindingExtraTable = "extra_table"
	// FindingStrayCheckpoint: a checkpoint row off the grid, which LoopX ignores.
	FindingStrayCheckpoint = "stray_checkpoint"
	// FindingReadModel: todo_read_model does not match the records beside it.
	FindingReadModel = "read_model_mismatch"
)
