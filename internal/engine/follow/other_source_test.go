package follow_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/follow"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// following is a Goal whose copy in SQLite has caught up.
func following(t *testing.T) *rig {
	r := newRig(t)
	r.do(request.Request{Command: request.CommandImport, To: toSQLite, Follow: true})
	r.through(rows)
	return r
}

// beginAgain replaces the journal with a new one that has a single commit.
func (r *rig) beginAgain(identity string) {
	require.NoError(r.T, os.Remove(r.flow.Place.Journal()))
	require.NoError(r.T, os.WriteFile(r.flow.Place.StoreIdentity(), []byte(identity), 0o600))
	require.NoError(r.T, r.flow.Goal().With(r.Context(), r.flow.Goal().Ref(authority.KindFile, driver.AccessCreate), func(s authority.History) error {
		_, err := s.Commit(r.Context(), authority.CommitRequest{OperationID: "first", Events: []byte("[]"), Projection: []byte("{}"), Receipts: []byte("[]")})
		return err
	}))
}

func (r *rig) editManifest(edit func(*manifest.Manifest)) {
	snap, err := r.flow.Folder.Load()
	require.NoError(r.T, err)
	edit(snap.Manifest)
	_, err = r.flow.Folder.Save(snap, snap.Manifest)
	require.NoError(r.T, err)
}

func TestNothingIsCopiedOnceTheSourceOrTheCopyIsAnother(t *testing.T) {
	for reason, change := range map[string]func(r *rig){
		"authority_changed":       func(r *rig) { require.NoError(r.T, os.Remove(r.flow.Place.WriterFence())) },
		"source_identity_changed": func(r *rig) { r.beginAgain("file:ffffffffffffffffffffffffffffffff") },
		"candidate_missing":       func(r *rig) { r.editManifest(func(m *manifest.Manifest) { m.Copied = nil }) },
		"step_unfinished": func(r *rig) {
			r.editManifest(func(m *manifest.Manifest) {
				m.Begin(manifest.Intent{Command: request.CommandCutover, OperationID: "killed", At: r.flow.Now()})
			})
		},
	} {
		t.Run(reason, func(t *testing.T) {
			t.Parallel()
			r, changed := following(t), false
			_, err := r.follows(func(s follow.Stand) bool {
				if !changed {
					changed = true
					r.commits(authority.KindFile, "unseen", 1)
					change(r)
				}
				return s.Proved > rows
			})
			_ = refused(t, err, reason)
			if copied := r.record().Target.Cursor; copied != rows {
				t.Errorf("the copy ends at cursor %s, want %s", copied, rows)
			}
		})
	}
}

func TestReadShowsNothingOfACopyWithAnotherHead(t *testing.T) {
	t.Parallel()
	r := following(t)
	before, err := os.ReadFile(r.flow.Place.Journal())
	require.NoError(t, err)
	r.commits(authority.KindFile, "lost", 1)
	r.through(rows + 1)
	require.NoError(t, os.WriteFile(r.flow.Place.Journal(), before, 0o600))
	require.NoError(t, r.flow.Goal().With(t.Context(), r.flow.Goal().Ref(authority.KindFile, driver.AccessWrite), func(s authority.History) error {
		head, err := s.Load(t.Context())
		require.NoError(t, err)
		_, err = s.Commit(t.Context(), authority.CommitRequest{Expected: head.Revision, OperationID: "other",
			Events: []byte("[]"), Projection: []byte("{}"), Receipts: []byte("[]")})
		return err
	}))
	todo, err := follow.Read(t.Context(), r.flow, "any")
	if _ = refused(t, err, "parity_differs"); todo.Cursor != 0 {
		t.Errorf("got %+v", todo)
	}
	_, err = follow.Read(t.Context(), r.flow, "")
	_ = refused(t, err, "todo_id_required")
}
