package fence

import (
	"errors"
	"fmt"
	"path/filepath"
	"testing"
)

// A command must not fence or replace one file while agents work on another.
func TestRegistryEntryThatCanMeanTwoPlacesIsRefused(t *testing.T) {
	const entry = `{"common_runtime_root": %q, "goals": [{"id": "g", "repo": %q, "state_file": %q, "source_registry": %q}]}`
	for name, c := range map[string]struct {
		root, stateFile string
		refused         bool
	}{
		"the same":             {"runtime", "STATE.md", false},
		"another state file":   {"runtime", "OLD.md", true},
		"another runtime root": {"old-runtime", "STATE.md", true},
	} {
		dir := t.TempDir()
		project := filepath.Join(dir, "project")
		own, global := filepath.Join(project, ".loopx", "registry.json"), filepath.Join(dir, "registry.global.json")
		writeFile(t, own, fmt.Sprintf(entry, filepath.Join(dir, "runtime"), project, "STATE.md", ""))
		writeFile(t, global, fmt.Sprintf(entry, filepath.Join(dir, c.root), project, c.stateFile, own))
		_, err := ReadRegistry(global, "g")
		if refusal, is := errors.AsType[*RegistryError](err); c.refused && (!is || refusal.Reason != "registry_ambiguous") || !c.refused && err != nil {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestRelativeRepoWithTwoStateFilesIsRefused(t *testing.T) {
	project, here := t.TempDir(), t.TempDir()
	path := filepath.Join(project, ".loopx", "registry.json")
	writeFile(t, path, `{"goals": [{"id": "g", "repo": ".", "state_file": "STATE.md"}]}`)
	writeFile(t, filepath.Join(project, "STATE.md"), "the project's")
	writeFile(t, filepath.Join(here, "STATE.md"), "another")
	t.Chdir(here)
	_, err := ReadRegistry(path, "g")
	if refusal, is := errors.AsType[*RegistryError](err); !is || refusal.Reason != "registry_ambiguous" {
		t.Errorf("got %v", err)
	}
}
