package ledger

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/loopx-project/loopx-migrate/hold"
)

// Claim is the right to speak for a host. One agent has it at a time, for as long as its connection lasts.
type Claim struct {
	conn *pgx.Conn
	host string
}

// lockKey is that of a host's advisory lock.
const lockKey = "hashtextextended('loopx_fleet host ' || $1, 0)"

// Claim takes the right to speak for a host. Process is a word that no other process has. Where another
// agent has the right, it says since when and from where; a connection that this process lost is ended.
func (l *Ledger) Claim(ctx context.Context, host, process string) (*Claim, error) {
	settings := l.Pool.Config()
	config := settings.ConnConfig
	if settings.BeforeConnect != nil {
		if err := settings.BeforeConnect(ctx, config); err != nil {
			return nil, err
		}
	}
	config.RuntimeParams["application_name"] = "loopx-fleet agent " + process
	conn, err := pgx.ConnectConfig(ctx, config)
	if err != nil {
		return nil, toRefusal(err)
	}
	c := &Claim{conn, host}
	// A pooler in transaction mode hands out the session that was used last, and would lose the lock with it.
	var own, other int
	if err := errors.Join(conn.QueryRow(ctx, "SELECT pg_backend_pid()").Scan(&own), l.Pool.QueryRow(ctx, "SELECT pg_backend_pid()").Scan(&other)); err != nil {
		return nil, errors.Join(toRefusal(err), c.Close())
	} else if own == other {
		return nil, errors.Join(errSharedSession, c.Close())
	}
	// A host that lost its power does not say so: its server has to notice within half a minute.
	if _, err := conn.Exec(ctx, "SET tcp_keepalives_idle = 15; SET tcp_keepalives_interval = 5; SET tcp_keepalives_count = 3"); err != nil {
		return nil, errors.Join(toRefusal(err), c.Close())
	}
	var mine bool
	if err := conn.QueryRow(ctx, "SELECT pg_try_advisory_lock("+lockKey+")", host).Scan(&mine); err != nil {
		return nil, errors.Join(toRefusal(err), c.Close())
	}
	if !mine {
		return nil, errors.Join(c.explainLockHolder(ctx, config.RuntimeParams["application_name"]), c.Close())
	}
	return c, nil
}

// explainLockHolder says who has the lock.
func (c *Claim) explainLockHolder(ctx context.Context, name string) error {
	var other string
	var pid int
	var since time.Time
	var from *string
	err := c.conn.QueryRow(ctx, `SELECT a.pid, a.application_name, a.backend_start, host(a.client_addr) FROM pg_locks k JOIN pg_stat_activity a USING (pid)
		WHERE k.locktype = 'advisory' AND k.granted AND k.objsubid = 1 AND k.database = (SELECT oid FROM pg_database WHERE datname = current_database())
			AND (k.classid::bigint << 32) | k.objid::bigint = `+lockKey, c.host).Scan(&pid, &other, &since, &from)
	if err != nil && !errors.Is(err, pgx.ErrNoRows) {
		return toRefusal(err)
	}
	if other == name {
		_, err := c.conn.Exec(ctx, "SELECT pg_terminate_backend($1)", pid)
		return errors.Join(hold.Refuse(hold.KindUnreachable, "host_taken", "the last connection of this agent is being ended"), toRefusal(err))
	}
	where := "the machine of the database"
	if from != nil {
		where = *from
	}
	return hold.Refuse(hold.KindUnreachable, "host_taken", "another agent speaks for %s, since %s and from %s", c.host, since.UTC().Format("2006-01-02 15:04 UTC"), where)
}

// Holds reports whether the connection lasts, and so the right.
func (c *Claim) Holds(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	return c.conn.Ping(ctx) == nil
}

// Speak says on which machine the agent is: a digest that a copy of the machine has not, the turn that it
// knows, and a step that was not used before. It returns the next turn. Whoever knows an older one than the
// database is a copy, unless the step shows that the turn was its own and the answer was lost.
func (c *Claim) Speak(ctx context.Context, machine string, turn int64, step string) (int64, error) {
	var next *int64
	if err := c.conn.QueryRow(ctx, "SELECT loopx_fleet.speak($1, $2, $3)", machine, turn, step).Scan(&next); err != nil {
		return 0, toRefusal(err)
	}
	if next == nil {
		return 0, hold.Refuse(hold.KindRefused, "host_copied",
			"another machine speaks for this host, or this one was restored from an older copy; nothing was reported or begun. If the host has really moved here, an operator can run: loopx-fleet host moved %s", c.host)
	}
	return *next, nil
}

// Close gives the right up.
func (c *Claim) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	return c.conn.Close(ctx)
}

// MoveHost lets the next agent that connects as the role of a host bind it to its machine.
func (l *Ledger) MoveHost(ctx context.Context, host string) error {
	var known bool
	if err := l.Pool.QueryRow(ctx, "SELECT loopx_fleet.host_moved($1)", host).Scan(&known); err != nil {
		return toRefusal(err)
	}
	if !known {
		return hold.Refuse(hold.KindRefused, "host_unknown", "no agent has spoken for a host %q; nothing was changed", host)
	}
	return nil
}
