package coprocess

import (
	"context"
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"slices"
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/system"
)

const (
	// processLifetime is how long a process accepts new commands. It limits how long an idle process holds
	// resources. Each replacement starts four more processes for LoopX.
	processLifetime = 3 * time.Minute
	// shutdownGrace is how long a process gets to exit before it is interrupted, and again before it is killed.
	// Killing is safe, because its commands never freeze a Goal.
	shutdownGrace = time.Minute
)

// pool holds the coprocesses of one program, one for each command that runs concurrently.
type pool struct {
	path string
	env  []string

	mu      sync.Mutex
	idle    []*process
	closed  bool
	exiting sync.WaitGroup
}

type process struct {
	cmd       *exec.Cmd
	in        io.WriteCloser
	results   *json.Decoder
	interrupt context.CancelFunc
	expiry    *time.Timer
	expired   bool
}

type poolKey struct{}

// Share returns a context in which Run reuses processes of the program at path. Call end when all commands have
// returned.
func Share(ctx context.Context, path string, env []string) (_ context.Context, end func()) {
	p := &pool{path: path, env: env}
	return context.WithValue(ctx, poolKey{}, p), func() {
		p.mu.Lock()
		p.closed = true
		for len(p.idle) > 0 {
			p.stopProcess(p.idle[0])
		}
		p.mu.Unlock()
		p.exiting.Wait()
	}
}

// Run runs a command in a shared process. If answered is false, as it always is without a context from Share, the
// caller must start the program itself. The command must therefore be safe to repeat.
func Run(ctx context.Context, argv []string) (r Result, answered bool) {
	p, _ := ctx.Value(poolKey{}).(*pool)
	if p == nil || p.path != argv[0] || ctx.Err() != nil {
		return r, false
	}
	one, err := p.acquireProcess()
	if err != nil {
		return r, false
	}
	unwatch := context.AfterFunc(ctx, one.interrupt)
	answered = json.NewEncoder(one.in).Encode(argv[1:]) == nil && one.results.Decode(&r) == nil && r.Stdout != nil
	p.releaseProcess(one, unwatch() && answered && !r.Last)
	return r, answered
}

func (p *pool) acquireProcess() (*process, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if last := len(p.idle) - 1; last >= 0 {
		one := p.idle[last]
		p.idle = p.idle[:last]
		return one, nil
	}
	one, err := startProcess(p.path, p.env)
	if err != nil {
		return nil, err
	}
	one.expiry = time.AfterFunc(processLifetime, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		one.expired = true
		if slices.Contains(p.idle, one) {
			p.stopProcess(one)
		}
	})
	return one, nil
}

func (p *pool) releaseProcess(one *process, usable bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if usable && !one.expired && !p.closed {
		p.idle = append(p.idle, one)
	} else {
		p.stopProcess(one)
	}
}

// stopProcess ends a process by closing its input, so that it cleans up after LoopX.
func (p *pool) stopProcess(one *process) {
	p.idle = slices.DeleteFunc(p.idle, func(other *process) bool { return other == one })
	one.expiry.Stop()
	p.exiting.Go(func() {
		defer one.interrupt()
		defer time.AfterFunc(shutdownGrace, one.interrupt).Stop()
		_ = one.in.Close() // the process may have exited already
		_ = one.cmd.Wait() // each command has already reported its own exit status
	})
}

func startProcess(path string, env []string) (*process, error) {
	ctx, interrupt := context.WithCancel(context.Background())
	cmd := exec.CommandContext(ctx, path, Args...)
	system.Group(cmd)
	cmd.Env, cmd.WaitDelay = env, shutdownGrace
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	var out io.Reader
	in, err := cmd.StdinPipe()
	if err == nil {
		out, err = cmd.StdoutPipe()
	}
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		interrupt()
		return nil, err
	}
	return &process{cmd: cmd, in: in, results: json.NewDecoder(out), interrupt: interrupt}, nil
}
