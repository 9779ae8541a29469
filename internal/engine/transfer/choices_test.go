package transfer_test

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/transfer"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/format/validation"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/backuptest"
)

// restored previews and executes a restore with values of --take.
func (m *machine) restored(file string, take ...string) (migrate.Result, error) {
	goal, err := migrate.OpenBackup(m.t.Context(), file, m.options)
	if err != nil {
		return migrate.Result{}, err
	}
	result, err := goal.Run(m.t.Context(), accepting(migrate.Request{Command: migrate.Restore, Backup: file, Take: take}, "commands_in_backup"))
	if err != nil {
		return result, err
	}
	return goal.Run(m.t.Context(), result.Next[0].Do)
}

// restoreTaking returns the values of --take that the result prints.
func (m *machine) restoreTaking(file string, take ...string) (reverse []string) {
	m.t.Helper()
	result, err := m.restored(file, take...)
	require.NoError(m.t, err)
	return transfer.OtherVersions(result.Facts)
}

func (m *machine) note(name string) string {
	return filepath.Join(m.project, ".loopx", "goals", "shop", name)
}

func TestOnlyLineEndsAreNoDifference(t *testing.T) {
	t.Parallel()
	m := newMachineWithShop(t)
	versions := map[string][2]string{ // the backup's and this host's
		"order.md":  {"- Launch the sale\n- Fix the checkout\n", "- Fix the checkout\n- Launch the sale\n"},
		"indent.md": {"- a\n- b\n", "- a\n  - b\n"},
		"env.yaml":  {"staging:\n  on: false\nproduction:\n  on: true\n", "staging:\n  on: true\nproduction:\n  on: false\n"},
		"limit.txt": {"limit: 10", "limit: 1"},
		"ends.md":   {"a\nb\n", "a\r\nb\r\n"},
	}
	for name, texts := range versions {
		write(t, m.note(name), texts[0])
	}
	m.addAgent(t, "agent-east")
	file := m.export(false)
	for name, texts := range versions {
		write(t, m.note(name), texts[1])
	}
	m.edit(t, m.options.Registry, `"agent-north", "agent-east"`, `"agent-east", "agent-north"`)
	expectMentions(t, "the preview", notesOf(m.expectHolds(file)), "order.md: this host's stays", "indent.md: this host's stays", "env.yaml: this host's stays",
		"limit.txt: this host's stays", "settings: this host's stays", "- ··- b\n: + - b", "!ends.md")
	take := m.restoreTaking(file)
	_, err := m.restored(file)
	expectRefusal(t, err, "goal_exists")
	expectMentions(t, "the refusal", err.Error(), "differs from the backup in 5 parts", "!lacks nothing")

	back := m.restoreTaking(file, take...)
	delete(versions, "ends.md")
	for side, values := range [][]string{back, nil} {
		for name, texts := range versions {
			if got := read(t, m.note(name)); got != texts[side] {
				t.Errorf("%s is %q, want %q", name, got, texts[side])
			}
		}
		if values != nil {
			m.restoreTaking(file, values...)
		}
	}
}

func TestAChoiceThatNamesNothingIsRefused(t *testing.T) {
	t.Parallel()
	m := newMachineWithShop(t)
	file := m.export(false)
	require.NoError(t, os.Remove(m.stateFile()))
	for take, want := range map[string]string{"theirs": "flag_value", "backup:": "flag_value", "backup:porse": "flag_value", "../..:prose": "flag_value",
		"backup:prose host:prose": "flags_exclude", "restore-0123456789abcdef": "file_missing"} {
		_, err := m.restored(file, strings.Fields(take)...)
		if expectRefusal(t, err, want); pathname.Exists(m.stateFile()) {
			t.Fatalf("--take %s has restored something", take)
		}
	}
}

func TestAChoiceOutlastsTheNextRestore(t *testing.T) {
	t.Parallel()
	m := newMachineWithShop(t)
	write(t, m.note("a.md"), "one\ntwo\n")
	write(t, m.note("b.md"), "one\ntwo\n")
	file := m.export(false)
	write(t, m.note("a.md"), "one\n")
	write(t, m.note("b.md"), "one\n")
	m.restoreTaking(file, "backup", "host:project/.loopx/goals/shop/a.md")
	require.NoError(t, os.Remove(m.stateFile()))
	if m.restoreTaking(file); read(t, m.note("a.md")) != "one\n" || read(t, m.note("b.md")) != "one\ntwo\n" {
		t.Errorf("the notes are %q and %q", read(t, m.note("a.md")), read(t, m.note("b.md")))
	}
}

