//go:build faultinject

package transfer_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
)

// readOnlyWhen fails every effect in a folder once broken holds, and reports whether the Goal was ever frozen.
func (m *machine) readOnlyWhen(dir string, broken func(faultio.Effect) bool) (frozen *bool) {
	frozen = new(bool)
	failing := false
	faultio.Interpose(func(e faultio.Effect) error {
		*frozen = *frozen || fence.ReadSelector(m.place).Frozen != nil
		if failing = failing || broken(e); failing && strings.Contains(e.Label, dir) {
			return &fs.PathError{Op: e.Kind, Path: dir, Err: syscall.EROFS}
		}
		return e.Do()
	})
	m.t.Cleanup(func() { faultio.Interpose(nil) })
	return frozen
}

func TestAHandOverToADriveThatFails(t *testing.T) {
	m := newMachineWithShop(t)
	for name, c := range map[string]struct {
		from   func(e faultio.Effect, file string) bool
		frozen bool
	}{
		"from the start":      {func(faultio.Effect, string) bool { return true }, false},
		"at the first name":   {func(e faultio.Effect, _ string) bool { return strings.HasSuffix(e.Label, "goal.tar.gz") }, false},
		"while it is written": {func(e faultio.Effect, _ string) bool { return strings.Contains(e.Label, "partial") }, true},
		"at the last rename":  {func(e faultio.Effect, file string) bool { return strings.HasSuffix(e.Label, file) }, true},
	} {
		file := filepath.Join(t.TempDir(), "goal.tar.gz")
		frozen := m.readOnlyWhen(filepath.Dir(file), func(e faultio.Effect) bool { return c.from(e, file) })
		expectRefusal(t, m.runRequest(migrate.Request{Command: migrate.Export, Backup: file, HandOver: true}), "backup_unwritable")
		require.NoError(t, m.commit(name))
		if _, err := os.Stat(file); err == nil || *frozen != c.frozen || m.status().State == "unfinished" {
			t.Errorf("%s: frozen %v, then %s; the file: %v", name, *frozen, m.status().State, err)
		}
	}
}

func TestAHandOverTriesTheRegistryBeforeTheFreeze(t *testing.T) {
	m := newMachineWithShop(t)
	frozen := m.readOnlyWhen(m.project, func(faultio.Effect) bool { return true })
	if err := m.runRequest(migrate.Request{Command: migrate.Export, Backup: t.TempDir(), HandOver: true}); err == nil || *frozen || m.status().State == "unfinished" {
		t.Errorf("frozen %v, then %s: %v", *frozen, m.status().State, err)
	}
	require.NoError(t, m.commit("still-here"))
}

func TestTakingBackFromAReadOnlyDriveNamesTheFile(t *testing.T) {
	m := newMachineWithShop(t)
	file := m.export(true)
	m.readOnlyWhen(filepath.Dir(file), func(faultio.Effect) bool { return true })
	goal := m.goal()
	plan, err := goal.Preview(t.Context(), accepting(abort, "handed_over:4"))
	require.NoError(t, err)
	result, err := goal.Execute(t.Context(), plan)
	require.NoError(t, err)
	require.NoError(t, m.commit("back"))
	if len(result.Notes) == 0 || !strings.Contains(result.Notes[0].Text, file+" could not be removed") {
		t.Errorf("the notes are %q", result.Notes)
	}
}
