package nokvstore

import (
	"bufio"
	"bytes"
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

	"github.com/loopx-project/loopx-migrate/authority/canonical"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

const (
	defaultReplyTimeout = 30 * time.Second // LoopX's
	exitWait            = 5 * time.Second  // for a child whose input has ended
	maxReplyBytes       = 32 << 20         // bytes of a line, LoopX's limit
	maxStderrBytes      = 2 << 10          // bytes of its last words that are kept
)

// request is a line to the child. What an operation does not take stays out of it, but for
// expected_generation, which is null for a document that is to be created.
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

// reply is a line from the child.
type reply struct {
	ID         string `json:"request_id"`
	Status     string `json:"status"`
	ReasonCode string `json:"reason_code"`
	Reason     string `json:"reason"`
	Identity   string `json:"store_identity"`
	Bytes      []byte `json:"bytes_base64"`
	Generation int64  `json:"generation"`
}

// decode reads a line. The document in it is decoded apart, because encoding/json would scan its megabytes three times.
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
	if err != nil || base64.StdEncoding.EncodedLen(len(document)) != len(encoded) { // it has escapes, or is wrong
		return json.Unmarshal(line, r)
	}
	err = json.Unmarshal(slices.Concat(line[:start], []byte("null"), line[end:]), r)
	r.Bytes = document
	return err
}

// client asks a child process, one question at a time, and starts another when it is gone.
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
	kill       context.CancelFunc // ends it and whatever it started
	in         io.WriteCloser
	out        *bufio.Reader
	stderr     stderrTail
	lineBuffer []byte // the line before, whose memory is used again
}

func newClient(config Config) *client {
	if config.Timeout == 0 {
		config.Timeout = defaultReplyTimeout
	}
	return &client{config: config, secrets: newSecretMasker(config.Client)}
}

// call returns the child's answer. An error says that there is none: the child is then gone, and
// whether it did what was asked nobody knows.
func (c *client) call(ctx context.Context, r request) (reply, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := ctx.Err(); err != nil {
		return reply{}, err
	}
	if c.closed { // a child that was begun now would be left behind
		return reply{}, errors.New("the store is closed")
	}
	if c.child == nil {
		if err := c.start(ctx); err != nil {
			return reply{}, err
		}
	}
	return c.exchange(ctx, r)
}

// start begins a child and opens the server through it.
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

// notReadyError is a child that cannot serve, with its reason.
type notReadyError struct{ reply }

// Error repeats the reason.
func (n notReadyError) Error() string { return n.ReasonCode + ": " + n.Reason }

// exchange writes one line and reads one. After a failure the next answer could be that to an
// earlier question, so the child is ended.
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
	// What failed could repeat a piece of the answer; what it said to people tells more.
	text := "the NoKV program gave no answer to " + r.Operation
	if said := c.secrets.Replace(at.stderr.String()); said != "" {
		text += "; it last said: " + said
	}
	return reply{}, errors.New(text)
}

// readLine reads one line of the child, at most maxAnswer long. It is valid until the next call.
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

// stopChild waits for the child, which ends by itself when its input does. How it ends decides nothing:
// all it did was settled before.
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

// stderrTail keeps the end of what a child writes for people.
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

// String is the text, in one line. A word that was cut off could be the end of a key, which
// nobody would recognise, and is left out.
func (l *stderrTail) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	words := strings.Fields(string(l.text))
	if len(l.text) == maxStderrBytes {
		words = words[min(1, len(words)):]
	}
	return strings.Join(words, " ")
}
