package transfer_test

import (
	"fmt"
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
	"github.com/loopx-project/loopx-migrate/internal/engine/transfer"
	"github.com/loopx-project/loopx-migrate/internal/goal/backup"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/backuptest"
)

func exportTo(path string) migrate.Request {
	return migrate.Request{Command: migrate.Export, Backup: path}
}

// unpacked extracts the only Goal of a backup.
func unpacked(t *testing.T, path string) (backup.Stage, backup.Contents) {
	t.Helper()
	file, err := backup.Open(t.Context(), path)
	require.NoError(t, err)
	goal, err := file.Goal(file.IDs[0])
	require.NoError(t, err)
	stage, err := backup.NewStage(t.TempDir(), goal.ID)
	require.NoError(t, err)
	contents, err := file.Extract(t.Context(), goal, stage)
	require.NoError(t, err)
	return stage, contents
}

func preferenceJournal(agent, goal, stateFile string) (path, text string) {
	return "agent-preferences/" + authority.GoalHash(agent+goal+stateFile) + "/authority-store-" + authority.GoalHash16("preferences") + ".json",
		fmt.Sprintf(`{"head":{"scope":{"agent_id":%q,"goal_id":%q,"goal_instance_id":null,"goal_state_ref":%q}}}`, agent, goal, stateFile)
}

// Every file of a Goal is either in the backup, or named by the preview and by the file itself.
func TestExportCarriesOrNames(t *testing.T) {
	m, codex := newMachineWithShop(t), t.TempDir()
	t.Setenv("CODEX_HOME", codex)
	own, ownText := preferenceJournal("ana", "shop", m.stateFile())
	carried := map[string]string{"runtime/" + own: ownText}
	for _, path := range []string{"runtime/goals/shop/poetry.lock", "runtime/goals/shop/draft.tmp", "runtime/goals/shop/.DS_Store",
		"runtime/goals/shop-" + authority.GoalHash16("shop") + "/scheduler-state/a.json",
		"runtime/steward-monitors/shop/scopes/prices.json",
		"project/.loopx/goals/shop/notes.md", "project/.codex/goals/shop/old.md", "project/.loopx/domain-state/shop/ledger.jsonl"} {
		carried[path] = path
	}
	if runtime.GOOS == "linux" {
		for _, name := range []string{"Notes.md", "notes.md", `a\b`, "caf\xe9", "caf\xe8", "caf\u00e9", "cafe\u0301", "line\nbreak"} {
			carried["runtime/goals/shop/"+name] = name
		}
	}
	for path, text := range carried {
		write(t, filepath.Join(m.dir, path), text)
	}
	foreign, foreignText := preferenceJournal("ana", "other", m.stateFile())
	outdated, outdatedText := preferenceJournal("ben", "shop", "/before/the/move.md")
	for path, text := range map[string]string{"runtime/" + foreign: foreignText, "runtime/" + outdated: outdatedText,
		"runtime/goals/other/log": "secret", "project/.loopx/config/lark.json": "secret", "project/.loopx/goal-channel-1.json": "secret",
		"runtime/chat/other.json": `{"goal_id": "workshop"}`, "runtime/goals/shop/" + strings.Repeat("d/", 70) + "deep": "x",
		"runtime/.local/manager-context/entries/a/1.json": `{"goal_id": "shop"}`, "runtime/.local/manager-context/entries/a/2.json": `{"goal_id": "shop"}`,
		"runtime/.local/manager-context/entries/b/3.json": `{"goal_id": "other"}`, "runtime/.local/manager-context/replies/2/conclusion.json": "{}"} {
		write(t, filepath.Join(m.dir, path), text)
	}
	for _, unnamed := range []string{"steward-monitors/other/scopes/prices.json", "context-delivery/shop.json",
		"goals/shop/log.ts-effect.lock.abandoned." + authority.GoalHash("token")} {
		write(t, filepath.Join(m.place.Root(), unnamed), "secret")
	}
	write(t, filepath.Join(codex, "automations", "nightly", "automation.toml"), `prompt = "loopx quota should-run --goal-id shop"`)
	named := []string{"deeper than a backup allows", "ben remembered", "manager-context (requests between agents)",
		"nightly", "private settings", "chat bindings"}
	if runs, disk := filepath.Join(m.place.Root(), "goals", "shop", "runs"), filepath.Join(m.dir, "disk"); runtime.GOOS != "windows" {
		require.NoError(t, os.Rename(runs, disk))
		require.NoError(t, os.Symlink(disk, runs))
		require.NoError(t, os.Symlink(filepath.Join(m.project, ".loopx", "config"), filepath.Join(runs, "..", "materials")))
		carried["runtime/goals/shop/runs/index.jsonl"], named = read(t, disk, "index.jsonl"), append(named, "materials is a link")
		expectRefusal(t, m.runRequest(exportTo(disk)), "flag_value")
	}

	goal, file := m.goal(), filepath.Join(t.TempDir(), "shop.tar.gz")
	plan, err := goal.Preview(t.Context(), exportTo(file))
	require.NoError(t, err)
	_, err = goal.Execute(t.Context(), plan)
	require.NoError(t, err)
	stage, contents := unpacked(t, file)
	for path, want := range carried {
		if got := read(t, stage.Dir, strings.NewReplacer("runtime/", "root/", "project/", "project-files/").Replace(path)); got != want {
			t.Errorf("%q has %q", path, got)
		}
	}
	for _, member := range backuptest.Unpack(t, []byte(read(t, file))) {
		if text := string(member.Content); text == "secret" || text == foreignText || text == outdatedText {
			t.Errorf("the backup has %s", member.Name)
		}
	}
	for _, says := range named {
		if !strings.Contains(fmt.Sprint(plan.Notes), says) || !strings.Contains(fmt.Sprint(contents.Omitted), says) || len(contents.Omitted) != len(named) {
			t.Errorf("want %q in the preview %q and in the file %q", says, plan.Notes, contents.Omitted)
		}
	}
}

