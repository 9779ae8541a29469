package gateway

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/store/login"
)

// The service takes a POST to /v1/goals/GOAL/ENDPOINT, with a secret as its bearer token.
const (
	endpointCall    = "call"    // a request of the socket protocol, with a host's token
	endpointPreview = "preview" // describe, with an invitation that stays valid
	endpointCompare = "compare" // compares a host's work with the Goal; the invitation stays valid
	endpointJoin    = "join"    // exchanges an invitation for a token
	endpointLeave   = "leave"   // ends the access of the token
	// timeHeader is the sender's clock in milliseconds since 1970.
	timeHeader  = "Loopx-Time"
	contentType = "application/json"
)

// ListenTCP opens the service's port.
func ListenTCP(address string) (net.Listener, error) {
	listener, err := net.Listen("tcp", address)
	if errors.Is(err, syscall.EADDRNOTAVAIL) {
		return nil, failure.Refuse(failure.KindRefused, "gateway_socket_unusable", "cannot listen at %q: this host does not have that address now", address).
			WithRemedy("bring that address up, or give --listen another one")
	} else if err != nil {
		return nil, failure.Refuse(failure.KindRefused, "gateway_socket_unusable", "cannot listen at %q: %s", address, errors.Unwrap(err)).
			WithRemedy("stop the program that uses that port, or give --listen another one")
	}
	return listener, nil
}

// ServeTLS serves the Goals of c.Root to the hosts that were invited, until ctx ends. It then
// finishes the calls in progress.
func ServeTLS(ctx context.Context, listener net.Listener, certificate tls.Certificate, c Config) error {
	s := newServer(c)
	defer runInBackground(ctx, s.keepServedStateFilesCurrent)()
	defer runInBackground(ctx, s.holdRunningLock)()
	web := &http.Server{
		Handler:           s,
		ReadHeaderTimeout: s.Timeout / 2, // also limits the handshake
		ReadTimeout:       s.Timeout,
		WriteTimeout:      s.Timeout, // each write of an answer extends it
		IdleTimeout:       2 * idleTimeout,
		MaxHeaderBytes:    4 << 10,
		ErrorLog:          slog.NewLogLogger(s.Log.Handler(), slog.LevelDebug),
		BaseContext:       func(net.Listener) context.Context { return login.Detach(ctx) },
		ConnContext: func(ctx context.Context, conn net.Conn) context.Context {
			return context.WithValue(ctx, connectionKey{}, conn.(*tls.Conn).NetConn())
		},
		DisableGeneralOptionsHandler: true,
	}
	stop := runInBackground(ctx, func(ctx context.Context) {
		<-ctx.Done()
		finishing, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*s.Timeout)
		defer cancel()
		if web.Shutdown(finishing) != nil {
			_ = web.Close() // the grace period is over
		}
	})
	defer stop()
	err := web.Serve(tls.NewListener(&limitedListener{Listener: listener, open: map[string]int{}},
		&tls.Config{Certificates: []tls.Certificate{certificate}, MinVersion: tls.VersionTLS13}))
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return err
}

type connectionKey struct{}

// caller is an authenticated host.
type caller struct {
	name    string
	invited bool // it presented an invitation, not a token
	hosts   Hosts
	sentAt  time.Time     // the host's clock when it sent the call
	skew    time.Duration // this clock minus the host's
}

