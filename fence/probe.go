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

// Prober tries to write to a Goal as a writer would and reports what it was told.
// A probe that could not be run is an error, which proves nothing.
type Prober interface {
	Probe(ctx context.Context) (manifest.Probe, error)
}

// CommandProbe runs another process that tries the write. LoopX's own command line
// is evidence of kind "loopx"; this tool's model of a writer is "model".
type CommandProbe struct {
	By      string   // loopx or model
	Arm     string   // what is probed: the source's or the target's kind
	Command []string // program and arguments
	Clock   func() time.Time
	// Environment is the process's environment as NAME=VALUE; nil is that of this process.
	Environment []string
	// Run runs the command and returns what it printed; nil starts a process.
	Run func(ctx context.Context, command []string) ([]byte, error)
	// Wait is an argument with which the command prints a blank when it has started, and tries when a byte
	// comes on its standard input. Without that byte it must not write. It is empty for one that cannot wait.
	Wait string
	// Dir is the process's working directory; "" is that of this process.
	Dir string
}

// probeTimeout is how long a writer may take to be refused. LoopX waits up to 30 s for a
// lock of its own.
const probeTimeout = time.Minute

// ProbeError says that a probe could not be run, which proves nothing either way.
type ProbeError struct {
	By     string
	Detail string
	Err    error
}

// Error names who was to write.
func (e *ProbeError) Error() string { return "negative probe by " + e.By + ": " + e.Detail }

// Unwrap returns the cause.
func (e *ProbeError) Unwrap() error { return e.Err }

// Ready starts the process of a prober that can wait, so that it has nothing to load when it is to
// write. Until ctx ends, the prober that it returns can be asked once. Any other one is returned as it is.
func Ready(ctx context.Context, p Prober) Prober {
	if command, able := p.(CommandProbe); able && command.Wait != "" && command.Run == nil {
		return command.start(ctx)
	}
	return p
}

// Probe runs the command. Both kinds of writer print one JSON object; the write was
// refused if the process failed and named a reason, and any other end is an error.
func (p CommandProbe) Probe(ctx context.Context) (manifest.Probe, error) {
	if p.Run == nil {
		return p.start(ctx).Probe(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	out, err := p.Run(ctx, p.Command)
	if ctx.Err() != nil {
		return manifest.Probe{}, &ProbeError{By: p.By, Detail: "it did not answer in time", Err: ctx.Err()}
	}
	return p.interpretOutput(out, err)
}

// runningProbe is a probe whose process runs.
type runningProbe struct {
	CommandProbe
	output probeOutput
	input  io.WriteCloser // nil for a process that does not wait
	kill   context.CancelFunc
	ended  chan struct{} // closed when the process is gone and err is set
	err    error
}

// probeOutput is what a process has printed. first is closed when that begins.
type probeOutput struct {
	text  bytes.Buffer // not embedded: its ReadFrom would pass Write by
	begun sync.Once
	first chan struct{}
}

// Write takes more of it.
func (p *probeOutput) Write(text []byte) (int, error) {
	p.begun.Do(func() { close(p.first) })
	return p.text.Write(text)
}

// start returns when a process that waits is ready, or is gone.
func (p CommandProbe) start(ctx context.Context) *runningProbe {
	ctx, kill := context.WithCancel(ctx)
	s := &runningProbe{CommandProbe: p, kill: kill, ended: make(chan struct{}), output: probeOutput{first: make(chan struct{})}}
	cmd := exec.CommandContext(ctx, p.Command[0], p.Command[1:]...)
	system.Group(cmd) // Ctrl-Z must not stop a process that the stall waits for
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.WaitDelay = p.Dir, p.Environment, &s.output, time.Second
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

// Probe lets the process try, and waits for its end.
func (s *runningProbe) Probe(ctx context.Context) (manifest.Probe, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, s.kill)()
	if s.input != nil {
		// One that is gone says so by its end.
		_, _ = s.input.Write([]byte{'\n'})
	}
	<-s.ended
	s.kill()
	if ctx.Err() != nil {
		return manifest.Probe{}, &ProbeError{By: s.By, Detail: "it did not answer in time", Err: ctx.Err()}
	}
	return s.interpretOutput(s.output.text.Bytes(), s.err)
}

// interpretOutput says what a writer's answer and end mean.
func (p CommandProbe) interpretOutput(out []byte, runErr error) (manifest.Probe, error) {
	probe := manifest.Probe{By: p.By, Arm: p.Arm, At: p.Clock().UTC()}
	var answer struct {
		ReasonCode string `json:"reason_code"`
		ErrorCode  string `json:"error_code"`
		Error      string `json:"error"`
	}
	if err := json.Unmarshal(out, &answer); err != nil {
		return probe, &ProbeError{By: p.By, Detail: "it gave no answer that can be read", Err: runErr}
	}
	probe.Answer = answer.ReasonCode
	probe.Answer = cmp.Or(probe.Answer, answer.ErrorCode)
	if runErr == nil {
		return probe, nil // it wrote: Refused stays false
	}
	if probe.Answer == "" {
		return probe, &ProbeError{By: p.By, Detail: "it failed without a reason code: " + answer.Error, Err: runErr}
	}
	probe.Refused = true
	return probe, nil
}
