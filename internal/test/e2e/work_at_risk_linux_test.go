package e2e

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	laterWorkCase  = "207-migrating-again-hides-later-work"
	backUpToParent = "loopx-migrate export --to backup:../goal.tar.gz --yes"
)

// commandsWithNothingToDo have these exit statuses on a Goal that has been migrated to SQLite.
var commandsWithNothingToDo = map[string]int{
	"cutover --to sqlite --yes": 3,
	"freeze --to sqlite":        3,
	"import --to sqlite --yes":  3,
	"compare":                   3,
	"promote --yes":             3,
	"resume":                    3,
	"abort --yes":               3,
	"adopt":                     3,
	"adopt --all":               3,
	"restore ../goal.tar.gz":    3,
	"rebind":                    3,
	"prune":                     0,
	"prune --yes":               0,
	"prune --all --yes":         0,
}

func TestCase207CommandWithNothingToDoNamesWorkAtRisk(t *testing.T) {
	t.Parallel()
	const render = "loopx-migrate project --yes && "
	for name, c := range map[string]struct{ edit, warning string }{
		"an added row": {
			`sed -i '/^## Agent Todo/,/^- \[/ s/^- \[/- [ ] [P1] Order more rye\n&/' `,
			"work_outside_authority: the Markdown files hold work that the store lacks: added todo_",
		},
		"a ticked box": {
			render + `sed -i 's/^- \[ \]/- [x]/' `,
			"state_file_edited: the Todos in the state file were edited near line",
		},
		"a broken marker": {
			render + `sed -i '/loopx:todo-region.*end/d' `,
			"the state file may hold unnoticed work",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			user := openProjectOfCase(t, laterWorkCase)
			user.Sh(migrateBakery)
			user.Sh(c.edit + bakeryStateFile + " && " + backUpToParent)

			for command, exit := range commandsWithNothingToDo {
				user.RunCLI(command).Want(t, exit, c.warning, "loopx-migrate status").
					WantAbsent(t, "Nothing to do", "Nothing has to be done")
			}
			answer := user.RunJSON(strings.Fields("loopx-migrate --output json cutover --to sqlite")...)
			answer.WantRefusal(t, 3, "already_authority")
			require.Len(t, answer.At("warnings"), 1)
			assert.Contains(t, answer.At("warnings").([]any)[0], c.warning)
			assert.Equal(t, "loopx-migrate --output=json status", answer.Str("next", "shell"))
		})
	}
}

func TestCommandWithNothingToDoIsSilentIfNoWorkIsAtRisk(t *testing.T) {
	t.Parallel()
	user := openProjectOfCase(t, laterWorkCase)
	user.Sh(migrateBakery)
	user.Sh("echo '- Buy a second oven.' >> " + bakeryStateFile + " && " + backUpToParent)

	for command, exit := range commandsWithNothingToDo {
		user.RunCLI(command).Want(t, exit).WantAbsent(t, "Warning", "loopx-migrate status")
	}
	user.RunCLI("cutover --to sqlite").Want(t, 3, "Nothing to do")
}

func TestReplayedCutoverNamesWorkAtRisk(t *testing.T) {
	t.Parallel()
	user := openProjectOfCase(t, laterWorkCase)
	preview := strings.Replace(migrateBakery, "--yes", "--output json", 1)
	execute := user.RunJSON(strings.Fields(preview)...).OK(t).Next(t)
	user.Run(execute...).OK(t)
	user.Sh(`sed -i 's/^- \[ \]/- [ ] Order more rye\n&/' ` + bakeryStateFile)

	again := user.RunJSON(execute...).OK(t)

	assert.Equal(t, "replayed", again.Str("status"))
	assert.Len(t, again.At("warnings"), 1)
	assert.Equal(t, "loopx-migrate --output=json status", again.Str("next", "shell"))
}

func TestCommandWithNothingToDoNamesARetiredStoreThatIsBack(t *testing.T) {
	t.Parallel()
	user := openProjectOfCase(t, laterWorkCase)
	user.Sh(migrateBakery)
	user.Sh("cp -a ../runtime/authority/sqlite-v0 ../saved")
	user.RunCLI("cutover --to journal --max-stall 5m --yes").OK(t)
	user.Sh("cp -a ../saved/. ../runtime/authority/sqlite-v0")

	for _, command := range []string{"cutover --to journal", "resume", "promote"} {
		user.RunCLI(command).Want(t, 3, "retired_store_written", "loopx-migrate status").WantAbsent(t, "Nothing to do")
	}
}