// The stub is LoopX 2.1.1's.
const stub = "---\ngoal_id: \"shop\"\n---\n\n# Recovered Todo projection\n\n> Regenerated from canonical Todo authority. Non-Todo sections are not in this " +
	"provider snapshot and were not recovered. This is a Todo projection, not a complete Goal-state restore.\n\n## Agent Todo\n"

func TestAWreckIsMissing(t *testing.T) {
	t.Parallel()
	m := newMachineWithShop(t)
	write(t, m.note("notes.md"), "Buy flour.\n")
	file := m.export(false)
	for _, wreck := range []string{stub, stub + "\n## Progress Ledger\n\n- Rewarded.\n", "", "\n", "\x00\x00\x00"} {
		write(t, m.stateFile(), wreck)
		write(t, m.note("notes.md"), "")
		require.NoError(t, m.commit("after "+time.Now().Format(time.RFC3339Nano)))
		if others := m.restoreTaking(file); others != nil || !strings.Contains(read(t, m.stateFile()), "> Ship it") || read(t, m.note("notes.md")) != "Buy flour.\n" {
			t.Errorf("after %q the other versions are %q, and the state file is\n%s", wreck, others, read(t, m.stateFile()))
		}
	}
	prose := read(t, m.stateFile())
	write(t, m.stateFile(), stub)
	plan, err := m.goal().Preview(t.Context(), exportTo(filepath.Join(t.TempDir(), "x")))
	require.NoError(t, err)
	expectMentions(t, "the preview of the export", notesOf(plan), "the backup has no prose")
	ofStub := m.export(false)
	write(t, m.stateFile(), prose)
	_, err = m.restored(ofStub, "backup")
	expectRefusal(t, err, "goal_exists")

	written := stub + "\n## Objective\n\n> Sell it\n"
	write(t, m.stateFile(), written)
	if _, err := m.restored(file); read(t, m.stateFile()) != written || errors.As(err, new(*transfer.NothingMissingError)) == strings.Contains(err.Error(), "lacks nothing") {
		t.Errorf("prose in a stub was replaced, or passed over: %v", err)
	}
}

func TestTheTodosOfAMarkdownGoalAreCompared(t *testing.T) {
	t.Parallel()
	const head, bake, sell = "---\nstatus: active\n---\n\n## Agent Todo\n\n", "- [ ] Bake\n", "- [ ] Sell\n"
	m := newMachine(t, "bakery")
	write(t, m.options.Registry, `{"goals": [{"id": "bakery", "repo": ".", "state_file": ".loopx/goals/bakery/ACTIVE_GOAL_STATE.md"}]}`)
	write(t, filepath.Join(m.place.Root(), "goals", "bakery", "rollout-event-log.jsonl"), "{}\n")
	write(t, m.stateFile(), head+bake)
	file := m.export(false)
	for _, c := range []struct{ damaged, want string }{{head, head}, {"", head + bake}, {head + sell, head + sell}} {
		write(t, m.stateFile(), c.damaged)
		if _, err := m.restored(file); read(t, m.stateFile()) != c.want || err != nil && strings.Contains(err.Error(), "lacks nothing") {
			t.Errorf("%q became %q: %v", c.damaged, read(t, m.stateFile()), err)
		}
	}
	if m.restoreTaking(file, "backup:prose"); read(t, m.stateFile()) != head+bake || m.status().Verdict.Kind != authority.KindLegacy {
		t.Errorf("the state file is %q", read(t, m.stateFile()))
	}
}

func TestTheRowsOfTheRunIndexAreJoined(t *testing.T) {
	t.Parallel()
	m := newMachineWithShop(t)
	index := filepath.Join(m.place.Root(), "goals", "shop", "runs", "index.jsonl")
	const run, gate, reward, later = `{"run": 1}` + "\n", `{"operator_gate": {}}` + "\n", `{"run": 1, "reward": 1}` + "\n", `{"run": 2}` + "\n"
	write(t, index, run+gate)
	file := m.export(false)
	write(t, index, reward+later)
	expectMentions(t, "the preview", notesOf(m.expectHolds(file)), "Restores: run history", "while it lacked 1 operator gate")
	if m.restoreTaking(file); read(t, index) != run+gate+reward+later {
		t.Errorf("the index is\n%s", read(t, index))
	}
	expectMentions(t, "the refusal", m.restore(file).Error(), "lacks nothing")
}

