package gateway

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
)

const (
	maxRequest     = 17 << 20 // LoopX's largest commit, 16 MiB, and its envelope
	maxCalls       = 8        // served at once; each holds a request and a head in memory
	maxConnections = 256      // being served or waiting
	callTimeout    = 10 * time.Second
)

// Config says whom and what a gateway serves.
type Config struct {
	Stores driver.Drivers
	// Server is the URL of the database. If empty, each Goal's migration names it.
	Server string
	// IdentifyDatabase says whether Server reaches a Goal's own database, if it is not the recorded address. It is nil
	// if Server is the agents' standing URL, as for the hook and the service.
	IdentifyDatabase func(context.Context, *storeops.Goal) storeops.SeenDatabase
	// Root is the runtime root whose selectors name the Goals to serve. If empty, each request
	// names its own root, which suits only a gateway that admits no other user.
	Root string
	// Follow is a runtime root whose joined Goals the gateway keeps current. It does the same for Root and for the
	// roots that agents' calls name.
	Follow string
	// LoopX is the LoopX of this host's agents, as in loopx.Installation.Program. The service keeps its Goals readable
	// for that one.
	LoopX string
	// Users are the user ids admitted in addition to the gateway's own.
	Users []int
	// Timeout limits each of waiting, receiving, querying and answering. Zero is 10 seconds.
	// A large commit gets longer.
	Timeout time.Duration
	// Log receives refusals and failures, never a Goal's content. It may be nil.
	Log *slog.Logger
	// OnUndo receives a message for each local change to a joined Goal that the gateway undoes. If it is nil, the
	// messages go to Log.
	OnUndo func(line string)
	// Now is the service's clock for the expiry of leases. Nil is time.Now.
	Now func() time.Time

	checking bool // the gateway serves only a check of LoopX, and changes no file
}

type server struct {
	Config
	calls chan struct{}
	roots sync.Map // runtime roots whose joined Goals are kept current
	// databases has an identifiedDatabase for each migration folder.
	databases sync.Map
	// Only the service uses the remaining fields.
	goals            sync.Map // *servedGoal by Goal id
	semaphores       sync.Map // by name; see semaphore
	committed        chan struct{}
	recordsMu        sync.Mutex // guards wanted, and the files of offered commands and outdated hosts
	wanted           map[authority.Place]wantedCacheEntry
	lastThrottledLog atomic.Int64 // Unix time of the last message that throttleLog let through
}

func newServer(c Config) *server {
	c.Timeout, c.Log = cmp.Or(c.Timeout, callTimeout), cmp.Or(c.Log, slog.New(slog.DiscardHandler))
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.OnUndo == nil {
		c.OnUndo = func(line string) { c.Log.Warn(line) }
	}
	return &server{Config: c, calls: make(chan struct{}, maxCalls), committed: make(chan struct{}, 1), wanted: map[authority.Place]wantedCacheEntry{}}
}

func (s *server) servedGoalAt(place authority.Place) *servedGoal {
	g, _ := s.goals.LoadOrStore(place.GoalID(), newServedGoal(s, place))
	return g.(*servedGoal)
}

// runInBackground runs work until ctx ends or stop is called. stop waits for it.
func runInBackground(ctx context.Context, work func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { work(ctx) })
	return func() {
		cancel()
		running.Wait()
	}
}

// Serve answers calls until ctx ends. It then closes the listener and finishes the calls in progress.
func Serve(ctx context.Context, listener net.Listener, c Config) error {
	s := newServer(c)
	if root := cmp.Or(c.Follow, c.Root); root != "" {
		s.roots.Store(root, true)
	}
	if !c.checking {
		defer runInBackground(ctx, s.keepJoinedGoalsCurrent)()
	}
	defer context.AfterFunc(ctx, func() { _ = listener.Close() })()
	var running sync.WaitGroup
	defer running.Wait()
	connections := make(chan struct{}, maxConnections)
	for {
		connections <- struct{}{}
		conn, err := listener.Accept()
		if err != nil {
			if ctx.Err() != nil {
				return nil
			}
			return errors.Join(err, listener.Close())
		}
		running.Go(func() {
			defer func() { <-connections }()
			if err := errors.Join(s.handle(ctx, conn), conn.Close()); err != nil {
				s.Log.Debug("connection lost", "error", err)
			}
		})
	}
}

