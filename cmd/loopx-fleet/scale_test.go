//go:build scale

package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/demo"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/goal/testwriter"
	"github.com/loopx-project/loopx-migrate/internal/selftest/tour"
	"github.com/loopx-project/loopx-migrate/internal/store/filestore"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// voyage is a Goal of the great test. A third each come from legacy files, a journal and SQLite.
type voyage struct {
	port
	from string
	// The longest freeze lasted at least closed and at most closedAtMost: the observer sees only samples.
	closed, closedAtMost time.Duration
	// stop is called at the first freeze that is seen, if the Goal is to suffer a stopped command.
	stop func()
}

// LOOPX_FLEET_GOALS Goals on five hosts move in waves while commands are stopped, Goals damaged and agents killed,
// the database is restarted and fails over
// without its newest rows, and a host is cut off. Writers commit all the time. An observer that reads selectors and
// stores itself has to agree with the reports. It needs -timeout 60m.
func TestAFleetThroughTrouble(t *testing.T) {
	goals := 200
	if n, err := strconv.Atoi(os.Getenv("LOOPX_FLEET_GOALS")); err == nil {
		goals = max(n, 15) // each host has one of each kind
	}
	ctx := t.Context()
	bin := binaries(t)
	site, err := demo.New(ctx, filepath.Join(bin, "loopx-fleet"), "east", "north", "south", "west", "zenith")
	defer func() {
		if err := site.Close(); err != nil {
			t.Error(err)
		}
	}()
	if err != nil {
		t.Fatal(err)
	}
	log, err := os.Create(filepath.Join(os.TempDir(), "fleet-scale.log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	site.Log = log
	target, err := tour.Server(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = target.Remove() }()
	cut := newSwitch(t, site.Server.Port)
	site.Hosts[4].Port = cut.port
	ports := layOut(t, site, filepath.Join(bin, "loopx-migrate"), goals, "legacy", "file", "sqlite")
	for _, h := range site.Hosts {
		h.Registries = []string{filepath.Join(h.Dir(), "registry.json")}
		h.Flags = []string{"--postgres=" + target.URL("postgres", "loopx_admin"), "--tenant=harbour"}
		if err := h.Start(); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := site.Serve(); err != nil {
		t.Fatal(err)
	}
	operator := &operator{t: t, site: site, began: time.Now()}
	operator.waitUntil(time.Minute*5, func(f fleet.Snapshot) bool { return counted(f) == goals })
	working, stop := context.WithCancel(ctx)
	var company sync.WaitGroup
	var stopped atomic.Int32
	orphaned := make(chan *demo.Host, goals)
	for i, p := range ports {
		if i%4 == 1 {
			p.stop = sync.OnceFunc(func() {
				if p.stopCommand() && stopped.Add(1)%2 == 1 {
					orphaned <- p.host
				}
			})
		}
		company.Go(func() { p.observe(working) })
		if i%5 == 0 && p.from != "legacy" {
			company.Go(func() { p.write(working) })
		}
	}
	operator.plans()
	company.Go(func() { trouble(working, operator, cut, orphaned) })
	damage := &damage{ports: ports}
	operator.waitUntil(time.Minute*40, func(f fleet.Snapshot) bool {
		damage.inflict(operator, f)
		operator.lead(f, damage)
		return !slices.ContainsFunc(f.Plans, func(p fleet.PlanState) bool { return p.Phase != fleet.Done })
	})
	stop()
	company.Wait()
	if stopped.Load() == 0 || damage.lost == nil {
		t.Fatalf("%d commands were stopped; a Goal stays damaged: %v", stopped.Load(), damage.lost != nil)
	}
	operator.waitUntil(5*time.Minute, func(f fleet.Snapshot) bool {
		return f.Count(func(c fleet.GoalCount) bool { return c.Standing == fleet.GoalLive }) == goals-1
	})
	agree(t, ports, append(operator.writeAndReadReport("files").Goals, operator.writeAndReadReport("databases").Goals...))
	require.NoError(t, os.Rename(damage.lost.place.Database()+".away", damage.lost.place.Database()))
	check(t, ports, filepath.Join(bin, "loopx-migrate"))
	t.Logf("%d commands were stopped", stopped.Load())
}

// plans makes two and starts them: from files and journals into SQLite, from SQLite into PostgreSQL.
func (o *operator) plans() {
	o.run("plan", "files", "--to", "sqlite", "--soak", "5s", "--max-stall", "10s", "--writers-stopped", "--handoff-mode", "soft_claim")
	o.run("plan", "databases", "--to", "postgresql", "--authority", "sqlite", "--soak", "5s", "--max-stall", "10s")
	seen := func(f fleet.Snapshot) bool {
		for _, p := range f.Plans {
			if w := p.Waves[0].States; w[fleet.Waiting]+w[fleet.Later] > 0 {
				return false
			}
		}
		for _, held := range f.Trouble {
			o.say("%d are %s: %s, %s", held.Goals, held.State, held.Code, held.Sentence)
		}
		return true
	}
	o.waitUntil(5*time.Minute, seen)
	for _, hold := range []string{"needs_service_runtime", "rehearsal_missing"} {
		o.run("accept", "databases", hold, "--owner", "the test", "--reason", "the Goals are disposable")
		o.waitUntil(5*time.Minute, seen)
	}
	for _, plan := range []string{"files", "databases"} {
		digest := o.run("start", plan, "--waves", "1,10,25%,rest").Facts.Start.Digest
		o.run("start", plan, "--waves", "1,10,25%,rest", "--digest", digest, "--execute")
	}
}

// lead tries again what was held or went wrong.
func (o *operator) lead(f fleet.Snapshot, d *damage) {
	for _, p := range f.Plans {
		if (p.Phase == fleet.Stopped || p.Phase == fleet.Paused) && !slices.ContainsFunc(f.Trouble, func(t fleet.Trouble) bool { return t.Plan == p.Name && t.State.Surprise() }) {
			o.run("continue", p.Name)
		}
	}
	for _, trouble := range f.Trouble {
		if !trouble.State.Over() {
			continue
		}
		o.say("%s of %s: %s (%s)", trouble.State, trouble.Goal, trouble.Sentence, trouble.Code)
		if trouble.State == fleet.Unhealthy && !d.repair(o.t, trouble) {
			o.run("skip", trouble.Plan, trouble.Goal.String(), "--reason", "its store is lost")
		} else if !slices.ContainsFunc(f.Plans, func(p fleet.PlanState) bool {
			return p.Name == trouble.Plan && trouble.State == fleet.Unhealthy && p.Gate.Failed == 0
		}) {
			o.run("retry", trouble.Plan, trouble.Goal.String())
		}
	}
}

// trouble kills agents at random, restarts the server, has it fail over without its newest rows, and cuts off a host.
func trouble(ctx context.Context, o *operator, cut *network, orphaned <-chan *demo.Host) {
	var victim *demo.Host // whose command is stopped, and is to lose its agent too
	rest := func(d time.Duration) bool {
		select {
		case <-ctx.Done():
			return false
		case victim = <-orphaned:
			return true
		case <-time.After(d):
			return true
		}
	}
	for n := 1; rest(5 * time.Second); n++ {
		switch n {
		case 4:
			o.say("the server of the fleet is killed and restarted")
			o.site.Server.Kill()
			if err := o.site.Server.Start(); err != nil {
				o.t.Error(err)
			}
		case 6:
			o.say("zenith is cut off for 30 s")
			cut.set(false)
			time.AfterFunc(30*time.Second, func() { cut.set(true) })
		case 9:
			failover(o)
		default:
			host := cmp.Or(victim, o.site.Hosts[rand.IntN(len(o.site.Hosts))])
			victim = nil
			o.say("the agent of %s is killed", host.Name)
			host.Kill()
			time.Sleep(3 * time.Second)
			if err := host.Start(); err != nil {
				o.t.Error(err)
			}
		}
	}
}

// failover puts a standby in the primary's place that lacks what was committed last.
func failover(o *operator) {
	primary := &pgtest.Cluster{Cluster: o.site.Server}
	standby := primary.Standby(o.t)
	primary.WaitForNobody(o.t)
	standby.Stop()
	time.Sleep(2 * time.Second) // what is committed now is lost
	port := primary.Port()
	primary.Kill()
	standby.Cluster.Port = port
	if err := standby.Start(); err != nil {
		o.t.Error(err)
		return
	}
	standby.Promote(o.t)
	o.site.Server = standby.Cluster
	o.say("the server has failed over, and lacks its last two seconds")
}

// network is a way to the server that can be cut.
type network struct {
	sync.Mutex
	port int
	on   bool
	open []net.Conn
}

func newSwitch(t *testing.T, server int) *network {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	n := &network{port: listener.Addr().(*net.TCPAddr).Port, on: true}
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			n.carry(client, server)
		}
	}()
	return n
}

func (n *network) carry(client net.Conn, server int) {
	there, err := net.Dial("tcp", "127.0.0.1:"+strconv.Itoa(server))
	n.Lock()
	defer n.Unlock()
	if err != nil || !n.on {
		client.Close()
		return
	}
	n.open = append(n.open, client, there)
	pass := func(to, from net.Conn) {
		_, _ = to.(*net.TCPConn).ReadFrom(from)
		to.Close()
	}
	go pass(there, client)
	go pass(client, there)
}

func (n *network) set(on bool) {
	n.Lock()
	defer n.Unlock()
	n.on = on
	for _, c := range n.open {
		c.Close()
	}
	n.open = nil
}

// layOut gives each host a runtime root and a registry with its share of the Goals.
func layOut(t testing.TB, site *demo.Site, program string, goals int, kinds ...string) (ports []*voyage) {
	registry := map[string]any{}
	if err := json.Unmarshal(fixture.Read(t, "legacy", "small", "project", ".loopx", "registry.json"), &registry); err != nil {
		t.Fatal(err)
	}
	entry := registry["goals"].([]any)[0].(map[string]any)
	entries := map[*demo.Host][]any{}
	for n := range goals {
		p := &voyage{port: port{host: site.Hosts[n%len(site.Hosts)]}, from: kinds[n/len(site.Hosts)%len(kinds)]}
		id := fmt.Sprintf("goal-%03d", n)
		var err error
		if p.place, err = authority.NewPlace(filepath.Join(p.host.Dir(), "runtime"), id); err != nil {
			t.Fatal(err)
		}
		own := maps.Clone(entry)
		own["id"], own["repo"], own["state_file"] = id, filepath.Join(p.host.Dir(), "project"), ".codex/goals/"+id+"/ACTIVE_GOAL_STATE.md"
		entries[p.host] = append(entries[p.host], own)
		p.lay(t, id)
		ports = append(ports, p)
	}
	for _, h := range site.Hosts {
		registry["common_runtime_root"], registry["goals"] = filepath.Join(h.Dir(), "runtime"), entries[h]
		text, err := json.Marshal(registry)
		if err != nil {
			t.Fatal(err)
		}
		writeFile(t, filepath.Join(h.Dir(), "registry.json"), string(text))
	}
	for _, p := range ports {
		if p.from == "sqlite" {
			p.move(t, program)
		}
	}
	return ports
}

// lay makes the Goal as LoopX keeps it.
func (p *voyage) lay(t testing.TB, id string) {
	name := "small"
	if p.from != "legacy" {
		name = "empty" // Todos that its store lacks would be a hold
	}
	state := string(fixture.Read(t, "legacy", name, "project", ".codex", "goals", "demo-"+name, "ACTIVE_GOAL_STATE.md"))
	writeFile(t, filepath.Join(p.host.Dir(), "project", ".codex", "goals", id, "ACTIVE_GOAL_STATE.md"), strings.ReplaceAll(state, "demo-"+name, id))
	if p.from == "legacy" {
		return
	}
	fence := filepath.Join("goal-file-v1", "runtime", "authority-transition", "file-v0", "legacy-writer-fence-090edaf83a75669a.json")
	writeFile(t, p.place.WriterFence(), strings.ReplaceAll(string(fixture.Read(t, fence)), fixture.HistoryGoal, id))
	writeFile(t, p.place.StoreIdentity(), fixture.Identity)
	journal, err := filestore.Open(filestore.Options{Dir: p.place.FileDir(), GoalID: id, NewFormat: authority.FormatFileV1})
	if err != nil {
		t.Fatal(err)
	}
	defer journal.Close()
	own := func(text []byte) []byte { return []byte(strings.ReplaceAll(string(text), fixture.HistoryGoal, id)) }
	_, err = journal.Append(t.Context(), authority.Applied{}, func(yield func(authority.Transaction, error) bool) {
		for s := range fixture.Grown(1, 70, 20, 60) {
			if !yield(authority.Transaction{OperationID: s.OperationID, Events: own(s.Events), Projection: own(s.Projection), Receipts: own(s.Receipts)}, nil) {
				return
			}
		}
	})
	if err != nil {
		t.Fatal(err)
	}
}

// move brings the Goal into SQLite by hand.
func (p *voyage) move(t testing.TB, program string) {
	preview := p.ask(t, program, "cutover", "--to", "sqlite:", "--max-stall", "1m")
	if preview.Exit != 0 {
		t.Fatal(p.place.GoalID(), preview.Code)
	}
	if out, err := exec.Command(preview.Next.Argv[0], preview.Next.Argv[1:]...).CombinedOutput(); err != nil {
		t.Fatalf("%v %s", err, out)
	}
}

// write commits every second or so, where the simulated writer can: in a journal or SQLite.
func (p *voyage) write(ctx context.Context) {
	for n := 0; ctx.Err() == nil; time.Sleep(time.Second + rand.N(time.Second)) {
		n++
		id := fmt.Sprintf("written-%04d", n)
		if _, err := (testwriter.Writer{Place: p.place, Stores: stores.Remembering(), LockWait: 10 * time.Second}).Write(context.Background(), id); err == nil {
			p.acked = append(p.acked, id)
		}
	}
}

// check asks loopx-migrate about each Goal, and its store about each acknowledged operation.
func check(t *testing.T, ports []*voyage, program string) {
	want := map[string]string{"legacy": "sqlite", "file": "sqlite", "sqlite": "postgresql"}
	var longest time.Duration
	acked := 0
	for _, p := range ports {
		longest = max(longest, p.closed)
		flags := p.host.Flags
		status := p.ask(t, program, append(slices.Clone(flags), "status")...)
		if !status.Facts.Live || status.Facts.Authority.Kind != want[p.from] {
			t.Errorf("%s on %s, from %s: %+v", p.place.GoalID(), p.host.Name, p.from, status)
			continue
		}
		acked += len(p.acked)
		p.holdsAll(t, authority.Kind(want[p.from]))
	}
	t.Logf("%d operations were acknowledged; the longest time that a Goal was closed: %s", acked, longest.Round(time.Millisecond))
	if longest > 2*time.Minute+time.Second {
		t.Errorf("a Goal was frozen for %s", longest)
	}
}

func (p *voyage) ask(t testing.TB, program string, words ...string) (answer struct {
	Exit  int
	Code  string `json:"reason_code"`
	Next  struct{ Argv []string }
	Facts struct {
		Live      bool
		Authority struct{ Kind string }
	}
}) {
	t.Helper()
	args := append([]string{"--output=json", "--loopx=none", "--registry=" + filepath.Join(p.host.Dir(), "registry.json"), "--goal-id=" + p.place.GoalID()}, words...)
	out, err := exec.Command(program, args...).Output()
	if failed := json.Unmarshal(out, &answer); failed != nil {
		t.Errorf("%v: %v %s", words, err, out)
	}
	return answer
}