func TestAHandOverLeavesOtherGoalsAndLinks(t *testing.T) {
	t.Parallel()
	desk, laptop := newMachineWithShop(t), newMachine(t, "shop")
	runs, disk := filepath.Join(desk.place.Root(), "goals", "shop", "runs"), filepath.Join(t.TempDir(), "runs")
	require.NoError(t, os.Rename(runs, disk))
	if os.Symlink(disk, runs) != nil { // Windows needs a privilege
		return
	}
	desk.edit(t, desk.options.Registry, `"goals": [`, `"goals": [{"id": "other", "repo": ".", "state_file": ".loopx/goals/shop/OTHER.md"},`)
	write(t, filepath.Join(disk, "old.json"), "{}")
	require.NoError(t, laptop.restore(desk.export(true), "commands_in_backup"))
	stay := []string{desk.note("OTHER.md"), filepath.Join(desk.project, ".loopx", "goals", "shop2", "notes.md"), filepath.Join(desk.place.Root(), "goals", "other", "log")}
	for _, path := range stay {
		write(t, path, "Another Goal's.")
	}
	theirs := filepath.Join(laptop.place.Root(), "goals", "shop", "runs")
	require.NoError(t, os.Rename(filepath.Join(theirs, "old.json"), filepath.Join(theirs, "new.json")))
	desk.restoreTaking(laptop.export(true))
	for _, path := range append(stay, filepath.Join(disk, "new.json")) {
		read(t, path)
	}
	if pathname.Exists(filepath.Join(disk, "old.json")) || desk.readQuarantined(t, "runtime-root/goals/shop/runs/old.json") != "{}" {
		t.Error("the run that the laptop had removed is still here")
	}
}

// There the notes and goals/ID are one folder.
func TestAHandOverToAProjectInTheHomeFolder(t *testing.T) {
	t.Parallel()
	desk, laptop := newMachineWithShop(t), newMachine(t, "shop")
	laptop.place, _ = authority.NewPlace(filepath.Join(laptop.project, ".loopx"), "shop")
	laptop.options.RuntimeRoot = laptop.place.Root()
	write(t, desk.note("notes.md"), "Buy flour.\n")
	require.NoError(t, laptop.restore(desk.export(false), "commands_in_backup"))
	require.NoError(t, desk.commit("later"))
	if others := laptop.restoreTaking(desk.export(true)); others != nil || read(t, laptop.note("rollout-event-log.jsonl")) == "" {
		t.Errorf("it has quarantined %q", others)
	}
}

func TestEarlierBackupsSayNothingOfWhatTheyCannotCarry(t *testing.T) {
	t.Parallel()
	desk, laptop := newMachineWithShop(t), newMachine(t, "shop")
	write(t, desk.note("check.sh"), "one\ntwo\n")
	require.NoError(t, laptop.restore(desk.export(false), "commands_in_backup"))
	all := backuptest.Unpack(t, []byte(read(t, desk.export(true))))
	write(t, laptop.note("check.sh"), "one\n")
	write(t, laptop.note("notes.md"), "Version 1 has no notes.\n")
	require.NoError(t, os.Chmod(laptop.note("check.sh"), 0o700))
	all = all.Replace("manifest.json", "loopx_migrate_backup_v4", "loopx_migrate_backup_v1")
	laptop.restoreTaking(saveBackup(t, all.Replace("manifest.json", `"execute_bits"`, `"unknown"`).Pack(t)))
	info, err := os.Stat(laptop.note("check.sh"))
	if require.NoError(t, err); info.Size() != 8 || info.Mode()&0o100 == 0 && runtime.GOOS != "windows" || !pathname.Exists(laptop.note("notes.md")) {
		t.Errorf("the script has %d bytes and the mode %s, or the notes are gone", info.Size(), info.Mode())
	}
}

func TestEveryFileOfAHandOverIsTheSameHandOver(t *testing.T) {
	t.Parallel()
	desk, laptop := newMachineWithShop(t), newMachine(t, "shop")
	require.NoError(t, laptop.restore(desk.export(true), "commands_in_backup"))
	again := desk.export(false)
	require.NoError(t, desk.restore(laptop.export(true)))
	laptop.expectHolds(again, "handed_over:4")
}

