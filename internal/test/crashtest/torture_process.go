//go:build torture && faultinject && unix

package crashtest

import (
	"encoding/json"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// everyReal is how seldom a schedule is made of real processes: each of them takes as long as a whole schedule without.
const everyReal = 40

// real runs commands as processes of their own, two at once at times, which are killed and stopped at any moment, while a
// writer commits all the time. Its seed gives the same commands and moments, and the machine does the rest.
func (s *starts) real(m *machine) {
	faultio.Interpose(nil)
	m.world = observer{t: m.t, root: filepath.Join(m.t.TempDir(), "runtime")}
	for path, text := range s.journal {
		e2e.WriteFile(m.t, m.world.root+path, text)
	}
	m.ledger = newLedger(operations(m.t, m.world.journal()))
	m.quiet, m.current = true, &process{name: "writer"}
	for range 2 + m.rng.IntN(3) {
		stop := m.keepWriting()
		var running sync.WaitGroup
		for range 1 + m.rng.IntN(2) {
			command := m.typed(m.rng)
			fate := []string{"kill", "kill", "stop", ""}[m.rng.IntN(4)]
			moment := time.Duration(m.rng.IntN(150)) * time.Millisecond
			running.Go(func() { m.spawn(command, fate, moment) })
		}
		running.Wait()
		stop()
		m.world.markLocksStale()
		if m.settle(); m.t.Failed() {
			return
		}
	}
	m.leadOut()
}

// keepWriting lets a writer of LoopX commit until it is stopped.
func (m *machine) keepWriting() (stop func()) {
	closed, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		for {
			select {
			case <-closed:
				return
			case <-time.After(5 * time.Millisecond):
				m.write()
			}
		}
	}()
	return func() { close(closed); <-ended }
}

// spawn runs a command as a person does: its preview, and then the line that was printed. That one meets its fate.
func (m *machine) spawn(command []string, fate string, moment time.Duration) {
	line := m.line(command...)
	preview, err := clitest.Local(m.t).Command(line...).Output()
	var answer e2e.JSONResult
	if json.Unmarshal(preview, &answer) != nil {
		m.t.Errorf("%v printed %q: %v", command, preview, err)
		return
	}
	m.say("%v: %s", command, answer.ReasonCode)
	if answer.Next == nil {
		return
	}
	next := e2e.AllFilledIn(answer.Next.Argv)
	running := clitest.Local(m.t).Command(next...)
	if err := running.Start(); err != nil {
		m.t.Error(err)
		return
	}
	time.Sleep(moment)
	switch fate {
	case "kill":
		_ = running.Process.Signal(syscall.SIGKILL)
	case "stop":
		_ = running.Process.Signal(syscall.SIGSTOP)
		time.Sleep(moment)
		_ = running.Process.Signal(syscall.SIGCONT)
	}
	err = running.Wait()
	m.say("%s: %q after %s: %v", e2e.CommandIn(next), fate, moment, err)
}
