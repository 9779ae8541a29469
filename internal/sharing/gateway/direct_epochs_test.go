//go:build unix

package gateway

import (
	"maps"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/pgtest"
	"github.com/loopx-project/loopx-migrate/manifest"
)

func TestADirectConnectionRecordsLeaseEpochs(t *testing.T) {
	t.Parallel()
	r := newRig(t, pgtest.New(t))
	folder := manifest.Open(r.place)
	require.NoError(t, os.MkdirAll(folder.Dir(), 0o700))
	lastSeen := manifest.Seen{Identity: identity, Cursor: 7, Mark: "lost", Epochs: map[string]int64{"a": 5}}
	require.NoError(t, folder.ResetSeen(lastSeen))
	leases := func(epoch int) fields {
		return fields{"next_projection": fields{"leases": []fields{{"todo_id": "a", "lease_epoch": epoch}, {"todo_id": "b", "lease_epoch": epoch}}}}
	}
	r.expect(r.call("commit", commitFields(1), leases(2)), fields{"status": "applied"})
	r.expect(r.call("commit", commitFields(3), leases(9)), fields{"status": "conflict"})
	seen, err := folder.Seen()
	if err != nil || seen.Cursor != 7 || seen.Mark != "lost" || !maps.Equal(seen.Epochs, map[string]int64{"a": 5, "b": 2}) {
		t.Errorf("seen.json has %+v, want the same commit and the epochs 5 and 2: %v", seen, err)
	}
}