// handle serves one connection. Its error means that the peer got no answer.
func (s *server) handle(ctx context.Context, conn net.Conn) error {
	accepted := time.Now()
	out := timedWriter{conn, conn, s.Timeout}
	uid, err := authenticatePeer(conn)
	if err != nil {
		return err
	}
	if uid != os.Geteuid() && !slices.Contains(s.Users, uid) {
		return s.sendError(out, request{}, failedCallError("gateway_user_not_admitted", "the gateway does not admit user id %d; see its --allow-user", uid))
	}
	select {
	case s.calls <- struct{}{}:
		defer func() { <-s.calls }()
	case <-time.After(s.Timeout):
		return s.sendError(out, request{}, errBusy)
	case <-ctx.Done():
		return nil // not greeted, so the hook tries the next gateway
	}
	if err := errors.Join(send(out, newReply("ready")), conn.SetReadDeadline(time.Now().Add(s.Timeout))); err != nil {
		return err
	}
	line, err := readRequest(conn)
	if errors.Is(err, errTooLarge) {
		return s.sendError(out, request{}, err)
	} else if err != nil {
		return err
	}
	r, err := parseRequest(line)
	if err != nil {
		return s.sendError(out, r, err)
	}
	limit := s.Timeout
	if r.method == "commit" {
		limit = s.commitLimit(len(line), time.Since(accepted))
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
	defer cancel()
	if r.method == "validations" && r.tenant != ServiceTenant {
		return s.sendError(out, r, failedCallError("gateway_request_invalid", "only a service carries validation commands"))
	}
	if r.method == methodRegister {
		return s.sendError(out, r, failedCallError("gateway_request_invalid", "register agents with LoopX"))
	}
	err = s.answerLocalCall(ctx, out, r)
	if r.method == "commit" && r.tenant == ServiceTenant {
		s.offerValidationsAfterCommit(ctx, r)
	}
	return err
}

// commitLimit returns how long the store may take for a commit of that many bytes, whose sender has already waited.
// The time for its upload is added only as far as the sender still waits for the answer.
func (s *server) commitLimit(size int, waited time.Duration) time.Duration {
	const slowestUpload = 128 << 10 // bytes a second
	upload := time.Duration(size) * time.Second / slowestUpload
	return max(s.Timeout, min(s.Timeout+upload, commitTimeout-waited))
}

var errTooLarge = failedCallError("gateway_request_too_large", "the request is larger than %d MiB", maxRequest>>20)

// readRequest reads a line. The rest of one that is too long is discarded: if the sender's write
// failed, it would have to report the outcome of its commit as unknown.
func readRequest(conn io.Reader) ([]byte, error) {
	in := bufio.NewReaderSize(conn, 32<<10)
	var line []byte
	for size := 0; ; {
		part, err := in.ReadSlice('\n')
		if size += len(part); size <= maxRequest {
			line = append(line, part...)
		}
		switch {
		case errors.Is(err, bufio.ErrBufferFull):
		case size > maxRequest:
			return nil, errTooLarge
		default:
			return line, err
		}
	}
}

// timedWriter keeps a peer that does not read from occupying the gateway.
type timedWriter struct {
	conn      io.Writer
	deadlines interface {
		SetReadDeadline(time.Time) error
		SetWriteDeadline(time.Time) error
	}
	timeout time.Duration
}

// Write fails after the timeout.
func (w timedWriter) Write(p []byte) (int, error) {
	if err := w.deadlines.SetWriteDeadline(time.Now().Add(w.timeout)); err != nil {
		return 0, err
	}
	return w.conn.Write(p)
}
