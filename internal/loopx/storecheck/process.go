package storecheck

import (
	"bufio"
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"io"
	"os/exec"
	"strings"
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/loopx"
)

//go:embed driver.mjs
var driver string

// process is a Node.js process that runs driver.mjs.
type process struct {
	cmd     *exec.Cmd
	kill    context.CancelCauseFunc
	killed  context.Context
	timeout time.Duration
	stdout  *bufio.Reader
	stderr  loopx.BoundedBuffer
	relay   *relay // nil unless it runs the PostgreSQL adapter

	writing sync.Mutex
	stdin   io.Writer
}

// location is how driver.mjs opens a store. Without a module it asks the gateway, and with a root it follows
// the selector there.
type location struct {
	Module    string `json:"module,omitempty"`
	Class     string `json:"class,omitempty"`
	Directory string `json:"directory,omitempty"`
	Root      string `json:"root,omitempty"`
	Goal      string `json:"goal_id"`
	Tenant    string `json:"tenant_id,omitempty"`
	Identity  string `json:"store_identity,omitempty"`
}

// call is one call of a method. Calls with different handles go to different instances of the store.
type call struct {
	Number int      `json:"call"`
	Store  location `json:"store"`
	Handle int      `json:"handle"`
	Method string   `json:"method"`
	Args   []any    `json:"args"`
}

// message is a line from driver.mjs: an answer, a statement, or the release of a connection.
type message struct {
	Call   int             `json:"call"`
	Answer json.RawMessage `json:"answer"`
	statement
	Release int  `json:"release"`
	Broken  bool `json:"broken"`
}

func startProcess(ctx context.Context, s *loopx.Session) (*process, error) {
	p := &process{timeout: s.Timeout(), stderr: loopx.BoundedBuffer{Left: 2 << 10}}
	p.killed, p.kill = context.WithCancelCause(ctx)
	if p.cmd = s.NodeCommand(p.killed, "--no-warnings", "--experimental-strip-types", "--input-type=module", "--eval", driver); p.cmd == nil {
		p.kill(nil)
		return nil, &UnavailableError{"there is no working node on LoopX's PATH"}
	}
	p.cmd.Stderr = &p.stderr
	stdin, inErr := p.cmd.StdinPipe()
	stdout, outErr := p.cmd.StdoutPipe()
	err := errors.Join(inErr, outErr)
	if err == nil {
		err = p.cmd.Start()
	}
	if err != nil {
		p.kill(nil)
		return nil, &loopx.RunError{Why: "Node.js cannot be started", Err: err}
	}
	p.stdin, p.stdout = stdin, bufio.NewReaderSize(stdout, 1<<16)
	return p, nil
}

func (p *process) stop() {
	p.kill(nil)
	_ = p.cmd.Wait() // it was killed
}

// send writes one line. If the process has ended, the reader of its output reports that.
func (p *process) send(value any) {
	p.writing.Lock()
	defer p.writing.Unlock()
	if err := json.NewEncoder(p.stdin).Encode(value); errors.As(err, new(*json.MarshalerError)) {
		p.kill(err)
	}
}

// run makes calls at the same time and returns their answers. After an error, no answer is returned.
func (p *process) run(calls ...call) ([][]byte, error) {
	defer time.AfterFunc(p.timeout, func() {
		p.kill(&loopx.RunError{Why: calls[0].Method + " did not answer within " + p.timeout.String(), TimedOut: true})
	}).Stop()
	var background sync.WaitGroup
	defer background.Wait()
	background.Go(func() {
		for i, c := range calls {
			c.Number = i + 1
			p.send(c)
		}
	})
	answers := make([][]byte, len(calls))
	for due := len(calls); due > 0; {
		line, err := p.stdout.ReadBytes('\n')
		if err != nil {
			return nil, p.exitError(calls[0].Method)
		}
		var m message
		switch {
		case json.Unmarshal(line, &m) != nil: // the store code printed it
		case m.Call > 0 && m.Call <= len(calls):
			answers[m.Call-1], due = m.Answer, due-1
		case m.Query > 0 && p.relay != nil:
			background.Go(func() { p.send(p.relay.execute(p.killed, m.statement)) })
		case m.Release > 0 && p.relay != nil:
			p.relay.release(m.Release, m.Broken)
		}
	}
	return answers, nil
}

func (p *process) exitError(method string) error {
	cause := context.Cause(p.killed)
	p.stop()
	switch said := p.stderr.Text.String(); {
	case cause != nil:
		return cause
	case strings.Contains(said, "heap out of memory"):
		return &UnavailableError{"the store is too large for the memory limit of LoopX's Node.js"}
	default:
		return &loopx.RunError{Why: "Node.js ended during " + method, Err: errors.New(strings.Join(strings.Fields(said+" "+p.cmd.ProcessState.String()), " "))}
	}
}
