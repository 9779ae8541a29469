package transfer_test

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/transfer"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/format/validation"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/backuptest"
)

func (m *machine) edit(t *testing.T, path, before, after string) {
	t.Helper()
	text := read(t, path)
	if !strings.Contains(text, before) {
		t.Fatalf("%s lacks %q:\n%s", path, before, text)
	}
	write(t, path, strings.Replace(text, before, after, 1))
}

func (m *machine) addRule(t *testing.T, rule string) {
	t.Helper()
	m.edit(t, m.stateFile(), "## Non-Goals\n", "## Non-Goals\n\n- "+rule+"\n")
}

func (m *machine) addAgent(t *testing.T, agent string) {
	t.Helper()
	m.edit(t, m.options.Registry, `"agent-north"`, `"agent-north", "`+agent+`"`)
}

// clone is another machine with a copy of the project's files.
func (m *machine) clone(t *testing.T) *machine {
	t.Helper()
	other := newMachine(t, m.place.GoalID())
	require.NoError(t, os.CopyFS(other.project, os.DirFS(m.project)))
	return other
}

// checkIn commits the project's files to git, with a date.
func (m *machine) checkIn(t *testing.T, at time.Time) {
	t.Helper()
	for _, args := range [][]string{{"init", "-q"}, {"add", "-A"}, {"-c", "user.name=t", "-c", "user.email=t@example.com", "commit", "-qm", "Track the Goal"}} {
		git := exec.CommandContext(t.Context(), "git", args...)
		git.Dir = m.project
		git.Env = append(os.Environ(), "GIT_CONFIG_GLOBAL="+os.DevNull, "GIT_COMMITTER_DATE="+at.Format(time.RFC3339))
		if out, err := git.CombinedOutput(); err != nil {
			t.Fatalf("git %q: %v: %s", args, err, out)
		}
	}
}

func notesOf(plan migrate.Plan) string {
	var text strings.Builder
	for _, note := range plan.Notes {
		fmt.Fprintf(&text, "%s: %s\n", note.Label, note.Text)
	}
	return text.String()
}

// expectMentions fails unless a text has each of the words, and none of those that begin with "!".
func expectMentions(t *testing.T, what, text string, words ...string) {
	t.Helper()
	for _, word := range words {
		if word, absent := strings.CutPrefix(word, "!"); strings.Contains(text, word) == absent {
			t.Errorf("%s: want %q present: %t\n%s", what, word, !absent, text)
		}
	}
}

