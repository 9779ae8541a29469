package registry_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
)

// LoopX skips items that are no objects, takes the number 7 for the id "7", and allows a byte order mark in the machine's registry.
func TestAllReadersFindTheSameGoal(t *testing.T) {
	text := []byte("\ufeff" + `{"goals": ["note", null, {"ID": "other"}, {"id": 7, "coordination": {"registered_agents": ["ana"]}}]}`)
	root := t.TempDir()
	path := filepath.Join(root, registry.Global)
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	if r, err := registry.Parse(text); err != nil || !slices.Equal(r.IDs(), []string{"7"}) {
		t.Errorf("registry finds %v, %v", r.IDs(), err)
	}
	if found, err := fence.ReadRegistry(path, "7"); err != nil || !slices.Equal(found.Agents, []string{"ana"}) {
		t.Errorf("fence finds %+v, %v", found, err)
	}
	if found, ok := markdown.RegistryEntry(text, "7", root); !ok || !slices.Equal(found.Agents, []string{"ana"}) {
		t.Errorf("legacy finds %+v", found)
	}
	place, err := authority.NewPlace(root, "7")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := (loopx.Copy{Project: t.TempDir(), Place: place}).Register(text); err != nil {
		t.Errorf("a copy for LoopX: %v", err)
	}
}
