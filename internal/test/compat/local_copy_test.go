//go:build compat

package compat

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/released"
	"github.com/loopx-project/loopx-migrate/side"
	"github.com/loopx-project/loopx-migrate/store"
)

const firstWithLocalCopy = "b2871b89" // release 0.15.0

// The file's name and its store identity are both derived from the Goal's id.
func TestLocalCopyOfAReleaseIsContinued(t *testing.T) {
	t.Parallel()
	g := newGoal(t, released.Program(t, firstWithLocalCopy, "loopx-migrate"), route{"journal", "postgresql"})
	g.steps("cutover")
	folder := filepath.Join(g.dir, "copies")
	check(t, os.Mkdir(folder, 0o700))
	copyOnce := []string{"import", "--from", "postgres", "--to", "sqlite:" + folder, "--follow", "--for", "1ms", "--yes"}
	g.succeed("copy", copyOnce...)
	file := onlyMatch(t, folder+"/*.sqlite")
	g.commitToServer("after the copy")

	g.program = fixture.Program(t, "loopx-migrate")
	g.succeed("copy", copyOnce...)

	require.Equal(t, file, onlyMatch(t, folder+"/*.sqlite"))
	g.succeed("compare", "compare", "--left", "postgres", "--right", "sqlite:"+file)
}

func (g *goal) commitToServer(operation string) {
	server, err := store.Opener{}.Open(g.t.Context(), side.Ref{
		Kind:   authority.KindPostgreSQL,
		Goal:   "harbour-crane",
		Tenant: "harbour",
		Server: g.to[1],
		Access: side.AccessWrite,
	})
	check(g.t, err)
	defer server.Close()
	head, err := server.Load(g.t.Context())
	check(g.t, err)
	_, err = server.Commit(g.t.Context(), authority.CommitRequest{
		Expected:    head.Revision,
		OperationID: operation,
		Events:      []byte("[]"),
		Receipts:    []byte("[]"),
		Projection:  head.Projection,
	})
	check(g.t, err)
}
