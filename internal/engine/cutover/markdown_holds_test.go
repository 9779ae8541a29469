package cutover_test

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// listFreezeHolds returns the holds of a freeze that must be refused, each as a line "code record".
func listFreezeHolds(r *rig.MarkdownRig) string {
	r.Helper()
	var lines strings.Builder
	for _, h := range requireHeld(r, rig.FreezeMarkdown()) {
		lines.WriteString(h.Code + " " + h.Record + "\n")
	}
	return lines.String()
}

// requireHeld returns the holds of a command that must be refused.
func requireHeld(r *rig.MarkdownRig, request request.Request) []hold.Hold {
	r.Helper()
	_, err := r.TryRun(request)
	require.Error(r.T, err, "%s was not held", request.Command)
	refusal := failure.AsRefusal(err)
	require.Equal(r.T, failure.KindRefused, refusal.Kind, "wrong exit status for: %v", err)
	return refusal.Holds
}

func TestMarkdownFreezeNeedsStoppedWriters(t *testing.T) {
	r := rig.NewMarkdown(t)
	request := rig.FreezeMarkdown()
	request.WritersStopped = false

	r.RequireRefusalWithoutChange(request, failure.KindRefused, "writers_not_stopped")
}

func TestMarkdownImportNeedsAFreeze(t *testing.T) {
	r := rig.NewMarkdown(t)

	r.RequireRefusalWithoutChange(rig.RequestToSQLite(request.CommandImport), failure.KindRefused, "source_not_frozen")
}

func TestActiveLeaseHoldsTheFreezeWithoutRevealingItsKey(t *testing.T) {
	r := rig.NewMarkdown(t)
	r.TakeLease()

	holds := r.RequireRefusalWithoutChange(rig.FreezeMarkdown(), failure.KindRefused, "lease_active").Holds

	require.Len(t, holds, 1, "wrong number of holds")
	assert.Equal(t, rig.LeasedTodoID, holds[0].Record, "the hold names another Todo")
	assert.Contains(t, holds[0].Detail, "owner alice, key sha256:fcf51793af01, expires 2099", "wrong description")
	assert.NotContains(t, holds[0].Detail, "small-run-1", "the lease's key is revealed")
}

func TestLeaseTakenAfterThePreviewHoldsTheFreeze(t *testing.T) {
	r := rig.NewMarkdown(t)
	request := r.PreviewRequest(rig.FreezeMarkdown(), "op-late")
	r.TakeLease()

	_, err := r.Flow.Run(t.Context(), request)

	assert.Equal(t, "lease_active", failure.AsRefusal(err).Reason, "wrong reason for: %v", err)
	r.RequireAuthority(authority.KindLegacy)
	assert.Nil(t, r.ReadManifest(), "the refused freeze left a manifest")
}

func TestActiveLeaseHoldsTheFreezeWhetherOrNotWritersHaveStopped(t *testing.T) {
	r := newMarkdownCaseRig(t, "23-lease-expired-but-active-status", "exp-goal")
	before := fixture.TreeHash(t, r.Dir)
	for name, stopped := range map[string]bool{"writers running": false, "writers stopped": true} {
		t.Run(name, func(t *testing.T) {
			request := rig.FreezeMarkdown()
			request.WritersStopped = stopped

			var holds string
			for _, h := range requireHeld(r.In(t), request) {
				holds += h.Code + " " + h.Record + ": " + h.Detail + "\n"
			}

			for _, want := range []string{"lease_active todo_ex_run", "owner ", "key sha256:", "expires 2099", "clock "} {
				assert.Contains(t, holds, want, "the lease is not fully described")
			}
			assert.Equal(t, !stopped, strings.Contains(holds, "writers_not_stopped"), "wrong holds:\n%s", holds)
			fixture.Unchanged(t, r.Dir, before)
		})
	}
}

func TestInvalidLeaseFilesHoldTheFreeze(t *testing.T) {
	r := newMarkdownCaseRig(t, "25-lease-folder-with-strangers", "dir-goal")
	link := filepath.Join(r.Flow.Place.LeaseDir(), "todo_dr_link.json")
	if err := os.Symlink("/nowhere/lease.json", link); err != nil {
		require.ErrorIs(t, err, os.ErrExist)
	}

	holds := listFreezeHolds(r)

	assert.Contains(t, holds, "lease_todo_differs todo_dr_wrong", "the lease of another Todo was accepted")
	assert.Contains(t, holds, "lease_malformed todo_dr_bad", "the malformed lease was accepted")
	assert.Contains(t, holds, "lease_not_regular todo_dr_link.json", "the link was accepted")
	assert.NotContains(t, holds, ".tmp", "a temporary file causes a hold")
	assert.NotContains(t, holds, ".lock", "a lock file causes a hold")
}

