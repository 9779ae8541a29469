package transfer_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/backuptest"
)

const (
	shopCreation = "goal-create:dc7bb406c40f4b9e81b39c1bbc7651d8"
	shopIdentity = "sqlite:a5dd2fa5af404c79a0cf18a7b7b5e5c4"
	shopCapture  = "8d9001d32c6a703d95921a77115050f33dd823d3f1730bd35215dcbecad6dc20/authority.jsonl"
	oldMachine   = "/dev/shm/rs/a"
)

var shopOperations = []string{shopCreation, "add-docs", "add-val", "add-soak"}

func TestRestoreOnAnotherMachine(t *testing.T) {
	t.Parallel()
	for name, content := range map[string][]byte{
		"capture":   backuptest.State,
		"raw store": backuptest.Unchecked(t, backuptest.State).Without("authority-captures").Pack(t),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m, file := newMachine(t, "shop"), saveBackup(t, content)
			before := fixture.TreeHash(t, m.dir)
			plan := m.expectHolds(file, "commands_in_backup")
			fixture.Unchanged(t, m.dir, before)
			if !slices.Contains(plan.Notes, cutover.Note{Label: "Command", Text: `"make test"`}) {
				t.Errorf("the preview does not list the command: %q", plan.Notes)
			}
			require.NoError(t, m.restore(file, "commands_in_backup"))

			if got := m.operations(); !slices.Equal(got, shopOperations) || m.status().Verdict.Identity == shopIdentity {
				t.Errorf("the store %s has %q", m.status().Verdict.Identity, got)
			}
			if got, want := read(t, m.place.WriterFence()), backuptest.Unpack(t, content).Content(t, "legacy-writer-fence-8d9001"); got != string(want) {
				t.Errorf("the writer fence is %s", got)
			}
			state, entry, runs := read(t, m.stateFile()), read(t, m.options.Registry), read(t, m.place.Root(), "goals", "shop", "runs", "index.jsonl")
			var run struct {
				Path string `json:"json_path"`
			}
			require.NoError(t, json.Unmarshal([]byte(runs), &run))
			read(t, run.Path)
			if !strings.Contains(state, "> Ship it") || strings.Contains(state, shopIdentity) || !strings.Contains(entry, "agent-north") ||
				strings.Contains(entry+runs, oldMachine) || strings.Contains(entry, "creation_operation_id") || strings.Contains(entry, "storage_target") {
				t.Errorf("state file, registry and runs are\n%s\n%s\n%s", state, entry, runs)
			}
			if names, err := os.ReadDir(filepath.Join(m.place.Root(), "goals")); err != nil || len(names) != 1 {
				t.Errorf("the runtime root has the Goals %v: %v", names, err)
			}
			require.NoError(t, m.commit("after"))
			expectRefusal(t, m.restore(file), "goal_exists")
		})
	}
}

func TestMarkdownGoesThroughCutover(t *testing.T) {
	t.Parallel()
	for id, content := range map[string][]byte{"notes": backuptest.State, "imp": backuptest.Import} {
		m, file := newMachine(t, id), saveBackup(t, content)
		m.expectHolds(file, "handoff_mode_unsaid")
		require.NoError(t, m.restoreWith(migrate.Request{Command: migrate.Restore, Backup: file, HandoffMode: "hard_lease"}))
		_, last := m.expectLive()
		state := read(t, m.project, ".codex", "goals", id, "ACTIVE_GOAL_STATE.md")
		if !strings.Contains(string(last.Spell()), "Old todo") || last.Members.Text("handoff_mode") != "hard_lease" || !strings.Contains(state, "Old todo") {
			t.Errorf("%s: the head is %s, and the state file\n%s", id, last.Spell(), state)
		}
	}
}

func TestPortableArchive(t *testing.T) {
	t.Parallel()
	all := backuptest.Unpack(t, backuptest.State)
	m, file := newMachine(t, "shop"), saveBackup(t, all.Content(t, shopCapture))
	m.expectHolds(file, "validation_missing")
	require.NoError(t, m.restore(file, "validation_missing:"+validated))
	if got := m.operations(); !slices.Equal(got, shopOperations) {
		t.Errorf("the store has %q", got)
	}

	supplied := newMachine(t, "shop") // the project still has the state file, and with it the command
	write(t, supplied.stateFile(), string(all.Content(t, "goals/shop/ACTIVE_GOAL_STATE.md")))
	require.NoError(t, supplied.restore(file))

	plain := newMachine(t, "imp")
	require.NoError(t, plain.restore(saveBackup(t, all.Content(t, "9bd65b64aa13ed0aee217b1954e908f7279782863f8576c6751a89275148ff3f/authority.jsonl"))))
	if state := read(t, plain.stateFile()); !strings.Contains(state, "Old todo") {
		t.Errorf("the state file is\n%s", state)
	}
}

