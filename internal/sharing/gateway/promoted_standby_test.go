//go:build unix

package gateway

import (
	"os"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/pgtest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

func TestStandbyThatIsPromotedAfterTheGuardGetsNoCommit(t *testing.T) {
	t.Parallel()
	r := newRig(t, pgtest.Own(t).Database(t))
	require.NoError(t, os.MkdirAll(r.place.Migration(), 0o700))
	r.expect(r.call("commit", commitFields(1)), wasApplied)
	standby := r.db.On(r.db.Standby(t))
	r.db.WaitForNobody(t)
	standby.Exec(t, "ALTER SYSTEM SET primary_conninfo = ''", "SELECT pg_reload_conf()")
	clitest.Await(t, "the standby is cut off", func() bool {
		return standby.Text(t, "SELECT count(*)::text FROM pg_stat_wal_receiver") == "0"
	})
	r.expect(r.call("commit", commitFields(2)), wasApplied)
	var name pgtest.Network
	promote := sync.OnceFunc(func() { standby.Promote(t) })
	name.OnConnect = func() *pgproto3.ErrorResponse {
		if name.Connections.Load() > 0 { // the first one is the guard's
			promote()
		}
		return nil
	}
	r.serve(r.db.URL(r.role, name.Start(t, standby.Cluster)), time.Minute)
	diverging := commitFields(2)
	diverging["operation_id"] = "other"

	answer := r.call("commit", diverging)

	r.expect(answer, failedFields("provider_transaction_failed"))
	assert.Contains(t, answer["reason"], "standby")
	assert.Equal(t, "1", standby.Text(t, "SELECT count(*)::text FROM loopx_control_plane.authority_commits"))
}
