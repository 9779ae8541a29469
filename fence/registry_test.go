package fence

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// writeProjectRegistry writes the registry of a project, and returns its path.
func writeProjectRegistry(t *testing.T, project, text string) string {
	t.Helper()
	path := filepath.Join(project, ".loopx", "registry.json")
	writeFile(t, path, text)
	return path
}

func TestReadRegistryLocatesAGoalMadeByLoopX(t *testing.T) {
	dir := fixture.Copy(t, "goal-file-v0")

	got, err := ReadRegistry(filepath.Join(dir, "project", ".loopx", "registry.json"), goal)

	require.NoError(t, err)
	assert.Equal(t, filepath.Join(dir, "runtime"), got.RuntimeRoot, "wrong runtime root")
	stateFile := filepath.Join(dir, "project", ".codex", "goals", goal, "ACTIVE_GOAL_STATE.md")
	assert.Equal(t, stateFile, got.StateFile, "wrong state file")
}

func TestReadRegistryRefusesAnUnregisteredGoal(t *testing.T) {
	dir := fixture.Copy(t, "goal-file-v0")

	_, err := ReadRegistry(filepath.Join(dir, "project", ".loopx", "registry.json"), "another")

	requireRegistryError(t, err, "goal_not_registered")
}

func TestReadRegistryRefusesAnUnknownEnvelope(t *testing.T) {
	path := writeProjectRegistry(t, t.TempDir(), `[
		{"schema_version": "loopx_project_registry_envelope_v2",
		 "minimum_writer_protocol": "goal_instance_v2", "payload_sha256": "sha256:0"},
		{"goals": []}]`)

	_, err := ReadRegistry(path, goal)

	requireRegistryError(t, err, "registry_schema_unknown")
}

func TestReadRegistryRefusesInvalidJSON(t *testing.T) {
	_, err := ReadRegistry(writeProjectRegistry(t, t.TempDir(), "{"), goal)

	requireRegistryError(t, err, "registry_unreadable")
}

func TestRemoteAuthorityCountsUnlessNullOrDisabled(t *testing.T) {
	for value, want := range map[string]bool{
		`null`:                                false,
		`{"enabled": false, "endpoint": "x"}`: false,
		`{"enabled": true}`:                   true,
		`{"host": "b"}`:                       true,
	} {
		path := filepath.Join(t.TempDir(), "registry.json")
		writeFile(t, path, `{"goals": [{"id": "g", "remote_authority": `+value+`}]}`)

		got, err := ReadRegistry(path, "g")

		require.NoError(t, err, "remote_authority %s was refused", value)
		assert.Equal(t, want, got.Remote, "remote_authority %s was misread", value)
	}
}

// A command must not fence or replace one file while agents work on another.
func TestGlobalRegistryMustAgreeWithTheProjectRegistry(t *testing.T) {
	dir := t.TempDir()
	project := filepath.Join(dir, "project")
	registry := func(root, stateFile, source string) string {
		return fmt.Sprintf(`{"common_runtime_root": %q, "goals": [
			{"id": "g", "repo": %q, "state_file": %q, "source_registry": %q}]}`,
			filepath.Join(dir, root), project, stateFile, source)
	}
	source := writeProjectRegistry(t, project, registry("runtime", "STATE.md", ""))
	readGlobal := func(root, stateFile string) error {
		path := filepath.Join(dir, "registry.global.json")
		writeFile(t, path, registry(root, stateFile, source))
		_, err := ReadRegistry(path, "g")
		return err
	}

	assert.NoError(t, readGlobal("runtime", "STATE.md"), "registries that agree were refused")
	requireRegistryError(t, readGlobal("runtime", "OLD.md"), "registry_ambiguous")
	requireRegistryError(t, readGlobal("old-runtime", "STATE.md"), "registry_ambiguous")
}

func TestRelativeRepoWithTwoStateFilesIsRefused(t *testing.T) {
	project, workDir := t.TempDir(), t.TempDir()
	path := writeProjectRegistry(t, project,
		`{"goals": [{"id": "g", "repo": ".", "state_file": "STATE.md"}]}`)
	writeFile(t, filepath.Join(project, "STATE.md"), "the project's")
	writeFile(t, filepath.Join(workDir, "STATE.md"), "another")
	t.Chdir(workDir)

	_, err := ReadRegistry(path, "g")

	requireRegistryError(t, err, "registry_ambiguous")
}

func TestGoalWithTwoConflictingEntriesIsRefused(t *testing.T) {
	path := writeProjectRegistry(t, t.TempDir(), `{"goals": [
		{"id": "g", "repo": ".", "state_file": "STATE.md"},
		{"id": "g", "repo": ".", "state_file": "OLD.md"}]}`)

	_, err := ReadRegistry(path, "g")

	requireRegistryError(t, err, "registry_ambiguous")
}

func TestMissingRegistryIsUnreadable(t *testing.T) {
	_, err := ReadRegistry(filepath.Join(t.TempDir(), "registry.json"), goal)

	requireRegistryError(t, err, "registry_unreadable")
	assert.ErrorIs(t, err, fs.ErrNotExist)
}

func TestBadlySavedRegistryIsRefusedWithTheCause(t *testing.T) {
	for name, test := range map[string]struct{ text, cause string }{
		"empty":           {"\n", "it is empty"},
		"byte order mark": {"\ufeff{}", "byte order mark"},
		"UTF-16":          {"{\x00}\x00", "not UTF-8"},
		"Latin-1":         {"{\"name\": \"caf\xe9\"}", "not UTF-8"},
		"trailing comma":  {"{\n\"goals\": [],\n}", "line 3"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := ReadRegistry(writeProjectRegistry(t, t.TempDir(), test.text), goal)

			requireRegistryError(t, err, "registry_unreadable")
			assert.ErrorContains(t, err, test.cause)
		})
	}
}