func TestDamagedHistoriesAreRefused(t *testing.T) {
	t.Parallel()
	all := backuptest.Unchecked(t, backuptest.State)
	archive := all.Content(t, shopCapture)
	for name, content := range map[string][]byte{
		"capture":      all.Replace(shopCapture, "Write the manual", "Write the manuel").Pack(t),
		"raw store":    all.Without("authority-captures").Replace(".sqlite", "add-docs", "add-dogs").Pack(t),
		"no database":  all.Without("authority-captures").Replace(".sqlite", "SQLite format", "SQLite formal").Pack(t),
		"declaration":  all.Replace("todo-validation-declarations", `"goal_id"`, `"x": NaN, "goal_id"`).Pack(t),
		"short":        archive[:len(archive)-200],
		"another Goal": all.Without(shopCapture).With(backuptest.File("authority-captures/"+shopCapture, string(all.Content(t, "ff3f/authority.jsonl")))).Pack(t),
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t, "shop")
			before := fixture.TreeHash(t, m.dir)
			expectRefusal(t, m.restore(saveBackup(t, content), "commands_in_backup"), "backup_invalid")
			fixture.Unchanged(t, m.dir, before)
		})
	}
}

func TestTheBackupChoosesNoDestinationAndNoServer(t *testing.T) {
	t.Parallel()
	const usual = `"state_file": ".loopx/goals/shop/ACTIVE_GOAL_STATE.md"`
	for _, path := range []string{"../outside.md", "AGENTS.md", ".git/hooks/pre-commit", ".loopx/goals/shop/../../registry.json", "/etc/motd"} {
		m := newMachine(t, "shop")
		all := backuptest.Unchecked(t, backuptest.State).Replace("registry", usual, `"state_file": "`+path+`", "event_log": "/etc/shadow", `+
			`"remote_authority": {"enabled": false, "url": "https://old.example"}, "hook": {"probe_argv": ["sh", "-c", "id"]}`).
			Replace("index.jsonl", oldMachine+"/home/.loopx/goals/shop/runs/2026-12-25T20-20-07-00-00.md", "/etc/passwd").
			Replace("index.jsonl", `"json_path"`, `"python_reads": NaN, "json_path": "/etc/group", "json_path"`).
			Replace("registry", "check --scan-root", "check; id; loopx check --scan-root")
		file := saveBackup(t, all.Pack(t))
		m.expectHolds(file, "commands_in_backup", "commands_in_backup", "commands_in_backup")
		require.NoError(t, m.restore(file, "commands_in_backup"))
		written := read(t, m.options.Registry) + read(t, m.place.Root(), "goals", "shop", "runs", "index.jsonl")
		if !strings.Contains(written, usual) || strings.Contains(written, `"/etc/`) || strings.Contains(written, "old.example") {
			t.Errorf("%s: registry and runs are %s", path, written)
		}
		for dir, want := range map[string]int{m.dir: 2, m.project: 1} {
			if names, err := os.ReadDir(dir); err != nil || len(names) != want {
				t.Errorf("%s: %s has %v: %v", path, dir, names, err)
			}
		}
	}
}

func TestALinkInTheProjectIsNotFollowed(t *testing.T) {
	t.Parallel()
	if runtime.GOOS == "windows" { // making a link needs a privilege there
		return
	}
	m := newMachine(t, "shop")
	require.NoError(t, os.MkdirAll(filepath.Join(m.project, ".loopx"), 0o700))
	require.NoError(t, os.Symlink(t.TempDir(), filepath.Join(m.project, ".loopx", "goals")))
	expectRefusal(t, m.restore(saveBackup(t, backuptest.State), "commands_in_backup"), "state_file_outside")
}

func TestWhichGoal(t *testing.T) {
	t.Parallel()
	file := saveBackup(t, backuptest.State)
	for id, want := range map[string]string{"": "goal_id_required", "shoq": "backup_lacks_goal"} {
		m := newMachine(t, "shop")
		m.options.GoalID = id
		err := m.restore(file)
		if expectRefusal(t, err, want); !strings.Contains(err.Error(), "imp, notes, shop") {
			t.Errorf("%v does not list the Goals", err)
		}
	}
	expectRefusal(t, newMachine(t, "shop").restore(file+".missing"), "backup_unreadable")
}

