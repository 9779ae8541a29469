package e2e

import (
	"database/sql"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// A process that has the database open and does nothing would hold up a move behind its fence.
// The preview names it, and once it has closed the database the way is free.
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
	var rows int
	if err := idle.QueryRow("select count(*) from commits").Scan(&rows); err != nil || rows == 0 {
		t.Fatal(rows, err)
	}
	rollback, freeze := WithArgs(g, "--output", "json", "rollback"), WithArgs(g, "--output", "json", "freeze", "--to", "file:")
	for _, line := range [][]string{rollback, freeze} {
		held := RunProgramJSON(t, program, 3, line...)
		if me := fmt.Sprintf("[%d]", os.Getpid()); held.Reason != "database_open" || !strings.Contains(held.Next.Need, me) {
			t.Errorf("%s, next %+v, and it is open in %s", held.Reason, held.Next, me)
		}
	}
	if err := idle.Close(); err != nil {
		t.Fatal(err)
	}
	RunProgramJSON(t, program, 0, rollback...)
	RunProgramJSON(t, program, 0, freeze...)
}
