package cutover_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

// startWriterProcess runs the test binary as the writer that env selects (see TestMain). It returns the
// file of the writer's answers and a function that stops it.
func startWriterProcess(t *testing.T, env ...string) (answers string, stop func()) {
	t.Helper()
	output, err := os.Create(filepath.Join(t.TempDir(), "answers"))
	require.NoError(t, err)
	defer output.Close()

	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), env...)
	cmd.Stdout = output
	cmd.Stderr = os.Stderr
	input, err := cmd.StdinPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())

	return output.Name(), func() {
		require.NoError(t, input.Close())
		require.NoError(t, cmd.Wait(), "the writer failed")
	}
}

// The writer commits through LoopX's protocol in every phase of both directions.
func TestMovesKeepExactlyTheAcknowledgedCommitsOfAWriter_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	r := rig.New(t, "goal-file-v1")
	r.Flow.LockWait = 30 * time.Second
	r.SkipsRootHash = true
	answers, stopWriter := startWriterProcess(t, "LM_WRITER_ROOT="+r.Flow.Place.Root())

	for range 2 {
		r.Run(rig.RequestToSQLite(request.CommandImport))
		r.MigrateToSQLite()
		waitForWriterAnswer(r, answers, "applied")
		r.Run(rig.RollbackRequest())
		waitForWriterAnswer(r, answers, "applied")
	}
	r.Run(rig.RequestToSQLite(request.CommandCutover))
	waitForWriterAnswer(r, answers, "applied")
	stopWriter()

	applied, refused := readWriterAnswers(t, answers)
	require.GreaterOrEqual(t, len(applied), 3, "too few commits were applied to cover every phase")
	require.GreaterOrEqual(t, len(refused), 3, "too few commits were refused to cover every phase")
	r.RequireOperationsAfterFixture(authority.KindSQLite, applied)
}