func TestTheProjectRecordTravels(t *testing.T) {
	t.Parallel()
	desk, laptop := newMachineWithShop(t), newMachine(t, "shop")
	desk.edit(t, desk.options.Registry, `"id": "shop"`, `"id": "shop", "project_id": "p"`)
	desk.edit(t, desk.options.Registry, `"goals": [`, `"projects": [{"project_id": "q"}, {"project_id": "p", "knowledge_root": `+string(registry.Quote(desk.project))+`}],
		"session_bindings": [{"session_id": "a", "foreground_goal_id": "shop"}, {"session_id": "b", "foreground_goal_id": "shop"}, {"session_id": "c", "foreground_goal_id": "x"}], "goals": [`)
	write(t, laptop.options.Registry, `{"session_bindings": [{"session_id": "b", "foreground_goal_id": "other"}]}`)
	file := desk.export(true)
	require.NoError(t, laptop.restore(file, "commands_in_backup"))
	var got struct {
		Projects json.RawMessage
		Bindings json.RawMessage `json:"session_bindings"`
	}
	require.NoError(t, json.Unmarshal([]byte(read(t, laptop.options.Registry)), &got))
	want := `[{"project_id":"p","knowledge_root":` + string(registry.Quote(laptop.project)) + `}]` +
		`[{"session_id":"b","foreground_goal_id":"other"},{"session_id":"a","foreground_goal_id":"shop"}]`
	if text := strings.Join(strings.Fields(string(got.Projects)+string(got.Bindings)), ""); text != want {
		t.Errorf("the registry has\n%s, want\n%s", text, want)
	}
	expectMentions(t, "the refusal", laptop.restore(file).Error(), "lacks nothing")
}

func TestOffersComeBackAsOffers(t *testing.T) {
	t.Parallel()
	desk, laptop := newMachineWithShop(t), newMachine(t, "shop")
	installed, err := validation.Installed(desk.place, desk.stateFile())
	require.NoError(t, err)
	require.NoError(t, os.RemoveAll(validation.Dir(desk.place)))
	write(t, desk.stateFile(), "# Shop\n\n## Agent Todo\n")
	plan, err := desk.goal().Preview(t.Context(), exportTo(filepath.Join(t.TempDir(), "x")))
	require.NoError(t, err)
	expectMentions(t, "the preview of the export", notesOf(plan), "does not have the validation command of "+validated)
	for digest, command := range installed {
		require.NoError(t, gateway.KeepOffers(desk.place, []validation.Command{command}))
		require.NoError(t, laptop.restore(desk.export(false)))
		offered, err := gateway.OfferedValidations(laptop.place, []string{digest})
		require.NoError(t, err)
		if has, _ := validation.Installed(laptop.place, laptop.stateFile()); len(has) > 0 || offered[digest].String() != `"make test"` {
			t.Errorf("the laptop has installed %v, and is offered %v", has, offered)
		}
		require.NoError(t, laptop.acceptingAll(migrate.Request{Command: "project"}))
	}
	expectMentions(t, "the state file", read(t, laptop.stateFile()), "make%20test")
}

func TestAHostsOwnOldHandOverReplacesNothing(t *testing.T) {
	desk, laptop := newMachineWithShop(t), newMachine(t, "shop")
	first := desk.export(true)
	require.NoError(t, laptop.restore(first, "commands_in_backup"))
	require.NoError(t, desk.restore(laptop.export(true)))
	require.NoError(t, os.WriteFile(desk.note("NEW.md"), []byte("written since\n"), 0o600))
	expectRefusal(t, desk.restore(first), "goal_exists")
	expectMentions(t, "the note", read(t, desk.note("NEW.md")), "written since")
}

func TestABackupOfAStubDoesNotSayThatNothingIsLacking(t *testing.T) {
	m := newMachineWithShop(t)
	const stub = "# Recovered Todo projection\n\n> Regenerated from canonical Todo authority. Non-Todo sections are not in this provider " +
		"snapshot and were not recovered. This is a Todo projection, not a complete Goal-state restore.\n"
	require.NoError(t, os.WriteFile(m.stateFile(), []byte(stub), 0o600))
	err := m.restore(m.export(false))
	expectRefusal(t, err, "goal_exists")
	expectMentions(t, "the refusal", err.Error(), "restore an earlier one")
}