func TestEachPartIsJudged_Slow(t *testing.T) {
	t.Parallel()
	// works changes prose, settings and history, as a day on the machine does.
	works := func(t *testing.T, m *machine) {
		m.addRule(t, "No discounts.")
		m.addAgent(t, "agent-east")
		require.NoError(t, m.commit("later"))
	}
	const notes = ".loopx/goals/shop/notes.md"
	for name, c := range map[string]struct {
		// prepare returns the machine to restore on, and the file.
		prepare               func(*testing.T, *machine) (*machine, string)
		preview, prose, entry []string
		quarantined           map[string]string
		commits               int
		keepsStore            bool
	}{
		"the project's .loopx is lost, and the store has gone on": {
			prepare: func(t *testing.T, m *machine) (*machine, string) {
				works(t, m)
				write(t, filepath.Join(m.project, notes), "Buy flour.\n")
				file := m.export(false)
				require.NoError(t, m.commit("after the backup"))
				require.NoError(t, os.RemoveAll(filepath.Join(m.project, ".loopx")))
				return m, file
			},
			preview: []string{"Restores: registry entry, prose, notes"}, prose: []string{"No discounts.", ":6 records"}, entry: []string{"agent-east"},
			commits: 6, keepsStore: true,
		},
		"the machine's registry has later settings than the backup": {
			prepare: func(t *testing.T, m *machine) (*machine, string) {
				file := m.export(false)
				m.addAgent(t, "agent-east")
				synced := fmt.Sprintf(`"id": "shop", "source_registry": %s, "synced_at": "2999-01-01T00:00:00+00:00"`, registry.Quote(m.options.Registry))
				write(t, filepath.Join(m.place.Root(), registry.Global), strings.Replace(read(t, m.options.Registry), `"id": "shop"`, synced, 1))
				require.NoError(t, os.Remove(m.options.Registry))
				return m, file
			},
			entry: []string{"agent-east", "!synced_at"}, commits: 4, keepsStore: true,
		},
		"the store is an older copy": {
			prepare: func(t *testing.T, m *machine) (*machine, string) {
				old := m.clone(t)
				require.NoError(t, old.restore(m.export(false)))
				works(t, m)
				return old, m.export(false)
			},
			preview: []string{"lacks the backup's last 1 commit", "settings: this host's stays", "prose: this host's stays"},
			prose:   []string{"!No discounts."}, entry: []string{"!agent-east"},
			quarantined: map[string]string{"*.sqlite": "add-docs", "from-backup/ACTIVE_GOAL_STATE.md": "No discounts."}, commits: 5,
		},
		"a clone that is behind": {
			prepare: func(t *testing.T, m *machine) (*machine, string) {
				clone := m.clone(t)
				works(t, m)
				return clone, m.export(false)
			},
			preview: []string{"prose: this host's goes to the quarantine, since the backup's has all of it", "+ - No discounts.", `+ coordination.registered_agents[]: "agent-east"`},
			prose:   []string{"No discounts."}, entry: []string{"agent-east"},
			quarantined: map[string]string{"ACTIVE_GOAL_STATE.md": "Ship it", "registry-entry.json": "agent-north"}, commits: 5,
		},
		"a checkout from before the backup, whose values were changed since": {
			prepare: func(t *testing.T, m *machine) (*machine, string) {
				write(t, filepath.Join(m.project, notes), "Buy flour.\n")
				m.checkIn(t, time.Now().Add(-time.Hour))
				clone := m.clone(t)
				m.edit(t, m.stateFile(), "> Ship it", "> Sell it")
				m.edit(t, m.options.Registry, `"status": "active"`, `"status": "paused"`)
				write(t, filepath.Join(m.project, notes), "Buy salt.\n")
				return clone, m.export(false)
			},
			prose: []string{"> Sell it"}, entry: []string{"paused"}, quarantined: map[string]string{"project/" + notes: "flour"}, commits: 4,
		},
		"a checkout from after the backup": {
			prepare: func(t *testing.T, m *machine) (*machine, string) {
				file := m.export(false)
				m.edit(t, m.stateFile(), "> Ship it", "> Sell it")
				m.checkIn(t, time.Now().Add(time.Hour))
				return m.clone(t), file
			},
			prose: []string{"> Sell it"}, quarantined: map[string]string{"from-backup/ACTIVE_GOAL_STATE.md": "> Ship it"}, commits: 4,
		},
		"both sides have changed": {
			prepare: func(t *testing.T, m *machine) (*machine, string) {
				m.checkIn(t, time.Now().Add(-time.Hour))
				clone := m.clone(t)
				works(t, m)
				write(t, filepath.Join(m.project, notes), "Buy flour.\n")
				clone.addRule(t, "No credit.")
				clone.addAgent(t, "agent-west")
				write(t, filepath.Join(clone.project, notes), "Buy salt.\n")
				return clone, m.export(false)
			},
			preview: []string{"prose: this host's stays, since nothing shows", "- - No credit.", "+ - No discounts.", "- Buy salt."},
			prose:   []string{"No credit.", "!No discounts."}, entry: []string{"agent-west", "!agent-east"},
			quarantined: map[string]string{"from-backup/ACTIVE_GOAL_STATE.md": "No discounts.", "from-backup/registry-entry.json": "agent-east",
				"from-backup/project/" + notes: "flour"}, commits: 5,
		},
		"both sides have changed, and the file is a hand-over": {
			prepare: func(t *testing.T, m *machine) (*machine, string) {
				clone := m.clone(t)
				works(t, m)
				write(t, filepath.Join(m.project, notes), "Buy flour.\n")
				clone.addRule(t, "No credit.")
				clone.addAgent(t, "agent-west")
				write(t, filepath.Join(clone.project, notes), "Buy salt.\n")
				return clone, m.export(true)
			},
			preview: []string{"prose: this host's goes to the quarantine, since the file is a hand-over"}, prose: []string{"!No credit.", "No discounts."}, entry: []string{"!agent-west", "agent-east"},
			quarantined: map[string]string{"ACTIVE_GOAL_STATE.md": "No credit.", "registry-entry.json": "agent-west", "project/" + notes: "salt"}, commits: 5,
		},
		"an old hand-over does not undo later work": {
			prepare: func(t *testing.T, m *machine) (*machine, string) {
				file, next := m.export(true), newMachine(t, "shop")
				require.NoError(t, next.restore(file, "commands_in_backup"))
				works(t, next)
				require.NoError(t, os.RemoveAll(filepath.Join(next.place.Root(), "goals", "shop", "runs")))
				return next, file
			},
			preview: []string{"Restores: run history\n"}, prose: []string{"No discounts."}, entry: []string{"agent-east"}, commits: 5, keepsStore: true,
		},
		"an agent was removed after the backup": {
			prepare: func(t *testing.T, m *machine) (*machine, string) {
				before := read(t, m.options.Registry)
				m.addAgent(t, "agent-east")
				file := m.export(false)
				write(t, m.options.Registry, before)
				require.NoError(t, os.Remove(m.place.Database()))
				return m, file
			},
			preview: []string{"settings: this host's stays"}, entry: []string{"!agent-east"}, commits: 4,
		},
		"a clone whose registry has a second Goal": {
			prepare: func(t *testing.T, m *machine) (*machine, string) {
				m.edit(t, m.options.Registry, `"goals": [`, fmt.Sprintf(`"goals": [{"id": "other", "repo": %s},`, registry.Quote(m.project)))
				return m.clone(t), m.export(true)
			},
			entry: []string{`"other"`}, commits: 4,
		},
		"a restore into the wrong folder was removed": {
			prepare: func(t *testing.T, m *machine) (*machine, string) {
				file, project := m.export(false), newMachine(t, "shop")
				route, err := json.Marshal(map[string]any{"goals": []any{map[string]string{"id": "shop", "repo": m.project,
					"state_file": m.stateFile(), "source_registry": m.options.Registry}}})
				require.NoError(t, err)
				write(t, filepath.Join(m.place.Root(), registry.Global), string(route))
				project.place, project.options.RuntimeRoot = m.place, m.place.Root()
				expectRefusal(t, project.restore(file), "goal_exists")
				require.NoError(t, os.Remove(m.options.Registry))
				return project, file
			},
			prose: []string{"> Ship it"}, commits: 4, keepsStore: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m, file := c.prepare(t, newMachineWithShop(t))
			selector, _ := os.ReadFile(m.place.Selector())
			expectMentions(t, "the preview", notesOf(m.expectHolds(file)), c.preview...)
			require.NoError(t, m.restore(file))

			expectMentions(t, "the state file", read(t, m.stateFile()), c.prose...)
			expectMentions(t, "the registry", read(t, m.options.Registry), append(c.entry, string(registry.Quote(m.project)), string(registry.Quote(m.place.Root())))...)
			for name, word := range c.quarantined {
				expectMentions(t, name, m.readQuarantined(t, name), word)
			}
			if rows, _ := m.expectLive(); len(rows) != c.commits || (read(t, m.place.Selector()) == string(selector)) != c.keepsStore {
				t.Errorf("there are %d commits, and the selector is %s", len(rows), read(t, m.place.Selector()))
			}
			require.NoError(t, m.commit("afterwards"))
			expectRefusal(t, m.restore(file), "goal_exists")
		})
	}
}

