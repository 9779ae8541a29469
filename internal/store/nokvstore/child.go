package nokvstore

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

const (
	defaultReplyTimeout = 30 * time.Second // as in LoopX
	exitWait            = 5 * time.Second  // how long a child has to exit after its input is closed
	maxReplyBytes       = 32 << 20         // LoopX's limit for one line
	maxStderrBytes      = 2 << 10          // how much of the end of the child's stderr is kept
)

// request is one line sent to the child. Fields that an operation does not use are omitted, except
// expected_generation, which is null when a document is created.
type request struct {
	ID        string          `json:"request_id"`
	Operation string          `json:"operation"`
	Config    json.RawMessage `json:"config,omitempty"`
	Workbench string          `json:"workbench,omitempty"`
	Path      string          `json:"path,omitempty"`
	*publishFields
}

type publishFields struct {
	Expected    *int64 `json:"expected_generation"`
	Incarnation string `json:"expected_workspace_incarnation_id"`
	Bytes       []byte `json:"bytes_base64"`
	OperationID string `json:"operation_id"`
	RevisionID  string `json:"artifact_revision_id"`
}

// reply is one line received from the child.
type reply struct {
	ID         string `json:"request_id"`
	Status     string `json:"status"`
	ReasonCode string `json:"reason_code"`
	Reason     string `json:"reason"`
	Identity   string `json:"store_identity"`
	Bytes      []byte `json:"bytes_base64"`
	Generation int64  `json:"generation"`
}

// decode parses a reply. It decodes the document separately, because encoding/json would scan its
// megabytes three times.
func (r *reply) decode(line []byte) error {
	var start, end int
	canonical.EachMember(line, func(key string, rest []byte) (int, bool) {
		length := canonical.ValueLength(rest)
		if key == "bytes_base64" {
			start = len(line) - len(rest)
			end = start + length
		}
		return length, length > 0
	})
	if end-start < 2 || line[start] != '"' {
		return json.Unmarshal(line, r)
	}
	encoded := line[start+1 : end-1]
	document, err := base64.StdEncoding.AppendDecode([]byte{}, encoded)
	if err != nil || base64.StdEncoding.EncodedLen(len(document)) != len(encoded) { // it has JSON escapes, or is invalid
		return json.Unmarshal(line, r)
	}
	err = json.Unmarshal(slices.Concat(line[:start], []byte("null"), line[end:]), r)
	r.Bytes = document
	return err
}

// client sends requests to a child process, one at a time, and starts a new child if the last one has exited.
type client struct {
	config  Config
	secrets *strings.Replacer

	mu           sync.Mutex
	child        *child
	requestCount int
	closed       bool
}

type child struct {
	process    *exec.Cmd
	kill       context.CancelFunc // kills the child and its descendants
	in         io.WriteCloser
	out        *bufio.Reader
	stderr     stderrTail
	lineBuffer []byte // reused for each line
}

func newClient(config Config) *client {
	config.Timeout = cmp.Or(config.Timeout, defaultReplyTimeout)
	return &client{config: config, secrets: newSecretMasker(config.Client)}
}

// call sends a request and returns the child's reply. An error means that there was no reply. The child
// has then been stopped, and it is unknown whether it carried out the request.
func (c *client) call(ctx context.Context, r request) (reply, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := ctx.Err(); err != nil {
		return reply{}, err
	}
	if c.closed { // a child started now would never be stopped
		return reply{}, errors.New("the store is closed")
	}
	if c.child == nil {
		if err := c.start(ctx); err != nil {
			return reply{}, err
		}
	}
	return c.exchange(ctx, r)
}

