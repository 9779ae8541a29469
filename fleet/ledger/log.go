package ledger

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"time"
)

// Quiet is a log for whoever works with the database all the time, as River does. Its news are left out, and
// the same complaint comes once a minute. While the database is away, every complaint has that one reason, so
// there is one line when it goes and one when it is back. It works until the context ends.
func (l *Ledger) Quiet(ctx context.Context, log *slog.Logger) *slog.Logger {
	return slog.New(quietHandler{log.Handler(), &outageTracker{ctx: ctx, ledger: l, log: log, loggedAt: map[string]time.Time{}}})
}

type quietHandler struct {
	slog.Handler
	*outageTracker
}

// Enabled leaves out the news.
func (q quietHandler) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn && q.Handler.Enabled(ctx, level)
}

// Handle leaves out what was just said, and what the database is the reason of.
func (q quietHandler) Handle(ctx context.Context, r slog.Record) error {
	var text strings.Builder
	text.WriteString(r.Message)
	r.Attrs(func(a slog.Attr) bool {
		text.WriteString(a.String())
		return true
	})
	if q.isRepeat(text.String(), r.Time) || q.isDatabaseDown() {
		return nil
	}
	return q.Handler.Handle(ctx, r)
}

// WithAttrs keeps the rest as it is.
func (q quietHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return quietHandler{q.Handler.WithAttrs(attrs), q.outageTracker}
}

// WithGroup keeps the rest as it is.
func (q quietHandler) WithGroup(name string) slog.Handler {
	return quietHandler{q.Handler.WithGroup(name), q.outageTracker}
}

// outageTracker knows whether the database is away.
type outageTracker struct {
	ctx    context.Context //nolint:containedctx // a log has no other way to learn that its program ends
	ledger *Ledger
	log    *slog.Logger

	mu       sync.Mutex
	down     bool
	loggedAt map[string]time.Time
}

func (o *outageTracker) isRepeat(text string, now time.Time) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	for old, at := range o.loggedAt {
		if now.Sub(at) >= time.Minute {
			delete(o.loggedAt, old)
		}
	}
	_, told := o.loggedAt[text]
	if !told {
		o.loggedAt[text] = now
	}
	return told
}

// isDatabaseDown asks the database, unless it is known to be away.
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
	first, _, _ := strings.Cut(err.Error(), "\n") // a driver lists each address that it tried in a line of its own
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
	for pause := time.Second / 4; ; pause = min(2*pause, 5*time.Second) { // many hosts may ask a server that starts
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
