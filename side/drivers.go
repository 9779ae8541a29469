package side

import (
	"context"
	"iter"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/bootstrap"
)

// Access says how a store is opened.
type Access int

// The ways to open a store.
const (
	// AccessUntouched reads and leaves not one byte changed, also on a read-only mount.
	AccessUntouched Access = iota
	// AccessLive reads a store that LoopX may be writing, as LoopX itself would.
	AccessLive
	// AccessWrite may append to a store that is there.
	AccessWrite
	// AccessCreate may begin a store in the format of the reference.
	AccessCreate
)

// Ref names a store to be opened.
type Ref struct {
	Kind     authority.Kind
	Goal     string
	Path     string             // document or database
	Identity authority.Identity // expected, when known
	// IdentityFile is the file store's identity file, which is shared by the Goals
	// of its folder and stays there when a journal is moved.
	IdentityFile string
	Format       authority.Format // of a store that AccessCreate begins
	// Tenant and CandidateID name a Goal in a database server, and the candidate it may be.
	Tenant      string
	CandidateID string
	Server      string           // URL without a password; for NoKV the file that says how it is reached
	Workbench   string           // of NoKV
	Lead        authority.Lead   // who asks the server
	Marked      authority.Cursor // of the transaction whose digest a glance is to answer
	Proved      authority.Cursor // up to which rows are not counted again: the store was proved or seen up to there
	Quarantine  string           // id under which a database keeps the Goal set aside; it is read only
	// Live is where the legacy files are, for KindLegacy without a Path of kept ones.
	Live LegacyFiles
	// Retained is the archive that the history of legacy files begins with, empty for none.
	Retained string
	// Moving says that LoopX may write the store meanwhile, so that its bytes prove nothing.
	Moving bool
	// Wait is how long to wait for a database to rest, zero for as long as LoopX does.
	Wait   time.Duration
	Access Access
}

// LegacyFiles are the places of the files before any store.
type LegacyFiles struct {
	Root       string // the runtime root
	StateFile  string
	EventLogs  map[string]string // by registry key
	Mode       string            // as in legacy.Files
	FirstRules bool              // as in legacy.Files; it applies to kept files too
}

// History is a store that can be audited and viewed.
type History interface {
	authority.Store
	authority.Auditor
	authority.Viewer
}

// Stores opens stores. Only the command line knows the drivers.
type Stores interface {
	Open(ctx context.Context, ref Ref) (History, error)
	// Begin opens a store of a new Goal for writing, and makes it where it is not there. One that is there must
	// have the identity of the reference; a database says so when it is first used. In a PostgreSQL server LoopX's
	// schema is installed already.
	Begin(ctx context.Context, ref Ref) (History, error)
	// Glance asks a store one cheap question, whoever writes it: nothing is copied or proved,
	// and any identity is an answer. A store that does not answer is authority.ErrUnavailable;
	// legacy files cannot be asked.
	Glance(ctx context.Context, ref Ref) (authority.Glance, error)
	// Candidate opens a store under construction, and makes it if it is not there.
	Candidate(ctx context.Context, ref Ref) (bootstrap.Candidate, error)
	// Settle brings a database into one file that can be moved: no log beside it has content.
	Settle(ctx context.Context, ref Ref) error
	// Unholdable names what a store of that kind cannot hold exactly of one transaction.
	Unholdable(ref Ref, row authority.Row) authority.Findings
	// AdoptIdentity gives the folder of a journal the identity of the reference, unless it
	// has that already; authority.ReasonForeignStore if it has another.
	AdoptIdentity(ref Ref) error
	// JournalLimit is the longest journal LoopX reads, in UTF-16 units.
	JournalLimit() int64
	// Measure begins to measure a journal of the reference's format that is size bytes long
	// and ends there with this projection; zero values are a journal that is begun.
	Measure(ref Ref, size int64, end authority.Applied, newest authority.Canonical) (Measure, error)
	// Suits refuses a place whose file system lacks what durability needs.
	Suits(dir string) error
}

