//go:build interop && linux

package interop

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// service is a host that runs gateway --listen. Its agents use plain LoopX.
type service struct {
	*host
	address string
	running *clitest.Process
}

// newService may be given no server: SQLite needs none.
func newService(g goal, server *sharedServer) *service {
	s := &service{host: newHost(g, server), address: "127.0.0.1:0"}
	s.agent = nil
	if server != nil {
		s.release, _ = privateLoopX(g.t)
		s.connectAgents()
	}
	s.listen()
	return s
}

func (s *service) listen() {
	s.t.Helper()
	argv := []string{program(s.t, built), "--registry", s.registry(), "gateway", "--listen", s.address}
	s.running = testHost(s.t).With(s.env...).Start(argv...)
	s.running.AwaitText(" address=")
	s.address = serviceAddress.FindStringSubmatch(s.running.Stderr())[1]
}

func (s *service) kill() { s.running.Kill() }

func (h *host) migrateLocally(words ...string) clitest.Result {
	h.t.Helper()
	return h.start([]string{program(h.t, built), "--registry", h.registry(), "--output=json"}, words).WaitJSON()
}

// link is the only way out of a joined host's network namespace.
type link struct {
	address string
	delay   atomic.Int64 // each way
	rate    atomic.Int64 // bytes a second each way; zero for no limit
	carried atomic.Int64 // bytes, both ways
	down    atomic.Bool
	// cutWhen is asked before each part of an answer is passed on.
	cutWhen atomic.Pointer[func() bool]
}

func (h *host) linkTo(service string) *link {
	listener := h.ownNetwork("127.0.0.1:0")
	if listener == nil {
		var err error
		listener, err = net.Listen("tcp", "127.0.0.1:0")
		clitest.Must(h.t, err)
		h.t.Cleanup(func() { clitest.Must(h.t, listener.Close()) })
	}
	l := &link{address: listener.Addr().String()}
	go func() {
		for inside, err := listener.Accept(); err == nil; inside, err = listener.Accept() {
			go func() {
				time.Sleep(2 * time.Duration(l.delay.Load())) // TCP's handshake
				outside, err := net.Dial("tcp", service)
				if err != nil {
					_ = inside.Close()
					return
				}
				go l.carry(inside, outside, false)
				l.carry(outside, inside, true)
			}()
		}
	}()
	return l
}

func (l *link) carry(from, to net.Conn, answers bool) {
	type packet struct {
		due  time.Time
		data []byte
	}
	packets := make(chan packet, 1024)
	defer close(packets)
	go func() {
		for p := range packets {
			time.Sleep(time.Until(p.due))
			if rate := l.rate.Load(); rate > 0 {
				time.Sleep(time.Duration(len(p.data)) * time.Second / time.Duration(rate))
			}
			l.carried.Add(int64(len(p.data)))
			_, _ = to.Write(p.data) // the reader of that end notices
		}
		_, _ = from.Close(), to.Close()
	}()
	for {
		data := make([]byte, 32<<10)
		n, err := from.Read(data)
		if cut := l.cutWhen.Load(); answers && cut != nil && (*cut)() && l.cutWhen.CompareAndSwap(cut, nil) {
			l.down.Store(true)
		}
		if err != nil || l.down.Load() {
			return
		}
		packets <- packet{time.Now().Add(time.Duration(l.delay.Load())), data[:n]}
	}
}

// joinedHost is a host in a network namespace of its own.
type joinedHost struct {
	*host
	link *link
}

func emptyGoal(t testing.TB) goal {
	root := clitest.TempDir(t)
	clitest.Must(t, os.Mkdir(filepath.Join(root, "project"), 0o700))
	return goal{t, root, fixture.SHA256([]byte(goalID))}
}

func (s *service) invited(g goal, name string, agents ...string) (joinedHost, string) {
	s.t.Helper()
	h := joinedHost{host: newHost(g, nil)}
	h.link, h.agent = h.linkTo(s.address), []string{program(s.t, built), "--registry", h.registry(), "exec", "--"}
	invite := []string{"invite", name, "--address", h.link.address}
	for _, agent := range agents {
		invite = append(invite, "--agent", agent)
	}
	return h, s.migrateLocally(invite...).OK(s.t).Str("facts", "invitation")
}

func (h *host) join(invitation string) clitest.Result {
	h.t.Helper()
	return h.start([]string{"sh", "-c", `cd "$1" && echo "$2" | "$0" --output=json --runtime-root "$3" join`,
		program(h.t, built), filepath.Join(h.root, "project"), invitation, h.runtime()}).WaitJSON()
}