// start starts a child process, and has it connect to the server.
func (c *client) start(ctx context.Context) error {
	life, kill := context.WithCancel(context.Background())
	command := exec.CommandContext(life, c.config.Command[0], c.config.Command[1:]...)
	system.Group(command)
	started := &child{process: command, kill: kill}
	command.Stderr, command.WaitDelay = &started.stderr, time.Second
	in, err := command.StdinPipe()
	if err == nil {
		var out io.ReadCloser
		out, err = command.StdoutPipe()
		started.in, started.out = in, bufio.NewReaderSize(out, 64<<10)
	}
	if err == nil {
		err = command.Start()
	}
	if err != nil {
		kill()
		return fmt.Errorf("the program of the NoKV configuration does not start: %w", withoutPath(err))
	}
	c.child = started
	opened, err := c.exchange(ctx, request{Operation: "open", Config: c.config.Client})
	if err == nil && opened.Status != "ready" {
		c.stopChild()
		err = notReadyError{opened}
	}
	return err
}

// notReadyError is the reply of a child that cannot serve requests, with its reason.
type notReadyError struct{ reply }

// Error returns the child's reason.
func (n notReadyError) Error() string { return n.ReasonCode + ": " + n.Reason }

// exchange writes one request and reads its reply. After a failure it stops the child, because the next
// reply could belong to an earlier request.
func (c *client) exchange(ctx context.Context, r request) (answer reply, err error) {
	ctx, cancel := context.WithTimeout(ctx, c.config.Timeout)
	defer cancel()
	c.requestCount++
	r.ID = strconv.Itoa(c.requestCount)
	line, err := json.Marshal(r)
	if err != nil {
		return answer, err
	}
	at := c.child
	stop := context.AfterFunc(ctx, at.kill)
	defer stop()
	_, err = at.in.Write(append(line, '\n'))
	if err == nil {
		line, err = at.readLine()
	}
	if err == nil {
		err = answer.decode(line)
	}
	if err == nil && answer.ID != r.ID {
		err = errors.New("it answered another question")
	}
	answer.Reason = c.secrets.Replace(answer.Reason)
	if err == nil {
		return answer, nil
	}
	at.kill()
	c.stopChild()
	if ctx.Err() != nil {
		return reply{}, fmt.Errorf("%s was not answered in time: %w", r.Operation, ctx.Err())
	}
	// Omit err, which could quote part of the reply. The child's stderr is more informative.
	text := "the NoKV program gave no answer to " + r.Operation
	if said := c.secrets.Replace(at.stderr.String()); said != "" {
		text += "; it last said: " + said
	}
	return reply{}, errors.New(text)
}

// readLine reads one line of at most maxReplyBytes from the child. The result is valid until the next call.
func (a *child) readLine() ([]byte, error) {
	line := a.lineBuffer[:0]
	for {
		piece, err := a.out.ReadSlice('\n')
		line = append(line, piece...)
		if !errors.Is(err, bufio.ErrBufferFull) {
			a.lineBuffer = line
			return line, err
		}
		if len(line) > maxReplyBytes {
			return nil, bufio.ErrTooLong
		}
	}
}

// stopChild closes the child's input and waits for it to exit. The exit status does not matter, because
// the outcome of each request is determined without it.
func (c *client) stopChild() {
	at := c.child
	c.child = nil
	late := time.AfterFunc(exitWait, at.kill)
	defer late.Stop()
	defer at.kill()
	_ = errors.Join(at.in.Close(), at.process.Wait())
}

func (c *client) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	if c.child != nil {
		c.stopChild()
	}
}

// stderrTail keeps the end of the child's standard error.
type stderrTail struct {
	mu   sync.Mutex
	text []byte
}

// Write never fails.
func (l *stderrTail) Write(text []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.text = append(l.text, text...)
	l.text = bytes.Clone(l.text[max(0, len(l.text)-maxStderrBytes):])
	return len(text), nil
}

// String returns the text on one line. It drops a first word that may be truncated, because that could be
// the end of a secret, which the masking would not recognize.
func (l *stderrTail) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	words := strings.Fields(string(l.text))
	if len(l.text) == maxStderrBytes {
		words = words[min(1, len(words)):]
	}
	return strings.Join(words, " ")
}
