package pgstore

import (
	"cmp"
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/loopx-project/loopx-migrate/internal/postgres/pgdial"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
)

// diagnoseStandby returns why a connection has led to a standby.
func (e *endpoint) diagnoseStandby(ctx context.Context, conn *pgx.Conn) diagnosis.Cause {
	if refusals := pgdial.RefusalsBefore(conn.PgConn()); refusals != nil {
		return e.diagnoseHosts(ctx, refusals)
	}
	return diagnosis.Standby
}

// diagnoseHosts says what each host answered, where one of them is a standby.
func (e *endpoint) diagnoseHosts(ctx context.Context, refusals pgdial.Refusals) diagnosis.Cause {
	var hosts []diagnosis.Cause
	for _, refusal := range refusals {
		err := wrapStoreError("connect", "", &connectError{e.explainRefusedLogin(ctx, refusal)}, defaultReadError)
		hosts = append(hosts, cmp.Or(diagnosis.Of(err), diagnosis.OfUnrecognized(err)))
	}
	return diagnosis.NoPrimary(hosts)
}

// hasPassedOverHosts reports whether the session is at a standby because no listed host was a usable primary.
func (s *session) hasPassedOverHosts() bool { return s.standby && s.whyStandby != diagnosis.Standby }

// explainIfAtStandby adds the hosts' answers to the refusal of a write, outside a session.
func (e *endpoint) explainIfAtStandby(ctx context.Context, conn *pgx.Conn, err error) error {
	refusals := pgdial.RefusalsBefore(conn.PgConn())
	if refusals == nil || sqlStateOf(err) != codeReadOnly {
		return err
	}
	return &diagnosedError{err, e.diagnoseHosts(ctx, refusals)}
}
