//go:build interop && linux

package interop

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	rehearsesBakery = "loopx-migrate rehearse --arms sqlite --operations 1"
	movesBakery     = "loopx-migrate cutover --to sqlite --writers-stopped --handoff-mode soft_claim"
	asksAnasTurn    = "loopx --format json quota should-run --goal-id bakery --agent-id ana --runtime-profile generic_cli"
)

// newBakeryOwner returns a user of a Goal in Markdown, in which ana has claimed todo_oven. rows are further Todos of
// the agents, and ending follows the one entry of Next Action.
func newBakeryOwner(t *testing.T, rows, ending string) user {
	owner := ownerOfCase(t, "152-short-heading-in-a-rehearsal")
	owner = owner.withPackagedLoopX()
	const nextAction = "\n## Next Action\n\n- Fix the oven timer.\n"
	replaceIn(t, locateBakeryState(owner), nextAction, rows+nextAction+ending)
	return owner
}

func locateBakeryState(owner user) string {
	return filepath.Join(owner.Dir, ".codex", "goals", "bakery", "ACTIVE_GOAL_STATE.md")
}

// newOwnerOfBoundTodo binds Next Action to a Todo that names a document.
func newOwnerOfBoundTodo(t *testing.T) user {
	owner := newBakeryOwner(t,
		"- [ ] [P1] Update `README.md`\n  <!-- loopx:todo todo_id=todo_readme task_class=advancement_task -->\n",
		"<!-- loopx:next-action schema=loopx_next_action_binding_v0 todo_id=todo_readme -->\n")
	layFile(t, filepath.Join(owner.Dir, "README.md"), []byte("# Bakery\n"))
	return owner
}

func askAnasTodo(owner user) string {
	return owner.RunJSON(strings.Fields(asksAnasTurn)...).Str("selected_todo", "todo_id")
}

const offersOven = "ana is offered todo_oven instead of todo_readme"

func TestBoundNextActionIsNamedWhereverTheResultIsUsed(t *testing.T) {
	t.Parallel()
	owner := newOwnerOfBoundTodo(t)
	require.Equal(t, "todo_readme", askAnasTodo(owner))

	owner.Shell(rehearsesBakery+" --out ../result.json").
		Want(t, 0, "After the move", offersOven, "have ana claim it", "a higher priority than todo_oven").
		WantAbsent(t, "at fault")

	owner.Expect(movesBakery, 0, "bound to todo_readme")
	owner.Expect("loopx-migrate report --rehearsal ../result.json --to ../report", 0, offersOven)
	page, err := os.ReadFile(filepath.Join(owner.Dir, "..", "report", "report.html"))
	require.NoError(t, err)
	assert.Contains(t, string(page), offersOven)
	assert.Contains(t, string(page), "passed with changes")
	owner.Expect(movesBakery+" --rehearsal ../result.json --require-rehearsal --yes", 0, offersOven, "as it was rehearsed")
	assert.Equal(t, "todo_oven", askAnasTodo(owner))

	owner.Sh("loopx todo claim --goal-id bakery --agent-id ana --todo-id todo_readme --claimed-by ana")
	owner.Sh("loopx todo update --goal-id bakery --agent-id ana --todo-id todo_oven --priority P2")
	assert.Equal(t, "todo_readme", askAnasTodo(owner), "after the rehearsal's advice")
}

func TestDialogShowsWhatItsRehearsalHasNamedBeforeItAsks_Slow(t *testing.T) {
	t.Parallel()
	server := newSharedServer(t, "v1")
	owner := newOwnerOfBoundTodo(t).With("LOOPX_MIGRATE_POSTGRES="+server.operator, "PGPASSWORD="+server.Password())
	term := openTerminal(owner)
	const move = "loopx-migrate cutover --to postgres --tenant acme --writers-stopped --handoff-mode soft_claim " +
		"--accept needs_service_runtime --reason test --confirm"

	term.await("$")
	term.tmux("send-keys", move, "Enter")
	term.await("Prepare now? [y/N]")
	term.tmux("send-keys", "y", "Enter")
	screen := term.await("Migrate now? [y/N]")

	assert.Contains(t, screen, offersOven)
}

func TestNamedDocumentAndBoundNextActionPassAStrictRehearsal_Slow(t *testing.T) {
	t.Parallel()
	for release, loopx := range map[string]string{"1.4.2": earlier("1.4.2"), newest: installed.loopx} {
		t.Run(release, func(t *testing.T) {
			owner := newOwnerOfBoundTodo(t)

			owner.Expect(rehearsesBakery+" --strict --loopx "+loopx, 0, "After the move", offersOven)
		})
	}
}

func TestRenderedArmFollowsTheBindingOfNextAction_Slow(t *testing.T) {
	t.Parallel()
	owner := newOwnerOfBoundTodo(t)
	owner.Sh(movesBakery + " --yes")

	owner.Expect("loopx-migrate rehearse --arms markdown,journal --operations 1 --strict", 0,
		"In Markdown", "ana is offered todo_readme instead of todo_oven")
}

func TestBetterHealthIsNamedAndFailsAStrictRehearsal_Slow(t *testing.T) {
	t.Parallel()
	owner := newBakeryOwner(t, "", "\n## Notes from the owner review\n\n- [ ] ask about the grout\n")

	owner.Expect(rehearsesBakery, 0, "ana gets turns instead of none", "after a rollback, LoopX would give agents no")
	owner.Expect(rehearsesBakery+" --strict", 4, "should_run", "not strict")
}

