package e2e

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func TestCase214TodoWithACreationTime(t *testing.T) {
	t.Parallel()
	user := NewEmptyHome(t).In(filepath.Join(fixture.Case(t, "214-todo-with-a-creation-time"), "project"))
	const (
		options  = " --loopx none --max-stall 1m"
		accepted = " --accept field_not_in_markdown --accept legacy_read_only_in_loopx_2_1" +
			" --accept receipts_not_replayable --owner ops --reason test --yes"
	)

	assert.NotContains(t, user.Expect("loopx-migrate status --strict --loopx none", 0), "cannot update")
	user.Expect("loopx-migrate project --loopx none --yes", 0, "already up to date")
	preview := user.Expect("loopx-migrate rollback"+options, 3, "todo_7433bece725a2a111d8d3ab7.created_at")
	assert.NotContains(t, preview, "must be resolved")
	user.Expect("loopx-migrate rollback"+options+accepted, 0)

	state, err := os.ReadFile(filepath.Join(user.Dir, ".loopx", "goals", "shop", "ACTIVE_GOAL_STATE.md"))
	require.NoError(t, err)
	assert.NotContains(t, string(state), "created_at")
	const again = "loopx-migrate cutover --to sqlite --writers-stopped --handoff-mode soft_claim --yes"
	user.Expect(again+options, 0, "5 Todos")
}

func TestShortenedStateFileIsCurrentOnlyForAReleaseThatShortens(t *testing.T) {
	t.Parallel()
	user := NewEmptyHome(t).In(filepath.Join(fixture.Copy(t, "goal-2.4.10-sqlite"), "project"))
	for release, want := range map[string]string{"2.4.10": "already up to date", "2.1.1": "--execute"} {
		program := filepath.Join(t.TempDir(), "loopx")
		require.NoError(t, fixture.WriteExecutable(program, []byte("#!/bin/sh\necho loopx "+release+"\n"), 0o700))

		user.Expect("loopx-migrate project --no-loopx-check --loopx "+program, 0, want)
		if release == "2.4.10" {
			status := user.Expect("loopx-migrate status --no-loopx-check --loopx "+program, 0)
			assert.NotContains(t, status, "state file")
		}
	}
}
