//go:build interop && linux

package interop

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

const rehearsesCase = "loopx-migrate rehearse --arms sqlite --operations 24"

// ownerOfCase returns a user in the project of a case.
func ownerOfCase(t *testing.T, name string) user {
	dir, owner := fixture.Case(t, name), newOwner(t, "desk")
	require.NoError(t, os.MkdirAll(filepath.Join(dir, "runtime"), 0o700))
	owner.Dir = filepath.Join(dir, "project")
	owner.Timeout *= 5 // as for a rehearsal that no shell starts
	return owner
}

func TestRehearsalOfHealthyCasesPasses_Slow(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"21-lease-from-before-epoch-and-ttl", "142-rehearsal-of-a-goal-with-an-archive", "152-short-heading-in-a-rehearsal"} {
		t.Run(name, func(t *testing.T) {
			ownerOfCase(t, name).Expect(rehearsesCase, 0, "by LoopX and")
		})
	}
}

func TestRehearsalWithARepeatedSectionPassesWithANote_Slow(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ heading, note string }{
		"healed by the move": {"Codex Todo (later)", "healthy only after the move"},
		"still repeated":     {"Agent Todo", "until the repeated section is merged"},
	} {
		t.Run(name, func(t *testing.T) {
			owner := ownerOfCase(t, "152-short-heading-in-a-rehearsal")
			second := "## " + c.heading + "\n\n- [ ] [P1] Paint the door\n  <!-- loopx:todo todo_id=todo_door status=open excluded_agents=ana task_class=advancement_task -->\n\n"
			stateFile := filepath.Join(owner.Dir, ".codex", "goals", "bakery", "ACTIVE_GOAL_STATE.md")
			replaceIn(t, stateFile, "## Next Action", second+"## Next Action")
			replaceIn(t, stateFile, "user_action", "user_action goal_bound=true") // the copies have a second agent
			owner.Expect(rehearsesCase, 0, c.note, "two sections", "get the same turns")
		})
	}
}

func TestRehearsalOfAnArchivedTodoThatAwaitsAnUncopiedRowPasses_Slow(t *testing.T) {
	t.Parallel()
	owner := ownerOfCase(t, "152-short-heading-in-a-rehearsal")
	const archive = `## Completed Work Archive

- [x] Order rye flour
  <!-- loopx:todo todo_id=todo_roleless status=done -->
- [x] Bake rye bread
  <!-- loopx:todo todo_id=todo_waiter status=done role=agent task_class=advancement_task resume_when=todo_done:todo_roleless -->

`
	stateFile := filepath.Join(owner.Dir, ".codex", "goals", "bakery", "ACTIVE_GOAL_STATE.md")
	replaceIn(t, stateFile, "## Next Action", archive+"## Next Action")

	owner.Expect(rehearsesCase+" --output json", 0, "the archived row that it names is not copied")
}

func TestRehearsalOfAnArchivedRowWithoutARolePasses_Slow(t *testing.T) {
	t.Parallel()
	owner := ownerOfCase(t, "152-short-heading-in-a-rehearsal")
	const archive = `## Completed Work Archive

- [x] Order rye flour
  <!-- loopx:todo todo_id=todo_roleless status=done task_class=advancement_task -->
- [x] Bake rye bread
  <!-- loopx:todo todo_id=todo_with_role status=done role=agent task_class=advancement_task -->

`
	stateFile := filepath.Join(owner.Dir, ".codex", "goals", "bakery", "ACTIVE_GOAL_STATE.md")
	replaceIn(t, stateFile, "## Next Action", archive+"## Next Action")

	owner.Expect(rehearsesCase+" --output json", 0, "archived Todos without a role")
}

// changedMain replaces the entry point of a private LoopX. CHANGE edits its answer; place is a hash of the Goal's path.
const changedMain = `
sound_main = main
def main(argv: list[str] | None = None) -> int:
    import contextlib, hashlib, io, json
    if "--registry" not in " ".join(sys.argv):
        return sound_main(argv)
    with contextlib.redirect_stdout(io.StringIO()) as printed:
        status = sound_main(sys.argv[1:])
    answer = json.loads(printed.getvalue())
    place = hashlib.sha1(" ".join(sys.argv).encode()).hexdigest()
    CHANGE
    print(json.dumps(answer))
    return status
`

func loopxThatChangesAnswers(t *testing.T, change string) string {
	c := newCheckout(t)
	const guard = `if __name__ == "__main__":`
	replaceIn(t, filepath.Join(c.coordination, "..", "..", "entrypoint.py"), guard, strings.Replace(changedMain, "CHANGE", change, 1)+guard)
	return c.program
}

