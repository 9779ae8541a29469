package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// newUserInSubfolder has a Goal in SQLite, and works in another folder than the home folder.
func newUserInSubfolder(t *testing.T) e2e.ManyGoals {
	t.Helper()
	fixture.SkipIfShort(t)
	t.Parallel()
	user := e2e.NewManyGoals(t, 1)
	user.RunCLI("cutover --to sqlite --writers-stopped --handoff-mode soft_claim --yes").OK(t)
	user.Dir = filepath.Join(user.Home, "elsewhere")
	require.NoError(t, os.Mkdir(user.Dir, 0o700))
	return user
}

func TestTildeIsTheHomeFolderInEveryPath(t *testing.T) {
	user := newUserInSubfolder(t)
	config := "runtime-root = ~/.loopx\nregistry = ~/.loopx/registry.global.json\n"
	e2e.WriteFile(t, filepath.Join(user.Home, "settings", "loopx-migrate", "config"), []byte(config))
	for _, row := range []struct{ variables, command, creates string }{
		{"", "export --to sqlite:~/copy.db --yes", "copy.db"},
		{"", "export --to=file:~/copy.json --yes", "copy.json"},
		{"", "export --to archive:~/copy.jsonl --yes", "copy.jsonl"},
		{"", "export --to backup:~/copy.tar.gz --yes", "copy.tar.gz"},
		{"", "export --to=~ --yes", "g00-1.archive.jsonl"},
		{"", "import --from sqlite:~/copy.db --to sqlite:~/second.db --yes", "second.db"},
		{"", "rehearse --arms file --operations 4 --work-dir=~ --out=~/result.json", "result.json"},
		{"", "report --to=~/bundle --rehearsal=~/result.json", "bundle"},
		{"", "evidence verify '~/bundle'", ""},
		{"", "compare --left sqlite:~/copy.db --right=file:~/copy.json", ""},
		{"", "verify sqlite:~/copy.db", ""},
		{"", "verify archive:~/copy.jsonl", ""},
		{"", "verify '~/copy.tar.gz'", ""},
		{"", "status --registry=~/.loopx/registry.global.json", ""},
		{"", "status --goal-id g00 --runtime-root=~/.loopx --state-file=~/project0/g00.md", ""},
		{"LOOPX_MIGRATE_REGISTRY='~/.loopx/registry.global.json'", "status", ""},
		{"LOOPX_MIGRATE_CONFIG= XDG_CONFIG_HOME=~/settings", "status", ""},
	} {
		user.Shell(row.variables + " loopx-migrate " + row.command).OK(t)

		_, err := os.Stat(filepath.Join(user.Home, row.creates))
		require.NoError(t, err, row.command)
		require.NoDirExists(t, filepath.Join(user.Dir, "~"), row.command)
	}
}

func TestTildeInAProductionPathStillGuardsIt(t *testing.T) {
	user := newUserInSubfolder(t)

	user.RunCLI("rehearse --arms file --operations 4 --work-dir=~/elsewhere --production=~/elsewhere").Want(t, 3)
}

func TestPathThatExistsOnlyUnderAFolderNamedTildeIsUsed(t *testing.T) {
	user := newUserInSubfolder(t)
	user.RunCLI("export --to sqlite:./~/copy.db --yes").OK(t)

	literal := user.RunCLI("verify sqlite:~/copy.db").OK(t)
	assert.Contains(t, literal.Errors().Text, "Using "+filepath.Join(user.Dir, "~", "copy.db"))

	user.Sh("cp './~/copy.db' ~/copy.db && echo damaged >'./~/copy.db'")
	user.RunCLI("verify sqlite:~/copy.db").OK(t).WantAbsent(t, "does not exist")
}
