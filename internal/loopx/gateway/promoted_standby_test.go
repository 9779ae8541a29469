//go:build unix

package gateway

import (
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// newRigWithStandby returns a Goal with one commit, and a standby that has it and gets no more.
func newRigWithStandby(t *testing.T) (*rig, *pgtest.Database) {
	t.Helper()
	r := newRig(t, pgtest.Own(t).Database(t))
	require.NoError(t, os.MkdirAll(r.place.Migration(), 0o700))
	r.expect(r.call("commit", commitFields(1)), wasApplied)
	standby := r.db.On(r.db.Standby(t))
	r.db.WaitForNobody(t)
	standby.Exec(t, "ALTER SYSTEM SET primary_conninfo = ''", "SELECT pg_reload_conf()")
	clitest.Await(t, "the standby is cut off", func() bool {
		return standby.Text(t, "SELECT count(*)::text FROM pg_stat_wal_receiver") == "0"
	})
	return r, standby
}

func TestStandbyThatLacksTheSeenCommitIsNotRead(t *testing.T) {
	t.Parallel()
	r, standby := newRigWithStandby(t)
	require.NoError(t, os.MkdirAll(r.place.Transition(), 0o700))
	require.NoError(t, fence.ColdImport{OperationID: "import"}.Engage(r.place))
	service := newServer(Config{Stores: stores.Opener{}, Server: standby.URL(r.role, 0)}).servedGoalAt(r.place)
	r.serve(standby.URL(r.role, 0), time.Minute)
	r.expect(r.call("load"), fields{"status": "loaded", "cursor": "1"})
	_, err := service.Load(t.Context())
	require.NoError(t, err)
	r.serve(r.db.URL(r.role, 0), time.Minute)
	r.expect(r.call("commit", commitFields(2)), wasApplied)
	r.serve(standby.URL(r.role, 0), time.Minute)

	answer := r.call("load")
	_, err = service.Load(t.Context())

	r.expect(answer, fields{"status": "unavailable"})
	assert.Equal(t, 1, strings.Count(answer["reason"].(string), "leads to a standby"), answer["reason"])
	assert.ErrorContains(t, err, "standby", "the service's read")
}

func TestStandbyThatIsPromotedAfterTheGuardGetsNoCommit(t *testing.T) {
	t.Parallel()
	r, standby := newRigWithStandby(t)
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
