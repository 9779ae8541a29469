package pgstore

import (
	"context"
	"sync/atomic"

	"github.com/jackc/pgx/v5"

	"github.com/loopx-project/loopx-migrate/internal/postgres/pgdial"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
)

// hostWatch ends a transaction's first wait if its host is silent and a new connection would go to another one. A node
// that hangs closes no connection, so a pooled one can outlive the failover.
type hostWatch struct {
	stop     context.CancelFunc
	hasMoved atomic.Bool
}

func (w *wait) watchHost(conn *pgx.Conn) *hostWatch {
	ctx, stop := context.WithCancel(w.ctx)
	watch := &hostWatch{stop: stop}
	go func() {
		if lockfile.Pause(ctx, pgdial.HungHostDelay) != nil {
			return
		}
		used, next := conn.Config(), w.endpoint.config.ConnConfig.Copy()
		if err := w.endpoint.config.BeforeConnect(ctx, next); err != nil || ctx.Err() != nil {
			return
		}
		if next.Host != used.Host || next.Port != used.Port {
			watch.hasMoved.Store(true)
			w.cancel()
		}
	}()
	return watch
}

// noteAnswer ends the watch, if there is one.
func (h *hostWatch) noteAnswer() {
	if h != nil {
		h.stop()
	}
}

// hasEndedWait reports whether the transaction was abandoned, so that it can be repeated on a new connection.
func (h *hostWatch) hasEndedWait() bool { return h != nil && h.hasMoved.Load() }
