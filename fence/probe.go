package fence

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"io"
	"os/exec"
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Prober attempts a test write to a Goal and reports whether it was refused. It returns an error if the
// attempt could not be made, which says nothing about the fence.
type Prober interface {
	Probe(ctx context.Context) (manifest.Probe, error)
}

// CommandProbe is a Prober that attempts the write in another process: LoopX itself, or this program's
// model of a LoopX writer.
type CommandProbe struct {
	By      string           // "loopx" or "model"
	Arm     string           // the kind of the store that is probed
	Command []string         // program and arguments; required unless Run is set
	Clock   func() time.Time // nil means time.Now
	// Environment is the process's environment as NAME=VALUE; nil inherits that of this process.
	Environment []string
	// Run, if set, is called instead of starting a process, and returns the command's output.
	Run func(ctx context.Context, command []string) ([]byte, error)
	// Wait is an argument that makes the command print whitespace once it has started, and then wait for a
	// byte on its standard input. It must not write without that byte. Wait is empty if the command cannot
	// wait.
	Wait string
	// Dir is the process's working directory; "" inherits that of this process.
	Dir string
}

// probeTimeout limits the duration of a probe. LoopX waits up to 30 s for one of its own locks.
const probeTimeout = time.Minute

// ProbeError reports that a probe could not be run, so it is unknown whether the fence works.
type ProbeError struct {
	By     string
	Detail string
	Err    error
}

// Error returns a message that names the probing program.
func (e *ProbeError) Error() string { return "negative probe by " + e.By + ": " + e.Detail }

// Unwrap returns the cause.
func (e *ProbeError) Unwrap() error { return e.Err }

// StartProber starts a prober's process ahead of time, so that the test write does not include its start-up. The
// returned prober can be used once, until ctx ends. A prober that cannot wait is returned unchanged.
func StartProber(ctx context.Context, p Prober) Prober {
	if command, able := p.(CommandProbe); able && command.Wait != "" && command.startsProcess() {
		return command.start(ctx)
	}
	return p
}

func (p CommandProbe) startsProcess() bool { return p.Run == nil && len(p.Command) > 0 }

// Probe runs the command, which must print one JSON object. The write counts as refused if the process
// failed with a reason code. Any other failure is an error.
func (p CommandProbe) Probe(ctx context.Context) (manifest.Probe, error) {
	if p.startsProcess() {
		return p.start(ctx).Probe(ctx)
	}
	if p.Run == nil {
		return manifest.Probe{}, &ProbeError{By: p.By, Detail: "a CommandProbe needs Command or Run"}
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	out, err := p.Run(ctx, p.Command)
	if ctx.Err() != nil {
		return manifest.Probe{}, &ProbeError{By: p.By, Detail: "it did not answer in time", Err: ctx.Err()}
	}
	return p.interpretOutput(out, err)
}

// runningProbe is a probe whose process has been started.
type runningProbe struct {
	CommandProbe
	output probeOutput
	input  io.WriteCloser // nil for a process that does not wait
	kill   context.CancelFunc
	ended  chan struct{} // closed when the process has exited and err is set
	err    error
}

// probeOutput collects a process's output, and closes the channel first at the first write.
type probeOutput struct {
	text  bytes.Buffer // not embedded: its ReadFrom method would bypass Write
	begun sync.Once
	first chan struct{}
}

// Write appends to the output.
func (p *probeOutput) Write(text []byte) (int, error) {
	p.begun.Do(func() { close(p.first) })
	return p.text.Write(text)
}

// start starts the process. If p.Wait is set, it returns only when the process is ready or has exited.
func (p CommandProbe) start(ctx context.Context) *runningProbe {
	ctx, kill := context.WithCancel(ctx)
	s := &runningProbe{
		CommandProbe: p,
		kill:         kill,
		ended:        make(chan struct{}),
		output:       probeOutput{first: make(chan struct{})},
	}
	cmd := exec.CommandContext(ctx, p.Command[0], p.Command[1:]...)
	system.Group(cmd) // Ctrl-Z must not stop the probe, which would prolong the downtime
	cmd.Dir = p.Dir
	cmd.Env = p.Environment
	cmd.Stdout = &s.output
	cmd.WaitDelay = time.Second
	if p.Wait != "" {
		cmd.Args = append(cmd.Args, p.Wait)
		s.input, s.err = cmd.StdinPipe()
	}
	if s.err == nil {
		s.err = cmd.Start()
	}
	if s.err != nil {
		close(s.ended)
		return s
	}
	go func() {
		defer close(s.ended)
		s.err = cmd.Wait()
	}()
	if p.Wait != "" {
		select {
		case <-s.output.first:
		case <-s.ended:
		}
	}
	return s
}

// Probe tells the process to attempt its write, and waits until it exits.
func (s *runningProbe) Probe(ctx context.Context) (manifest.Probe, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, s.kill)()
	if s.input != nil {
		// Ignore the error: if the process has already exited, its exit status is reported below.
		_, _ = s.input.Write([]byte{'\n'})
	}
	<-s.ended
	s.kill()
	if ctx.Err() != nil {
		return manifest.Probe{}, &ProbeError{By: s.By, Detail: "it did not answer in time", Err: ctx.Err()}
	}
	return s.interpretOutput(s.output.text.Bytes(), s.err)
}

// interpretOutput converts a writer's output and exit status to the probe's result.
func (p CommandProbe) interpretOutput(out []byte, runErr error) (manifest.Probe, error) {
	now := p.Clock
	if now == nil {
		now = time.Now
	}
	probe := manifest.Probe{By: p.By, Arm: p.Arm, At: now().UTC()}
	var answer struct {
		ReasonCode string `json:"reason_code"`
		ErrorCode  string `json:"error_code"`
		Error      string `json:"error"`
	}
	if err := json.Unmarshal(out, &answer); err != nil {
		return probe, &ProbeError{By: p.By, Detail: "it gave no answer that can be read", Err: runErr}
	}
	probe.Answer = cmp.Or(answer.ReasonCode, answer.ErrorCode)
	if runErr == nil {
		return probe, nil // the write succeeded, so Refused stays false
	}
	if probe.Answer == "" {
		return probe, &ProbeError{By: p.By, Detail: "it failed without a reason code: " + answer.Error, Err: runErr}
	}
	probe.Refused = true
	return probe, nil
}
