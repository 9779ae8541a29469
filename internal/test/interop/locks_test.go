//go:build interop && linux

package interop

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// While a freeze holds the maintenance lock, LoopX's writers wait for it, give up
// after their 30 s, and change nothing; its readers do not wait. Then the freeze
// goes on and finds the Goal as it was.
func TestInteropWritersWaitForFreeze(t *testing.T) {
	t.Parallel()
	g := newGoal(t, goalV1)
	before := g.list()
	freeze := g.paused(g.effect("provider-", "freeze", "--to", "sqlite:"), "freeze", "--to", "sqlite:")
	if _, err := os.Stat(g.maintenance()); err != nil {
		t.Fatalf("the freeze does not hold the maintenance lock: %v", err)
	}
	tree := g.tree()
	add := testHost(t).Start(g.addArgv("while-locked")...)
	acquire := testHost(t).Start(g.loopxArgv("task-lease", "acquire", "--goal-id", goalID, "--todo-id", "todo_0043", "--owner", "agent-north",
		"--idempotency-key", "k", "--ttl-seconds", "600", "--write-scope", "docs/**")...)
	sameList(t, before, g.list())
	add.WaitJSON().WantRefusal(t, 1, "invalid_local_coordination_todo_create_request")
	acquire.WaitJSON().WantRefusal(t, 1, "lock_acquire_timeout")
	fixture.Unchanged(t, g.root, tree)
	if frozen := freeze.resume(t).OK(t); frozen.Str("facts", "result", "cursor") != before.Str("authority_read", "cursor") {
		t.Errorf("the freeze bound %s, LoopX had read %s", frozen.Text, before.Str("authority_read", "cursor"))
	}
	g.add("while-frozen").WantRefusal(t, 1, "local_authority_selector_invalid")
	g.previewAndExecute("abort")
	sameList(t, before, g.list())
	g.addsOnce("after-abort")
}

// While LoopX is in the middle of a write, a freeze is refused, and says who holds
// the lock. LoopX is kept there by its document lock, which this process holds.
func TestInteropFreezeWaitsForWriter(t *testing.T) {
	t.Parallel()
	g := newGoal(t, goalV1)
	line := g.preview(built, "freeze", "--to", "sqlite:")
	holder := fmt.Sprintf(`{"pid":%d,"token":"interop"}`, os.Getpid())
	clitest.Must(t, os.WriteFile(g.journal()+".ts-effect.lock", []byte(holder), 0o600))
	add := testHost(t).Start(g.addArgv("in-the-middle")...)
	var daemon struct{ PID int }
	clitest.Await(t, "LoopX holds the maintenance lock", func() bool {
		text, err := os.ReadFile(g.maintenance())
		return err == nil && json.Unmarshal(text, &daemon) == nil && daemon.PID != 0
	})
	line[slices.Index(line, lockWait)] = "--lock-timeout=300ms"
	refused := testHost(t).RunJSON(line...)
	clitest.Must(t, os.Remove(g.journal()+".ts-effect.lock"))
	added := add.WaitJSON().OK(t)
	if refused.Exit != 7 || refused.Reason() != "lock_timeout" || refused.At("facts", "where", "holder_pid") != float64(daemon.PID) {
		t.Errorf("the freeze ended with %d, LoopX's daemon is %d\n%s", refused.Exit, daemon.PID, refused)
	}
	if row, _ := g.authority(); row != "fence engaged, no selector, a journal" {
		t.Errorf("after the refusal the authority is %q", row)
	}
	g.replays(added)
	g.previewAndExecute("freeze", "--to", "sqlite:")
}
