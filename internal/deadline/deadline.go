// Package deadline limits waits for a database server while writers are locked out.
//
// Cancelling a context is not enough for that. A COMMIT and an undo outlive their caller's context on purpose,
// and local work that gives a Goal back must never be cut short. A limit therefore travels as a context value:
// it survives context.WithoutCancel, and only code that waits for a server applies it.
package deadline

import (
	"context"
	"time"
)

// MinDefaultStall is a lower bound for the stall limit that a cutover chooses when it is given none.
// It is zero in the programs. Only fixture.RaiseStallLimit sets it, before any test starts.
var MinDefaultStall time.Duration

type limitKey struct{}

type limit struct {
	ends  context.Context
	final bool
}

// With returns a context in which waits for a server end when ends does.
func With(ctx, ends context.Context) context.Context {
	return context.WithValue(ctx, limitKey{}, limit{ends: ends})
}

// Final is With for a command's last attempt: a server that misses this limit is not waited for again.
func Final(ctx, ends context.Context) context.Context {
	return context.WithValue(ctx, limitKey{}, limit{ends: ends, final: true})
}

// Missed reports whether a final limit has passed.
func Missed(ctx context.Context) bool {
	l, has := ctx.Value(limitKey{}).(limit)
	return has && l.final && l.ends.Err() != nil
}

// Left is the time until the context's deadline or its limit, whichever comes first, and at most ceiling.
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

// Error is a wait for a server that was given up. Its text holds no secret and no user data.
type Error struct {
	// Blockers describes the sessions whose locks were waited for. It is empty for a server that was silent.
	Blockers string
	// Silent is set if the server said nothing for as long as a store waits by itself. Otherwise the caller's limit came first.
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
