package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
)

// make race runs this test. The Goals outnumber the connections, and the limit outlasts a second poll.
func TestGoalsAreCopiedSideBySide_Slow(t *testing.T) {
	t.Parallel()
	server := e2e.NewServerUser(t)
	server.RunCLI("pg install --yes").OK(t)
	user := e2e.NewManyGoals(t, 3).With(server.Env...)
	user.RunCLI("cutover --all --to postgres --tenant acme --writers-stopped --handoff-mode soft_claim --yes " +
		"--accept needs_service_runtime --accept rehearsal_missing --reason test").OK(t)
	folder := filepath.Join(t.TempDir(), "copies")
	require.NoError(t, os.Mkdir(folder, 0o700))

	copied := user.RunCLI("import --all --from postgres --follow --for 2s --yes --to sqlite:" + folder)

	copied.Want(t, 0, "current copy of 3 of 3 Goals").WantAbsent(t, "DATA RACE")
}
