package e2e

import (
	"database/sql"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// A process that keeps a transaction open would hold up a move behind its fence.
// The preview names it, and once its connection is idle the way is free.
func TestPreviewNamesWhoHasTheDatabaseOpen_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	if runtime.GOOS != "linux" {
		t.Skip("no other system says who has a file open")
	}
	program := BuiltProgram(t)
	dir := fixture.ShortCopy(t, "goal-file-v1")
	g := GoalFlags(dir, "harbour-crane")
	PreviewAndExecute(t, 0, WithArgs(g, "cutover", "--to", "sqlite:")...)
	databases, err := filepath.Glob(filepath.Join(dir, "runtime", "authority", "sqlite-v0", "*.sqlite"))
	if err != nil || len(databases) != 1 {
		t.Fatal(databases, err)
	}
	idle, err := sql.Open("sqlite", databases[0]) // this process is the one that has it open
	if err != nil {
		t.Fatal(err)
	}
	defer idle.Close()
	reading, err := idle.Begin()
	if err != nil {
		t.Fatal(err)
	}
	var rows int
	if err := reading.QueryRow("select count(*) from commits").Scan(&rows); err != nil || rows == 0 {
		t.Fatal(rows, err)
	}
	rollback, freeze := WithArgs(g, "--output", "json", "rollback"), WithArgs(g, "--output", "json", "freeze", "--to", "file:")
	for _, line := range [][]string{rollback, freeze} {
		held := RunProgramJSON(t, program, 3, line...)
		if me := fmt.Sprintf("[%d]", os.Getpid()); held.Reason != "database_open" || !strings.Contains(held.Next.Need, me) {
			t.Errorf("%s, next %+v, and it is open in %s", held.Reason, held.Next, me)
		}
	}
	if err := reading.Rollback(); err != nil {
		t.Fatal(err)
	}
	RunProgramJSON(t, program, 0, rollback...)
	RunProgramJSON(t, program, 0, freeze...)
}

// LoopX 2.4.10 had this database open, so all its commits are in the log.
func TestRetiredDatabaseHasTheCommitsOfItsLog(t *testing.T) {
	t.Parallel()
	dir := fixture.Copy(t, "goal-2.4.10-sqlite")
	live, err := filepath.Glob(dir + "/runtime/authority/sqlite-v0/*.sqlite")
	require.NoError(t, err)
	require.Len(t, live, 1)
	want := DatabaseOperations(t, live[0])
	require.NotEmpty(t, want)

	PreviewAndExecute(t, 0, WithArgs(GoalFlags(dir, "cafe"), "cutover", "--to", "file:", "--max-stall", "1m")...)

	require.NoFileExists(t, live[0]+"-wal")
	retired, err := filepath.Glob(dir + "/runtime/authority-transition/loopx-migrate/*/retired/*/*")
	require.NoError(t, err)
	require.Len(t, retired, 1, "the retired database is not one file")
	require.Equal(t, want, DatabaseOperations(t, retired[0]))
}
