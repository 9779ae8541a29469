package adopt_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/engine/adopt"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

func TestRollbackFromALostServerWarnsOfAJournalThatLoopXCannotOpen(t *testing.T) {
	t.Parallel()
	r := rig.NewWithRows(t, "goal-file-v0", 4)
	db := pgtest.New(t)
	r.InstallSchema(db)
	r.CutoverToServer()
	r.LoseOriginal(db)
	r.Flow.Server = ""
	previewWith := func(release string) string {
		r.InstallLoopX(release, "exit 1")
		held, _ := adopt.Run(t.Context(), r.Flow, request.Request{Command: request.CommandRollback, OperationID: "o"})
		require.NotNil(t, held.Plan)
		return fmt.Sprint(held.Plan.Notes)
	}

	assert.Contains(t, previewWith("2.1.1"), "cannot open a journal in format v0; migrate the Goal to SQLite")
	assert.NotContains(t, previewWith("1.2.0"), "cannot open")
}
