package cutover_test

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// line is the last command that the rig executed, to be pasted somewhere else.
func (r *rig) line(request cutover.Request) (cutover.Request, cutover.Result) {
	r.Helper()
	r.ops++
	request.OperationID = "line-" + request.Command
	preview, err := r.flow.Run(r.Context(), request)
	if err != nil {
		r.Fatal(err)
	}
	line := preview.Next[0].Do
	result, err := r.flow.Run(r.Context(), line)
	if err != nil {
		r.Fatal(err)
	}
	return line, result
}

// replays repeats a command that was executed before: it gets the same answer, and nothing else
// happens.
func (r *rig) replays(line cutover.Request, was cutover.Result) {
	r.Helper()
	tree := r.hashRoot()
	got, err := r.flow.Run(r.Context(), line)
	if err != nil || got.Status != "replayed" || got.Phase != was.Phase || got.MigrationID != was.MigrationID ||
		got.Facts["authority"] != was.Facts["authority"] || got.Facts["cursor"] != was.Facts["cursor"] {
		r.Fatalf("%s again: %+v, %v; it answered %+v", line.Command, got, err, was)
	}
	line.MaxStall += time.Second
	if _, err := r.flow.Run(r.Context(), line); hold.AsRefusal(err).Reason != "operation_identity_mismatch" {
		r.Errorf("%s with other content: %v", line.Command, err)
	}
	if changed := tree.Diff(r.hashRoot()); len(changed) != 0 {
		r.Errorf("a line that was executed before changed %v", changed)
	}
}

// A command into a server, and one out of it, are retried from a second host, and after the
// migration folder was lost. Each finds its outcome in the server.
func TestARetryFindsItsOutcomeInTheServer_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.addServer()
	there := requestToServer(r, cutover.CommandCutover)
	there.MaxStall = time.Minute
	in, wentIn := r.line(there)
	second := newRig(t, "goal-file-v1")
	second.flow.Server, second.flow.Tenant = r.flow.Server, tenant
	r.assertServerUnchangedBy(func() { second.replays(in, wentIn) })
	r.appendCommits(authority.KindPostgreSQL, "live", 3)
	out, wentOut := r.line(rollbackRequest())
	second.replays(out, wentOut)
	second.flow.Server = "postgres://127.0.0.1:1/away" // it goes by its own folder
	if got, err := second.flow.Run(t.Context(), out); err == nil || got.Status == "replayed" {
		t.Errorf("without the server: %+v, %v", got, err)
	}
	if err := os.RemoveAll(r.flow.Folder.Dir()); err != nil {
		t.Fatal(err)
	}
	r.flow.Tenant = tenant
	r.replays(out, wentOut)
	r.requireAuthority(authority.KindFile)
	if got := r.readServerLog(); len(got) != 2 || got[0] != "cutover done" || got[1] != "rollback done" {
		t.Errorf("the server says: %v", got)
	}
}

// The process is killed after the manifest records its command: before the server has the outcome,
// and before the folder has it. The same command finishes it. A server that was unreachable gets
// the outcome with the next command.
func TestAnOutcomeReachesTheServerOnce(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.addServer()
	line, _ := r.line(requestToServer(r, cutover.CommandFreeze))
	for _, lost := range []string{"UPDATE loopx_control_plane.loopx_migrate_outcomes SET answered_at = NULL, exit_status = NULL, reason_code = NULL", "SELECT 1"} {
		r.execSQL(lost)
		for _, path := range r.listOutcomeFiles() {
			if err := os.Remove(path); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := r.flow.Run(t.Context(), line); err != nil || got.Status != "done" || len(r.listOutcomeFiles()) != 1 {
			t.Fatalf("the same line: %+v, %v", got, err)
		}
		if got := r.readServerLog(); len(got) != 1 || got[0] != "freeze done" {
			t.Errorf("the server says: %v", got)
		}
	}
	url := r.flow.Server
	r.flow.Server = "postgres://127.0.0.1:1/away"
	r.run(cutover.Request{Command: cutover.CommandAbort})
	r.requireAuthority(authority.KindFile)
	r.flow.Server = url
	r.execSQL("DELETE FROM loopx_control_plane.loopx_migrate_outcomes") // a failover to a standby that lagged
	r.run(requestToServer(r, cutover.CommandFreeze))
	if got := r.readServerLog(); len(got) != 3 || got[0] != "freeze done" || got[1] != "abort done" || got[2] != "freeze done" {
		t.Errorf("afterwards the server says: %v", got)
	}
}

// A command that changed the Goal in the server and was refused after that has its refusal there: the first one
// left a candidate to go on with. The second changed nothing there, and has nothing.
func TestARefusedCommandStandsInTheServer_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.addServer()
	request := requestToServer(r, cutover.CommandCutover)
	request.MaxStall = time.Nanosecond
	for range 2 {
		r.requireRefusal(request, hold.KindRefused, "stall_too_long")
	}
	r.requireAuthority(authority.KindFile)
	if got := r.readServerLog(); len(got) != 1 || got[0] != "cutover stall_too_long" {
		t.Errorf("the server says: %v", got)
	}
}

// A journal that came back from the server takes two commits, and turns out to be another one. The server goes on
// without them, and refuses a retry of either.
func TestWhatWasGivenUpIsNotDoneAgain_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRigWithRows(t, "goal-file-v1", 70)
	r.addServer()
	older, err := os.ReadFile(r.flow.Place.Journal())
	require.NoError(t, err)
	r.migrateToServer()
	r.appendCommits(authority.KindPostgreSQL, "kept", 1)
	called := r.beforeJournalReread(originalSelectorState(r), func() {
		require.NoError(t, os.WriteFile(r.flow.Place.Journal(), older, 0o600))
		r.commitIgnoringFence(r.flow.Place.Journal()) // where the server has kept-0
		r.appendCommits(authority.KindFile, "lost", 2)
	})
	r.requireRefusal(rollbackRequest(), hold.KindUnproved, "incident")
	if !called() {
		t.Fatal("the published source was not read")
	}
	got := r.run(cutover.Request{Command: cutover.CommandAbort, Accept: []manifest.Accepted{{Hold: "commits_lost", Record: "73",
		Owner: "ops", Reason: "the journal is wrong"}}})
	r.requireAuthority(authority.KindPostgreSQL)
	if got.Facts["reserved_operations"] != "2" {
		t.Errorf("facts: %v", got.Facts)
	}
	store := r.openStore(authority.KindPostgreSQL, side.AccessWrite)
	defer store.Close()
	for operation, refused := range map[string]bool{"lost-0": true, "lost-1": true, "next": false} {
		head, err := store.Load(t.Context())
		require.NoError(t, err)
		_, err = store.Commit(t.Context(), authority.CommitRequest{Expected: head.Revision, OperationID: operation,
			Events: []byte("[]"), Projection: head.Projection, Receipts: []byte("[]")})
		if (err != nil) != refused {
			t.Errorf("%s: %v", operation, err)
		}
	}
}
