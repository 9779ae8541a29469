package cutover_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

func TestManifestCountsTheRetainedHistoryInAServer_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	const commits = 12
	r := rig.NewMigratedMarkdown(t)
	head := r.ChangeTodos(authority.KindSQLite, "more", commits)
	r.Run(rig.RollbackToMarkdown())
	r.AddServer()
	request := rig.RequestToServer(r.Rig, request.CommandCutover)
	request.WritersStopped = true

	r.Run(request)

	target := r.ReadManifest().Target
	wholeStates := int(target.Cursor) * len(head.Projection)
	assert.InEpsilon(t, wholeStates, target.Bytes, 0.5, "format v0 has a whole state in each row")
}
