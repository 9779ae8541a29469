package soak

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os/exec"
	"runtime"

	"github.com/loopx-project/loopx-migrate/internal/selftest/canary/arms"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// workerProcess is the runner's handle on a running worker.
type workerProcess struct {
	command *exec.Cmd
	stdin   io.Closer
	entries chan Entry // closed once the process has exited and all its entries were received
	stderr  bytes.Buffer
}

// startWorkerProcess starts a worker and sends it its Errand.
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

// runOnLockedThread starts the worker and forwards its entries until it exits. The worker is set to be killed when
// the starting thread ends, because a paused orphan could hold the store's lock forever. That thread must
// therefore outlive the worker.
func (w *workerProcess) runOnLockedThread(stdout io.Reader, started chan<- error) {
	runtime.LockOSThread()
	system.KillWithParent(w.command)
	err := w.command.Start()
	started <- err
	if err == nil {
		w.forwardEntries(stdout)
	}
}

// forwardEntries sends the entries that the worker prints to w.entries. It drops a line that a kill truncated.
func (w *workerProcess) forwardEntries(stdout io.Reader) {
	defer close(w.entries)
	for lines := json.NewDecoder(stdout); ; {
		var e Entry
		if err := lines.Decode(&e); err != nil || e.Kind == "" {
			break
		}
		w.entries <- e
	}
	_, _ = io.Copy(io.Discard, stdout) // discard the worker's final output
	_ = w.command.Wait()               // callers read the exit status from ProcessState
}

// unexpectedExitError describes a worker that exited by itself: its exit status and the end of its standard error.
func (w *workerProcess) unexpectedExitError() error {
	said := bytes.TrimSpace(w.stderr.Bytes())
	return errors.New("the worker ended by itself: " + w.command.ProcessState.String() + "\n" + string(said[max(0, len(said)-500):]))
}

func (w *workerProcess) kill() error { return w.command.Process.Kill() }

func (w *workerProcess) pause() error { return system.Pause(w.command.Process) }

func (w *workerProcess) resume() error { return system.Continue(w.command.Process) }