func TestLogsAndCadence_Slow(t *testing.T) {
	t.Parallel()
	const cadence = "goals/shop-8d9001d32c6a703d/scheduler-state/owner-policy-fa87bad2d469dfa6/quota-b878a6801d9a9e68/4163ef554dadb952.json"
	for _, c := range []struct{ path, backup, here, want string }{
		{"goals/shop/a.jsonl", "1\n2\n", "1\n", "1\n2\n"},
		{"goals/shop/b.jsonl", "1\n", "1\n2\n", "1\n2\n"},
		{"goals/shop/c.jsonl", "1\n2\n", "1\n3\n", "1\n3\n"},
		{cadence, `{"revision": 2, "rules": [45]}`, `{"revision": 1, "rules": [30]}`, `{"revision": 2, "rules": [45]}`},
		{cadence, "{\"revision\": 2,\n\"rules\": [45]}", "{\"revision\": 3,\n\"rules\": []}", "{\"revision\": 3,\n\"rules\": []}"},
	} {
		m := newMachineWithShop(t)
		path := filepath.Join(m.place.Root(), c.path)
		write(t, path, c.backup)
		file := m.export(false)
		write(t, path, c.here)
		require.NoError(t, os.Remove(m.stateFile()))
		if require.NoError(t, m.restore(file)); read(t, path) != c.want {
			t.Errorf("%s is %q, want %q", c.path, read(t, path), c.want)
		}
	}
}

func TestARepackedHandOverIsRecognized(t *testing.T) {
	t.Parallel()
	file, next := newMachineWithShop(t).export(true), newMachine(t, "shop")
	require.NoError(t, next.restore(file, "commands_in_backup"))
	next.addRule(t, "No credit.")
	repacked := backuptest.Unpack(t, []byte(read(t, file))).With(backuptest.File(".DS_Store", "")).Pack(t)
	expectRefusal(t, next.restore(saveBackup(t, repacked)), "goal_exists")
}

