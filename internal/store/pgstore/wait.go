package pgstore

import (
	"cmp"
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
	blockers     func() deadline.Error // nil unless watchLocks was called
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

// skipServer keeps the blockers of the first missed wait, since the later ones had no time to ask for them.
func (e *endpoint) skipServer(missed deadline.Error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if time.Now().After(e.skipUntil) {
		e.skipCause = missed
	}
	e.skipUntil = time.Now().Add(skipTime)
}

// end finishes the wait. If the wait timed out, it turns the driver's error into a *deadline.Error.
func (w *wait) end(err error) error {
	code := sqlStateOf(err)
	expired := code == "" && (w.ctx.Err() != nil || errors.Is(err, context.DeadlineExceeded)) // or the driver's connect_timeout
	silent := !w.silence.Stop() || w.ctx.Err() == nil
	w.cancel()
	var waited deadline.Error
	if w.blockers != nil {
		waited = w.blockers()
	}
	switch {
	case waited.Blockers != "" && (code == codeLockTimeout || code == codeCanceled):
		waited.Err = err
		return &waited
	case err == nil || !expired:
		return err
	case errors.Is(context.Cause(w.caller), context.Canceled):
		return context.Canceled
	case deadline.Missed(w.caller):
		w.endpoint.skipServer(waited)
	}
	waited.Silent, waited.Err = silent, w.caller.Err()
	return &waited
}

// taggedBackendsQuery selects the backends that run the transactions with the tags $1. Each transaction
// holds an advisory lock on a random tag, because a client behind a pooler does not know its backend.
const taggedBackendsQuery = `SELECT l.pid FROM pg_catalog.pg_locks AS l WHERE l.locktype = 'advisory' AND l.objsubid = 1 AND l.granted
	AND (l.classid::bigint << 32 | l.objid::bigint) = ANY ($1::bigint[])`

// untagged is the tag of a transaction that holds no such lock.
const untagged = 0

// The values of standbyWaitColumn.
const (
	certainStandbyWait  = "waiting for a synchronous standby"
	possibleStandbyWait = "perhaps " + certainStandbyWait
)

// standbyWaitColumn says of the session a whether its commit waits for a synchronous standby; it is empty if that is
// ruled out. What another role's session does is hidden, and a running one may be queued behind such a commit.
const standbyWaitColumn = `CASE WHEN a.wait_event = 'SyncRep' THEN '` + certainStandbyWait + `'
	WHEN current_setting('synchronous_standby_names') <> '' AND coalesce(a.state, 'active') = 'active'
	THEN '` + possibleStandbyWait + `' ELSE '' END`

// minLockWatchDelay keeps an ordinary round trip from being mistaken for a lock wait.
const minLockWatchDelay = 300 * time.Millisecond

// watchLocks asks which sessions block the transaction, once half of the wait's limit has passed. It must ask
// during the wait, because afterwards the server no longer knows.
func (w *wait) watchLocks(tag int64, limit time.Duration) {
	after := max(minLockWatchDelay, deadline.Left(w.caller, limit)/2)
	found := make(chan deadline.Error, 1)
	timer := time.AfterFunc(after+deadline.ExtraPatience, func() { found <- w.endpoint.blockersOf(w.ctx, tag) })
	w.blockers = func() deadline.Error {
		if timer.Stop() {
			return deadline.Error{}
		}
		return <-found
	}
}

// blockersQuery selects the sessions that block a transaction, or its own if that waits for a synchronous standby.
// It omits their statements, which may contain a Todo's text.
const blockersQuery = `SELECT a.pid, coalesce(a.usename::text, ''), coalesce(a.application_name, ''),
		coalesce(a.state, ''), ` + standbyWaitColumn + `
	FROM (` + taggedBackendsQuery + `) AS ours JOIN pg_catalog.pg_stat_activity AS a
		ON a.pid = ANY (pg_blocking_pids(ours.pid)) OR (a.pid = ours.pid AND a.wait_event = 'SyncRep')
	ORDER BY a.pid LIMIT 3`

// blockersOf describes the sessions that block a transaction. It returns the zero value if there are none, or if the
// server cannot be asked.
func (e *endpoint) blockersOf(ctx context.Context, tag int64) (found deadline.Error) {
	conn, err := e.connect(ctx) // the whole pool may be waiting for the same lock
	if err != nil {
		return found
	}
	defer func() { _ = conn.Close(ctx) }()
	rows, err := conn.Query(ctx, blockersQuery, []int64{tag})
	if err != nil {
		return found
	}
	var sessions []string
	var pid int64
	var role, application, state, standbyWait string
	_, _ = pgx.ForEachRow(rows, []any{&pid, &role, &application, &state, &standbyWait}, func() error {
		session := fmt.Sprintf("session %d (role %q, application %q", pid, role, application)
		if doing := cmp.Or(standbyWait, state); doing != "" {
			session += ", " + doing
		}
		sessions = append(sessions, session+")")
		found.MayAwaitStandby = found.MayAwaitStandby || standbyWait != ""
		found.AwaitsStandby = found.AwaitsStandby || standbyWait == certainStandbyWait
		return nil
	}) // a partial list is still useful
	found.Blockers = strings.Join(sessions, ", ")
	return found
}

// addOrphanedTransactions records transactions that may still hold locks although their connection is lost.
func (e *endpoint) addOrphanedTransactions(tags ...int64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.orphans = append(e.orphans, tags...)
}

// terminateOrphanedTransactions terminates the orphaned transactions that are waiting for their client. One that is
// committing is left to finish: ending its wait for a synchronous standby would make it visible on the primary alone.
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
