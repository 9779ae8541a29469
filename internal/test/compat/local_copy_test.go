//go:build compat

package compat

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/released"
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
	g.succeed("write", "probe-writer")

	g.program = fixture.Program(t, "loopx-migrate")
	g.succeed("copy", copyOnce...)

	require.Equal(t, file, onlyMatch(t, folder+"/*.sqlite"))
	g.succeed("compare", "compare", "--left", "postgres", "--right", "sqlite:"+file)
}
