package ledger

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/loopx-project/loopx-migrate/internal/failure"
)

// Claim is the exclusive right to act as a host's agent. It is an advisory lock, held for as long as its
// connection lasts.
type Claim struct {
	conn *pgx.Conn
	host string
}

// lockKey is the SQL expression for the key of a host's advisory lock.
const lockKey = "hashtextextended('loopx_fleet host ' || $1, 0)"

// Claim acquires the right to act as a host's agent. process is a unique id of the calling process. If another
// agent has the claim, the error says since when and from where. If a lost connection of this process has it, that
// connection is terminated.
func (l *Ledger) Claim(ctx context.Context, host, process string) (*Claim, error) {
	config, err := l.prepareConnection(ctx)
	if err != nil {
		return nil, err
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
	// A host that loses power does not close its connection, so keepalives must detect that within half a minute.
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

// explainLockHolder returns the refusal that says who holds the lock. If that is a lost connection of this
// process, it terminates it.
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
		return errors.Join(failure.Refuse(failure.KindUnreachable, "host_taken", "the last connection of this agent is being ended"), toRefusal(err))
	}
	where := "the machine of the database"
	if from != nil {
		where = *from
	}
	return failure.Refuse(failure.KindUnreachable, "host_taken", "another agent speaks for %s, since %s and from %s", c.host, since.UTC().Format("2006-01-02 15:04 UTC"), where)
}

// Holds reports whether the connection, and with it the claim, is still alive.
func (c *Claim) Holds(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	return c.conn.Ping(ctx) == nil
}

// Speak identifies the agent's machine to the database, and returns the host's next turn. machine is a digest that
// differs on a clone, turn is the last turn that the agent knows, and step is a new id for this increment. An
// agent with an older turn than the database's is refused as a clone, unless step shows that it made the last
// increment itself and lost the answer.
func (c *Claim) Speak(ctx context.Context, machine string, turn int64, step string) (int64, error) {
	var next *int64
	if err := c.conn.QueryRow(ctx, "SELECT loopx_fleet.speak($1, $2, $3)", machine, turn, step).Scan(&next); err != nil {
		return 0, toRefusal(err)
	}
	if next == nil {
		return 0, failure.Refuse(failure.KindRefused, "host_copied",
			"another machine speaks for this host, or this one was restored from an older copy; nothing was reported or begun. If the host has really moved here, an operator can run: loopx-fleet host moved %s", c.host)
	}
	return *next, nil
}

// Close releases the claim.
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
		return failure.Refuse(failure.KindRefused, "host_unknown", "no agent has spoken for a host %q; nothing was changed", host)
	}
	return nil
}
