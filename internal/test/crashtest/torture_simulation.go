//go:build torture && faultinject && unix

package crashtest

import (
	"errors"
	"io/fs"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
)

// process is a command or a writer that runs as a goroutine of this test. One runs at a time: they change places at
// durable effects alone, so that a seed always gives the same schedule.
type process struct {
	name    string
	rng     *rand.Rand
	effects int
	dead    error // why nothing that it does has an effect any more
	failing error // what each effect answers while the disk is full or broken
	wake    chan struct{}
}

// errDead is what a killed process is told from then on. Nobody sees what it makes of that.
var errDead = errors.New("killed")

// machine runs processes one at a time and breaks them.
type machine struct {
	ledger
	t          *testing.T
	rng        *rand.Rand
	clock      time.Duration // how much the clock is off
	printed    [][]string    // lines that were printed to be run
	written    int
	seed       uint64
	world      observer
	disk       *disk // nil where no power is cut
	mishaps    []string
	chance     int  // how often, in thousands, something happens at an effect that turns something; elsewhere it is a tenth
	quiet      bool // nothing is broken any more
	backup     map[string][]byte
	then       ledger // when the backup was made
	current    *process
	parked     []*process
	idle       chan struct{}
	down       bool             // the database server is
	cut        map[string]*node // what a power cut left, until everything has ended
	started    int
	damages    bool // this schedule damages a store
	rot        *rot // nil until it has
	writesNext int  // before how many of the next effects a writer comes
	gaveUp     bool // an operator has accepted the loss of commits
}

// run runs a process, and whatever begins meanwhile, to the end.
func (m *machine) run(name string, body func()) *process {
	p := m.newProcess(name)
	m.start(p, body)
	<-m.idle
	m.current = nil
	if m.down {
		m.startServer()
	}
	if m.cut != nil {
		m.disk.layOut(m.t, m.cut)
		m.cut = nil
	}
	m.world.markLocksStale()
	return p
}

func (m *machine) newProcess(name string) *process {
	m.started++
	return &process{name: name, wake: make(chan struct{}), rng: rand.New(rand.NewPCG(m.seed, uint64(m.started)))}
}

func (m *machine) start(p *process, body func()) {
	m.current = p
	go func() {
		defer m.ends(p)
		defer func() {
			if fault := recover(); fault != nil {
				m.t.Errorf("%s panics: %v\n%s", p.name, fault, debug.Stack())
			}
		}()
		body()
	}()
}

// ends lets one go on that waits, or the schedule.
func (m *machine) ends(p *process) {
	if p.dead != nil {
		m.world.markLocksStale()
	}
	if len(m.parked) == 0 {
		m.idle <- struct{}{}
		return
	}
	m.wakeOne()
}

// wakeOne lets one of those that are stopped go on.
func (m *machine) wakeOne() {
	i := m.rng.IntN(len(m.parked))
	next := m.parked[i]
	m.parked = slices.Delete(m.parked, i, i+1)
	m.current = next
	next.wake <- struct{}{}
}

// changePlaces stops a process, and one that was stopped before goes on.
func (m *machine) changePlaces(p *process) {
	i := p.rng.IntN(len(m.parked))
	next := m.parked[i]
	m.parked[i], m.current = p, next
	next.wake <- struct{}{}
}

// stop stops a process until others, who go on or begin now, have ended or are stopped themselves.
func (m *machine) stop(p *process) {
	stopped := len(m.parked)
	others := stopped > 0 && p.rng.IntN(2) == 0
	if !others && stopped == mostStopped {
		return
	}
	m.say("%s is stopped at effect %d", p.name, p.effects)
	if others {
		m.changePlaces(p)
	} else {
		m.parked = append(m.parked, p)
		m.interlude(p)
	}
	<-p.wake
	m.say("%s goes on", p.name)
}

const mostStopped = 2

