//go:build interop && linux

package interop

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// turn is a `loopx turn run-once` whose agent waits at a gate; see testdata/turn_agent.py.
type turn struct {
	*clitest.Process
	host *host
	gate string
}

// startTurn returns when the agent is at work. It holds the Todo's lease.
func (h *host) startTurn(agent, todo, version string) turn {
	h.t.Helper()
	script, err := filepath.Abs("testdata/turn_agent.py")
	clitest.Must(h.t, err)
	gate := filepath.Join(h.t.TempDir(), "gate")
	argv, err := json.Marshal(slices.Concat([]string{filepath.Join(filepath.Dir(h.release), "python"), script, gate, agent, todo, version}, h.releaseArgv(h.release, "todo", "complete")))
	clitest.Must(h.t, err)
	running := h.startAgent("turn", "run-once", "--agent-id", agent, "--todo-id", todo, "--project", filepath.Join(h.root, "project"), "--no-global-sync",
		"--host=generic-cli", "--execution-mode=isolated-headless", "--host-command-json", string(argv), "--validation-command-json", `["true"]`, "--execute")
	clitest.Await(h.t, "the agent is at work", func() bool {
		if ended := running.Stdout(); ended != "" {
			h.t.Fatalf("the turn ended early: %s", running.WaitJSON().Text)
		}
		_, err := os.Stat(gate + ".reached")
		return err == nil
	})
	return turn{running, h, gate}
}

func (t turn) proceed() { clitest.Must(t.host.t, os.WriteFile(t.gate, nil, 0o600)) }

func (t turn) tries() string {
	text, _ := os.ReadFile(t.gate + ".log") // none yet
	return string(text)
}

func (t turn) awaitTry() {
	clitest.Await(t.host.t, "the agent has tried to complete its Todo", func() bool { return t.tries() != "" })
}

// canary has an agent on the serving host and one on a joined host.
type canary struct {
	*testing.T
	desk    *service
	laptop  joinedHost
	done    map[string]string // by whom each Todo was acknowledged as done
	settled map[*host]int
	commits int
}

func (c *canary) newTodo() string {
	c.commits++
	return c.desk.asAgent(addTodo(fmt.Sprint("work-", c.commits))...).OK(c).Str("todo_id")
}

func (c *canary) begin(h *host, agent, todo string, lease ...string) turn {
	c.commits++
	return h.startTurn(agent, todo, fmt.Sprint(h.asAgent(acquireLease(todo, agent, lease...)...).OK(c).At("lease", "version")))
}

func (c *canary) settles(t turn, agent, todo string) {
	c.Helper()
	if a := t.WaitJSON(); a.Exit != 0 || a.At("quota_slot_spend_count") != 1.0 {
		c.Fatalf("the turn did not settle: %s\nits agent was told: %s", a.Text, t.tries())
	}
	c.commits++
	c.settled[t.host]++
	c.done[todo] = agent
}

// during has both hosts in the middle of a turn while something happens.
func (c *canary) during(event func(ana, ben turn)) {
	c.Helper()
	first, second := c.newTodo(), c.newTodo()
	ana, ben := c.begin(c.desk.host, "ana", first), c.begin(c.laptop.host, "ben", second)
	event(ana, ben)
	c.settles(ana, "ana", first)
	c.settles(ben, "ben", second)
}

