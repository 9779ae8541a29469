package adopt_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/adopt"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

func TestRollbackFromALostServerNamesTheCopyOfDeletedProse(t *testing.T) {
	t.Parallel()
	const note = "the state file lacks 1 line of"
	r, db := rig.NewMarkdown(t), pgtest.New(t)
	r.InstallSchema(db)
	move := rig.RequestToServer(r.Rig, request.CommandCutover)
	move.WritersStopped = true
	r.Run(move)
	r.LoseOriginal(db)
	r.Flow.Server = ""
	rollback := request.Request{Command: request.CommandRollback, OperationID: "o"}
	intact, _ := adopt.Run(t.Context(), r.Flow, rollback)
	require.NotNil(t, intact.Plan)
	assert.NotContains(t, fmt.Sprint(intact.Plan.Notes), note)
	r.EditFile(r.StatePath(), rig.OriginalProse, "")
	rig.AddAcceptances(&rollback, intact.Plan.Holds, "the server is gone")

	preview, err := adopt.Run(t.Context(), r.Flow, rollback)
	require.NoError(t, err)
	result, err := adopt.Run(t.Context(), r.Flow, preview.Next[0].Do)
	require.NoError(t, err)

	r.RequireAuthority(authority.KindLegacy)
	assert.Contains(t, fmt.Sprint(preview.Plan.Notes), note)
	assert.Contains(t, fmt.Sprint(result.Notes), note)
	assert.NotContains(t, string(r.ReadFile(r.StatePath())), rig.OriginalProse, "deleted prose has come back")
}