func TestClassThatTheEndOfALongTextChangesIsNamed_Slow(t *testing.T) {
	t.Parallel()
	text := "[P1] Rewire the hall" + strings.Repeat(" and the stairs", 40) + ". Do not start until the meter is off"
	const comment, cure = "todo_id=todo_hall", "task_class=advancement_task"
	owner := newBakeryOwner(t, "- [ ] "+text+"\n  <!-- loopx:todo "+comment+" -->\n", "")

	owner.Expect(rehearsesBakery, 0, "todo_hall is continuous_monitor instead of advancement_task", cure)
	owner.Expect(rehearsesBakery+" --strict --output json", 0, "task_class_inferred")
	owner.Expect(movesBakery, 0, "todo_hall in line", cure)

	replaceIn(t, locateBakeryState(owner), comment, comment+" "+cure)
	assert.NotContains(t, owner.Sh(movesBakery+" --yes"), "todo_hall")
	assert.NotContains(t, owner.Sh("loopx --format json todo list --goal-id bakery"), `"continuous_monitor"`)
}

func TestClassThatStopsAnAgentIsTheCauseOfTheFailure_Slow(t *testing.T) {
	t.Parallel()
	const comment, cure = "todo_id=todo_hall", " task_class=advancement_task"
	owner := newBakeryOwner(t, "- [ ] [P1] "+waitsAfterItsCut+"\n  <!-- loopx:todo "+comment+" -->\n"+
		"- [ ] [P2] Paint the hall\n  <!-- loopx:todo todo_id=todo_paint resume_when=todo_done:todo_hall"+cure+" -->\n", "")

	screen := owner.Shell(rehearsesBakery)

	screen.Want(t, 4, "the task class that the move gives to todo_hall", "write"+cure+" for todo_hall")
	screen.WantAbsent(t, "not known", "other causes")
	replaceIn(t, locateBakeryState(owner), comment, comment+cure)
	owner.Shell(rehearsesBakery+" --strict").Want(t, 0).WantAbsent(t, "After the move")
}

// LoopX decides from the 12 most urgent of the user's Todos in Markdown, and from all of them in a store.
func TestGateThatOnlyAStoreObeysFailsTheRehearsal_Slow(t *testing.T) {
	t.Parallel()
	for name, visibleGates := range map[string]int{"alone": 0, "beside another agent's gate": 1} {
		t.Run(name, func(t *testing.T) {
			j := newJourneyWith(t, "1.2.0")
			blocked, other := j.agents[0], j.agents[1]
			addUserTodo := func(priority string, flags ...string) string {
				words := []string{"todo", "add", "--role", "user", "--text", j.unique(priority + " Decide ")}
				return j.ask(append(words, flags...)...).OK(t).Str("todo_id")
			}
			j.addWork()
			for range visibleGates {
				addUserTodo("[P1]", "--task-class", "user_gate", "--blocks-agent", other)
			}
			for range 12 {
				addUserTodo("[P1]", "--task-class", "user_action", "--bound-agent", other)
			}
			gate := addUserTodo("[P3]", "--task-class", "user_gate", "--blocks-agent", blocked)
			j.install(newest, installed.loopx)
			require.Equal(t, "true", j.readTurns()[blocked]["should_run"])

			screen := j.Shell(rehearsesBakery)

			screen.Want(t, 4, "--agent-id="+blocked+": should_run", "probably the gate "+gate, "with the priority P0")
			screen.WantAbsent(t, "not known", "other causes")
			replaceIn(t, j.stateFile(), "[P3] Decide", "[P0] Decide")
			assert.Equal(t, "false", j.readTurns()[blocked]["should_run"])
			j.Shell(rehearsesBakery).Want(t, 0).WantAbsent(t, gate)
		})
	}
}

func TestTextThatCrashesLoopXIsNotBlamedOnItsInstallation_Slow(t *testing.T) {
	t.Parallel()
	const link = "[the menu](http://[host]:3000/menu.md)"
	owner := newBakeryOwner(t, "- [ ] [P1] Check "+link+"\n", "")

	owner.Shell(rehearsesBakery).Want(t, 3, "loopx_not_usable", "'host'", "Correct what that answer names")

	replaceIn(t, locateBakeryState(owner), link, "the menu")
	owner.Expect(rehearsesBakery, 0)
}

func TestWrongAdviceOfAllStoresIsNamedAndFailsAStrictRehearsal_Slow(t *testing.T) {
	t.Parallel()
	faulty := loopxThatChangesAnswers(t, `if any(f"readers-{arm}" in " ".join(sys.argv) for arm in ("file", "sqlite")):
        for member in ("selected_todo", "agent_lane_next_action"):
            if answer.get(member): answer[member]["todo_id"] = "todo_prices"
        for todo in answer.get("todos", []):
            todo["hint"] = "Ask the baker"`)
	owner := newBakeryOwner(t, "", "")
	rehearses := rehearsesBakery + " --loopx " + faulty

	owner.Expect(rehearses+" --out ../result.json", 0,
		"ana is offered todo_prices instead of todo_oven", "probably at fault", `"Ask the baker" instead of absent`)
	owner.Expect(rehearses+" --strict", 4, `"todo_prices"`, ".hint")

	stored, err := os.ReadFile(filepath.Join(owner.Dir, "..", "result.json"))
	require.NoError(t, err)
	assert.NotContains(t, string(stored), "Ask the baker")
}
