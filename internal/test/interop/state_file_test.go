//go:build interop && linux

package interop

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/released"
)

func markdownScene(t *testing.T) *movedGoal {
	return &movedGoal{installedGoal: installedMarkdownGoal(t, newest), search: os.Getenv("PATH")}
}

// requireCurrentStateFile requires that neither status nor project finds anything to do.
func (s *movedGoal) requireCurrentStateFile() {
	s.t.Helper()
	if a := s.migrate("status").OK(s.t); a.Str("facts", "health", "agents_can_work") != "yes" || a.At("facts", "health", "warnings") != nil {
		s.t.Fatalf("%s\n%s", a.Text, s.stateText())
	}
	requireTexts(s.t, s.migrate("project").OK(s.t).Text, "already up to date")
}

func TestEachTodoIsShownOnceAfterLoopXsFirstWrite_Slow(t *testing.T) {
	t.Parallel()
	for _, migratedBy := range []string{"this release", "d93e460b"} {
		s := markdownScene(t)
		replaceIn(t, s.stateFile(), "## Agent Todo\n\n", "## Agent Todo\n\n### Phase 1\n\n- [ ] Write the client\n")
		cutover := cutoverTo("sqlite:", "--writers-stopped")
		if migratedBy == "this release" {
			s.move(cutover...)
			s.works("sqlite_v0")
		} else {
			s.run(append([]string{released.Program(t, migratedBy, "loopx-migrate"), "--registry", s.registry(), "--output=json"}, append(cutover, "--no-loopx-check", "--yes")...)...).OK(t)
			s.works("sqlite_v0")
			requireTexts(t, s.migrate("status").OK(t).Text, "todo_id_twice")
			s.execute("project").OK(t)
		}
		s.requireCurrentStateFile()
		for _, text := range []string{"### Phase 1", "Write the client", "] [P2] Task 0"} {
			if strings.Count(s.stateText(), text) != 1 {
				t.Errorf("%s: %q is not once in\n%s", migratedBy, text, s.stateText())
			}
		}
	}
}

// Our parser says no without starting LoopX, and LoopX agrees.
func TestAStateFileThatATestedReleaseCannotParseMeansNo_Slow(t *testing.T) {
	t.Parallel()
	s := &movedGoal{installedGoal: newInstalledGoal(t, newest), search: os.Getenv("PATH")}
	const end = "<!-- loopx:todo-region-v0 role=agent end -->\n"
	for _, edit := range [][]string{{end, end + "Caf\xe9\n"}, {end, ""}, {end, end + end}, {end, "A remark.\n" + end}, {"## Agent Todo\n", "## Agent Todo\n\n"},
		{"\n---\n", "\n"}, {end, "<!-- loopx:todo-archive-pointer archived_count=1 -->\n" + end}} {
		undo := replaceIn(t, s.stateFile(), edit...)
		turn, status := s.ask("quota", "should-run", "--agent-id", "agent-north"), s.migrate("status", "--no-loopx-check")
		if turn.At("should_run") == true || status.Str("facts", "health", "agents_can_work") != "no" {
			t.Errorf("%q: LoopX says %v, and status %s", edit, turn.At("should_run"), status.Text)
		}
		undo()
	}
}

func TestAShortenedStateFile_Slow(t *testing.T) {
	t.Parallel()
	s := markdownScene(t)
	s.addDoneRows(7)
	s.release, s.path = laterRelease, laterLoopX(t)
	s.move(cutoverTo("sqlite:", "--writers-stopped")...)
	todo := s.addTodo().OK(t).Str("todo_id")
	requireTexts(t, s.stateText(), "active_done_omitted=2")
	s.requireCurrentStateFile()
	s.takeLease(todo).OK(t) // a commit that LoopX does not render
	s.ask("task-lease", "release", "--todo-id", todo, "--owner", "agent-north", "--idempotency-key", "key-"+todo, "--expected-version", "1").OK(t)
	s.requireCurrentStateFile()

	// An older release needs the full form, and project writes it.
	s.install(packaged)
	requireTexts(t, s.migrate("status").Text, "a later release has shortened it")
	s.execute("project").OK(t)
	s.requireCurrentStateFile()

	// The release after the next writes a line that nobody knows yet.
	later := unlistedLoopX(t)
	s.release, s.path = unlistedRelease, later
	regions, err := filepath.Glob(filepath.Join(later, "../../lib/*/site-packages/loopx/control_plane/todos/machine_region.py"))
	clitest.Must(t, err)
	replaceIn(t, regions[0], "or legacy_continuation", `or content == "And more." or legacy_continuation`)
	s.addTodo().OK(t)
	undo := replaceIn(t, s.stateFile(), "- [x] [P2] Chore 6", "And more.\n- [x] [P2] Chore 6")
	s.requireCurrentStateFile()
	undo()

	// One with other markers fails the trial.
	undo = replaceIn(t, regions[0], `role={role} {edge} -->`, `role={role} {edge} v2 -->`)
	restore := replaceIn(t, s.stateFile(), s.stateText(), "## Agent Todo\n")
	s.refuses(cutoverTo("file:"), "loopx_trial_failed", "a state file that loopx-migrate cannot parse")
	undo()
	restore()

	replaceIn(t, s.stateFile(), "## Next Action\n", "## Next Action\n\nNo neon.\n")
	s.install("1.2.0")
	s.move(withAccepted([]string{"rollback"}, "receipts_not_replayable")...)
	requireTexts(t, s.stateText(), "No neon.", "Chore 0", "The end.")
	s.works("")
}

// One project folder is synced between two machines, and each migrates it.
func TestAnotherStoreWroteTheStateFile_Slow(t *testing.T) {
	t.Parallel()
	// A journal's revision does not name its store, so a state file that is ahead of it may also mean a loss.
	causes := map[string]string{"sqlite": "store wrote the", "file": "If another machine's journal wrote the file"}
	for store, cause := range causes {
		c := newClones(t)
		for _, m := range []user{c.desk, c.laptop} {
			m.Sh("rm -rf .git && " + strings.Replace(migrates, "sqlite", store, 1) + " --no-loopx-check")
		}
		c.laptop.Sh("loopx " + addsTodo + "'Order rye flour'")
		const syncs = "cp ../../laptop/" + shop + "/" + oldStateFile + " " + oldStateFile + " && loopx-migrate status --output json"
		c.desk.Expect(syncs, 6, cause, "join")
		c.desk.Sh("loopx " + addsTodo + "Sweep")
		c.desk.Expect(syncs, 6, "another store wrote the state file", " join")
	}
}

func TestTheTrialReadsTheStoreBack_Slow(t *testing.T) {
	t.Parallel()
	d := newInstalledGoal(t, packaged)
	d.release, d.path = unlistedRelease, unlistedLoopX(t)
	d.wrap(`"$real" "$@" || exit
case "$*" in *" todo complete "*)
	for word; do case $word in */file/project/*) word=${word#*=}; find "${word%/project/*}" -name 'authority-store-*.json' -exec sed -i 's/_store_v[01]/_store_v9/' {} +; esac; done
esac`)
	d.refuses(cutoverTo("file:"), "loopx_trial_failed", "a store that loopx-migrate cannot read")
}
