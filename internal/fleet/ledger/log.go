package ledger

import (
	"context"
	"log/slog"
	"maps"
	"strings"
	"sync"
	"time"
)

// Quiet returns a logger for code that uses the database constantly, as River does. It drops messages below the
// warning level, and repeats a warning at most once a minute. While the database is unreachable it drops all
// warnings, and logs one line when the outage begins and one when it ends. It works until the context ends.
func (l *Ledger) Quiet(ctx context.Context, log *slog.Logger) *slog.Logger {
	return slog.New(quietHandler{log.Handler(), &outageTracker{ctx: ctx, ledger: l, log: log, loggedAt: map[string]time.Time{}}})
}

type quietHandler struct {
	slog.Handler
	*outageTracker
}

// Enabled drops messages below the warning level.
func (q quietHandler) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn && q.Handler.Enabled(ctx, level)
}

// Handle drops a record that was logged within the last minute, or that arrives while the database is unreachable.
func (q quietHandler) Handle(ctx context.Context, r slog.Record) error {
	var text strings.Builder
	text.WriteString(r.Message)
	r.Attrs(func(a slog.Attr) bool {
		text.WriteString(a.String())
		return true
	})
	if q.wasLoggedRecently(text.String(), r.Time) || q.isDatabaseDown() {
		return nil
	}
	return q.Handler.Handle(ctx, r)
}

// WithAttrs returns a handler that shares the outage tracker.
func (q quietHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return quietHandler{q.Handler.WithAttrs(attrs), q.outageTracker}
}

// WithGroup returns a handler that shares the outage tracker.
func (q quietHandler) WithGroup(name string) slog.Handler {
	return quietHandler{q.Handler.WithGroup(name), q.outageTracker}
}

// outageTracker tracks whether the database is unreachable, and which warnings were logged recently.
type outageTracker struct {
	ctx    context.Context //nolint:containedctx // a log has no other way to learn that its program ends
	ledger *Ledger
	log    *slog.Logger

	mu       sync.Mutex
	down     bool
	loggedAt map[string]time.Time
}

func (o *outageTracker) wasLoggedRecently(text string, now time.Time) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	maps.DeleteFunc(o.loggedAt, func(_ string, at time.Time) bool { return now.Sub(at) >= time.Minute })
	_, told := o.loggedAt[text]
	if !told {
		o.loggedAt[text] = now
	}
	return told
}

// isDatabaseDown pings the database, unless it is already known to be down. It logs the start of an outage.
func (o *outageTracker) isDatabaseDown() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.down || o.ctx.Err() != nil {
		return true
	}
	err := o.ping()
	if err == nil || o.ctx.Err() != nil {
		return err != nil
	}
	first, _, _ := strings.Cut(err.Error(), "\n") // the driver lists each address that it tried on its own line
	o.log.Warn("the database does not answer", "cause", first)
	o.down = true
	go o.waitForRecovery()
	return true
}

func (o *outageTracker) ping() error {
	ctx, cancel := context.WithTimeout(o.ctx, 2*time.Second)
	defer cancel()
	return o.ledger.Pool.Ping(ctx)
}

func (o *outageTracker) waitForRecovery() {
	for pause := time.Second / 4; ; pause = min(2*pause, 5*time.Second) { // back off, because many hosts may be waiting for a server that is starting
		select {
		case <-o.ctx.Done():
			return
		case <-time.After(pause):
		}
		if o.ping() != nil {
			continue
		}
		o.mu.Lock()
		defer o.mu.Unlock()
		o.down = false
		o.log.Info("the database answers again")
		return
	}
}
