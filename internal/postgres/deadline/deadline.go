// Package deadline limits how long a command waits for a database server while agents cannot write.
//
// Cancelling a context is not enough for that. A COMMIT and an undo deliberately outlive their caller's context,
// and the local steps that make a Goal writable again must never be interrupted. The limit is therefore a context
// value: it survives context.WithoutCancel, and only code that waits for a server applies it.
package deadline

import (
	"context"
	"time"
)

// ExtraPatience is added to the short waits for a server's answer and for LoopX's running reads.
// It is zero in the programs. Only fixture.TolerateBusyMachine sets it, while no other test runs.
var ExtraPatience time.Duration

type limitKey struct{}

type limit struct {
	ends  context.Context
	final bool
}

// With returns a copy of ctx with a limit: waits for a server stop when the context ends is done.
func With(ctx, ends context.Context) context.Context {
	return context.WithValue(ctx, limitKey{}, limit{ends: ends})
}

// Final is like With, for a command's last attempt: after this limit, the command does not wait for the server
// again.
func Final(ctx, ends context.Context) context.Context {
	return context.WithValue(ctx, limitKey{}, limit{ends: ends, final: true})
}

// Missed reports whether a limit set by Final has passed.
func Missed(ctx context.Context) bool {
	l, has := ctx.Value(limitKey{}).(limit)
	return has && l.final && l.ends.Err() != nil
}

// Left returns the time until the context's deadline or its limit, whichever comes first, but at most ceiling.
func Left(ctx context.Context, ceiling time.Duration) time.Duration {
	if at, has := ctx.Deadline(); has {
		ceiling = min(ceiling, time.Until(at))
	}
	if l, has := ctx.Value(limitKey{}).(limit); has {
		if at, has := l.ends.Deadline(); has {
			ceiling = min(ceiling, time.Until(at))
		}
	}
	return ceiling
}

// Apply returns a context that also ends at the limit, if there is one.
func Apply(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	l, has := ctx.Value(limitKey{}).(limit)
	if !has {
		return ctx, cancel
	}
	if l.ends.Err() != nil {
		cancel()
	}
	stop := context.AfterFunc(l.ends, cancel)
	return ctx, func() {
		stop()
		cancel()
	}
}

// Error reports that a wait for a server was abandoned. Its text contains no secret and no user data.
type Error struct {
	// Blockers describes the sessions that held the awaited locks. It is empty if the server did not answer.
	Blockers string
	// MayAwaitStandby is set if one of them is, or may be, a commit that waits for a synchronous standby. Ending that
	// session would make the commit visible although no standby has it.
	MayAwaitStandby bool
	// AwaitsStandby is set if the server has shown such a commit.
	AwaitsStandby bool
	// Silent is set if the server did not answer within the store's own timeout. Otherwise the caller's limit came
	// first.
	Silent bool
	// Err is the caller's own cancellation or the server's lock time-out, if that ended the wait.
	Err error
}

// Error says what was waited for.
func (e *Error) Error() string {
	if e.Blockers != "" {
		return "blocked by PostgreSQL " + e.Blockers
	}
	return "the server did not answer in time"
}

// Unwrap returns Err.
func (e *Error) Unwrap() error { return e.Err }