// A project folder that was copied from the old machine names that machine's paths.
func TestCopiedRegistryIsCorrected(t *testing.T) {
	t.Parallel()
	m, all := newMachine(t, "shop"), backuptest.Unpack(t, backuptest.State)
	write(t, m.options.Registry, strings.ReplaceAll(string(all.Content(t, "project/.loopx/registry.json")), oldMachine, "/nowhere"))
	write(t, m.stateFile(), string(all.Content(t, "goals/shop/ACTIVE_GOAL_STATE.md")))
	require.NoError(t, m.restore(saveBackup(t, backuptest.State))) // the project has the command already
	m.options.RuntimeRoot = ""
	if m.expectLive(); strings.Contains(read(t, m.options.Registry), "/nowhere") {
		t.Error(read(t, m.options.Registry))
	}
}

func TestWhatIsNotLostIsRefused(t *testing.T) {
	t.Parallel()
	file := saveBackup(t, backuptest.State)
	t.Run("markdown", func(t *testing.T) {
		m, all := newMachine(t, "notes"), backuptest.Unpack(t, backuptest.State)
		write(t, m.options.Registry, `{"goals": [{"id": "notes", "repo": ".", "state_file": "GOAL.md"}]}`)
		write(t, filepath.Join(m.project, "GOAL.md"), string(all.Content(t, "goals/notes/ACTIVE_GOAL_STATE.md")))
		write(t, filepath.Join(m.place.Root(), "goals", "notes", "rollout-event-log.jsonl"), "") // LoopX has worked on it here
		require.NoError(t, m.restore(file))                                                      // the entry lacks its settings
		expectRefusal(t, m.restore(file), "goal_exists")
		if kind := m.status().Verdict.Kind; kind != authority.KindLegacy {
			t.Errorf("the Goal has moved to %s", kind)
		}
		stored := newMachine(t, "shop")
		write(t, stored.options.Registry, `{"goals": [{"id": "shop", "repo": ".", "state_file": "GOAL.md"}]}`)
		write(t, filepath.Join(stored.project, "GOAL.md"), fixture.BakeryState)
		write(t, filepath.Join(stored.place.Root(), "goals", "shop", "rollout-event-log.jsonl"), "")
		expectRefusal(t, stored.restore(file), "goal_exists")
	})
	t.Run("another project's", func(t *testing.T) {
		m, other := newMachine(t, "shop"), t.TempDir()
		entry, err := json.Marshal(map[string]any{"goals": []any{map[string]string{"id": "shop", "repo": other, "state_file": "GOAL.md"}}})
		require.NoError(t, err)
		write(t, filepath.Join(m.place.Root(), "registry.global.json"), string(entry))
		write(t, filepath.Join(other, "GOAL.md"), "# Theirs\n")
		expectRefusal(t, m.restore(file, "commands_in_backup"), "goal_exists")
	})
	t.Run("frozen", func(t *testing.T) {
		m := newMachineWithShop(t)
		require.NoError(t, m.runRequest(migrate.Request{Command: request.CommandFreeze, To: migrate.Target{Kind: migrate.File}}))
		expectRefusal(t, m.restore(file), "goal_exists")
	})
	t.Run("in a server that does not answer", func(t *testing.T) {
		m := newMachineWithShop(t)
		require.NoError(t, fence.Select(m.place, fence.Selection{Provider: migrate.PostgreSQL, GoalID: "shop", TenantID: "t", StoreIdentity: "postgresql:a5dd2fa5af404c79a0cf18a7b7b5e5c4"}))
		expectRefusal(t, m.restore(file), "goal_in_server")
	})
	t.Run("only the selector is lost", func(t *testing.T) {
		m := newMachineWithShop(t)
		require.NoError(t, m.commit("later"))
		require.NoError(t, os.Remove(m.place.Selector()))
		expectRefusal(t, m.restore(file), "backup_outdated")
	})
}

// lease commits a lease of the validated Todo with an epoch.
func (m *machine) lease(epoch int64) {
	m.t.Helper()
	opened, err := stores.Opener{}.Open(m.t.Context(), m.database(driver.AccessWrite))
	require.NoError(m.t, err)
	defer opened.Close()
	now, err := opened.Load(m.t.Context())
	require.NoError(m.t, err)
	_, next := m.expectLive()
	next.RaiseEpochs(map[string]int64{validated: epoch - 1}, time.Now())
	_, err = opened.Commit(m.t.Context(), authority.CommitRequest{Expected: now.Revision, OperationID: "lease", Events: []byte("[]"), Receipts: []byte("[]"), Projection: next.Spell()})
	require.NoError(m.t, err)
}

