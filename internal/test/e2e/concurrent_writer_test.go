package e2e

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/goal/testwriter"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// keepCommitting writes to a Goal until the test ends. A frozen Goal refuses some of the commits.
func (l ManyGoals) keepCommitting(goal string) {
	l.T.Helper()
	place, err := authority.NewPlace(filepath.Join(l.Home, ".loopx"), goal)
	if err != nil {
		l.T.Fatal(err)
	}
	agent := testwriter.Writer{Place: place, Stores: stores.Opener{}, LockWait: time.Minute}
	if _, err := agent.Write(l.T.Context(), "first"); err != nil {
		l.T.Fatal(err)
	}
	var running sync.WaitGroup
	l.T.Cleanup(running.Wait)
	running.Go(func() {
		for n := 0; l.T.Context().Err() == nil; n++ {
			_, _ = agent.Write(context.Background(), fmt.Sprint("agent-", n))
			time.Sleep(5 * time.Millisecond)
		}
	})
}

func TestCommandsAnswerBesideAWriter_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	l := NewManyGoals(t, 1)
	for _, command := range []string{MoveToSQLite, MoveToJournal, "cutover --to sqlite --yes"} {
		l.RunCLI(command).OK(t)
	}
	l.keepCommitting("g00")
	out := t.TempDir()
	for _, command := range []string{
		"status --details", "inspect", "inspect --all", "goals", "verify sqlite", "manifest verify", "prune --all --yes",
		"export --from sqlite --to archive:OUT/a.jsonl --yes", "export --to backup:OUT/b.tar.gz --yes", "import --from sqlite --to file:OUT/copy --yes",
		"report --to OUT/report", "import --to file --yes", "compare --yes", "abort --yes", "rollback --yes",
	} {
		l.RunCLI(strings.ReplaceAll(command, "OUT", out)).OK(t)
	}
}

func TestArchiveEndsWhereItsPreviewDid(t *testing.T) {
	t.Parallel()
	l := NewManyGoals(t, 1)
	l.RunCLI(MoveToSQLite).OK(t)
	out := t.TempDir()
	preview := l.RunCLI("export --to", out)
	execute := regexp.MustCompile(`export --to .* --execute`).FindString(preview.Stdout)
	l.keepCommitting("g00")
	l.RunCLI(execute).OK(t).WantMatch(t, `Archived 1 commit of`)
	l.RunCLI(execute).OK(t).WantMatch(t, "was already executed")
}

// The first move gives the journals their identity, which changes the plans of the others.
func TestAllMovesToJournalsBesideAWriter_Slow(t *testing.T) {
	t.Parallel()
	l := NewManyGoals(t, 3)
	l.RunCLI(MigrateAll + " --yes").OK(t)
	l.keepCommitting("g02")
	l.RunCLI("cutover --all --to file --yes").OK(t).WantMatch(t, "3 done")
}
