package cutover_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func TestManifestCountsTheRetainedHistoryInAServer_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	const commits = 12
	r := newMigratedMarkdownRig(t)
	head := r.changeTodos(authority.KindSQLite, "more", commits)
	r.run(rollbackToMarkdown())
	r.addServer()
	request := requestToServer(r.rig, cutover.CommandCutover)
	request.WritersStopped = true

	r.run(request)

	target := r.readManifest().Target
	wholeStates := int(target.Cursor) * len(head.Projection)
	assert.InEpsilon(t, wholeStates, target.Bytes, 0.5, "format v0 has a whole state in each row")
}
