package transfer_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/goal/testwriter"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/backuptest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

var abort = migrate.Request{Command: migrate.Abort}

// direct commits to a store without a look at the selector, as another host or an old writer would.
func (m *machine) direct(ref driver.Ref, operation string) error {
	_, err := testwriter.Mark(m.t.Context(), stores.Opener{}, ref, operation, "test_event_v0")
	return err
}

func TestHandedOverWorkedOnAndHandedBack(t *testing.T) {
	t.Parallel()
	for _, kind := range []migrate.Target{{Kind: migrate.SQLite}, {Kind: migrate.File}} {
		t.Run(string(kind.Kind), func(t *testing.T) {
			t.Parallel()
			old, laptop := newMachineWithShop(t), newMachine(t, "shop")
			if kind.Kind == migrate.File {
				require.NoError(t, old.runRequest(migrate.Request{Command: migrate.Cutover, To: kind}))
			}
			require.NoError(t, old.commit("at-home"))
			there := old.export(true)
			if old.commit("too-late") == nil || old.direct(old.database(driver.AccessWrite), "too-late") == nil || strings.Contains(read(t, old.options.Registry), `"shop"`) {
				t.Fatal("the Goal still takes writes here, or is still registered")
			}
			old.options.GoalID = "" // it is found without its registry entry
			if s := old.status(); s.State != "handed_over" || s.Position.Live() {
				t.Errorf("the state is %s", s.State)
			}
			for _, r := range []migrate.Request{{Command: migrate.Cutover, To: migrate.Target{Kind: migrate.File}}, {Command: request.CommandAdopt}, abort,
				{Command: migrate.Abort, WithoutRecord: true}, {Command: migrate.Export, Backup: there + "2", HandOver: true}} {
				expectRefusal(t, old.runRequest(r), "handed_over")
			}
			old.expectHolds(there, "handed_over:5") // restoring its own file would take it back

			require.NoError(t, os.Remove(there))
			require.NoError(t, laptop.restore(old.export(false), "commands_in_backup")) // a lost file can be written again
			require.NoError(t, laptop.commit("on-the-road"))
			write(t, laptop.stateFile(), read(t, laptop.stateFile())+"- Written on the road.\n")
			write(t, filepath.Join(laptop.place.Root(), "goals", "shop", "rollout-event-log.jsonl"), "longer\n")
			want, _ := laptop.expectLive()

			old.expectHolds(laptop.export(false), "handed_over:5") // the laptop has not stopped
			back := laptop.export(true)
			require.NoError(t, old.restore(back))
			if got, _ := old.expectLive(); !slices.Equal(got, want) || len(got) != 6 {
				t.Errorf("it came back with\n%q, want\n%q", got, want)
			}
			if !strings.Contains(read(t, old.stateFile()), "on the road") || read(t, old.place.Root(), "goals", "shop", "rollout-event-log.jsonl") != "longer\n" {
				t.Error("the prose or the log of the other machine did not come back")
			}
			old.export(true)
			old.expectHolds(back, "handed_over:6") // that file is spent
			require.NoError(t, old.runRequest(abort, "handed_over:6"))
			require.NoError(t, old.commit("home-again"))
		})
	}
}

func TestTakingBackNeedsTheHoldAndRemovesTheFile(t *testing.T) {
	t.Parallel()
	m := newMachineWithShop(t)
	before := read(t, m.options.Registry)
	file := m.export(true)
	require.NoError(t, m.runRequest(migrate.Request{Command: migrate.Export, Backup: file + ".again"}))
	require.NoError(t, m.runRequest(abort, "handed_over:4"))
	require.NoError(t, m.commit("back"))
	if left, err := os.ReadDir(filepath.Dir(file)); err != nil || len(left) > 0 || read(t, m.options.Registry) != before {
		t.Errorf("%v is left, and the registry is %s: %v", left, read(t, m.options.Registry), err)
	}
}

func TestAFileThatDoesNotExtendTheFencedStore(t *testing.T) {
	t.Parallel()
	m, fork := newMachineWithShop(t), newMachineWithShop(t)
	older := fork.export(false)
	require.NoError(t, m.commit("here"))
	require.NoError(t, fork.commit("there"))
	m.export(true)
	expectRefusal(t, m.restore(older), "backup_outdated")
	m.expectHolds(fork.export(true), "other_commits:5")
}

// whileFrozen runs do once, when the Goal next asks for the time behind a frozen selector.
func (m *machine) whileFrozen(goal *migrate.Goal, do func()) {
	var once sync.Once
	goal.Flow.Clock = func() time.Time {
		if fence.ReadSelector(m.place).Frozen != nil {
			once.Do(do)
		}
		return time.Now()
	}
}

