//go:build interop && linux

package interop

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

func TestLoopXReadsAndArchivesTheRenderedArmAsItsJournal(t *testing.T) {
	t.Parallel()
	d := installedFixture(t, promotedV0, "1.4.2")

	a, report := d.rehearsesWith(t, d.path, "legacy,file,sqlite")

	a.OK(t)
	for _, check := range []string{"loopx_todo_list", "loopx_leases", "loopx_quota", "loopx_archive_order"} {
		assert.Contains(t, checked(report, check), "legacy", "%s has left out the rendered arm", check)
	}
}

func TestGoalThatWasNeverInMarkdownHasALegacyArm_Slow(t *testing.T) {
	t.Parallel()
	d := newInstalledGoal(t, newest)

	a, report := d.rehearsesWith(t, d.path, "legacy,file")

	a.OK(t)
	assert.Contains(t, checked(report, "loopx_quota"), "legacy", "the turns were not compared")
}

// newUntidyGoal returns a Goal in SQLite, and its Todo whose note and scope Markdown cannot hold.
func newUntidyGoal(t *testing.T) (*installedGoal, string) {
	d := newInstalledGoal(t, newest)
	added := d.ask("todo", "add", "--role", "agent", "--task-class", "advancement_task", "--text", "[P1] Paint",
		"--note", "Sand first.\nThen paint.", "--required-write-scope", "src/*.{ts,tsx}", "--action-kind", "paint")
	return d, added.OK(t).Str("todo_id")
}

func (d *installedGoal) showThreeArms(t *testing.T, loopx string) clitest.Result {
	return testHost(t).Run(program(t, built), "--registry", d.registry(), "--goal-id", goalID, "--loopx", loopx,
		"rehearse", "--operations=1", "--arms=legacy,file")
}

func TestGoalWithAContractAndARevisedObjectiveHasALegacyArm_Slow(t *testing.T) {
	t.Parallel()
	d, todo := newUntidyGoal(t)
	document := filepath.Join(t.TempDir(), "objective.json")
	layFile(t, document, []byte(`{"objective":"Ship more","reason":"It sells","source_ref":"note:1"}`))
	revision := d.ask("todo", "list").OK(t).Str("authority_read", "provider_revision")
	d.ask("goal-acceptance", "revise-objective", "--document", document, "--operation-id", "revise",
		"--expected-provider-revision", revision, "--execute").OK(t)
	d.requireAcceptance()

	a, report := d.rehearsesWith(t, d.path, "legacy,file,postgresql")

	a.Want(t, 0, "value goal_acceptance on", "value goal_objective on", "value "+todo+".required_write_scopes on")
	assert.Contains(t, checked(report, "loopx_quota"), "legacy", "the turns were not compared")
}

func TestFaultOfLoopXBesideAFittedValueFailsTheRehearsal_Slow(t *testing.T) {
	t.Parallel()
	const ofListedTodos = `for todo in answer.get("todos", []):
        in_store = "file_v0" in printed.getvalue() or "sqlite_v0" in printed.getvalue()
        `
	for field, change := range map[string]string{
		"note":        `if "Sand" in todo.get("note", "") and not in_store: todo["note"] = "Sand first."`,
		"action_kind": `if todo.get("action_kind") == "paint" and in_store: del todo["action_kind"]`,
	} {
		t.Run(field, func(t *testing.T) {
			d, todo := newUntidyGoal(t)

			screen := d.showThreeArms(t, loopxThatChangesAnswers(t, ofListedTodos+change))

			t.Log(screen.Text)
			screen.Want(t, 4)
			assert.Regexp(t, `Todo +`+todo+`\n +field +(todo list.*\.)?`+field, screen.Stdout)
		})
	}
}

func TestLoopXThatGivesNoTurnInAnyStoreFailsTheRehearsal_Slow(t *testing.T) {
	t.Parallel()
	d, _ := newUntidyGoal(t)
	c := newCheckout(t)
	const counts = `checked += canonical_diagnostics["checked"]`
	replaceIn(t, filepath.Join(c.coordination, "..", "..", "contract.py"),
		counts, counts+`; add_error("planted", f"{goal_id}: stores are unwell")`)

	screen := d.showThreeArms(t, c.program)

	t.Log(screen.Text)
	screen.Want(t, 4, "gives agents no turn in a store", "stores are unwell").WantAbsent(t, "without the Markdown arm")
}

func TestLegacyArmLeavesOutProseThatItCannotHave_Slow(t *testing.T) {
	t.Parallel()
	for name, edit := range map[string]func(path string) error{
		"a missing file": os.Remove,
		"a check box for the user": func(path string) error {
			text, err := os.ReadFile(path)
			stray := "\n## Owner review notes\n\n```\n- [ ] Ask about the paint\n```\n"
			return errors.Join(err, os.WriteFile(path, append(text, stray...), 0o600))
		},
	} {
		t.Run(name, func(t *testing.T) {
			d, todo := newUntidyGoal(t)
			files, err := filepath.Glob(filepath.Join(d.root, "project", ".*", "goals", goalID, "ACTIVE_GOAL_STATE.md"))
			require.NoError(t, err)
			require.NoError(t, edit(files[0]))

			a, _ := d.rehearsesWith(t, d.path, "legacy,file")

			a.Want(t, 0, "value prose on the legacy arm", "value "+todo+".note on")
		})
	}
}