func TestALostStoreIsReplaced(t *testing.T) {
	t.Parallel()
	for name, spoil := range map[string]func(t *testing.T, database string){
		"deleted": func(t *testing.T, database string) { require.NoError(t, os.Remove(database)) },
		"emptied": func(t *testing.T, database string) { write(t, database, "") },
		"overwritten": func(t *testing.T, database string) {
			write(t, database, "no database")
			write(t, database+"-wal", "its log")
		},
		"one row": func(t *testing.T, database string) {
			write(t, database, strings.ReplaceAll(read(t, database), "add-docs", "add-dogs"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newMachineWithShop(t)
			file := m.export(false)
			m.lease(7)
			m.status() // this host has seen the lease
			prose := read(t, m.stateFile()) + "- Written after the backup.\n"
			write(t, m.stateFile(), prose)
			runs := filepath.Join(m.place.Root(), "goals", "shop", "runs", "index.jsonl")
			write(t, runs, "{}\n")
			spoil(t, m.place.Database())
			damaged, _ := os.ReadFile(m.place.Database())

			m.expectHolds(file, "commits_missing:4")
			require.NoError(t, m.restore(file, "commits_missing:4"))
			rows, last := m.expectLive()
			if len(rows) != 5 || last.Epochs()[validated] != 8 {
				t.Errorf("there are %d commits, and the epochs are %v", len(rows), last.Epochs())
			}
			if !strings.HasSuffix(read(t, m.stateFile()), "- Written after the backup.\n") || m.readQuarantined(t, "ACTIVE_GOAL_STATE.md") != prose || !strings.HasSuffix(read(t, runs), "}\n{}\n") {
				t.Error("the newer prose or run history was not kept")
			}
			if damaged != nil && m.readQuarantined(t, "*.sqlite") != string(damaged) || name == "overwritten" && m.readQuarantined(t, "*-wal") != "its log" {
				t.Error("the damaged store was not kept as it was")
			}
		})
	}
}

func TestTheStateFileAloneRevealsLostCommits(t *testing.T) {
	t.Parallel()
	m := newMachineWithShop(t)
	file := m.export(false)
	write(t, m.stateFile(), strings.ReplaceAll(read(t, m.stateFile()), ":4 records", ":9 records"))
	require.NoError(t, os.RemoveAll(m.place.Root()))
	m.expectHolds(file, "commits_missing:4", "runtime_root_lost:shop")
	require.NoError(t, m.restore(file, "commits_missing:4", "runtime_root_lost:shop"))
}

func TestATodoOnlyInAnOlderStateFileIsAHold(t *testing.T) {
	t.Parallel()
	m := newMachine(t, "shop")
	write(t, m.stateFile(), fixture.BakeryState)
	m.expectHolds(saveBackup(t, backuptest.State), "commands_in_backup", "commits_missing:4")
}

func TestOtherGoalsKeepTheirRuntimeRoot(t *testing.T) {
	t.Parallel()
	m := newMachine(t, "shop")
	write(t, m.options.Registry, `{"common_runtime_root": "../unmounted/loopx", "goals": [{"id": "other", "repo": "."}]}`)
	expectRefusal(t, m.restore(saveBackup(t, backuptest.State), "commands_in_backup"), "two_runtime_roots")
}

func TestARestoreClosesTheManifest(t *testing.T) {
	t.Parallel()
	m := newMachineWithShop(t)
	old := m.export(false)
	require.NoError(t, m.commit("before the move"))
	require.NoError(t, m.runRequest(migrate.Request{Command: migrate.Cutover, To: migrate.Target{Kind: migrate.File}}))
	require.NoError(t, m.commit("after the move"))
	file := m.export(false)
	write(t, m.place.Journal(), "{")
	expectRefusal(t, m.restore(old), "backup_outdated") // the retired store has more
	require.NoError(t, m.restore(file))
	if rows, _ := m.expectLive(); len(rows) != 6 || m.status().Manifest != nil || m.readQuarantined(t, "*.json") != "{" {
		t.Errorf("there are %d commits, and the manifest is %v", len(rows), m.status().Manifest)
	}
}

func TestAPlanBindsWhatItReplaces(t *testing.T) {
	t.Parallel()
	m := newMachineWithShop(t)
	file := m.export(false)
	require.NoError(t, os.Remove(m.place.Database()))
	plan := m.expectHolds(file)
	write(t, m.stateFile(), read(t, m.stateFile())+"- Meanwhile.\n")
	_, err := m.goal().Execute(t.Context(), plan)
	expectRefusal(t, err, "plan_changed")

	plan = m.expectHolds(file)
	for _, want := range []string{"done", "replayed"} {
		if result, err := m.goal().Execute(t.Context(), plan); err != nil || result.Status != want {
			t.Errorf("got %q, want %q: %v", result.Status, want, err)
		}
	}
}