func TestRehearsalExcusesANewMemberThatDependsOnThePath_Slow(t *testing.T) {
	t.Parallel()
	later := loopxThatChangesAnswers(t, `if "should-run" in sys.argv: answer["desk_token"] = place`)

	a, _ := newInstalledGoal(t, newest).rehearsesWith(t, later, "file")

	assert.Contains(t, a.OK(t).Text, "except desk_token: it depends on the copy's path")
}

func TestRehearsalFindsTextsThatDependOnTheStore_Slow(t *testing.T) {
	t.Parallel()
	faulty := loopxThatChangesAnswers(t, `if "--limit=3" in sys.argv:
        in_journal = "file_v0" in printed.getvalue()
        answer["hint"] = "journal" if in_journal else "database"
        answer["todos"][0]["text"] += " twice" if in_journal else ""
        answer["todos"][0]["note"] = place`)

	a, report := newInstalledGoal(t, newest).rehearsesWith(t, faulty, "file")

	a.Want(t, 4)
	var fields []string
	for _, v := range report.Verdicts {
		for _, d := range v.Differences {
			_, field, _ := strings.Cut(d.Field, ": ")
			fields = append(fields, field)
		}
	}
	assert.ElementsMatch(t, []string{"hint", "todos[0].note", "todos[0].text"}, fields)
}

func TestRehearsalFindsFaultsThatContainTheTime_Slow(t *testing.T) {
	t.Parallel()
	faulty := loopxThatChangesAnswers(t, `if "readers-file/" in " ".join(sys.argv):
        import time
        if "--limit=3" in sys.argv:
            answer["todos"][0]["updated_at"] = str(time.time())
        if "--role=user" in sys.argv:
            answer, status = {"ok": False, "error": f"database is locked; gave up at {time.time()}"}, 1`)

	a, report := newInstalledGoal(t, newest).rehearsesWith(t, faulty, "file")

	a.Want(t, 4)
	var fields []string
	for _, v := range report.Verdicts {
		for _, d := range v.Differences {
			fields = append(fields, d.Field)
		}
	}
	assert.ElementsMatch(t, []string{
		"todo list --role=user: error",
		"todo list --role=agent --status=open --limit=3: todos[0].updated_at",
	}, fields)
}

// addLauncher gives a checkout a scripts/loopx. Like LoopX's own, it takes its Python from LOOPX_PYTHON, if that is
// set, and tells it where the release is.
func (c checkout) addLauncher(t testing.TB, python string) string {
	root := filepath.Dir(filepath.Dir(c.program))
	path := filepath.Join(root, "scripts", "loopx")
	const code = `import os, runpy, sys; sys.path.insert(0, os.environ["LOOPX_RELEASE_ROOT"]); ` +
		`runpy.run_module("loopx.entrypoint", run_name="__main__")`
	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
	launcher := "#!/bin/sh\nexport LOOPX_RELEASE_ROOT='" + root + "'\n" +
		`exec "${LOOPX_PYTHON:-` + python + `}" -c '` + code + `' "$@"`
	require.NoError(t, fixture.WriteExecutable(path, []byte(launcher), 0o700))
	return path
}

func TestRehearsalWithTheLauncherOfACheckout_Slow(t *testing.T) {
	t.Parallel()
	c, owner := newCheckout(t), ownerOfCase(t, "152-short-heading-in-a-rehearsal")
	rehearses := rehearsesCase + " --loopx " + c.addLauncher(t, "false")
	owner.Env = append(owner.Env, "LOOPX_PYTHON="+filepath.Join(environmentOf(packaged), "bin", "python"))

	owner.Expect(rehearses, 0, "by LoopX and")

	const guard = `if __name__ == "__main__":`
	const changesNote = `if "--limit=3" in sys.argv: answer["todos"][0]["note"] = place`
	change := strings.Replace(changedMain, "CHANGE", changesNote, 1)
	replaceIn(t, filepath.Join(c.coordination, "..", "..", "entrypoint.py"), guard, change+guard)
	owner.Expect(rehearses, 4, "todos[0].note")
}

func TestRehearsalWithAnInvalidStatusPassesWithANote_Slow(t *testing.T) {
	t.Parallel()
	owner := ownerOfCase(t, "152-short-heading-in-a-rehearsal")
	const row = "- [ ] Paint the door\n  <!-- loopx:todo todo_id=todo_door status=in_review -->\n\n"
	stateFile := filepath.Join(owner.Dir, ".codex", "goals", "bakery", "ACTIVE_GOAL_STATE.md")
	replaceIn(t, stateFile, "## Next Action", row+"## Next Action")
	replaceIn(t, stateFile, "user_action", "user_action goal_bound=true") // the copies have a second agent
	owner.Expect(rehearsesCase, 0, "healthy only after the move", "ignores part of the metadata")
}