// TestInteropTurnsOnTwoHosts_Slow: whole turns while the link is cut and, in the long form, while the
// service is killed and the Goal moves to PostgreSQL and back.
func TestInteropTurnsOnTwoHosts_Slow(t *testing.T) {
	t.Parallel()
	var server *sharedServer
	if fixture.Long() {
		server = newSharedServer(t, "v0")
	}
	desk := newService(withAgents(t, "ana"), server)
	c := &canary{T: t, desk: desk, laptop: desk.add("laptop", "ben"), done: map[string]string{}, settled: map[*host]int{}, commits: 1}
	link := c.laptop.link
	c.newTodo() // stays open, so that no turn ends the Goal

	// The lease expires behind a cut link, and the other host does the Todo.
	todo := c.newTodo()
	late := c.begin(c.laptop.host, "ben", todo, "--ttl-seconds", "1")
	link.down.Store(true)
	time.Sleep(time.Second)
	ana := c.begin(desk.host, "ana", todo)
	link.down.Store(false)
	late.proceed()
	if a := late.WaitJSON(); a.Exit == 0 || a.At("effects", "state_written") != false || a.At("effects", "quota_spent") != false || !strings.Contains(late.tries(), "lease_cas_mismatch") {
		t.Errorf("a turn that lost its lease: %s\nits agent was told: %s", a.Text, late.tries())
	}
	ana.proceed()
	c.settles(ana, "ana", todo)

	// The link is cut between a commit and its answer.
	todo = c.newTodo()
	ben := c.begin(c.laptop.host, "ben", todo)
	trails, err := filepath.Glob(filepath.Join(desk.runtime(), "authority-transition/loopx-migrate/*/service/trail.jsonl"))
	clitest.Must(t, err)
	committed := func() bool {
		trail, _ := os.ReadFile(trails[0])
		return strings.Contains(string(trail), fmt.Sprintf(`"cursor":%d}`, c.commits+1))
	}
	link.cutWhen.Store(&committed)
	ben.proceed()
	ben.awaitTry()
	if !strings.Contains(ben.tries(), "may be durable") {
		t.Errorf("a commit without an answer: %s", ben.tries())
	}
	link.down.Store(false)
	c.settles(ben, "ben", todo)

	if fixture.Long() {
		c.during(func(ana, ben turn) {
			desk.kill()
			ana.proceed()
			ben.proceed()
			ben.awaitTry()
			desk.listen()
		})
		desk.agent = []string{program(t, built), "exec", "--"}
		for _, move := range [][]string{{"cutover", "--to", server.operator, "--max-stall=5m"}, {"rollback"}} {
			c.during(func(ana, ben turn) {
				// The Todos are completed as soon as the selector is frozen, and wait for the move.
				moved := make(chan struct{})
				go func() {
					defer ana.proceed()
					defer ben.proceed()
					for selector := []byte{}; !strings.Contains(string(selector), "frozen"); selector, _ = os.ReadFile(desk.selector()) {
						select {
						case <-moved:
							return
						case <-time.After(2 * time.Millisecond):
						}
					}
				}()
				desk.execute(move...)
				close(moved)
			})
		}
	}
	c.verify()
}

func (c *canary) verify() {
	list := c.desk.plainLoopX("todo", "list").OK(c)
	for _, todo := range list.At("todos").([]any) {
		a := clitest.Result{Fields: todo.(map[string]any)}
		if agent := c.done[a.Str("todo_id")]; (a.Str("status") == "done") != (agent != "") || agent != "" && a.Str("evidence") != "done by "+agent {
			c.Errorf("acknowledged as done by %q: %v", agent, todo)
		}
	}
	if cursor := list.Str("authority_read", "cursor"); cursor != fmt.Sprint(c.commits) {
		c.Errorf("the Goal has %s commits, and %d were acknowledged", cursor, c.commits)
	}
	for h, turns := range c.settled {
		runs, err := os.ReadFile(filepath.Join(h.runtime(), "goals", goalID, "runs", "index.jsonl"))
		clitest.Must(c, err)
		counts := map[string]int{}
		for line := range strings.Lines(string(runs)) {
			var run struct{ Classification string }
			clitest.Must(c, json.Unmarshal([]byte(line), &run))
			counts[run.Classification]++
		}
		if counts["quota_slot_spent"] != turns || counts["todo_done"] != turns {
			c.Errorf("%d turns settled, and the host has the runs %v", turns, counts)
		}
	}
}
