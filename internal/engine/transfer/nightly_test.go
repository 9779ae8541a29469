package transfer_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/backuptest"
)

func TestCommitsThatCanBeReadGetABackup_Slow(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(*testing.T, *machine){
		"the selector":      func(t *testing.T, m *machine) { require.NoError(t, os.Remove(m.place.Selector())) },
		"a sound selector":  func(t *testing.T, m *machine) { write(t, m.place.Selector(), "{") },
		"the writer fence":  func(t *testing.T, m *machine) { require.NoError(t, os.Remove(m.place.WriterFence())) },
		"a sound fence":     func(t *testing.T, m *machine) { write(t, m.place.WriterFence(), "{") },
		"its whole project": func(t *testing.T, m *machine) { require.NoError(t, os.RemoveAll(m.project)); m.options.Registry = "" },
		"the right to write": func(t *testing.T, m *machine) {
			require.NoError(t, m.runRequest(migrate.Request{Command: request.CommandFreeze, To: migrate.Target{Kind: migrate.File}}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m, other := newMachineWithShop(t), newMachine(t, "shop")
			lose(t, m)
			file := m.export(false)
			expectMentions(t, "the preview", notesOf(other.expectHolds(file, "commands_in_backup")), "Left out: no ")
			other.restoreTaking(file)
			if got := other.operations(); !slices.Equal(got, shopOperations) {
				t.Errorf("the backup has %q", got)
			}
		})
	}
}

func TestARetiredStoreIsNotBackedUpForALostOne(t *testing.T) {
	t.Parallel()
	m := newMachineWithShop(t)
	require.NoError(t, m.runRequest(migrate.Request{Command: migrate.Cutover, To: migrate.Target{Kind: migrate.File}}))
	require.NoError(t, m.commit("after the move"))
	require.NoError(t, os.Remove(m.place.Journal()))
	m.exportsNothing(t, m.goal(), false, "no_store_is_authority")
}

func TestAnIncompleteBackupIsWrittenAndFails(t *testing.T) {
	t.Parallel()
	for want, spoil := range map[string]func(*machine){
		hold.CommitsMissing: func(m *machine) { // an older copy of the store is put back
			older := read(t, m.place.Database())
			require.NoError(t, m.commit("lost"))
			m.status()
			write(t, m.place.Database(), older)
		},
		"place_taken": func(m *machine) {
			require.NoError(t, os.Remove(m.stateFile()))
			require.NoError(t, os.Mkdir(m.stateFile(), 0o700))
		},
	} {
		m, file := newMachineWithShop(t), filepath.Join(t.TempDir(), "shop.tar.gz")
		spoil(m)
		if err := m.runRequest(migrate.Request{Command: migrate.Export, Backup: file, HandOver: true}); err == nil || pathname.Exists(file) {
			t.Errorf("%s: it was handed over", want)
		}
		err := m.runRequest(exportTo(file))
		expectRefusal(t, err, want)
		expectMentions(t, "the error", err.Error(), "was written, but is incomplete")
		newMachine(t, "shop").restoreTaking(file)
	}
}

func TestAnUncheckedBackupIsNotCalledIncomplete(t *testing.T) {
	t.Parallel()
	m, file := newMachineWithShop(t), filepath.Join(t.TempDir(), "shop.tar.gz")
	write(t, filepath.Join(m.place.Migration(), "host.json"), "")

	err := m.runRequest(exportTo(file))

	expectRefusal(t, err, "record_tampered")
	require.ErrorContains(t, err, "was written, but its completeness could not be checked")
	other := newMachine(t, "shop")
	other.restoreTaking(file)
	require.Equal(t, shopOperations, other.operations())
}

func TestAnOperationIDRepeatsOnlyTheSameGoalsBackup(t *testing.T) {
	t.Parallel()
	r := migrate.Request{Command: migrate.Export, Backup: t.TempDir(), OperationID: "nightly"}
	other := newMachine(t, "imp")
	require.NoError(t, other.restore(saveBackup(t, backuptest.State)))
	for _, m := range []*machine{newMachineWithShop(t), other, other} {
		require.NoError(t, m.runRequest(r))
	}
	if files, err := os.ReadDir(r.Backup); err != nil || len(files) != 2 {
		t.Errorf("the folder has %v: %v", files, err)
	}
}

func TestWhatTheTableDoesNotKnowIsNamed(t *testing.T) {
	t.Parallel()
	m := newMachineWithShop(t)
	for path, text := range map[string]string{
		"project/.loopx/deepresearch/a/b.md": "", "project/.loopx/lark-kanban.json": "", "project/.loopx/goals/README.md": "",
		"project/.loopx/goals/other/notes.md": "", "project/.loopx/registry.json.lock": "", "project/.local/loopx/recall/shop/1.json": "",
		"runtime-root/later/shop/x": "", "runtime-root/index/1.json": `{"goal_id": "shop"}`, "runtime-root/unrelated/1.json": `{"goal_id": "shop2"}`,
	} {
		write(t, m.pathOf(path), text)
	}
	m.edit(t, m.options.Registry, `"goals": [`, `"agent_backends": [], "goals": [`)
	plan, err := m.goal().Preview(t.Context(), exportTo(filepath.Join(t.TempDir(), "x")))
	require.NoError(t, err)
	expectMentions(t, "the preview", filepath.ToSlash(notesOf(plan)), ".loopx/deepresearch stays", "lark-kanban.json stays", "goals/README.md stays", "recall/shop (",
		"runtime/later stays", "runtime/index stays", "agent_backends", "!other", "!.lock", "!unrelated")
	if n := strings.Count(notesOf(plan), "Left out"); n != 7 {
		t.Errorf("it names %d things:\n%s", n, notesOf(plan))
	}
	theirs := saveBackup(t, backuptest.Unchecked(t, backuptest.State).With(backuptest.File("project/.loopx/deepresearch/a.md", "x")).Pack(t))
	expectMentions(t, "the preview", notesOf(newMachine(t, "shop").expectHolds(theirs, "commands_in_backup")), ".loopx/deepresearch stays")
}

func TestExportsAtOnceLeaveEachOtherAlone_Slow(t *testing.T) {
	t.Parallel()
	m, folder := newMachineWithShop(t), t.TempDir()
	var exports sync.WaitGroup
	for range 8 {
		goal := m.goal()
		exports.Go(func() {
			for range 3 {
				if err := m.apply(goal, exportTo(folder)); err != nil {
					t.Error(err)
				}
			}
		})
	}
	exports.Wait()
	if files, err := os.ReadDir(folder); err != nil || len(files) != 24 {
		t.Errorf("the folder has %d entries: %v", len(files), err)
	}
}
