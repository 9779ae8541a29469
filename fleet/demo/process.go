package demo

import (
	"os/exec"
	"runtime"

	"github.com/loopx-project/loopx-migrate/internal/system"
)

// process is one that ends with this one.
type process struct {
	command *exec.Cmd
	ended   chan struct{}
}

func startProcess(command *exec.Cmd) (*process, error) {
	system.KillWithParent(command)
	p := &process{command, make(chan struct{})}
	started := make(chan error)
	go func() {
		runtime.LockOSThread() // the system looks at the thread that started it, not at the process
		err := command.Start()
		started <- err
		if err == nil {
			_ = command.Wait() // how it ended matters to nobody
		}
		close(p.ended)
	}()
	return p, <-started
}

func (p *process) kill() {
	_ = p.command.Process.Kill() // it may be gone already
	<-p.ended
}