func TestAFailedHandOverIsUndone(t *testing.T) {
	t.Parallel()
	m := newMachineWithShop(t)
	for want, spoil := range map[string]func(file string){
		"backup_unwritable": func(file string) { require.NoError(t, os.RemoveAll(filepath.Dir(file))) }, // the drive is pulled
		"plan_changed":      func(string) { m.addAgent(t, "agent-late") },                               // the file would lack the setting
		"archive_exists":    func(file string) { write(t, file, "mine") },                               // only the last rename fails
	} {
		goal, file := m.goal(), filepath.Join(t.TempDir(), "goal.tar.gz")
		m.whileFrozen(goal, func() { spoil(file) })
		expectRefusal(t, m.apply(goal, migrate.Request{Command: migrate.Export, Backup: file, HandOver: true}), want)
		require.NoError(t, m.commit("after-"+want))
		if left, _ := filepath.Glob(filepath.Join(filepath.Dir(file), ".*")); len(left) > 0 || !m.status().Position.Live() || want == "archive_exists" && read(t, file) != "mine" {
			t.Errorf("%s: %v is left, and %s", want, left, m.status().Position.Describe())
		}
	}
}

func TestExportRefusals(t *testing.T) {
	t.Parallel()
	m := newMachineWithShop(t)
	taken := saveBackup(t, []byte("mine"))
	for file, want := range map[string]string{taken: "archive_exists", filepath.Join(taken+"s", "x"): "folder_missing", "": "target_required",
		filepath.Join(m.place.Root(), "goals", "shop", "x"): "flag_value"} {
		for _, handOver := range []bool{false, true} {
			expectRefusal(t, m.runRequest(migrate.Request{Command: migrate.Export, Backup: file, HandOver: handOver}), want)
		}
	}
	require.NoError(t, m.runRequest(migrate.Request{Command: request.CommandImport, To: migrate.Target{Kind: migrate.File}}))
	expectRefusal(t, m.runRequest(migrate.Request{Command: migrate.Export, Backup: taken + "2", HandOver: true}), "wrong_phase")
}

func TestMarkdownIsBackedUpButNotHandedOver(t *testing.T) {
	t.Parallel()
	bakery := fixture.NewBakery(t, fixture.BakeryState)
	m, other := &machine{t: t, options: migrate.Options{Registry: bakery.Registry, LoopX: "none"}}, newMachine(t, "bakery")
	expectRefusal(t, m.runRequest(migrate.Request{Command: migrate.Export, Backup: filepath.Join(t.TempDir(), "x"), HandOver: true}), "no_store_is_authority")
	require.NoError(t, other.restore(m.export(false)))
	if _, last := other.expectLive(); len(last.Todos) != 2 {
		t.Errorf("the head is %s", last.Spell())
	}
}

func TestAGoalInPostgreSQL_Slow(t *testing.T) {
	d := pgtest.New(t)
	m, server := changeServerStore(t, d)
	require.NoError(t, m.direct(server, "in-the-server"))

	file := m.export(false)
	for _, member := range backuptest.Unpack(t, []byte(read(t, file))) {
		if strings.Contains(string(member.Content), d.Name) {
			t.Errorf("%s names the server", member.Name)
		}
	}
	expectRefusal(t, m.restore(file), "goal_exists")

	copied := newMachine(t, "shop")
	require.NoError(t, os.CopyFS(copied.place.Root(), os.DirFS(m.place.Root())))
	write(t, copied.options.Registry, `{"goals": [{"id": "shop", "repo": ".", "state_file": "GOAL.md"}]}`)
	expectRefusal(t, copied.runRequest(migrate.Request{Command: migrate.Export, Backup: file + "2", HandOver: true}), "led_elsewhere")

	m.export(true)
	if m.direct(server, "another-host") == nil {
		t.Fatal("another host can still write")
	}
	require.NoError(t, m.runRequest(abort, "handed_over:5"))
	require.NoError(t, m.direct(server, "taken-back"))
	if s := m.status(); s.Position.Row().ID != "migrated" {
		t.Fatalf("after the abort: %s", s.Position.Describe())
	}

	laptop := newMachine(t, "shop")
	require.NoError(t, laptop.restore(m.export(true), "commands_in_backup"))
	require.NoError(t, laptop.commit("on-the-road"))
	require.NoError(t, m.restore(laptop.export(true)))
	if got := m.operations()[4:]; !slices.Equal(got, []string{"in-the-server", "taken-back", "on-the-road"}) || m.direct(server, "stale-host") == nil {
		t.Errorf("it came back with %q, or the server takes writes", got)
	}
	require.NoError(t, m.runRequest(toServer, "needs_service_runtime", "rehearsal_missing"))
	require.NoError(t, m.direct(server, "served-again"))
}