func TestExportCarriesTheReceiptsOfARolledBackGoal(t *testing.T) {
	t.Parallel()
	bakery := fixture.NewBakery(t, fixture.BakeryState)
	m := &machine{t: t, options: migrate.Options{Registry: bakery.Registry, LoopX: "none"}}
	m.place = m.goal().Flow.Place
	require.NoError(t, m.runRequest(migrate.Request{Command: migrate.Cutover, To: migrate.Target{Kind: migrate.SQLite}, WritersStopped: true}))
	require.NoError(t, m.commit("in-sqlite"))
	require.NoError(t, m.runRequest(migrate.Request{Command: migrate.Rollback, WritersStopped: true}, "receipts_not_replayable", "legacy_read_only_in_loopx_2_1"))
	file, err := backup.Open(t.Context(), m.export(false))
	require.NoError(t, err)
	if found, err := transfer.Verify(t.Context(), stores.Opener{}, file, "bakery"); err != nil || !found.Markdown || found.OperationID != "in-sqlite" {
		t.Fatalf("the backup has %+v: %v", found, err)
	}

	require.NoError(t, os.RemoveAll(filepath.Join(m.place.Migration(), "retained")))
	if _, contents := unpacked(t, m.export(false)); contents.Retained != nil || !strings.Contains(fmt.Sprint(contents.Omitted), "receipts") {
		t.Errorf("without the archive, the backup says %q", contents.Omitted)
	}
	require.NoError(t, os.Remove(m.goal().Flow.Registration.StateFile))
	_, err = m.goal().Preview(t.Context(), exportTo(t.TempDir()))
	expectRefusal(t, err, "state_file_missing")
}

func TestAFolderGetsANewNameEachTime(t *testing.T) {
	t.Parallel()
	m, dir := newMachineWithShop(t), t.TempDir()
	goal := m.goal()
	goal.Flow.Clock = func() time.Time { return time.Date(2031, 2, 3, 4, 5, 6, 0, time.UTC) }
	require.NoError(t, m.apply(goal, exportTo(dir)))
	plan, err := goal.Preview(t.Context(), exportTo(dir))
	require.NoError(t, err)
	for _, want := range []string{"done", "replayed"} {
		if result, err := goal.Execute(t.Context(), plan); err != nil || result.Status != want {
			t.Fatalf("want %s, got %s: %v", want, result.Status, err)
		}
	}
	if files, _ := filepath.Glob(filepath.Join(dir, "*")); len(files) != 2 || !strings.HasPrefix(filepath.Base(files[1]), "shop-2031-02-03T040506Z-") {
		t.Errorf("the folder has %q", files)
	}
	require.NoError(t, m.runRequest(migrate.Request{Command: migrate.Export, Backup: dir, HandOver: true}))
	expectRefusal(t, m.runRequest(exportTo(dir)), "handed_over") // or the newest file of each night would be another hand-over
}

