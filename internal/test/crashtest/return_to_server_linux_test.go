//go:build faultinject

package crashtest

import (
	"fmt"
	"slices"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
)

// leftServer is a walk after which db1 has the Goal's fenced rows, and a rollback would return to them.
const leftServer = "file cutover:db1 cutover:sqlite write"

func (s *walkServer) owner() string {
	return s.Text(s.t, "SELECT lead FROM loopx_control_plane.loopx_migrate_fences")
}

// setFenceRow changes the fence behind the owner's back. The arguments are SQL expressions on the present row.
func (s *walkServer) setFenceRow(state, id, owner string) {
	s.Exec(s.t, fmt.Sprintf(`SELECT loopx_control_plane.loopx_migrate_stand(f, %s, %s, %s, lead_name, epoch, step)
		FROM loopx_control_plane.loopx_migrate_fences AS f`, state, id, owner))
}

func (s *walkServer) requireClosedAndOwnedBy(owner string) {
	s.t.Helper()
	store := s.observer().openStore("postgresql")
	defer store.Close()
	head, _ := store.Load(s.t.Context()) // without rows, a writer begins a new history
	_, err := store.Commit(s.t.Context(), authority.CommitRequest{Expected: head.Revision, OperationID: "direct",
		Events: []byte("[]"), Projection: []byte("{}"), Receipts: []byte("[]")})
	if err == nil {
		s.t.Fatal("the server took a direct host's write")
	}
	if got := s.owner(); got != owner {
		s.t.Fatalf("the Goal's owner in the server is %q, want %q", got, owner)
	}
}

func TestReturningToAServerQuarantinesItsEarlierRows(t *testing.T) {
	t.Parallel()
	w := replayWalk(t, leftServer)
	migration := w.status(w.owner).ended.Str("facts", "migration", "migration_id")
	screen := w.owner.host.Run(append([]string{w.program}, w.cutoverArgs("db1")...)...)
	screen.Want(t, 0, "that ends the rollback of migration "+migration+", even if this one is aborted")

	earlier := w.server("db1").observer().rows()
	w.play("cutover:db1")
	kept := w.server("db1").Text(t, "SELECT count(*)::text FROM loopx_control_plane.loopx_migrate_quarantine_commits")
	if kept != fmt.Sprint(len(earlier)) {
		t.Errorf("the quarantine has %s commits, want %d", kept, len(earlier))
	}
	w.play("direct:db1 rollback")
}

func TestReturningToAServerLeavesOtherRowsAlone(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*walkServer){
		"open":          func(s *walkServer) { s.setFenceRow("'open'", "''", "lead") },
		"another fence": func(s *walkServer) { s.setFenceRow("state", "'loopx-migrate:other'", "lead") },
		"another owner": func(s *walkServer) { s.setFenceRow("state", "fence_id", "'other'") },
		"a later commit": func(s *walkServer) {
			id := s.Text(s.t, "SELECT quote_literal(fence_id) FROM loopx_control_plane.loopx_migrate_fences")
			s.setFenceRow("'open'", "''", "lead")
			commitWork(s.t, s.observer(), "postgresql", "todo_unknown")
			s.setFenceRow("'fenced'", id, "lead")
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := replayWalk(t, leftServer)
			s := w.server("db1")
			change(s)
			before := s.observer().rows()
			if r := w.perform(w.owner, w.cutoverArgs("db1")...); r.Exit != 3 {
				t.Errorf("want the cutover to be refused: %s", r)
			}
			if after := s.observer().rows(); !slices.Equal(after, before) {
				t.Errorf("the server has the commits %q, want %q", after, before)
			}
		})
	}
}

func TestAnAbortedReturnToAServerLeavesItClosed(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		walk    string
		command []string
		refusal string
	}{
		"frozen":           {leftServer, []string{"freeze"}, ""},
		"imported":         {leftServer, []string{"import"}, ""},
		"undone":           {leftServer, []string{"cutover", "--max-stall=1ms", "--accept=rehearsal_missing"}, "stall_too_long"},
		"after a rollback": {"file cutover:db1 rollback", []string{"import"}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			w := replayWalk(t, c.walk)
			s := w.server("db1")
			owner := s.owner()
			command := append(c.command, "--to", s.url, "--tenant=harbour", "--accept=needs_service_runtime",
				"--reason=test", "--operation-id=return")
			execute := []string{"--yes"}
			if c.refusal != "" { // --yes would stop at the refused preview
				digest := w.run(w.owner, command...).ended.Str("facts", "plan_digest")
				execute = []string{"--plan-digest", digest, "--execute"}
			}
			w.require(w.run(w.owner, append(command, execute...)...), c.refusal)
			s.requireClosedAndOwnedBy(owner)

			w.require(w.perform(w.owner, "abort"))
			s.requireClosedAndOwnedBy(owner)
			w.run(w.owner, "rollback").ended.WantRefusal(t, 3, "wrong_phase")
			w.run(w.owner, "manifest", "verify").ended.OK(t)
			w.play("write cutover:db1")
		})
	}
}

func TestAReturnToAServerClearsACopyThatAnAbortLeftThere(t *testing.T) {
	t.Parallel()
	w := replayWalk(t, leftServer)
	w.require(w.perform(w.owner, "import", "--to", w.server("db1").url, "--tenant=harbour"))
	w.server("db1").cutOff()
	w.require(w.perform(w.owner, "abort"))
	w.server("db1").connect()
	w.play("cutover:db1")
}

// The first renames and COMMITs of the cutover save its intent, end the earlier rollback, quarantine the rows and
// create the copy. A short run kills it only before and after the quarantine.
func TestAKilledReturnToAServerIsResumedOrAborted(t *testing.T) {
	t.Parallel()
	first, last := 1, 10
	if testing.Short() {
		first, last = 5, 6
	}
	for effect := first; effect <= last; effect++ {
		for _, recovery := range []string{"", "-abort"} {
			t.Run(fmt.Sprint(effect, recovery), func(t *testing.T) {
				w := replayWalk(t, fmt.Sprint(leftServer, " cutover:db1@", effect, recovery))
				if w.kills == 0 {
					t.Fatal("the cutover was not killed")
				}
				if left := w.action.result.Facts.Result["left_behind"]; left != nil {
					t.Errorf("the recovery reports a copy left behind in %v", left)
				}
				w.play("rollback cutover:db1")
			})
		}
	}
}
