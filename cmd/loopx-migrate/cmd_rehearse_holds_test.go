package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func TestRehearsalNamesTheHoldForAFormerAgentsClaim(t *testing.T) {
	t.Parallel()
	dir := fixture.Case(t, "192-rehearsal-with-a-former-agents-claim")
	require.NoError(t, os.Mkdir(filepath.Join(dir, "runtime"), 0o700))
	goal := e2e.GoalFlags(dir, "bakery")
	out := filepath.Join(t.TempDir(), "result.json")

	got := e2e.Run(t, e2e.WithArgs(goal, "rehearse", "--arms=sqlite", "--operations=24", "--out", out)...).OK(t)

	assert.Regexp(t, "Accept later .*not an agent of the Goal.* Not checked", got.Unwrapped())
	stored, err := os.ReadFile(out)
	require.NoError(t, err)
	assert.Equal(t, 1, strings.Count(string(stored), "hold claim_owner_not_registered:todo_"))
	e2e.Run(t, e2e.WithArgs(goal, "cutover", "--to=sqlite", "--writers-stopped", "--handoff-mode=auto")...).
		Want(t, 3, "claim_owner_not_registered")
}

func TestRehearsalNamesHoldsAboutTheRealProject(t *testing.T) {
	t.Parallel()
	dir := fixture.Case(t, "192-rehearsal-with-a-former-agents-claim")
	own := filepath.Join(dir, "project", ".loopx")
	require.NoError(t, os.CopyFS(own, os.DirFS(filepath.Join(dir, "project", ".codex"))))
	text, err := os.ReadFile(filepath.Join(own, "registry.json"))
	require.NoError(t, err)
	twin := fmt.Sprintf(`{"id": "twin", "repo": %q, "state_file": ".codex/goals/bakery/ACTIVE_GOAL_STATE.md"},`,
		filepath.Dir(own))
	edit := strings.NewReplacer(`"ana"`, `"ana", "ben"`, `"goals": [`, `"goals": [`+twin)
	e2e.WriteFile(t, filepath.Join(own, "registry.json"), []byte(edit.Replace(string(text))))

	got := e2e.Run(t, e2e.WithArgs(e2e.GoalFlags(dir, "bakery"), "rehearse", "--operations=1", "--details")...)

	got.Want(t, 0, "second_state_file", "state_file_shared", "until you resolve it")
	got.WantAbsent(t, "claim_owner_not_registered")
}

func TestRehearsalNamesTheLinesOfTheRealStateFile(t *testing.T) {
	t.Parallel()
	dir := fixture.Copy(t, "legacy/small")
	goal := e2e.GoalFlags(dir, "demo-small")
	state := filepath.Join(dir, "project", ".codex", "goals", "demo-small", "ACTIVE_GOAL_STATE.md")
	text, err := os.ReadFile(state)
	require.NoError(t, err)
	edited := string(text) + "\n## Completed Work Archive\n\n- [x] Typed by hand\n"
	e2e.WriteFile(t, state, []byte(edited))

	got := e2e.Run(t, e2e.WithArgs(goal, "--output=json", "rehearse", "--operations=1")...).OK(t)

	named := regexp.MustCompile(`hold archived_without_identity:line \d+`).FindAllString(got.Stdout, -1)
	want := fmt.Sprint("hold archived_without_identity:line ", strings.Count(edited, "\n"))
	assert.Equal(t, []string{want}, slices.Compact(named))
}
