package driver

import (
	"context"
	"iter"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
)

// Access says how a store is opened.
type Access int

// The access modes.
const (
	// AccessReadOnly reads without changing a byte on disk. It works on a read-only mount.
	AccessReadOnly Access = iota
	// AccessLive reads a store that LoopX may be writing, as LoopX itself would.
	AccessLive
	// AccessWrite may append to an existing store.
	AccessWrite
	// AccessCreate may create the store, in the format that Ref.Format names.
	AccessCreate
)

// Ref identifies a store and says how to open it.
type Ref struct {
	Kind     authority.Kind
	Goal     string
	Path     string             // the file: a journal, a SQLite database or a saved copy of Markdown files
	Identity authority.Identity // the expected identity, if known
	// IdentityFile holds a journal's identity. All journals in a folder share the file, so it stays
	// when a journal is moved.
	IdentityFile string
	Format       authority.Format // the format in which AccessCreate creates the store
	// Tenant is the Goal's namespace in a server. CandidateID is the id under which the importer
	// may write to the Goal there while it is a candidate.
	Tenant      string
	CandidateID string
	Server      string           // URL without a password; for NoKV, the file with the connection settings
	Workbench   string           // the workbench of a NoKV store
	Lead        authority.Lead   // the runtime root on whose behalf the server is asked
	Marked      authority.Cursor // the commit whose digest Drivers.Glance returns as Marked
	Proved      authority.Cursor // the last commit verified or seen before; SQLite's check for gaps skips older rows
	Quarantine  string           // id of a quarantined Goal in a server, which is opened read-only
	// Live locates the live Markdown files. It is used for KindLegacy unless Path names a saved
	// copy.
	Live MarkdownFiles
	// Retained is the archive of the history that an earlier rollback to Markdown files saved, or
	// "". A new history continues from it.
	Retained string
	// IsExport marks a copy outside the Goal, whose new file is private wherever it is.
	IsExport bool
	// Moving means that the store may be written while it is read, so a comparison does not check
	// that its bytes stayed the same.
	Moving bool
	// Wait is how long to wait for a locked database. Zero waits as long as LoopX does.
	Wait   time.Duration
	Access Access

	// Verified is how far this run has verified the store, or nil. A comparison with Markdown files, which have
	// only a head, starts there.
	Verified *authority.Bookmark
}

// MarkdownFiles locates a Goal's Markdown files.
type MarkdownFiles struct {
	Root       string // the runtime root
	StateFile  string
	EventLogs  map[string]string // by registry key
	Mode       string            // the handoff mode of the imported head, or "" for the one that the files name
	FirstRules bool              // import by the rules of the first release; this also applies to a saved copy
}

// Drivers opens stores of every kind. The caller supplies it, so that this package does not import
// the database drivers.
type Drivers interface {
	Open(ctx context.Context, ref Ref) (authority.History, error)
	// Begin opens the store of a new Goal for writing, and creates it if needed. An existing store
	// must have the identity in ref; a database reports a mismatch only on first use. In PostgreSQL,
	// LoopX's schema must already be installed.
	Begin(ctx context.Context, ref Ref) (authority.History, error)
	// Glance reads a store's identity, last commit and fence cheaply, even while the store is
	// written. It verifies nothing and accepts any identity. It returns authority.ErrUnavailable if
	// the store does not answer, and does not support Markdown files.
	Glance(ctx context.Context, ref Ref) (authority.Glance, error)
	// Candidate opens a store for copying into it, and creates it if needed.
	Candidate(ctx context.Context, ref Ref) (authority.Candidate, error)
	// Settle checkpoints a SQLite database's write-ahead log, so that the database can be moved as
	// one file, with [Goal.MoveStoreFile]. Idle connections do not prevent that, except on Windows.
	Settle(ctx context.Context, ref Ref) error
	// Unholdable lists the parts of a commit that this kind of store cannot represent exactly.
	Unholdable(ref Ref, row authority.Row) authority.Findings
	// AdoptIdentity writes the identity in ref to the identity file of a journal's folder, unless
	// it is there already. It fails with authority.ReasonForeignStore if the folder has another
	// identity.
	AdoptIdentity(ref Ref) error
	// JournalLimit is the length of the longest journal that LoopX can read, in UTF-16 units.
	JournalLimit() int64
	// Measure returns a [Measure] that computes how a journal in ref's format would grow. The other
	// arguments describe the journal as it is now: its size in bytes, its last commit and its head.
	// Zero values mean a new journal.
	Measure(ref Ref, size int64, end authority.Applied, newest authority.Canonical) (Measure, error)
	// Suits returns an error if the file system of dir cannot provide durable writes.
	Suits(dir string) error
}