// ServeHTTP authenticates the caller before it reads the body. It reloads the hosts for each call, so that revoke
// takes effect at once.
func (s *server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", contentType)
	w.Header()["Date"] = nil // saves traffic: no host reads it, and idle hosts poll every two seconds
	out := timedWriter{w, http.NewResponseController(w), s.Timeout}
	goal, endpoint, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/v1/goals/"), "/")
	secret := strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
	place, err := authority.NewPlace(s.Root, goal)
	sent, untimed := strconv.ParseInt(r.Header.Get(timeHeader), 10, 64)
	invited := endpoint == endpointPreview || endpoint == endpointCompare || endpoint == endpointJoin
	if err != nil || untimed != nil || r.Method != http.MethodPost || !invited && endpoint != endpointCall && endpoint != endpointLeave {
		s.rejectUnauthenticated(w, r, http.StatusBadRequest, failedCallError("gateway_request_invalid", "this is not a request of loopx-migrate, or one of a newer release"))
		return
	}
	c := caller{invited: invited, sentAt: time.UnixMilli(sent), skew: s.Now().Sub(time.UnixMilli(sent))}
	if c.hosts, err = LoadHosts(place); err != nil && !s.throttleLog() {
		s.Log.Error("cannot read the hosts; all are refused", "error", err)
	}
	host, err := c.hosts.authenticate(secret, c.invited)
	if host == nil {
		s.rejectUnauthenticated(w, r, http.StatusUnauthorized, err)
		return
	}
	c.name = host.Name
	g, asked := s.servedGoalAt(place), request{goal: goal}
	switch {
	case err != nil:
		w.Header().Set("Connection", "close")
		w.WriteHeader(http.StatusUnauthorized)
	case c.invited:
		w.Header().Set("Connection", "close")
		err = g.answerInvitedHost(r, out, c, endpoint, secret)
	case endpoint == endpointLeave:
		w.Header().Set("Connection", "close")
		err = g.answerLeave(r.Context(), out, secret)
	default:
		g.recordContact(r.Context(), host)
		if asked, err = g.answerCall(r, w.Header(), out, c); err != nil && asked.method == "" { // the body may be unread
			w.Header().Set("Connection", "close")
		}
	}
	switch {
	case err == nil:
	case r.Context().Err() != nil && asked.method != "" && asked.method != "commit": // the host disconnected; the store is not at fault
		if !g.trail.isRepeatedRefusal(c.name, "hung up") {
			s.Log.Info("host hung up before its answer", "host", c.name, "method", asked.method, "goal", goal)
		}
	default:
		g.answerError(out, c, asked, err)
	}
}

// rejectUnauthenticated answers an unauthenticated request with an error. Such requests stay out of the audit trail,
// and their logging is rate-limited.
func (s *server) rejectUnauthenticated(w http.ResponseWriter, r *http.Request, status int, err error) {
	w.Header().Set("Connection", "close")
	w.WriteHeader(status)
	if _, reason := authority.ReasonOf(err); !s.throttleLog() {
		s.Log.Warn("request refused", "from", r.RemoteAddr, "code", reason)
	}
	answer, _ := errorReply(request{}, err)
	_ = send(w, answer) // a client that has disconnected needs no answer
}

// throttleLog reports whether to suppress a log message. It lets one message through each second.
func (s *server) throttleLog() bool {
	now := time.Now().Unix()
	return s.lastThrottledLog.Swap(now) == now
}

// answerInvitedHost answers a host that has an invitation.
func (g *servedGoal) answerInvitedHost(r *http.Request, out io.Writer, c caller, endpoint, secret string) error {
	if err := checkClock(c.skew); err != nil {
		return err
	}
	release, err := g.acquireSlotsForCall(r.Context(), g.place.GoalID()+"/"+c.name, 0) // these bodies are read up to maxWork
	if err != nil {
		return err
	}
	defer release()
	ctx, cancel := context.WithTimeout(r.Context(), g.Timeout)
	defer cancel()
	if endpoint == endpointPreview {
		answer, err := describeReply(g.describe(ctx, c, nil))
		if err != nil {
			return err
		}
		return dropConnectionOnSendError(send(out, answer))
	}
	if endpoint == endpointCompare {
		return g.answerCompare(ctx, r.Body, out)
	}
	var asked struct {
		Token authority.Digest `json:"token_sha256"`
	}
	if json.NewDecoder(io.LimitReader(r.Body, 1<<10)).Decode(&asked) != nil || asked.Token.IsZero() {
		return failedCallError("gateway_request_invalid", "the request names no token")
	}
	if err := redeemInvitation(ctx, g.place, secret, asked.Token); err != nil {
		return err
	}
	g.recordEvent(Event{Host: c.name, Event: "joined"})
	g.Log.Info("host joined", "goal", g.place.GoalID(), "host", c.name)
	return dropConnectionOnSendError(send(out, newReply("joined")))
}

// answerLeave revokes the access of the host that presented the token.
func (g *servedGoal) answerLeave(ctx context.Context, out io.Writer, token string) error {
	var name string
	err := UpdateHosts(ctx, g.place, lockWait, func(hosts *Hosts) error {
		host, err := hosts.authenticate(token, false)
		if err == nil {
			name, host.RevokedAt = host.Name, timestamp()
		}
		return err
	})
	if err != nil {
		return err
	}
	g.recordEvent(Event{Host: name, Event: "left"})
	g.Log.Info("host left", "goal", g.place.GoalID(), "host", name)
	return dropConnectionOnSendError(send(out, newReply("left")))
}

