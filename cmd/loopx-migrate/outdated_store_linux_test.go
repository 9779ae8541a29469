package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
)

const laterWork = "SQLite has work that is not in the journal"

// answersInOutdatedStore has each command's exit status and words if agents use a store that lacks later work.
var answersInOutdatedStore = []struct {
	command string
	exit    int
	says    string
}{
	{"status", 6, laterWork},
	{"status --all --strict", 6, laterWork},
	{"goals", 6, laterWork},
	{"inspect", 6, laterWork},
	{"cutover --to sqlite --yes", 3, laterWork},
	{"rollback --yes", 3, laterWork},
	{"freeze --to sqlite --yes", 3, laterWork},
	{"import --to sqlite --yes", 3, laterWork},
	{"compare --yes", 3, laterWork},
	{"promote --yes", 3, laterWork},
	{"resume --yes", 3, laterWork},
	{"abort --yes", 3, laterWork},
	{"prune --accept rollback_given_up --reason test --yes", 0, "kept: the Goal is not live"},
	{"project", 3, laterWork},
	{"project --yes", 3, laterWork},
	{"upgrade-head --store-identity file:0123456789abcdef0123456789abcdef --yes", 3, "and should not"},
	{"rebind --yes", 3, "and should not"},
	{"read --todo-id todo_one", 3, ""},
	{"rehearse --arms sqlite", 3, laterWork},
	{"manifest verify", 3, laterWork},
	{"report --to OUT/report", 0, ""},
	{"evidence verify OUT/report", 0, ""},
	{"export --to backup:OUT/away.tar.gz --hand-over --yes", 3, laterWork},
	{"export --to backup:OUT/one.tar.gz --yes", 6, "the backup was written, but is incomplete: " + laterWork},
	{"export --all --to backup:OUT --yes", 6, laterWork},
	{"verify OUT/one.tar.gz", 0, laterWork},
	{"restore OUT/one.tar.gz --registry project0/.loopx/registry.json --yes", 3, "backup_outdated"},
	{"grants", 0, ""},
	{"grant os:nobody", 0, ""},
	{"revoke os:nobody", 3, ""},
	{"leave", 3, ""},
	{"adopt", 3, laterWork},
}

// commandsThatJudgeNoStore serve agents, or work without the Goal.
const commandsThatJudgeNoStore = "gateway invite join hook exec pg explain qualify demo ladder canary soak version completion"

func TestEveryCommandInAnOutdatedStore_Slow(t *testing.T) {
	t.Parallel()
	user, out := e2e.NewManyGoals(t, 1), t.TempDir()
	user.RunCLI(e2e.MoveToSQLite).OK(t)
	user.RunCLI("cutover --to file --yes").OK(t)
	user.Sh("cp -a ~/. " + out + "/snapshot")
	user.RunCLI("rollback --yes").OK(t)
	user.RunCLI("probe-writer").OK(t)
	user.Sh("cp -a " + out + "/snapshot/. ~")
	stateFile := e2e.ContentOf(t, user.StateFile(0))

	covered := strings.Fields(commandsThatJudgeNoStore)
	for _, want := range answersInOutdatedStore {
		got := user.RunCLI(strings.ReplaceAll(want.command, "OUT", out))
		assert.Equal(t, want.exit, got.Exit, "%s\n%s", want.command, got)
		assert.Contains(t, got.Unwrapped(), want.says, want.command)
		covered = append(covered, strings.Fields(want.command)[0])
	}

	assert.Equal(t, stateFile, e2e.ContentOf(t, user.StateFile(0)), "the state file was changed")
	page, err := os.ReadFile(filepath.Join(out, "report", "report.html"))
	require.NoError(t, err)
	assert.Contains(t, string(page), `class="badge bad"`)
	listed := regexp.MustCompile(`(?m)^  (\S+)`).FindAllStringSubmatch(user.RunCLI("help commands").Stdout, -1)
	require.NotEmpty(t, listed)
	for _, command := range listed {
		assert.Contains(t, covered, command[1], "the table lacks a command")
	}
}