func TestTheNextExportRemovesWhatAKilledOneLeft(t *testing.T) {
	t.Parallel()
	m, dir := newMachineWithShop(t), t.TempDir()
	var own string
	goal := m.goal()
	goal.Flow.Clock = func() time.Time {
		if found, _ := filepath.Glob(filepath.Join(dir, ".loopx-migrate-*")); len(found) > 0 {
			own = found[0]
		}
		return time.Now()
	}
	require.NoError(t, m.apply(goal, exportTo(dir)))
	killed, running := own[:len(own)-8]+"00000000", own[:len(own)-8]+"11111111"
	old, recent := filepath.Join(dir, ".loopx-migrate-backup-0000000000000000"), filepath.Join(dir, ".loopx-migrate-backup-1111111111111111")
	handOver := filepath.Join(dir, ".loopx-migrate-handover-0000000000000000")
	for _, work := range []string{killed, running, old, recent, handOver} {
		write(t, filepath.Join(work, "partial"), "x")
		if work == old || work == handOver || work == killed && runtime.GOOS == "windows" { // which cannot lock a folder
			require.NoError(t, os.Chtimes(work, time.Time{}, time.Now().Add(-48*time.Hour)))
		}
	}
	held, err := system.Open(running)
	require.NoError(t, err)
	defer held.Close()
	_, _ = system.TryLock(held.Fd())
	require.NoError(t, m.runRequest(exportTo(dir)))
	left, _ := filepath.Glob(filepath.Join(dir, ".*"))
	if want := slices.Sorted(slices.Values([]string{running, recent, handOver})); !slices.Equal(left, want) {
		t.Errorf("left %q, want %q", left, want)
	}
}

func TestWhatThePreviewOfAHandOverRefuses_Slow(t *testing.T) {
	t.Parallel()
	m := newMachineWithShop(t)
	preview := func(to string) error {
		_, err := m.goal().Preview(t.Context(), migrate.Request{Command: migrate.Export, Backup: to, HandOver: true})
		return err
	}
	expectRefusal(t, preview(backup.Stdio), "flag_value")
	require.NoError(t, os.Truncate(m.stateFile(), 17<<20))
	expectRefusal(t, preview(t.TempDir()), "file_too_large")
	require.NoError(t, os.Remove(m.stateFile()))
	require.NoError(t, os.Mkdir(m.stateFile(), 0o700))
	expectRefusal(t, preview(t.TempDir()), "place_taken")
}

func TestThePreviewOfAHandOverNamesTheHostsThatItLocksOut(t *testing.T) {
	t.Parallel()
	m, now := newMachineWithShop(t), time.Now()
	require.NoError(t, gateway.UpdateHosts(t.Context(), m.place, time.Minute, func(h *gateway.Hosts) error {
		h.Hosts = []gateway.Host{{Name: "laptop", JoinedAt: now}, {Name: "sold", JoinedAt: now, RevokedAt: now}, {Name: "desk", JoinedAt: now}}
		return nil
	}))
	plan, err := m.goal().Preview(t.Context(), migrate.Request{Command: migrate.Export, Backup: t.TempDir(), HandOver: true})
	if err != nil || !strings.Contains(fmt.Sprint(plan.Notes), ": laptop, desk}") {
		t.Errorf("the notes are %q: %v", plan.Notes, err)
	}
}

// Its digest differs, and restoring it would still take the Goal back.
func TestARepackedHandOverIsStillThisMachinesOwn(t *testing.T) {
	t.Parallel()
	m := newMachineWithShop(t)
	m.expectHolds(saveBackup(t, backuptest.Unpack(t, []byte(read(t, m.export(true)))).Tar(t)), "handed_over:4")
}
