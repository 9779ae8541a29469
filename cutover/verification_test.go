package cutover_test

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/internal/fixture/damagetest"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
	"github.com/loopx-project/loopx-migrate/store"
)

// These tests verify a store that is consistent in itself but is not the recorded one.

func TestManifestProofNamesASoundStoreThatIsNotTheRecordedOne(t *testing.T) {
	for want, replace := range map[string]func(r *rig, older func()){
		"before the recorded cursor 5":        func(_ *rig, older func()) { older() },
		"are not the ones that were recorded": func(r *rig, _ func()) { r.damageRow(damagetest.Rewrite, r.storeRef(authority.KindFile), 2) },
		"another identity": func(r *rig, _ func()) {
			require.NoError(r.T, os.Remove(r.flow.Place.Journal()))
			writeFile(r.T, r.flow.Place.StoreIdentity(), []byte(anotherFileIdentity))
			journal := r.openStore(authority.KindFile, side.AccessCreate)
			defer journal.Close()
			_, err := journal.Commit(r.Context(), authority.CommitRequest{OperationID: "first", Events: []byte("[]"), Projection: []byte("{}"), Receipts: []byte("[]")})
			require.NoError(r.T, err)
		},
	} {
		t.Run(want, func(t *testing.T) {
			r := newTinyRig(t)
			older := r.backUpFile(r.flow.Place.Journal())
			r.appendCommits(authority.KindFile, "later", 1)
			r.run(freezeToSQLite())
			replace(r, older)
			proof, err := r.flow.Goal().ProveRecord(t.Context())
			if err != nil || len(proof.Sides) != 1 || !strings.Contains(proof.Sides[0].Problem, want) {
				t.Errorf("got %+v, %v", proof.Sides, err)
			}
		})
	}
}

// A journal that this process has audited is recognised and not audited again.
func TestRecognisedJournalMustStillBeTheBoundOne(t *testing.T) {
	r := newTinyRig(t)
	r.flow.Stores = store.Remembering()
	g, ref := r.flow.Goal(), r.storeRef(authority.KindFile)
	proof, err := g.Prove(t.Context(), ref, nil, authority.Bookmark{})
	require.NoError(t, err)
	bound, ignore := proof.Bound(manifest.Binding{Kind: authority.KindFile}), func(authority.Cursor, authority.Revision) error { return nil }
	_, err = g.Carries(t.Context(), ref, bound, bound.Cursor, bound.LogicalDigest)
	require.NoError(t, err)
	require.NoError(t, g.Revisions(t.Context(), ref, bound, ignore))

	if _, err := g.Carries(t.Context(), ref, bound, bound.Cursor+1, bound.LogicalDigest); err == nil {
		t.Error("a journal passed for a longer one")
	}
	bound.Revision = authority.Revision(fmt.Sprintf("file:%d:%024d", bound.Cursor, 0))
	if _, err := g.Carries(t.Context(), ref, bound, bound.Cursor, bound.LogicalDigest); err == nil {
		t.Error("a journal passed for one with another revision")
	}
	if g.Revisions(t.Context(), ref, bound, ignore) == nil {
		t.Error("the revisions of another journal were listed")
	}
}

// A mistyped anchor must not be taken for none, which every store would pass.
func TestMalformedAnchorIsRefused(t *testing.T) {
	for _, text := range []string{"4", "4:", "four:" + strings.Repeat("a", 64), "4:" + strings.Repeat("a", 63)} {
		if _, err := side.ParseAnchor(text); hold.AsRefusal(err).Reason != "flag_value" {
			t.Errorf("%q: got %v, want flag_value", text, err)
		}
	}
}

func TestAbortLeavesRowsInPostgreSQLThatAnotherMigrationHasFenced(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	commits := r.listCommits(authority.KindFile)
	r.addServer()
	r.runThroughCompareOnServer()
	m := r.readManifest()
	ref, err := r.flow.Goal().Store(m, side.Target).Ref(side.OwnPlace, side.AccessWrite)
	require.NoError(t, err)
	require.NoError(t, r.flow.Goal().With(t.Context(), ref, func(s side.History) error {
		fencer, head := s.(side.Fencer), authority.Applied{Cursor: m.Target.Cursor, Revision: m.Target.Revision}
		return errors.Join(fencer.LiftFence(t.Context(), ref.CandidateID), fencer.EngageFence(t.Context(), "loopx-migrate:another", head))
	}))
	r.run(cutover.Request{Command: cutover.CommandAbort})
	if found := r.readManifest().Incidents; len(found) != 1 || found[0].Detail != "postgresql: fence_held" {
		t.Errorf("incidents %+v", found)
	}
	if left := r.listCommits(authority.KindPostgreSQL); len(left) != len(commits) {
		t.Errorf("PostgreSQL holds %d of the %d commits", len(left), len(commits))
	}
	r.requireWritableWith(authority.KindFile, commits)
}
