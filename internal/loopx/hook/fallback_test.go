package hook

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
)

// refusingServer gives every login the same answer.
type refusingServer struct {
	driver.Drivers
	answer pgconn.PgError
	logins int
}

func (s *refusingServer) Glance(context.Context, driver.Ref) (authority.Glance, error) {
	s.logins++
	failure := &authority.Error{Kind: authority.KindPostgreSQL, Class: authority.ClassUnavailable, Err: &s.answer}
	return authority.Glance{}, failure
}

func TestOnlyARefusedLoginIsNotRepeatedAtOnce(t *testing.T) {
	for _, c := range []struct {
		code, message string
		wantLogins    int
	}{
		{"28P01", "password authentication failed", 1},
		{"28000", "pg_hba.conf rejects connection for host", 1},
		{"28000", `role "team" is not permitted to log in`, 1},
		{"57P03", "the database system is starting up", 2},
	} {
		server := &refusingServer{answer: pgconn.PgError{Code: c.code, Message: c.message}}
		stores := &fallbackStores{Drivers: server}

		for range 2 {
			_, err := stores.glanceUnlessRefused(t.Context(), driver.Ref{Server: "postgres://team@127.0.0.1/loopx"})
			assert.Error(t, err, c.message)
		}

		assert.Equal(t, c.wantLogins, server.logins, c.message)
	}
}