func TestTwoLiveHistories(t *testing.T) {
	t.Parallel()
	desk := newMachineWithShop(t)
	laptop := desk.clone(t)
	require.NoError(t, laptop.restore(desk.export(false)))
	require.NoError(t, desk.commit("at-the-desk"))
	require.NoError(t, laptop.commit("on the road"))
	expectRefusal(t, laptop.restore(desk.export(false)), "goal_exists")
	file := desk.export(true)
	laptop.expectHolds(file, "other_commits:5")
	require.NoError(t, laptop.restore(file, "other_commits:5"))
	if got := laptop.operations(); !slices.Contains(got, "at-the-desk") || !strings.Contains(laptop.readQuarantined(t, "*.sqlite"), "on the road") {
		t.Errorf("the store has %q", got)
	}

	namesake, other := newMachine(t, "notes"), newMachine(t, "notes")
	for _, m := range []*machine{namesake, other} { // each import has a first commit of its own
		require.NoError(t, m.restoreWith(migrate.Request{Command: migrate.Restore, Backup: saveBackup(t, backuptest.State), HandoffMode: map[bool]string{true: "hard_lease", false: "soft_claim"}[m == other]}))
	}
	file = other.export(false)
	namesake.expectHolds(file, "other_commits:1")
	require.NoError(t, namesake.restore(file, "other_commits:1"))
	if got, want := namesake.operations(), other.operations(); !slices.Equal(got, want) {
		t.Errorf("the store has %q, want %q", got, want)
	}
}

// A clone has the Markdown files of a Goal that never ran on this machine.
func TestAMarkdownGoalInAClone(t *testing.T) {
	t.Parallel()
	state, file := string(backuptest.Unpack(t, backuptest.State).Content(t, "goals/notes/ACTIVE_GOAL_STATE.md")), saveBackup(t, backuptest.State)
	r := migrate.Request{Command: migrate.Restore, Backup: file, HandoffMode: "hard_lease"}
	cloned := func(state string) *machine {
		m := newMachine(t, "notes")
		write(t, m.options.Registry, `{"goals": [{"id": "notes", "repo": ".", "state_file": "GOAL.md"}]}`)
		write(t, filepath.Join(m.project, "GOAL.md"), state)
		return m
	}
	m := cloned(state)
	require.NoError(t, m.restoreWith(r))
	m.expectLive()

	reworded := strings.Replace(state, "Old todo", "Changed todo", 1)
	expectRefusal(t, cloned(reworded).restoreWith(r), "commits_missing")
	m = cloned(reworded)
	m.checkIn(t, time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC))
	require.NoError(t, m.restoreWith(r))
	expectMentions(t, "the state file", read(t, m.project, "GOAL.md"), "Old todo", "!Changed todo")
}

func TestARolledBackGoalKeepsItsReceipts(t *testing.T) {
	t.Parallel()
	m := newMachine(t, "bakery")
	write(t, m.options.Registry, `{"goals": [{"id": "bakery", "repo": ".", "state_file": ".loopx/goals/bakery/ACTIVE_GOAL_STATE.md"}]}`)
	write(t, m.stateFile(), "---\nstatus: active\n---\n\n## Agent Todo\n\n- [ ] Bake\n  <!-- loopx:todo todo_id=todo_0123456789ab status=open -->\n")
	require.NoError(t, os.Mkdir(m.place.Root(), 0o700))
	require.NoError(t, m.runRequest(migrate.Request{Command: migrate.Cutover, To: migrate.Target{Kind: migrate.SQLite}, WritersStopped: true, HandoffMode: "hard_lease"}))
	require.NoError(t, m.commit("before the rollback"))
	before, _ := m.expectLive()
	back := migrate.Request{Command: migrate.Rollback}
	plan, _ := m.goal().Preview(t.Context(), back)
	for _, h := range plan.Holds { // about what Markdown files cannot hold
		back = accepting(back, h.Code+":"+h.Record)
	}
	require.NoError(t, m.runRequest(back))

	other := newMachine(t, "bakery")
	require.NoError(t, other.restoreWith(migrate.Request{Command: migrate.Restore, Backup: m.export(false), HandoffMode: "hard_lease"}))
	if rows, _ := other.expectLive(); len(rows) != 3 || !slices.Equal(rows[:2], before) {
		t.Errorf("the history is %q, and was %q", rows, before)
	}
}