// dropConnectionOnSendError drops the connection if sending an answer failed, so that nothing is appended to the
// incomplete answer.
func dropConnectionOnSendError(err error) error {
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	return nil
}

// answerCall serves a joined host's call. After an error nothing has been sent.
func (g *servedGoal) answerCall(r *http.Request, header http.Header, out timedWriter, c caller) (asked request, err error) {
	ctx, key := r.Context(), g.place.GoalID()+"/"+c.name
	if !ctx.Value(connectionKey{}).(*limitedConn).assignToHost(key) {
		return asked, errBusy
	}
	if r.ContentLength > maxRequest {
		return asked, errTooLarge
	}
	release, err := g.acquireSlotsForCall(ctx, key, r.ContentLength)
	if err != nil {
		return asked, err
	}
	defer release()
	body, err := out.receive(r.Body)
	switch {
	case len(body) > maxRequest:
		return asked, errTooLarge
	case err != nil:
		return asked, failedCallError("gateway_request_invalid", "the request did not arrive completely: it paused for %s, or took over %s", g.Timeout, transferTimeouts*g.Timeout)
	}
	if asked, err = parseRequest(body); err != nil {
		return asked, err
	}
	if asked.goal != g.place.GoalID() || asked.tenant != ServiceTenant || asked.identity != c.hosts.Alias {
		return asked, failedCallError("gateway_goal_not_served", "the request names another Goal or store than the token covers")
	}
	ctx, cancel := context.WithTimeout(ctx, g.Timeout)
	defer cancel()
	if slices.Contains([]string{"load", "receipt", "commit"}, asked.method) {
		if err := g.checkSeenCommit(ctx, asked.arguments); err != nil {
			return asked, err
		}
	}
	var answer object
	switch asked.method {
	case "identity":
		answer = identityReply(c.hosts.Alias)
	case "load":
		answer, err = answerLoad(ctx, g, asked.arguments)
	case "receipt":
		if asked.wantsPrefetch() {
			answer, err = answerReceiptWithHead(ctx, g, asked.arguments)
		} else {
			answer, err = answerReceipt(ctx, g, asked.arguments)
		}
	case "commit":
		var applied authority.Applied
		if err = checkClock(c.skew); err == nil {
			applied, err = g.commit(ctx, c, asked.arguments)
		}
		answer = newReply("applied").withPosition(applied.Cursor, applied.Revision)
		if err == nil && asked.wantsPrefetch() {
			answer = withReceipt(ctx, g, answer, asked.arguments)
		}
	case "describe":
		answer, err = describeReply(g.describe(ctx, c, asked.arguments))
	case "validations":
		answer, err = g.exchangeValidations(ctx, c, asked.arguments)
	case methodRegister:
		answer, err = g.registerHostAgents(ctx, c, asked.arguments)
	case "check":
		answer, err = replyWithReport(g.checkWritable(ctx, c))
	case "scan":
		return asked, dropConnectionOnSendError(sendCompressed(header, r, out, func(out io.Writer) error { return g.answerScan(ctx, out, g, asked) }))
	}
	if err != nil {
		return asked, err
	}
	return asked, dropConnectionOnSendError(sendCompressed(header, r, out.newPiecewiseWriter(), func(out io.Writer) error { return send(out, answer) }))
}

// answerError answers an authenticated host with an error, and records it in the audit trail. Conflicts, missing
// receipts and waiting for a frozen Goal are normal, and are not recorded.
func (g *servedGoal) answerError(out io.Writer, c caller, asked request, err error) {
	_, e := errorReply(asked, err)
	if e != nil && e.Reason != errFrozen.Reason && (asked.method == "commit" && e != errBusy || !g.trail.isRepeatedRefusal(c.name, e.Reason)) {
		event := Event{Host: c.name, Event: "refused", Reason: e.Reason}
		if asked.method == "commit" {
			event.OperationID = asked.arguments.Text("operation_id")
		}
		g.recordEvent(event)
		g.Log.Warn("call failed", "host", c.name, "method", asked.method, "goal", g.place.GoalID(), "code", e.Reason, "reason", errorText(e))
	}
	answer, _ := errorReply(asked, withoutLoginAdvice(err))
	_ = send(out, answer) // a host that has disconnected needs no answer
}
