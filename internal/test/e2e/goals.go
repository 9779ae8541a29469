//go:build unix

package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// ManyGoals is a home directory with legacy Goals g00, g01, ... in up to six projects.
type ManyGoals struct{ clitest.Host }

// NewEmptyHome returns a home without Goals, in which LoopX is ignored.
func NewEmptyHome(t *testing.T) ManyGoals {
	return ManyGoals{clitest.New(t).With("LOOPX_MIGRATE_LOOPX=none")}
}

// NewManyGoals returns a home whose Goals have one Todo each.
func NewManyGoals(t *testing.T, count int) ManyGoals {
	t.Helper()
	l := NewEmptyHome(t)
	var entries []any
	for i := range count {
		id := fmt.Sprintf("g%02d", i)
		l.Write(i, "legacy", "Ship it")
		entries = append(entries, map[string]any{"id": id, "status": "active", "repo": filepath.Dir(l.StateFile(i)), "state_file": id + ".md"})
	}
	root := filepath.Join(l.Home, ".loopx")
	WriteFile(t, filepath.Join(root, "registry.global.json"), fixture.Canonical(map[string]any{"schema_version": "0.1", "common_runtime_root": root, "goals": entries}))
	return l
}

// StateFile returns the path of the state file of Goal i.
func (l ManyGoals) StateFile(i int) string {
	return filepath.Join(l.Home, fmt.Sprint("project", i%6), fmt.Sprintf("g%02d.md", i))
}

// Write replaces the state file of Goal i.
func (l ManyGoals) Write(i int, mode string, todos ...string) {
	text := fmt.Sprintf("---\ngoal_id: g%02d\nhandoff_mode: %s\n---\n\n## User Todo\n\n## Agent Todo\n\n", i, mode)
	for n, todo := range todos {
		text += fmt.Sprintf("- [ ] %s\n  <!-- loopx:todo todo_id=todo_%012d status=open task_class=advancement_task -->\n", todo, n+1)
	}
	WriteFile(l.T, l.StateFile(i), []byte(text))
}

// Previews for all of ManyGoals.
const (
	MigrateAll = "cutover --all --to sqlite --max-stall 5m --writers-stopped --handoff-mode soft_claim"
	RevertAll  = "rollback --all --accept legacy_read_only_in_loopx_2_1 --reason test"
)

// UnknownKey is a Todo that raises a hold which can be accepted.
const UnknownKey = "Paint it\n  <!-- loopx:todo status=open colour=red -->"

// GoalFlags name the Goal of a case.
func GoalFlags(dir, goal string) []string {
	return []string{"--registry=" + filepath.Join(dir, "project", ".loopx", "registry.json"), "--goal-id=" + goal}
}

// MakeJournalGoal makes a case's Goal a file Goal: an engaged writer fence as LoopX writes it
// and a journal of a few transactions.
func MakeJournalGoal(t *testing.T, dir, goal string, transactions int) {
	t.Helper()
	// The journal lacks the Todos of the case, which would be work outside the authority.
	WriteFile(t, filepath.Join(dir, "project", ".codex", "goals", goal, "ACTIVE_GOAL_STATE.md"), []byte("## Agent Todo\n"))
	WriteFence(t, dir, goal)
	fixture.FileV0(t, filepath.Join(dir, "runtime", "authority", "file-v0"), goal, func(yield func(fixture.Step) bool) {
		for step := range fixture.History(1, transactions, 8, 60) {
			for _, text := range []*[]byte{&step.Events, &step.Projection, &step.Receipts} {
				*text = bytes.ReplaceAll(*text, []byte(`"goal_id":"`+fixture.HistoryGoal+`"`), []byte(`"goal_id":"`+goal+`"`))
			}
			if !yield(step) {
				return
			}
		}
	})
}

// WriteFence engages a Goal's writer fence as LoopX does.
func WriteFence(t *testing.T, dir, goal string) {
	t.Helper()
	place, err := authority.NewPlace(filepath.Join(dir, "runtime"), goal)
	if err != nil {
		t.Fatal(err)
	}
	text, err := json.MarshalIndent(map[string]string{
		"schema_version": "loopx_legacy_coordination_writer_fence_v0", "state": "engaged", "goal_id": goal, "fence_id": "test-fence",
		"source_version": "test", "source_projection_sha256": strings.Repeat("0", 64), "expected_shadow_provider_revision": "file:1:test",
	}, "", "  ")
	if err != nil {
		t.Fatal(err)
	}
	WriteFile(t, place.WriterFence(), append(text, '\n'))
}

// LegacyGoal is LoopX 0.5.1's small Goal in a state that can be promoted, and the flags
// that name it.
func LegacyGoal(t *testing.T) (g []string, state string) {
	t.Helper()
	dir := fixture.Copy(t, filepath.Join("legacy", "small"))
	state = filepath.Join(dir, "project", ".codex", "goals", "demo-small", "ACTIVE_GOAL_STATE.md")
	lease := filepath.Join(dir, "runtime", "goals", "demo-small", "task-leases", "todo_fce99541009e.json")
	for path, change := range map[string][2]string{state: {"\nadapter_id", "\nhandoff_mode: hard_lease\nadapter_id"}, lease: {`"active"`, `"released"`}} {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		WriteFile(t, path, bytes.Replace(text, []byte(change[0]), []byte(change[1]), 1))
	}
	return GoalFlags(dir, "demo-small"), state
}

// FreezeMarkdownGoal previews the freeze of one of ManyGoals.
const FreezeMarkdownGoal = "freeze --to sqlite --writers-stopped --handoff-mode soft_claim"

// Subfolder gives Goal i a project registry, and returns a folder deep in that project.
func (l ManyGoals) Subfolder(i int, id string) string {
	project := filepath.Dir(l.StateFile(i))
	WriteFile(l.T, filepath.Join(project, ".loopx", "registry.json"), fixture.Canonical(map[string]any{"schema_version": "0.1",
		"common_runtime_root": filepath.Join(l.Home, ".loopx"),
		"goals":               []any{map[string]any{"id": id, "status": "active", "repo": project, "state_file": id + ".md"}}}))
	WriteFile(l.T, filepath.Join(project, "src", "cart", "main.go"), nil)
	return filepath.Join(project, "src", "cart")
}

// Commands that move one Goal, and the flags with which prune ends its rollback.
const (
	MoveToSQLite  = "cutover --to sqlite --writers-stopped --handoff-mode soft_claim --yes"
	MoveToJournal = "cutover --to file --yes"
	GivingUp      = " --yes --accept rollback_given_up --reason finished"
)

// Left lists files in the migration folders.
func (l ManyGoals) Left(pattern string) []string {
	l.T.Helper()
	found, err := filepath.Glob(filepath.Join(l.Home, ".loopx", "authority-transition", "loopx-migrate", "*", pattern))
	if err != nil {
		l.T.Fatal(err)
	}
	return found
}

// Leaves is Left, and requires that number of files.
func (l ManyGoals) Leaves(count int, pattern string) []string {
	l.T.Helper()
	found := l.Left(pattern)
	if len(found) != count {
		l.T.Fatalf("%s: want %d, got %v", pattern, count, found)
	}
	return found
}

// RehearsedGoal is LoopX's fixture in a place of its own, and the flags that name it.
func RehearsedGoal(t *testing.T, name string) (dir string, flags []string) {
	t.Helper()
	dir = fixture.Copy(t, filepath.Join("legacy", name))
	return dir, []string{"--goal-id", "demo-" + name, "--registry", filepath.Join(dir, "project", ".loopx", "registry.json"), "--output", "json"}
}