// decide is what happens to each durable effect.
func (m *machine) decide(e faultio.Effect) error {
	p := m.current
	if p == nil || m.quiet {
		return m.perform(e)
	}
	p.effects++
	if p.dead == nil {
		m.harm(p, e)
	}
	switch {
	case p.dead != nil:
		return &fs.PathError{Op: e.Kind, Path: e.Label, Err: p.dead}
	case p.failing != nil && e.Kind != "remove" && e.Kind != "rename":
		return &fs.PathError{Op: e.Kind, Path: e.Label, Err: p.failing}
	}
	return m.perform(e)
}

func (m *machine) perform(e faultio.Effect) error {
	if m.disk == nil {
		return e.Do()
	}
	m.disk.before(e)
	err := e.Do()
	if err == nil {
		m.disk.after(e)
	}
	return err
}

// harm may break a process at an effect, or stop it there.
func (m *machine) harm(p *process, e faultio.Effect) {
	chance := 10 * m.chance
	if !changesStoredState("  " + e.Kind + " " + e.Label) {
		chance /= 10
	}
	if m.damages && changesStoredState("  "+e.Kind+" "+e.Label) && p.rng.IntN(12) == 0 && m.damage(p.rng) {
		m.writesNext = 4
	}
	// The next effects may publish the damaged store: a writer comes between each of them.
	if m.writesNext > 0 && p.name != "writer" && len(m.parked) < mostStopped && changesStoredState("  "+e.Kind+" "+e.Label) {
		m.writesNext--
		m.parked = append(m.parked, p)
		m.start(m.newProcess("writer"), m.write)
		<-p.wake
	}
	if p.rng.IntN(10000) >= chance {
		return
	}
	switch m.mishaps[p.rng.IntN(len(m.mishaps))] {
	case "kill":
		m.kill(p, e)
	case "fault":
		if p.failing != nil {
			p.failing = nil
			return
		}
		p.failing = []error{syscall.ENOSPC, syscall.EIO, syscall.EROFS, syscall.EACCES}[p.rng.IntN(4)]
		m.say("%s: the disk fails at effect %d, %s: %v", p.name, p.effects, m.short(e), p.failing)
	case "power":
		m.powerCut(p, e)
	case "server":
		m.killServer()
	case "stop":
		m.stop(p)
	}
}

func (m *machine) kill(p *process, e faultio.Effect) {
	how := []string{"before", "after", "in the middle of"}[p.rng.IntN(3)]
	m.say("%s is killed %s effect %d, %s", p.name, how, p.effects, m.short(e))
	switch {
	case how == "after":
		_ = m.perform(e)
	case how != "before" && e.Half != nil:
		_ = m.perform(faultio.Effect{Kind: e.Kind, Label: e.Label, Do: e.Half})
	}
	p.dead = errDead
}

// killServer kills the database server. It is started again at once, or when everything that runs has ended.
func (m *machine) killServer() {
	if m.down {
		return
	}
	m.say("the server is killed")
	m.world.database.Cluster.Kill()
	if m.down = true; m.rng.IntN(2) == 0 {
		m.startServer()
	}
}

func (m *machine) startServer() {
	if m.down = false; m.world.database.Cluster.Start() != nil {
		m.t.Error("the server does not start again")
	}
}

func (m *machine) powerCut(p *process, e faultio.Effect) {
	if m.disk == nil || m.cut != nil {
		return
	}
	m.say("the power is cut at effect %d of %s, %s", p.effects, p.name, m.short(e))
	m.cut = m.disk.cut(p.rng)
	m.say("lost: %s", strings.Join(m.disk.lost, ", "))
	p.dead = errDead
	for _, other := range m.parked {
		other.dead = errDead
	}
}

func (m *machine) short(e faultio.Effect) string {
	return e.Kind + " " + strings.ReplaceAll(e.Label, m.world.root+"/", "")
}

func (m *machine) say(format string, args ...any) { m.t.Logf(format, args...) }