// Progress is one sign of life of long work.
type Progress struct {
	Act   string // verify, copy, compare
	Arm   string
	Done  uint64 // rows
	Total uint64 // rows, 0 when unknown
	// Beside is set where a store is opened to be compared with the others.
	Beside bool
}

// Fencer is a store that can hold a fence inside itself, so that a writer who ignores
// every file is still refused.
type Fencer interface {
	// EngageFence engages the fence in the transaction that proves the head to be the
	// expected one. The same fence again is no write.
	EngageFence(ctx context.Context, fenceID string, expected authority.Applied) error
	Fence(ctx context.Context) (fenceID string, engaged bool, err error)
	LiftFence(ctx context.Context, fenceID string) error
}

// Standing is a store whose candidate, authority, retired state and quarantine are all
// in one database: nothing is moved as a file, and who may write is a row in it.
type Standing interface {
	Fencer
	// ReleaseCandidate lets everybody write to a candidate whose head is the expected one.
	ReleaseCandidate(ctx context.Context, candidateID string, expected authority.Applied) error
	// RecallCandidate makes a Goal that is fenced or released under an id a candidate of
	// that id again: only the importer writes. A released one must have the expected head,
	// else it is refused and goes on as it is.
	RecallCandidate(ctx context.Context, candidateID string, expected authority.Applied) error
	// FenceCandidateOf makes a candidate, or one that was released at that cursor and took no
	// commit since, a fenced Goal under that id.
	FenceCandidateOf(ctx context.Context, candidateID string, released authority.Cursor) error
	// SetAside moves the Goal into the quarantine of the database, BringBack out of it.
	SetAside(ctx context.Context, fenceID string) (string, error)
	BringBack(ctx context.Context, quarantineID string) (string, error)
}

// Led is a store in a server, where one runtime root may change who writes to a Goal.
type Led interface {
	// Leads refuses what any change of who may write would be refused for now.
	Leads(ctx context.Context) error
	// Had reports whether the database had an identity before its present one.
	Had(ctx context.Context, id authority.Identity) (bool, error)
	// Claim makes the root of the Ref lead the Goal, which nobody leads, or it itself with an older
	// record. With take it takes the lead from another one.
	Claim(ctx context.Context, take bool) error
	// Confirm makes every clone of the record outdated that was made before the last change.
	Confirm(ctx context.Context) error
	// Aside is the id of what was set aside under the fence that stands there, empty for nothing.
	Aside(ctx context.Context) (string, error)
	// Use puts the root of the Ref on the list of those that use the Goal, or takes it off; Users names them,
	// without the one that leads.
	Use(ctx context.Context, uses bool) error
	Users(ctx context.Context) ([]string, error)
	// Tenants names the other tenants under which a Goal of this name takes writes there.
	Tenants(ctx context.Context) (string, error)
	// AdoptRows seals the rows that have no seal, as they stand.
	AdoptRows(ctx context.Context) error
}

// Sealed is a store whose rows are chained by seals beside them.
type Sealed interface {
	// LastSeal is the newest seal and its cursor, zero values when there is none.
	LastSeal(ctx context.Context) (authority.Cursor, authority.Digest, error)
	// Versions is a mark that changes with any edit of its rows, and costs much less than to read them.
	Versions(ctx context.Context) (string, error)
}

// Appender is a store that takes many transactions as one durable replace.
type Appender interface {
	Append(ctx context.Context, expected authority.Applied, rows iter.Seq2[authority.Transaction, error]) ([]authority.Revision, error)
}

// Extender is a store that takes them behind an end that was proved, in no more time than they need by
// themselves. One that was killed meanwhile does not verify.
type Extender interface {
	Extend(ctx context.Context, end authority.Bookmark, rows iter.Seq2[authority.Transaction, error]) ([]authority.Revision, error)
}

// Measure adds up how long a journal would become. Add refuses with ReasonCapacity the row
// that makes it longer than LoopX can read.
type Measure interface {
	Add(row authority.Transaction) error
	// Rows is the length of the rows that were added, and of those that were there.
	Rows() int64
}
