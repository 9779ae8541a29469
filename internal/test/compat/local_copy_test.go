//go:build compat

package compat

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/copyrecord"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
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
	g.commitToServer("after the copy")

	g.program = fixture.Program(t, "loopx-migrate")
	g.succeed("copy", copyOnce...)

	require.Equal(t, file, onlyMatch(t, folder+"/*.sqlite"))
	g.succeed("compare", "compare", "--left", "postgres", "--right", "sqlite:"+file)
}

func (g *goal) commitToServer(operation string) {
	server, err := stores.Opener{}.Open(g.t.Context(), driver.Ref{
		Kind:   authority.KindPostgreSQL,
		Goal:   "harbour-crane",
		Tenant: "harbour",
		Server: g.to[1],
		Access: driver.AccessWrite,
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

const firstWithCopyRecord = "712dc128" // release 0.16.0

func TestCopiesThatAReleaseHasRecordedAreFoundAndContinued(t *testing.T) {
	t.Parallel()
	g := newGoal(t, released.Program(t, firstWithCopyRecord, "loopx-migrate"), route{"journal", "postgresql"})
	g.steps("cutover")
	folder := filepath.Join(g.dir, "copies")
	check(t, os.Mkdir(folder, 0o700))
	copyAll := []string{"import", "--all", "--from", "postgres", "--to", "sqlite:" + folder, "--follow", "--for", "1ms"}
	machine := *g
	machine.env = append(slices.Clone(g.env), "LOOPX_MIGRATE_GOAL_ID=")
	machine.succeed("copy", append(copyAll, "--yes")...)
	file, report := onlyMatch(t, folder+"/*.sqlite"), filepath.Join(folder, "copies.txt")
	g.commitToServer("after the copy")
	yesterday := time.Now().Add(-24 * time.Hour)
	check(t, os.Chtimes(report, yesterday, yesterday))
	machine.program = fixture.Program(t, "loopx-migrate")

	recorded, err := copyrecord.Read(onlyMatch(t, g.dir+"/runtime/authority-transition/loopx-migrate/*"))
	check(t, err)
	require.True(t, recorded.Has(file), "copy.json must name the copy")
	machine.succeed("copy", append(copyAll, "--yes")...)

	info, err := os.Stat(report)
	check(t, err)
	require.True(t, info.ModTime().After(yesterday.Add(time.Hour)), "nightly scripts read this time")
	require.Empty(t, read(t, report))
	g.succeed("compare", "compare", "--left", "postgres", "--right", "sqlite:"+file)
}
