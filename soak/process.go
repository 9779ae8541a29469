package soak

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os/exec"
	"runtime"

	"github.com/loopx-project/loopx-migrate/canary/arms"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// workerProcess is a worker that was started.
type workerProcess struct {
	command *exec.Cmd
	stdin   io.Closer
	entries chan Entry // closed when the process has ended and nothing is left to be heard
	stderr  bytes.Buffer
}

// startWorkerProcess starts a worker on an errand.
func startWorkerProcess(p arms.Program, errand Errand) (*workerProcess, error) {
	text, err := json.Marshal(errand)
	if err != nil {
		return nil, err
	}
	command := exec.Command(p.Command[0], p.Command[1:]...)
	w := &workerProcess{command: command, entries: make(chan Entry)}
	command.Env, command.Stderr = p.Environment, &w.stderr
	stdin, err := command.StdinPipe()
	if err != nil {
		return nil, err
	}
	stdout, err := command.StdoutPipe()
	if err != nil {
		return nil, err
	}
	started := make(chan error)
	go w.runOnLockedThread(stdout, started)
	if err := <-started; err != nil {
		return nil, err
	}
	w.stdin = stdin
	_, err = stdin.Write(append(text, '\n'))
	return w, err
}

// runOnLockedThread starts the worker and stays with it. The worker is killed when the thread that started it
// ends: a paused one that nobody continues could hold the store's lock for ever.
func (w *workerProcess) runOnLockedThread(stdout io.Reader, started chan<- error) {
	runtime.LockOSThread()
	system.KillWithParent(w.command)
	err := w.command.Start()
	started <- err
	if err == nil {
		w.forwardEntries(stdout)
	}
}

// forwardEntries passes on what the worker says. A line that a kill cut off was never said.
func (w *workerProcess) forwardEntries(stdout io.Reader) {
	defer close(w.entries)
	for lines := json.NewDecoder(stdout); ; {
		var e Entry
		if err := lines.Decode(&e); err != nil || e.Kind == "" {
			break
		}
		w.entries <- e
	}
	_, _ = io.Copy(io.Discard, stdout) // the answer of a worker that ended, which nobody needs
	_ = w.command.Wait()               // how it ended is asked of ProcessState
}

// unexpectedExitError is how a worker ended that nobody had stopped: its exit status, and the end of its stderr.
func (w *workerProcess) unexpectedExitError() error {
	said := bytes.TrimSpace(w.stderr.Bytes())
	return errors.New("the worker ended by itself: " + w.command.ProcessState.String() + "\n" + string(said[max(0, len(said)-500):]))
}

func (w *workerProcess) kill() error { return w.command.Process.Kill() }

func (w *workerProcess) pause() error { return system.Pause(w.command.Process) }

func (w *workerProcess) resume() error { return system.Continue(w.command.Process) }
