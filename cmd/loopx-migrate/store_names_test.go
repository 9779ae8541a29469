package main

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
)

func TestStoresAreNamedAsTheScreensNameThem(t *testing.T) {
	user := newUserInSubfolder(t)

	user.RunCLI("cutover --to journal --yes").Want(t, 0, "to the journal")
	user.RunCLI("rehearse --arms Markdown,journal,sqlite --operations 4").Want(t, 0, "Markdown files", "JSON journal")
	user.RunCLI("export --from journal --to journal:copy.json --yes").OK(t)
	user.RunCLI("compare --left journal --right journal:copy.json").OK(t)
	user.RunCLI("verify journal").OK(t)
	user.RunCLI("goals --output json").Want(t, 0, `"authority": "file"`)
}

func TestFolderWithTheNameOfAStoreStaysAFolder(t *testing.T) {
	user := newUserInSubfolder(t)
	for _, name := range []string{"journal", "markdown"} {
		require.NoError(t, os.Mkdir(filepath.Join(user.Dir, name), 0o700))

		user.RunCLI("export --yes --to " + name).OK(t)
		user.RunCLI("export --yes --to backup:" + name).OK(t)

		assert.FileExists(t, filepath.Join(user.Dir, name, "g00-1.archive.jsonl"))
		user.RunCLI("verify "+name).Want(t, 0, "backup")
	}
}

func TestMistypedStoreIsCorrected(t *testing.T) {
	user := newUserInSubfolder(t)

	for typed, meant := range map[string]string{"sqllite": "sqlite", "journl": "journal", "markdwon": "markdown"} {
		user.RunCLI("cutover --to "+typed).Want(t, 2, "cutover --to "+meant)
	}
	user.RunCLI("rehearse --arms markdown,sqlite").Want(t, 2, "Add journal or postgresql to --arms")
	user.RunCLI("cutover --to oracle").Want(t, 2, "markdown").WantAbsent(t, "DIR")
}

func TestOtherCommandsWithATargetLeadToTheMove(t *testing.T) {
	user := newUserInSubfolder(t)
	user.RunCLI("cutover --to journal --yes").OK(t)

	user.RunCLI("export --to markdown").Want(t, 3, "Markdown files cannot hold one", "cutover --to markdown")
	user.RunCLI("rollback --to markdown --yes").Want(t, 2, "previous store").WantMatch(t, `cutover --to markdown\n`)
}

func TestMoveOutsideAProjectSuggestsTheGoalsThatAreNotThere(t *testing.T) {
	t.Parallel()
	user := e2e.NewManyGoals(t, 2)
	user.RunCLI("cutover --goal-id g00 --to sqlite --writers-stopped --handoff-mode soft_claim --yes").OK(t)

	user.RunCLI("cutover --to sqlite").Want(t, 2, "--goal-id g01", "cutover --all").WantAbsent(t, "--goal-id g00")
}

func TestHelpAndScreensSayJournalAndMarkdown(t *testing.T) {
	t.Parallel()
	oldName := regexp.MustCompile(`\blegacy\b|\bfile(:|,sqlite|\||, (sqlite|postgres))|(sqlite, |\||--to )file\b`)
	user := e2e.NewManyGoals(t, 1)
	for command := range examples {
		assert.NotRegexp(t, oldName, user.RunCLI(command+" --help").OK(t).Text, command)
	}

	user.RunCLI(e2e.MigrateAll + " --yes").OK(t)
	user.RunCLI("rollback --to markdown").Want(t, 2, "cutover --to markdown")
	user.RunCLI("rollback --to legacy").Want(t, 2, "cutover --to legacy")
	user.RunCLI("--output json export --to markdown").Want(t, 3, `"legacy`)
}

func TestReturnOfAllGoalsToMarkdownLeadsToCommandsThatRun(t *testing.T) {
	t.Parallel()
	user := e2e.NewManyGoals(t, 1)
	user.RunCLI(e2e.MigrateAll + " --yes").OK(t)

	user.RunCLI("cutover --all --to markdown").Want(t, 2, "rollback --all", "cutover --to markdown")
	user.RunCLI("rollback --all --to markdown").Want(t, 2, "rollback --all").WantAbsent(t, "cutover --all")

	user.Sh("loopx-migrate cutover --to journal --yes && loopx-migrate rollback --yes")
	user.RunCLI("rollback --all").Want(t, 0, "it stays in SQLite")
}