func (s *service) add(name string, agents ...string) joinedHost {
	s.t.Helper()
	h, invitation := s.invited(emptyGoal(s.t), name, agents...)
	h.join(invitation).OK(s.t)
	return h
}

func (h *host) awaitShown(todo string) {
	h.t.Helper()
	clitest.Await(h.t, "the state file shows "+todo, func() bool { return strings.Contains(h.stateFile(), todo) })
}

// TestInteropInviteAndJoin: the four commands of the manual, and then what each host may and may not do.
func TestInteropInviteAndJoin(t *testing.T) {
	t.Parallel()
	desk := newService(withAgents(t, "ana"), nil)
	one := desk.plainLoopX(addTodo("one")...).OK(t).Str("todo_id")
	laptop, invitation := desk.invited(emptyGoal(t), "laptop", "ben")

	busy := newHost(withAgents(t, "eve"), nil)
	busy.enter = laptop.enter
	busy.plainLoopX(addTodo("own-work")...).OK(t)
	if a := busy.join(invitation); a.Reason() != "goal_is_here" || len(standing(busy.plainLoopX("todo", "list").OK(t))) != 1 {
		t.Errorf("a host with work of its own\n%s", a)
	}
	laptop.join(invitation).OK(t)
	if a := laptop.join(invitation); a.Reason() != "invitation_invalid" {
		t.Errorf("a used invitation\n%s", a)
	}
	if !strings.Contains(laptop.stateFile(), one) || !strings.Contains(laptop.stateFile(), "Ship it") {
		t.Errorf("the joined host's state file:\n%s", laptop.stateFile())
	}
	two := laptop.asAgent(addTodo("two")...).OK(t).Str("todo_id")
	desk.awaitShown(two)
	laptop.asAgent(acquireLease(two, "ben")...).OK(t)
	desk.plainLoopX(acquireLease(two, "ana")...).WantRefusal(t, 1, "todo_lease_conflict")
	laptop.start(laptop.agent, laptop.releaseArgv(laptop.release, "connect", "--project", filepath.Join(laptop.root, "project"))).WaitJSON().OK(t)
	if a := laptop.migrateLocally("status", "--check-loopx").OK(t); a.Str("facts", "health", "agents_can_work") != "yes" || !strings.Contains(a.Text, "has the Goal in SQLite") {
		t.Errorf("status on a joined host\n%s", a)
	}
	if a := laptop.migrateLocally("cutover", "--to", "sqlite", "--yes"); a.Reason() != "led_elsewhere" {
		t.Errorf("a joined host migrates\n%s", a)
	}

	// The serving host's list of agents is the list: a joined host adds to it, and removes nobody.
	laptop.plainLoopX("configure-goal", "--registered-agent=ben", "--registered-agent=eve", "--execute").OK(t)
	if a := laptop.asAgent(acquireLease(one, "dee")...); a.Exit == 0 || !strings.Contains(a.Text, "registered") {
		t.Errorf("an agent of no host\n%s", a)
	}
	if listed, err := fence.ReadRegistry(desk.registry(), goalID); err != nil || !slices.Equal(listed.Agents, []string{"ana", "ben", "eve"}) {
		t.Errorf("the serving host lists %v, %v", listed.Agents, err)
	}
	desk.migrateLocally("invite", "spare", "--address", desk.address, "--agent", "cy").OK(t)
	idle := laptop.start(laptop.agent, []string{"sleep", "600"})
	laptop.awaitShown(desk.plainLoopX(addTodo("three")...).OK(t).Str("todo_id"))
	idle.Kill()
	laptop.asAgent(acquireLease(one, "cy")...).OK(t)

	desk.kill()
	before := laptop.stateFile()
	for _, words := range [][]string{{"todo", "list"}, addTodo("offline")} {
		if a := laptop.asAgent(words...); a.Exit == 0 || !strings.Contains(a.Text, "does not answer") || laptop.stateFile() != before {
			t.Errorf("without the service\n%s", a)
		}
	}
	if a := laptop.migrateLocally("status"); a.Exit == 0 || a.Reason() != "gateway_unreachable" {
		t.Errorf("status without the service\n%s", a)
	}
	desk.listen()
	desk.migrateLocally("revoke", "laptop", "--yes").OK(t)
	if a := laptop.asAgent(addTodo("revoked")...); a.Exit == 0 || !strings.Contains(a.Text, "was revoked") {
		t.Errorf("a revoked host\n%s", a)
	}
	if a := laptop.migrateLocally("status"); a.Exit == 0 || a.Reason() != "token_refused" {
		t.Errorf("status on a revoked host\n%s", a)
	}
	hosts := desk.migrateLocally("grants").OK(t).At("facts", "hosts").([]any)
	if got := (clitest.Result{Fields: hosts[0].(map[string]any)}); len(hosts) != 2 || got.Str("state") != "revoked" || got.At("commits") != 3.0 {
		t.Errorf("grants lists %v", hosts)
	}
	laptop.join(desk.migrateLocally("invite", "laptop", "--address", laptop.link.address).OK(t).Str("facts", "invitation")).OK(t)
	if list := laptop.asAgent("todo", "list").OK(t); len(standing(list)) != 3 {
		t.Errorf("after joining again\n%s", list)
	}
}

