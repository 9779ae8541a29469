package demo

import (
	"os/exec"
	"runtime"

	"github.com/loopx-project/loopx-migrate/internal/system"
)

// process is a child process that is killed when this one ends.
type process struct {
	command *exec.Cmd
	ended   chan struct{}
}

func startProcess(command *exec.Cmd) (*process, error) {
	system.KillWithParent(command)
	p := &process{command, make(chan struct{})}
	started := make(chan error)
	go func() {
		runtime.LockOSThread() // the parent-death signal follows the thread that started the child, not the process
		err := command.Start()
		started <- err
		if err == nil {
			_ = command.Wait() // the exit status is not needed
		}
		close(p.ended)
	}()
	return p, <-started
}

func (p *process) kill() {
	_ = p.command.Process.Kill() // it may be gone already
	<-p.ended
}