func TestShadowOutboxHoldsTheFreezeUntilItIsDrained(t *testing.T) {
	r := newMarkdownCaseRig(t, "35-shadow-capture-still-open", "out-goal")

	holds := listFreezeHolds(r)

	assert.Contains(t, holds, "shadow_outbox_pending todos/00000001.prepared.json", "the prepared entry is not named")
	assert.Contains(t, holds, "00000002.committed.json", "the committed entry is not named")

	require.NoError(t, os.RemoveAll(filepath.Join(r.Dir, "runtime", "authority-shadow")))
	_, err := r.TryRun(rig.FreezeMarkdown())

	assert.NotContains(t, failure.AsRefusal(err).Reason, "shadow", "the drained outbox still holds the freeze")
}

func TestTraceOfAnOldLoopXHoldsEveryFreezeUntilANewerOneWrites(t *testing.T) {
	const code = "loopx_0_5_1_seen"
	r := rig.NewMarkdown(t)
	lock := r.StatePath() + ".lock"
	oldHolder := fixture.Read(t, "legacy", "small", "project", ".codex", "goals", rig.MarkdownGoal, filepath.Base(lock))
	rig.WriteFile(t, lock, oldHolder)
	freezeAndAbort := func() {
		req := rig.FreezeMarkdown()
		req.Accept = []manifest.Accepted{rig.KnownHold(code, rig.MarkdownGoal)}
		r.Run(req)
		r.Run(request.Request{Command: request.CommandAbort})
	}

	r.RequireRefusal(rig.FreezeMarkdown(), failure.KindRefused, code)

	// A freeze overwrites the lock, so that only the manifest has the trace.
	freezeAndAbort()
	require.NotContains(t, r.ReadText(lock), string(oldHolder), "the lock was not overwritten")
	r.RequireRefusal(rig.FreezeMarkdown(), failure.KindRefused, code)
	inspection, err := r.Flow.Inspect(t.Context())
	require.NoError(t, err)
	require.Len(t, inspection.Holds, 1, "wrong number of holds after the abort")
	assert.Equal(t, code, inspection.Holds[0].Code, "inspect reports another hold")
	assert.True(t, inspection.Holds[0].Acceptable, "the hold cannot be accepted")

	// The trace also outlasts that manifest.
	freezeAndAbort()
	r.RequireRefusal(rig.FreezeMarkdown(), failure.KindRefused, code)

	// Newer releases record their host.
	rig.WriteFile(t, lock, bytes.Replace(oldHolder, []byte(`"pid":`), []byte(`"host":"h","pid":`), 1))
	inspection, err = r.Flow.Inspect(t.Context())
	require.NoError(t, err)
	assert.Empty(t, inspection.Holds, "the hold remains after a newer LoopX has written")
	r.Run(rig.FreezeMarkdown())
}

// A file at a store's default location would become the authority after a rollback to Markdown.
func TestStrayJournalHoldsTheFreezeOfMarkdown(t *testing.T) {
	r := rig.NewMarkdown(t)
	require.NoError(t, os.MkdirAll(r.Flow.Place.FileDir(), 0o700))
	rig.WriteFile(t, r.Flow.Place.Journal(), []byte("{}"))

	r.RequireRefusal(rig.FreezeMarkdown(), failure.KindRefused, "journal_not_authority")
}

func TestDamagedStateFileHoldsTheFreeze(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	intact := rig.NewMarkdown(t).ReadStateFile()
	for name, tc := range map[string]struct {
		state      string
		code       string
		acceptable bool
	}{
		"empty": {state: "", code: "state_file_empty"},
		"truncated": {
			state:      intact[:strings.Index(intact, "## User Todo")],
			code:       "agent_section_missing",
			acceptable: true, // it looks like a Goal that never had a Todo
		},
		"duplicate id": {
			state: strings.Replace(intact, "todo_846ffcda7abf", rig.LeasedTodoID, 1),
			code:  "todo_id_twice",
		},
		"heading in a code block": {
			state: strings.Replace(intact, "## Agent Todo\n", "```\n## Agent Todo\n```\n", 1),
			code:  "readings_differ",
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := rig.NewMarkdown(t)
			rig.WriteFile(t, r.StatePath(), []byte(tc.state))
			before := fixture.TreeHash(t, r.Dir)

			found := requireHoldWithCode(t, requireHeld(r, rig.FreezeMarkdown()), tc.code)

			assert.NotEmpty(t, found.Record, "the hold names no record")
			assert.Equal(t, tc.acceptable, found.Acceptable, "wrong answer to whether the hold can be accepted")
			fixture.Unchanged(t, r.Dir, before)
		})
	}
}

// requireHoldWithCode returns the first hold that has the code.
func requireHoldWithCode(t *testing.T, holds []hold.Hold, code string) hold.Hold {
	t.Helper()
	i := slices.IndexFunc(holds, func(h hold.Hold) bool { return h.Code == code })
	require.NotEqual(t, -1, i, "%s is not among the holds %+v", code, holds)
	return holds[i]
}