// TestInteropDayOnAJoinedHost_Slow: the user's day has the same answers there as on one host.
func TestInteropDayOnAJoinedHost_Slow(t *testing.T) {
	t.Parallel()
	w := newWorker(t, installed.loopx)
	morning := w.save()
	want := w.lives(func() {}, func() {}, func() {})
	w.restore(morning)
	// The Goal moves to another host, and this one joins it in the same folder: answers name paths.
	elsewhere := emptyGoal(t)
	elsewhere.restore(morning)
	registry, err := os.ReadFile(elsewhere.registry())
	clitest.Must(t, err)
	clitest.Must(t, os.WriteFile(elsewhere.registry(), []byte(strings.ReplaceAll(string(registry), w.root, elsewhere.root)), 0o600))
	for _, gone := range []string{"project/.loopx", "runtime/authority", "runtime/authority-transition"} {
		clitest.Must(t, os.RemoveAll(filepath.Join(w.root, gone)))
	}
	h, invitation := newService(elsewhere, nil).invited(w.goal, "laptop")
	h.env = append(h.env, "HOME="+installed.home)
	h.join(invitation).OK(t)
	for _, a := range want {
		dropKey(a.Fields, "storage_target") // some answers repeat the registry, from which join removes it
	}
	sameDay(t, want, h.lives(w))
}

func dropKey(value any, key string) {
	list, _ := value.([]any)
	object, _ := value.(map[string]any)
	delete(object, key)
	for _, inner := range slices.AppendSeq(slices.Clone(list), maps.Values(object)) {
		dropKey(inner, key)
	}
}

// lives runs the day's scripts as this host's agent.
func (h *host) lives(w *worker) (got []clitest.Result) {
	for _, line := range slices.Concat(w.scripts["day"], w.scripts["evening"], w.scripts["night"]) {
		equals := slices.Index(line, "=")
		a := h.asAgent(w.filledIn(line[equals+1:])...)
		a.Argv = a.Argv[len(h.enter)+len(h.agent):]
		if equals > 0 {
			w.todos[line[0]] = a.Str("todo_id")
		}
		got = append(got, a)
	}
	return got
}

// resident runs an agent's LoopX commands in one Python process. They then start at once, and collide more often.
func (h *host) resident(t *testing.T) func(words ...string) clitest.Result {
	script, err := filepath.Abs("testdata/loopx_worker.py")
	clitest.Must(t, err)
	argv := slices.Concat(h.enter, h.agent, []string{filepath.Join(filepath.Dir(h.release), "python"), script})
	worker := testHost(t).With(h.env...).In(h.home).Command(argv...)
	in, err := worker.StdinPipe()
	clitest.Must(t, err)
	out, err := worker.StdoutPipe()
	clitest.Must(t, err)
	clitest.Must(t, worker.Start())
	t.Cleanup(func() { clitest.Must(t, errors.Join(in.Close(), worker.Wait())) })
	answers := json.NewDecoder(out)
	return func(words ...string) clitest.Result {
		var ended struct {
			Exit int
			Text string
		}
		a := clitest.Result{Argv: h.releaseArgv(h.release, words...)}
		err := errors.Join(json.NewEncoder(in).Encode(a.Argv), answers.Decode(&ended))
		a.Exit, a.Text = ended.Exit, ended.Text
		if err := errors.Join(err, json.Unmarshal([]byte(a.Text), &a.Fields)); err != nil {
			a.Exit, a.Text = -1, fmt.Sprint(err, ": ", a.Text)
		}
		return a
	}
}

