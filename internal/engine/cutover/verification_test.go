package cutover_test

import (
	"database/sql"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/damagetest"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// These tests verify a store that is not the recorded one.

func TestCandidateEditedAfterTheComparisonIsNotPublished(t *testing.T) {
	r := rig.New(t, "goal-file-v1")
	r.RunThroughCompare(authority.KindSQLite)
	db, err := sql.Open("sqlite", r.StagedRef().Path)
	require.NoError(t, err)
	_, err = db.Exec("UPDATE commits SET receipts = '[]' WHERE cursor = 5; PRAGMA wal_checkpoint(TRUNCATE)")
	require.NoError(t, err)
	require.NoError(t, db.Close())

	r.RequireRefusal(request.Request{Command: request.CommandPromote}, failure.KindUnproved, "store_not_as_bound")
	r.RequireSelectorState(fence.SelectorFrozen)

	r.Run(request.Request{Command: request.CommandAbort})
	r.RequireAuthority(authority.KindFile)
}

func recreateJournalWithAnotherIdentity(r *rig.Rig) {
	r.Helper()
	require.NoError(r.T, os.Remove(r.Flow.Place.Journal()))
	rig.WriteFile(r.T, r.Flow.Place.StoreIdentity(), []byte(rig.AnotherFileIdentity))
	journal := r.OpenStore(authority.KindFile, driver.AccessCreate)
	defer journal.Close()
	_, err := journal.Commit(r.Context(), authority.CommitRequest{
		OperationID: "first",
		Events:      []byte("[]"),
		Projection:  []byte("{}"),
		Receipts:    []byte("[]"),
	})
	require.NoError(r.T, err)
}

func TestManifestVerificationReportsAValidStoreThatIsNotTheRecordedOne(t *testing.T) {
	for name, test := range map[string]struct {
		replace     func(r *rig.Rig, restoreOlder func())
		wantProblem string
	}{
		"older backup": {
			replace:     func(_ *rig.Rig, restoreOlder func()) { restoreOlder() },
			wantProblem: "before the recorded cursor 5",
		},
		"rewritten commit": {
			replace:     func(r *rig.Rig, _ func()) { r.DamageRow(damagetest.Rewrite, r.StoreRef(authority.KindFile), 2) },
			wantProblem: "are not the ones that were recorded",
		},
		"another store": {
			replace:     func(r *rig.Rig, _ func()) { recreateJournalWithAnotherIdentity(r) },
			wantProblem: "another identity",
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := rig.NewTiny(t)
			restoreOlder := r.BackUpFile(r.Flow.Place.Journal())
			r.AppendCommits(authority.KindFile, "later", 1)
			r.Run(rig.FreezeToSQLite())
			test.replace(r, restoreOlder)

			proof, err := r.Flow.Goal().VerifyManifest(t.Context())

			require.NoError(t, err)
			require.Len(t, proof.Sides, 1, "only the source must be verified")
			assert.Contains(t, proof.Sides[0].Problem, test.wantProblem, "wrong problem")
		})
	}
}

// A journal that this process has audited is recognised and not audited again.
func TestRecognisedJournalMustStillBeTheBoundOne(t *testing.T) {
	r := rig.NewTiny(t)
	r.Flow.Stores = stores.Remembering()
	g := r.Flow.Goal()
	journal := r.StoreRef(authority.KindFile)
	proof, err := g.Verify(t.Context(), journal, nil, authority.Bookmark{})
	require.NoError(t, err)
	bound := proof.Binding(manifest.Binding{Kind: authority.KindFile})
	ignore := func(authority.Cursor, authority.Revision) error { return nil }

	_, err = g.VerifyRebuiltSource(t.Context(), journal, bound, bound.Cursor, bound.LogicalDigest)
	require.NoError(t, err, "the bound journal was refused")
	require.NoError(t, g.Revisions(t.Context(), journal, bound, ignore), "its revisions were not listed")

	_, err = g.VerifyRebuiltSource(t.Context(), journal, bound, bound.Cursor+1, bound.LogicalDigest)
	assert.Error(t, err, "the journal passed for a longer one")

	bound.Revision = authority.Revision(fmt.Sprintf("file:%d:%024d", bound.Cursor, 0))
	_, err = g.VerifyRebuiltSource(t.Context(), journal, bound, bound.Cursor, bound.LogicalDigest)
	assert.Error(t, err, "the journal passed for one with another revision")
	assert.Error(t, g.Revisions(t.Context(), journal, bound, ignore), "the revisions of another journal were listed")
}

// A mistyped anchor must not be taken for none, which every store would pass.
func TestMalformedAnchorIsRefused(t *testing.T) {
	for name, text := range map[string]string{
		"no digest":              "4",
		"empty digest":           "4:",
		"cursor is not a number": "four:" + strings.Repeat("a", 64),
		"short digest":           "4:" + strings.Repeat("a", 63),
	} {
		t.Run(name, func(t *testing.T) {
			_, err := storeops.ParseAnchor(text)

			rig.AssertErrorReason(t, err, "flag_value")
		})
	}
}
