package pgdial

import (
	"context"
	"errors"
	"net"
	"sync/atomic"

	"github.com/jackc/pgx/v5/pgconn"
)

// Whenever pgx abandons a connection, after a time-out or any error of the network, it sends a cancel request. That
// ends a commit's wait for a synchronous standby, and makes the commit visible on the primary alone. A backend whose
// client has only hung up keeps waiting.

// guard is the state of one connection.
type guard struct {
	engaged atomic.Pointer[net.Conn] // the connection's socket, for as long as it must not be cancelled
}

const guardKey = "cancelguard"

var errWithheld = errors.New("a commit is never cancelled")

// InstallCancelGuard prepares the configuration of one connection for Engage and Lift. The driver has no setting for its cancel
// request, but it needs a second connection to send one.
func InstallCancelGuard(config *pgconn.Config) {
	g := new(guard)
	dial, afterConnect := config.DialFunc, config.AfterConnect
	config.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		if socket := g.engaged.Load(); socket != nil {
			return nil, errors.Join(errWithheld, (*socket).Close()) // or the driver would wait for the server to leave
		}
		return dial(ctx, network, address)
	}
	config.AfterConnect = func(ctx context.Context, conn *pgconn.PgConn) error {
		conn.CustomData()[guardKey] = g
		if afterConnect == nil {
			return nil
		}
		return afterConnect(ctx, conn)
	}
}

// EngageCancelGuard makes the driver hang up instead of cancelling. The connection's configuration must have passed Install.
func EngageCancelGuard(conn *pgconn.PgConn) { guardOf(conn).engaged.Store(new(conn.Conn())) }

// LiftCancelGuard ends the effect of Engage, unless the connection is closed: the driver cancels in the background, and may not
// have tried yet.
func LiftCancelGuard(conn *pgconn.PgConn) {
	if !conn.IsClosed() {
		guardOf(conn).engaged.Store(nil)
	}
}

func guardOf(conn *pgconn.PgConn) *guard { return conn.CustomData()[guardKey].(*guard) }