// TestJoinContinuesAfterAnInterruption_Slow: the invitation is used up, and the selector not yet written.
func TestJoinContinuesAfterAnInterruption_Slow(t *testing.T) {
	t.Parallel()
	desk := newService(withAgents(t, "ana"), nil)
	laptop, invitation := desk.invited(withAgents(t, "ana"), "laptop")
	laptop.env = append(laptop.env, "LOOPX_MIGRATE_LOCK_TIMEOUT=200ms")
	lock, err := lockfile.AcquireMarker(t.Context(), strings.TrimSuffix(laptop.maintenance(), ".ts-effect.lock"), 0)
	clitest.Must(t, err)
	if a := laptop.join(invitation); a.Reason() != "lock_timeout" || !strings.Contains(desk.migrateLocally("grants").Text, `"joined"`) {
		t.Fatalf("behind LoopX's lock\n%s", a)
	}
	clitest.Must(t, lock.Release())
	laptop.join(invitation).OK(t)
	desk.awaitShown(laptop.asAgent(addTodo("one")...).OK(t).Str("todo_id"))

	// An unreachable service does not free the project for another Goal of that name.
	desk.kill()
	other, invitation := newService(withAgents(t, "ana"), nil).invited(laptop.goal, "laptop")
	if a := other.join(invitation); a.Reason() != "goal_is_here" {
		t.Errorf("another team's invitation\n%s", a)
	}
}

// TestInteropEightWriters_Slow: two agents on each of four hosts, all starting together.
// In the long form there are 200 independent writes and 100 races.
func TestInteropEightWriters_Slow(t *testing.T) {
	t.Parallel()
	for _, store := range []string{"sqlite", "postgresql"} {
		t.Run(store, func(t *testing.T) {
			var server *sharedServer
			if store == "postgresql" {
				server = newSharedServer(t, "v0")
			}
			desk := newService(withAgents(t, "agent-0", "agent-1"), server)
			if server != nil {
				desk.moveToServer()
				desk.agent = []string{program(t, built), "exec", "--"}
			}
			hosts := []*host{desk.host}
			for n := 2; n < 8; n += 2 {
				hosts = append(hosts, desk.add(fmt.Sprint("host-", n), fmt.Sprint("agent-", n), fmt.Sprint("agent-", n+1)).host)
			}
			var loopx [8]func(words ...string) clitest.Result
			for n := range loopx {
				loopx[n] = hosts[n/2].resident(t)
			}
			together := func(words func(writer int, agent string) []string) []clitest.Result {
				answers := make([]clitest.Result, 8)
				var writers sync.WaitGroup
				for n := range answers {
					line := words(n, fmt.Sprint("agent-", n))
					writers.Go(func() { answers[n] = loopx[n](line...) })
				}
				writers.Wait()
				return answers
			}
			claim := func(todo, agent string) []string {
				return []string{"todo", "claim", "--todo-id", todo, "--claimed-by", agent, "--agent-id", agent, "--task-lease-idempotency-key", agent + todo}
			}
			commits, raced := 1, 0
			for round := range fixture.Scale(1, 13) {
				added := together(func(n int, _ string) []string { return addTodo(fmt.Sprint("own-", round, "-", n)) })
				for _, a := range together(func(n int, agent string) []string { return claim(added[n].OK(t).Str("todo_id"), agent) }) {
					a.OK(t)
				}
				commits += 16
				// Leases without a claim. Each race has a writer of every host.
				open := together(func(n int, _ string) []string { return addTodo(fmt.Sprint("race-", round, "-", n)) })
				for pair := 0; pair < fixture.Scale(2, 8); pair += 2 {
					var winners [2]int
					for n, a := range together(func(n int, agent string) []string { return acquireLease(open[pair+n%2].OK(t).Str("todo_id"), agent) }) {
						if a.Exit == 0 {
							winners[n%2]++
						} else {
							a.WantRefusal(t, 1, "todo_lease_conflict")
						}
					}
					if raced += 2; winners != [2]int{1, 1} {
						t.Fatalf("two races have %v winners", winners)
					}
				}
				commits += 8
			}
			if cursor := desk.asAgent("todo", "list").OK(t).Str("authority_read", "cursor"); cursor != fmt.Sprint(commits+raced) {
				t.Errorf("the Goal has %s commits, and %d were acknowledged", cursor, commits+raced)
			}
			t.Logf("%d independent writes and %d races", commits-1, raced)
		})
	}
}
