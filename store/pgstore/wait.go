package pgstore

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/loopx-project/loopx-migrate/internal/postgres/deadline"
)

// wait is one wait for the server. It ends with the caller's context, at the limit from package deadline,
// or when the server has been silent for silenceLimit.
type wait struct {
	endpoint     *endpoint
	caller, ctx  context.Context
	cancel       context.CancelFunc
	silenceLimit time.Duration
	silence      *time.Timer
	blockers     func() string // nil unless watchLocks was called
}

func (e *endpoint) startWait(ctx context.Context, patience time.Duration) *wait {
	patience += deadline.ExtraPatience
	w := &wait{endpoint: e, caller: ctx, silenceLimit: patience}
	w.ctx, w.cancel = deadline.Apply(ctx)
	w.silence = time.AfterFunc(patience, w.cancel)
	return w
}

// withoutSilenceTimer runs a row callback with the timer stopped, since the callback's time is not the
// server's silence.
func (w *wait) withoutSilenceTimer(read func() error) error {
	w.silence.Stop()
	defer w.silence.Reset(w.silenceLimit)
	return read()
}

// skipTime is how long a server is skipped after it missed a final deadline, so that the command can
// report that without waiting for it again.
const skipTime = 3 * time.Second

// end finishes the wait. If the wait timed out, it turns the driver's error into a *deadline.Error.
func (w *wait) end(err error) error {
	code := sqlStateOf(err)
	expired := code == "" && (w.ctx.Err() != nil || errors.Is(err, context.DeadlineExceeded)) // or the driver's connect_timeout
	silent := !w.silence.Stop() || w.ctx.Err() == nil
	w.cancel()
	blockers := ""
	if w.blockers != nil {
		blockers = w.blockers()
	}
	switch {
	case blockers != "" && (code == codeLockTimeout || code == codeCanceled):
		return &deadline.Error{Blockers: blockers, Err: err}
	case err == nil || !expired:
		return err
	case errors.Is(context.Cause(w.caller), context.Canceled):
		return context.Canceled
	case deadline.Missed(w.caller):
		w.endpoint.mu.Lock()
		defer w.endpoint.mu.Unlock()
		w.endpoint.skipUntil = time.Now().Add(skipTime)
	}
	return &deadline.Error{Blockers: blockers, Silent: silent, Err: w.caller.Err()}
}

// taggedBackendsQuery selects the backends that run the transactions with the tags $1. Each transaction
// holds an advisory lock on a random tag, because a client behind a pooler does not know its backend.
const taggedBackendsQuery = `SELECT l.pid FROM pg_catalog.pg_locks AS l WHERE l.locktype = 'advisory' AND l.objsubid = 1 AND l.granted
	AND (l.classid::bigint << 32 | l.objid::bigint) = ANY ($1::bigint[])`

// watchLocks asks which sessions block the transaction, if the wait lasts longer than after. It must ask
// during the wait, because afterwards the server no longer knows.
func (w *wait) watchLocks(tag int64, after time.Duration) {
	found := make(chan string, 1)
	timer := time.AfterFunc(after+deadline.ExtraPatience, func() { found <- w.endpoint.blockersOf(w.ctx, tag) })
	w.blockers = func() string {
		if timer.Stop() {
			return ""
		}
		return <-found
	}
}

// blockersOf describes the sessions that block a transaction. It returns "" if there are none, or if the
// server cannot be asked. It omits the sessions' statements, which may contain a Todo's text.
func (e *endpoint) blockersOf(ctx context.Context, tag int64) string {
	conn, err := e.connect(ctx) // the whole pool may be waiting for the same lock
	if err != nil {
		return ""
	}
	defer func() { _ = conn.Close(ctx) }()
	rows, err := conn.Query(ctx, `SELECT a.pid, coalesce(a.usename::text, ''), coalesce(a.application_name, ''), coalesce(', ' || a.state, '')
		FROM (`+taggedBackendsQuery+`) AS ours JOIN pg_catalog.pg_stat_activity AS a ON a.pid = ANY (pg_blocking_pids(ours.pid))
		ORDER BY a.pid LIMIT 3`, []int64{tag})
	if err != nil {
		return ""
	}
	var sessions []string
	var pid int64
	var role, application, state string
	_, _ = pgx.ForEachRow(rows, []any{&pid, &role, &application, &state}, func() error { // a partial list is still useful
		sessions = append(sessions, fmt.Sprintf("session %d (role %q, application %q%s)", pid, role, application, state))
		return nil
	})
	return strings.Join(sessions, ", ")
}

// addOrphanedTransactions records transactions that may still hold locks although their connection is lost.
func (e *endpoint) addOrphanedTransactions(tags ...int64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.orphans = append(e.orphans, tags...)
}

// terminateOrphanedTransactions terminates the orphaned transactions that are waiting for their client. One that is
// committing is left to finish.
func (e *endpoint) terminateOrphanedTransactions(ctx context.Context, conn *pgx.Conn, patience time.Duration) error {
	e.mu.Lock()
	tags := e.orphans
	e.orphans = nil
	e.mu.Unlock()
	if len(tags) == 0 {
		return nil
	}
	w := e.startWait(ctx, patience)
	_, err := conn.Exec(w.ctx, `SELECT pg_terminate_backend(a.pid) FROM pg_catalog.pg_stat_activity AS a
		WHERE a.wait_event_type = 'Client' AND a.pid IN (`+taggedBackendsQuery+`)`, tags)
	if err = w.end(err); err == nil || sqlStateOf(err) == codeNoPrivilege { // without the privilege, the server's time-out ends them
		return nil
	}
	e.addOrphanedTransactions(tags...)
	return err
}
