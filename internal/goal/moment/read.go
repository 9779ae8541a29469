package moment

import (
	"context"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
)

const (
	// BriefWait is the wait for a reader that can describe a move in progress.
	BriefWait = 500 * time.Millisecond

	maxAttempts  = 5
	pollInterval = 20 * time.Millisecond
)

type contextKey struct{}

// Of returns the moment of the reading that ctx belongs to, or nil. Each attempt has its own, so a cache that has it
// in its keys never answers from an earlier attempt.
func Of(ctx context.Context) *Moment {
	m, _ := ctx.Value(contextKey{}).(*Moment)
	return m
}

// Read calls read until one call has begun and ended at the same moment, and returns its result. After a few attempts
// it returns source_busy. Before each repetition it gives a running command up to wait to finish, since a store that
// is open for reading can make a move fail. Within another reading of the Goal it calls read once.
func Read[T any](
	ctx context.Context,
	place authority.Place,
	wait time.Duration,
	read func(context.Context) (T, error),
) (T, error) {
	if outer := Of(ctx); outer != nil && outer.place == place {
		return read(ctx)
	}
	var none T
	for attempt := 1; ; attempt++ {
		m := Note(place)
		m.attempt = attempt
		result, err := read(context.WithValue(ctx, contextKey{}, m))
		if m.isKept || !m.hasPassed() {
			return result, err
		}
		if attempt == maxAttempts {
			return none, m.busyError()
		}
		if err := awaitRunningCommand(ctx, place, wait); err != nil {
			return none, err
		}
	}
}

func awaitRunningCommand(ctx context.Context, place authority.Place, wait time.Duration) error {
	end := time.Now().Add(wait)
	for ctx.Err() == nil && findRunning(place).PID != 0 && time.Now().Before(end) {
		time.Sleep(pollInterval)
	}
	return ctx.Err()
}

// IsRepeated reports whether another command has overtaken an earlier attempt of the reading.
func (m *Moment) IsRepeated() bool { return m.attempt > 1 }

// Keep ends a reading that is about to publish its result: [Read] will not repeat it. Keep returns source_busy instead
// if the moment has passed.
func (m *Moment) Keep() error {
	if m.hasPassed() {
		return m.busyError()
	}
	m.isKept = true
	return nil
}
