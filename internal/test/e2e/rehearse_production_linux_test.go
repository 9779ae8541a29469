package e2e

import (
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

func TestRehearsalDoesNotAskTheServerThatTheGoalHasLeft_Slow(t *testing.T) {
	t.Parallel()
	for name, leave := range map[string]string{"rolled back": "loopx-migrate rollback --yes", "given up": giveUpAcme} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := NewServerUser(t)
			m.Host = NewManyGoals(t, 1).Host
			m.Sh("loopx-migrate cutover --to sqlite --writers-stopped --handoff-mode soft_claim --yes")
			var isGone atomic.Bool
			var connections atomic.Int64
			network := pgtest.Network{OnConnect: func() *pgproto3.ErrorResponse {
				connections.Add(1)
				if isGone.Load() {
					return &pgproto3.ErrorResponse{Severity: "FATAL", Code: "3D000"}
				}
				return nil
			}}
			port := network.Start(t, m.DB.Cluster)
			m.Host = m.With("LOOPX_MIGRATE_POSTGRES="+m.DB.URL(m.role, port), "LOOPX_MIGRATE_TENANT=acme")
			m.connectAgents(t, port)
			m.Sh("loopx-migrate cutover --to postgres" + waiveAndMove)
			isGone.Store(leave == giveUpAcme)
			m.Sh(leave)
			isGone.Store(false)
			connections.Store(0)

			m.underCron().Expect("loopx-migrate rehearse --operations 1", 0, "The rehearsal passed")

			assert.Zero(t, connections.Load(), "a copy connected to production")
		})
	}
}
