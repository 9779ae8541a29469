// Package storetest tests that a store conforms to the interfaces of package authority.
//
// A store's test calls Run with a Harness that creates empty stores of its kind. Where kinds of store really
// behave differently, Differences declares it and gives the reason; no check is skipped silently.
package storetest

import (
	"iter"
	"slices"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// Harness makes the stores under test. The suite closes every store it is given.
type Harness struct {
	// Kind is the kind that the stores must report.
	Kind authority.Kind

	// New returns an empty store of any Goal, open for writing.
	New func(t testing.TB) authority.Store

	// Reopen returns a second handle on the store, open for writing. The first
	// one stays open and is used further.
	Reopen func(t testing.TB, store authority.Store) authority.Store

	// Load returns a store that was bulk-loaded with these rows, as by an import, and is open for writing. If it
	// is nil, the suite commits the rows one by one.
	Load func(t testing.TB, rows iter.Seq[authority.Row]) authority.Store

	// Snapshot describes the store's durable content, so that two snapshots are equal if nothing was written. For
	// a store in a folder it is fixture.TreeHash, without the files that a reader of a database may change.
	Snapshot func(t testing.TB, store authority.Store) fixture.Tree

	// Rewrite replaces the store's newest transaction by another with the same cursor and operation id and with
	// valid digests, to simulate a rewritten history. If it is nil, the suite tests only bookmarks from another
	// store and altered bookmarks.
	Rewrite func(t testing.TB, store authority.Store)

	Differences Differences
}

// Differences declares the ways in which a kind of store legitimately differs from the others.
type Differences struct {
	// InvalidReceiptID is the reason with which Receipt refuses a malformed id. LoopX's file and PostgreSQL stores
	// use invalid_operation_id, and its SQLite store uses provider_protocol_violation. Empty means
	// invalid_operation_id.
	InvalidReceiptID authority.Reason

	// ExpectedMustHaveShape: an expected revision with the wrong syntax for this kind is invalid_commit_request.
	// The file store instead accepts any text and reports a conflict.
	ExpectedMustHaveShape bool

	// CapacityBytes is the largest canonical request the store takes, counted over
	// {events, expected_provider_revision, next_projection, operation_id, receipts};
	// 0 where there is no limit, as in the file store.
	CapacityBytes int

	// WholeStates: every transaction holds the whole state and no delta, so that a long
	// history of a large Goal takes gigabytes; the suite then makes a shorter one.
	WholeStates bool

	// HoldsBytes limits the total size of all states in a history; 0 means no limit. With a limit, the
	// production-size Goal gets a shorter history.
	HoldsBytes int

	// RefusesLoneSurrogateIDs: an operation id with a lone surrogate is refused. LoopX's SQLite store accepts it
	// and then cannot read the database any more; the file store preserves it.
	RefusesLoneSurrogateIDs bool

	// RefusesNULAndSurrogates: a NUL or a lone surrogate in any string or key is
	// refused, as jsonb cannot hold them.
	RefusesNULAndSurrogates bool
}

func (d Differences) invalidReceiptID() authority.Reason {
	if d.InvalidReceiptID == authority.ReasonNone {
		return authority.ReasonInvalidOperationID
	}
	return d.InvalidReceiptID
}

// check is one part of the suite.
type check struct {
	name string
	run  func(t testing.TB, h Harness)
}

// checks is the suite, ordered from the basics up, which is a good order for implementing a new store.
var checks = []check{
	{"empty store", testEmptyStore},
	{"first commit", testFirstCommit},
	{"invalid requests", testInvalidRequests},
	{"conflicts", testConflicts},
	{"spelling", testNonCanonicalInput},
	{"long history", testLongHistory},
	{"random commits", testRandomCommits},
	{"operation ids", testOperationIDs},
	{"documents", testCanonicalExamples},
	{"nesting", testNestingLimit},
	{"capacity", testCapacity},
	{"two handles", testTwoHandles},
	{"committers on one handle", testConcurrentCommitsOneHandle},
	{"committers on many handles", testConcurrentCommitsManyHandles},
	{"cancelled", testCancelledContext},
	{"check commit", testCheckCommit},
	{"reads change nothing", testReadsChangeNothing},
	{"glance", testGlance},
	{"view is a snapshot", testViewIsSnapshot},
	{"bookmarks", testBookmarks},
	{"rewritten history", testRewrittenHistory},
	{"production size", testProductionSize},
}

var longChecks = []string{"long history", "documents", "capacity", "production size"}

// Run runs the whole suite. With -short, it leaves out the four longest sequential checks.
func Run(t *testing.T, h Harness) {
	t.Helper()
	for _, c := range checks {
		t.Run(c.name, func(t *testing.T) {
			if slices.Contains(longChecks, c.name) {
				fixture.SkipIfShort(t)
			}
			c.run(t, h)
		})
	}
}

// openEmpty makes an empty store that is closed when the test ends.
func openEmpty(t testing.TB, h Harness) authority.Store {
	t.Helper()
	store := h.New(t)
	t.Cleanup(func() { closeStore(t, store) })
	return store
}

// reopen makes another handle that is closed when the test ends.
func reopen(t testing.TB, h Harness, store authority.Store) authority.Store {
	t.Helper()
	other := h.Reopen(t, store)
	t.Cleanup(func() { closeStore(t, other) })
	return other
}

func closeStore(t testing.TB, store authority.Store) {
	t.Helper()
	if err := store.Close(); err != nil {
		t.Errorf("close: %v", err)
	}
}