// Fencer is a store with a fence of its own, which refuses even a writer that ignores the selector
// and the lock files.
type Fencer interface {
	// EngageFence checks that the head is the expected one and engages the fence, in one
	// transaction. Engaging the same fence again writes nothing.
	EngageFence(ctx context.Context, fenceID string, expected authority.Applied) error
	Fence(ctx context.Context) (fenceID string, engaged bool, err error)
	LiftFence(ctx context.Context, fenceID string) error
}

// ServerStore is a store in a server. Its Goal is not moved like a file: a row in the database says
// whether the Goal is a candidate, open or fenced, and the quarantine is in the same database.
type ServerStore interface {
	Fencer
	// ReleaseCandidate opens a candidate to all writers, if its head is the expected one.
	ReleaseCandidate(ctx context.Context, candidateID string, expected authority.Applied) error
	// RecallCandidate turns a Goal that was fenced or released under candidateID back into a
	// candidate, to which only the importer can write. A released Goal must have the expected head;
	// otherwise the call fails and the Goal stays open.
	RecallCandidate(ctx context.Context, candidateID string, expected authority.Applied) error
	// FenceCandidateOf turns the candidate with the given id into a fenced Goal. It also works on a
	// candidate that was already opened to all writers, provided that its last commit is still at the
	// given cursor.
	FenceCandidateOf(ctx context.Context, candidateID string, released authority.Cursor) error
	// SetAside moves the Goal into the database's quarantine, and BringBack moves it out again.
	SetAside(ctx context.Context, fenceID string) (string, error)
	BringBack(ctx context.Context, quarantineID string) (string, error)
}

// OwnedStore is a store in a server whose Goal is owned by one runtime root. Only the owner may fence,
// open or move the Goal.
type OwnedStore interface {
	// Leads returns the error with which the server would now refuse to fence or open the Goal. It
	// changes nothing.
	Leads(ctx context.Context) error
	// Had reports whether id is a former identity of the database.
	Had(ctx context.Context, id authority.Identity) (bool, error)
	// Claim makes the runtime root in Ref.Lead the owner of a Goal that has none. If that root is
	// already the owner but its manifest is outdated, Claim renews the ownership. Set the take
	// argument to take ownership from another runtime root.
	Claim(ctx context.Context, take bool) error
	// Confirm tells the server that the manifest has recorded the last change of the fence. From
	// then on the server treats older copies of the manifest as outdated.
	Confirm(ctx context.Context) error
	// Aside returns the id of the quarantine that was made under the current fence, or "".
	Aside(ctx context.Context) (string, error)
	// Use adds the runtime root in Ref.Lead to the list of hosts that use the Goal, or removes it if
	// the argument is false. Users returns that list, without the owner.
	Use(ctx context.Context, uses bool) error
	Users(ctx context.Context) ([]string, error)
	// Tenants names the other tenants that have a writable Goal with the same id.
	Tenants(ctx context.Context) (string, error)
	// AdoptRows adds checksums to the rows that have none, and accepts their content as it is.
	AdoptRows(ctx context.Context) error
}

// ChecksummedStore is a store that chains a checksum, called a seal, over its commits.
type ChecksummedStore interface {
	// LastSeal returns the newest checksum and its cursor, or zero values if there is none.
	LastSeal(ctx context.Context) (authority.Cursor, authority.Digest, error)
	// Versions returns a token that changes whenever a row is edited. It costs much less than
	// reading the rows.
	Versions(ctx context.Context) (string, error)
}

// Appender is a store that can append many commits in one atomic, durable write.
type Appender interface {
	Append(ctx context.Context, expected authority.Applied, rows iter.Seq2[authority.Transaction, error]) ([]authority.Revision, error)
}

// Extender is a store that can append commits after a verified last commit, in a time that does not
// depend on the length of the history. The append is not atomic: after a kill the store fails
// verification.
type Extender interface {
	Extend(ctx context.Context, end authority.Bookmark, rows iter.Seq2[authority.Transaction, error]) ([]authority.Revision, error)
}

// Measure computes how long a journal would become. Add fails with ReasonCapacity at the commit
// that makes the journal longer than LoopX can read.
type Measure interface {
	Add(row authority.Transaction) error
	// Rows returns the total length of the rows, both added and already present.
	Rows() int64
}