// changeHead commits a head with one more member.
func (m *machine) changeHead(key, value string) {
	m.t.Helper()
	opened, err := stores.Opener{}.Open(m.t.Context(), m.database(driver.AccessWrite))
	require.NoError(m.t, err)
	defer opened.Close()
	now, err := opened.Load(m.t.Context())
	require.NoError(m.t, err)
	_, next := m.expectLive()
	next.Members[key] = []byte(value)
	_, err = opened.Commit(m.t.Context(), authority.CommitRequest{Expected: now.Revision, OperationID: key, Events: []byte("[]"), Receipts: []byte("[]"), Projection: next.Spell()})
	require.NoError(m.t, err)
}

func TestEveryCommandIsListed(t *testing.T) {
	t.Parallel()
	m := newMachineWithShop(t)
	m.changeHead("goal_acceptance", `{"document":{"criteria":[{"validation_argv":["touch","accepted"]}]}}`)
	goal := filepath.Join(m.place.Root(), "goals", "shop")
	write(t, filepath.Join(goal, "runs", "index.jsonl"), `{"command": "quota spend", "operator_gate": {"agent_command": "gate"}}
{"x": NaN, "operator_gate": {"agent_\u0063ommand" : "hidden", "agent_command": null}}`)
	write(t, filepath.Join(goal, "runs", "1.json"), "{\"agent_command\"\n:\n\"in a run\"}")
	require.NoError(t, validation.Install(m.place, validation.Command{Argv: []string{"in", "a blob"}}))
	write(t, filepath.Join(filepath.Dir(m.stateFile()), "older.md"), "<!-- loopx:todo validation_command=in%20notes -->")
	m.edit(t, m.options.Registry, `"adapter": {`, `"adapter": {"probe": "in the entry",`)
	archive := filepath.Join(t.TempDir(), "shop.jsonl")
	file := m.export(false)
	write(t, archive, string(backuptest.Unpack(t, []byte(read(t, file))).Content(t, "authority.jsonl")))

	for file, want := range map[string][]string{
		file:    {`["in","a blob"]`, `["touch","accepted"]`, "gate", "hidden", "in a run", "in notes", "in the entry", "make test"},
		archive: {`["touch","accepted"]`},
	} {
		goal, err := migrate.OpenBackup(t.Context(), file, newMachine(t, "shop").options)
		require.NoError(t, err)
		plan, err := goal.Preview(t.Context(), migrate.Request{Command: migrate.Restore, Backup: file})
		expectRefusal(t, err, "commands_in_backup")
		var got []string
		for _, note := range plan.Notes {
			if note.Label == "Command" {
				got = append(got, "")
				require.NoError(t, json.Unmarshal([]byte(note.Text), &got[len(got)-1]))
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("the preview lists %q, want %q", got, want)
		}
	}
}

func TestAFolderThatIsNoProject(t *testing.T) {
	t.Parallel()
	file := newMachineWithShop(t).export(false)
	for sign, doubted := range map[string]bool{"holiday.jpg": true, ".git/HEAD": false} {
		m := newMachine(t, "shop")
		m.project = filepath.Join(m.dir, "Downloads")
		m.options.Registry = filepath.Join(m.project, ".loopx", "registry.json")
		write(t, filepath.Join(m.project, sign), "")
		plan := m.expectHolds(file, "commands_in_backup")
		if warned := strings.Contains(notesOf(plan), "no sign of the project"); warned != doubted || transfer.NewProject(plan.Plan) != doubted {
			t.Errorf("with %s the preview is\n%s", sign, notesOf(plan))
		}
		expectMentions(t, "the preview", notesOf(plan), "Old project: ")
	}
}

func TestARefusedFirstRestoreSaysNothingOfAgents(t *testing.T) {
	t.Parallel()
	damaged := saveBackup(t, backuptest.Unchecked(t, backuptest.State).Replace(shopCapture, "Write the manual", "Write the manuel").Pack(t))
	for _, file := range []string{saveBackup(t, backuptest.State), damaged} {
		m := newMachine(t, "shop")
		require.NoError(t, os.Mkdir(m.place.Root(), 0o700))
		write(t, m.stateFile(), fixture.BakeryState)
		goal, err := migrate.OpenBackup(t.Context(), file, m.options)
		require.NoError(t, err)
		result, err := goal.Run(t.Context(), migrate.Request{Command: migrate.Restore, Backup: file})
		if err == nil || result.Health != nil ||
			slices.ContainsFunc(result.Next, func(w states.NextStep) bool { return w.Do.Command != migrate.Restore }) {
			t.Errorf("the health is %+v, and next is %+v: %v", result.Health, result.Next, err)
		}
	}
}
