package transfer_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/export"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/backuptest"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// meddling is the stores, with a function that sees each row on its way into a new one.
type meddling struct {
	driver.Drivers
	row func(*authority.Row)
}

func (m meddling) Candidate(ctx context.Context, ref driver.Ref) (authority.Candidate, error) {
	candidate, err := m.Drivers.Candidate(ctx, ref)
	return meddledCandidate{candidate, m.row}, err
}

type meddledCandidate struct {
	authority.Candidate
	row func(*authority.Row)
}

func (c meddledCandidate) Append(ctx context.Context, row authority.Row) error {
	c.row(&row)
	return c.Candidate.Append(ctx, row)
}

func (m *machine) restoreMeddled(t *testing.T, file string, row func(*authority.Row), holds ...string) error {
	t.Helper()
	goal, err := migrate.OpenBackup(t.Context(), file, m.options)
	require.NoError(t, err)
	goal.Flow.Stores = meddling{goal.Flow.Stores, row}
	return m.apply(goal, accepting(migrate.Request{Command: migrate.Restore, Backup: file}, holds...))
}

func TestAStoreThatDiffersFromTheBackupIsNotSelected(t *testing.T) {
	t.Parallel()
	m := newMachine(t, "shop")
	err := m.restoreMeddled(t, saveBackup(t, backuptest.State), func(row *authority.Row) {
		if row.Cursor == 2 { // the store is sound, and has the right head
			row.Receipts = []byte("[]")
		}
	}, "commands_in_backup")
	if err == nil || pathname.Exists(m.place.Selector()) || pathname.Exists(m.place.Database()) {
		t.Errorf("a store without a receipt was installed: %v", err)
	}
}

func TestAWriteDuringTheRestoreIsNotOverwritten(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(*machine) string{
		"the store":      func(m *machine) string { return m.place.Database() },
		"the state file": (*machine).stateFile,
	} {
		m := newMachineWithShop(t)
		file := m.export(false)
		require.NoError(t, os.Remove(lose(m)))
		expectRefusal(t, m.restoreMeddled(t, file, func(*authority.Row) { write(t, m.stateFile(), "Meanwhile.\n") }), "plan_changed")
		if read(t, m.stateFile()) != "Meanwhile.\n" {
			t.Errorf("without %s, the new text was replaced", name)
		}
	}
}

func TestBackupsThatAreRefused(t *testing.T) {
	t.Parallel()
	remote := backuptest.Unchecked(t, backuptest.State).Replace("registry", `"id": "shop"`, `"id": "shop", "remote_authority": {"url": "x"}`)
	expectRefusal(t, newMachine(t, "shop").restore(saveBackup(t, remote.Pack(t)), "commands_in_backup"), "backup_lacks_history")
}

func TestFilesThatCannotBeExaminedAreNamed_Slow(t *testing.T) {
	t.Parallel()
	m := newMachineWithShop(t)
	notes := filepath.Dir(m.stateFile())
	write(t, filepath.Join(notes, "large.json"), strings.Repeat(" ", system.MaxState+1))
	write(t, filepath.Join(notes, "long.json"), `{"command": "`+strings.Repeat("x", 5<<20)+`"}`)
	write(t, filepath.Join(notes, "nested.json"), strings.Repeat(`{"command":`, 500)+"1"+strings.Repeat("}", 500))
	file, other := m.export(false), newMachine(t, "shop")
	plan := other.expectHolds(file, "commands_in_backup", "commands_in_backup", "commands_in_backup") // the Todo's, the nested one and the rest
	expectMentions(t, "the preview", notesOf(plan), "large.json (notes), long.json (notes)")
	require.NoError(t, other.restore(file, "commands_in_backup"))
}

func TestPlacesThatAreRefused(t *testing.T) {
	t.Parallel()
	file := saveBackup(t, backuptest.State)
	for want, prepare := range map[string]func(*testing.T, *machine){
		"flag_without_effect": func(_ *testing.T, m *machine) { m.options.StateFile = "GOAL.md" },
		"folder_missing":      func(t *testing.T, m *machine) { require.NoError(t, os.Remove(m.project)) },
		"registry_required":   func(_ *testing.T, m *machine) { m.options.Registry = filepath.Join(m.project, "registry.global.json") },
		"runtime_root_required": func(_ *testing.T, m *machine) {
			m.options.RuntimeRoot, m.options.Surroundings = "", &fence.Surroundings{Folder: m.project}
		},
		"state_file_outside": func(t *testing.T, m *machine) {
			write(t, m.options.Registry, `{"goals": [{"id": "shop", "repo": ".", "state_file": "../GOAL.md"}]}`)
		},
		"two_runtime_roots": func(t *testing.T, m *machine) {
			write(t, m.options.Registry, `{"common_runtime_root": ".loopx", "goals": [{"id": "shop", "repo": "."}]}`)
		},
		"loopx_not_usable": func(_ *testing.T, m *machine) { m.options.LoopX = filepath.Join(m.dir, "no-such-loopx") },
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			m := newMachine(t, "shop")
			prepare(t, m)
			expectRefusal(t, m.restore(file, "commands_in_backup"), want)
		})
	}
}

func TestAnOperationIDBelongsToOneFile(t *testing.T) {
	t.Parallel()
	m := newMachineWithShop(t)
	first := m.export(false)
	require.NoError(t, m.commit("later"))
	second, other := m.export(false), newMachine(t, "shop")
	r := accepting(migrate.Request{Command: migrate.Restore, Backup: first, OperationID: "once"}, "commands_in_backup")
	require.NoError(t, other.restoreWith(r))
	require.NoError(t, os.RemoveAll(filepath.Join(other.place.Migration(), "outcomes"))) // as after a kill just before the outcome is stored
	r.Backup, r.Execute, r.PlanDigest = second, true, authority.Digest{1}.String()
	_, err := other.goal().Run(t.Context(), r)
	expectRefusal(t, err, "operation_identity_mismatch")
}

func TestFilesAreNotWrittenThroughALink(t *testing.T) {
	t.Parallel()
	m, outside := newMachineWithShop(t), t.TempDir()
	write(t, filepath.Join(m.project, ".loopx", "domain-state", "shop", "ledger.json"), "{}")
	file, clone := m.export(false), newMachine(t, "shop")
	require.NoError(t, os.Mkdir(filepath.Join(clone.project, ".loopx"), 0o700))
	if os.Symlink(outside, filepath.Join(clone.project, ".loopx", "domain-state")) != nil { // Windows needs a privilege
		return
	}
	expectMentions(t, "the preview", notesOf(clone.expectHolds(file, "commands_in_backup")), "Not restored: project/.loopx/domain-state/shop/ledger.json")
	require.NoError(t, clone.restore(file, "commands_in_backup"))
	if names, err := os.ReadDir(outside); err != nil || len(names) > 0 {
		t.Errorf("the link's target has %v: %v", names, err)
	}
}

// The service of release 0.4.0 wrote only its trail, which names no Todo and no epoch.
func TestCommitsThatAnEarlierServiceAcknowledged(t *testing.T) {
	t.Parallel()
	const trail = `{"at":"2999-01-01T00:00:00Z","host":"laptop","event":"commit","operation_id":"lease-acquire:1","cursor":5}
{"at":"2999-01-01T00:00:01Z","host":"spare","event":"commit","operation_id":"lease-acquire:2","cursor":6}
`
	for command, request := range map[string]func(*testing.T, *machine) migrate.Request{
		"restore": func(t *testing.T, m *machine) migrate.Request {
			file := m.export(false)
			require.NoError(t, os.Remove(m.place.Database()))
			return migrate.Request{Command: migrate.Restore, Backup: file}
		},
		"adopt": func(*testing.T, *machine) migrate.Request { return migrate.Request{Command: request.CommandAdopt} },
	} {
		t.Run(command, func(t *testing.T) {
			t.Parallel()
			m := newMachineWithShop(t)
			r := request(t, m)
			write(t, filepath.Join(m.place.Migration(), "service", "trail.jsonl"), trail)
			if m.status().Health.Err() == nil {
				t.Error("status notices nothing")
			}
			plan, _ := m.goal().Preview(t.Context(), r)
			if len(plan.Holds) != 1 || !strings.Contains(plan.Holds[0].Detail, "also on laptop, spare") {
				t.Fatalf("the holds are %+v", plan.Holds)
			}
			require.NoError(t, m.runRequest(r, plan.Holds[0].Code+":"+plan.Holds[0].Record))
			if _, last := m.expectLive(); last.Epochs()[validated] != 3 {
				t.Errorf("the epochs are %v, and two leases may have had 1 and 2", last.Epochs())
			}
		})
	}
}

func TestOnlyAHandOverIsRestoredOnAJoinedHost(t *testing.T) {
	t.Parallel()
	serving, joined := newMachineWithShop(t), newMachine(t, "shop")
	require.NoError(t, os.MkdirAll(filepath.Dir(joined.place.Selector()), 0o700))
	require.NoError(t, fence.Select(joined.place, fence.Selection{Provider: migrate.PostgreSQL, GoalID: "shop", TenantID: gateway.ServiceTenant,
		StoreIdentity: "postgresql:a5dd2fa5af404c79a0cf18a7b7b5e5c4"}))
	write(t, joined.place.WriterFence(), read(t, serving.place.WriterFence()))
	write(t, gateway.LinkPath(joined.place), "{}") // it leads to no service
	expectRefusal(t, joined.restore(serving.export(false), "commands_in_backup"), "goal_in_server")
	file := serving.export(true)
	joined.expectHolds(file, "commands_in_backup", "handed_over:service")
	require.NoError(t, joined.restore(file, "commands_in_backup", "handed_over:service"))
	if joined.expectLive(); pathname.Exists(gateway.LinkPath(joined.place)) {
		t.Error("the token is still there")
	}
}

// unselectable is the stores on a machine where the last check of the new store fails.
type unselectable struct {
	driver.Drivers
	place authority.Place
}

func (u unselectable) fault(ref driver.Ref) error {
	if ref.Path == u.place.Database() && ref.Identity != "" && fence.ReadSelector(u.place).Frozen != nil {
		return errors.New("input/output error")
	}
	return nil
}

func (u unselectable) Glance(ctx context.Context, ref driver.Ref) (authority.Glance, error) {
	now, err := u.Drivers.Glance(ctx, ref)
	return now, errors.Join(err, u.fault(ref))
}

func (u unselectable) Open(ctx context.Context, ref driver.Ref) (authority.History, error) {
	if err := u.fault(ref); err != nil {
		return nil, err
	}
	return u.Drivers.Open(ctx, ref)
}

func TestAFailedRestoreIsUndone(t *testing.T) {
	t.Parallel()
	source := newMachineWithShop(t)
	clone, damaged := source.clone(t), source.clone(t)
	require.NoError(t, damaged.restore(source.export(false)))
	write(t, damaged.place.Database(), "damaged")
	source.addRule(t, "No discounts.")
	source.addAgent(t, "agent-east")
	file := source.export(false)
	away := source.clone(t)
	require.NoError(t, away.restore(file))
	write(t, filepath.Join(away.place.Root(), "goals", "shop", "only-here.txt"), "It may be a validation command.")
	away.export(true)
	file = source.export(true)
	for name, m := range map[string]*machine{"a clone": clone, "a damaged store": damaged, "a Goal that was handed over": away} {
		decisive := func() (texts []string) {
			for _, path := range []string{m.place.Selector(), m.place.WriterFence(), m.place.Database(), m.stateFile(), m.options.Registry,
				filepath.Join(m.place.Root(), "goals", "shop", "only-here.txt")} {
				text, err := os.ReadFile(path)
				texts = append(texts, fmt.Sprint(strings.Join(strings.Fields(string(text)), ""), err != nil))
			}
			return texts
		}
		before := decisive()
		goal, err := migrate.OpenBackup(t.Context(), file, m.options)
		require.NoError(t, err)
		plan, err := goal.Preview(t.Context(), migrate.Request{Command: migrate.Restore, Backup: file})
		require.NoError(t, err)
		goal.Flow.Stores = unselectable{goal.Flow.Stores, m.place}
		if result, err := goal.Execute(t.Context(), plan); err == nil || !strings.Contains(result.Effect, "was undone") {
			t.Fatalf("%s: %q: %v", name, result.Effect, err)
		}
		if after := decisive(); !slices.Equal(after, before) {
			t.Errorf("%s: it has\n%q, and had\n%q", name, after, before)
		}
		require.NoError(t, m.restore(file))
		m.expectLive()
	}
}

func TestHistoriesThatAreRefused(t *testing.T) {
	t.Parallel()
	all := backuptest.Unchecked(t, backuptest.State)
	t.Run("a mode for a store", func(t *testing.T) {
		r := migrate.Request{Command: migrate.Restore, Backup: saveBackup(t, backuptest.State), HandoffMode: "hard_lease"}
		expectRefusal(t, newMachine(t, "shop").restoreWith(r), "flag_without_effect")
	})
	t.Run("an operation id that SQLite cannot hold", func(t *testing.T) {
		m := newMachineWithShop(t)
		require.NoError(t, m.runRequest(migrate.Request{Command: migrate.Cutover, To: migrate.Target{Kind: migrate.File}}))
		journal := (&storeops.Goal{Place: m.place}).Ref(authority.KindFile, driver.AccessWrite)
		require.NoError(t, m.direct(journal, "lone-\xed\xa0\x80"))
		archive := filepath.Join(t.TempDir(), "shop.jsonl")
		_, err := storeops.Query(t.Context(), stores.Opener{}, journal,
			func(history authority.History, ctx context.Context) (export.Seal, error) {
				return export.WriteArchive(ctx, archive, history)
			})
		require.NoError(t, err)
		expectRefusal(t, newMachine(t, "shop").restore(archive), "operation_id_not_unicode")
	})
	t.Run("a creation that is none", func(t *testing.T) {
		archive, m := all.Content(t, "ff3f/authority.jsonl"), newMachine(t, "imp")
		first := regexp.MustCompile(`"operation_id":("[^"]+")`).FindSubmatch(archive)[1]
		write(t, m.options.Registry, fmt.Sprintf(`{"goals": [{"id": "imp", "repo": %s, "creation_operation_id": %s}]}`, registry.Quote(m.project), first))
		expectRefusal(t, m.restore(saveBackup(t, archive)), "backup_invalid")
	})
}

func TestWhatThisHostRecordedIsAHold(t *testing.T) {
	t.Parallel()
	m := newMachineWithShop(t)
	file, fork := m.export(false), m.clone(t)
	require.NoError(t, fork.restore(file))
	require.NoError(t, fork.commit("elsewhere"))
	require.NoError(t, m.commit("here"))
	require.NoError(t, m.runRequest(migrate.Request{Command: migrate.Cutover, To: migrate.Target{Kind: migrate.File}}))
	require.NoError(t, errors.Join(os.Remove(m.place.Journal()), os.RemoveAll(filepath.Join(m.place.Migration(), "retired"))))
	expectMentions(t, "the hold", m.expectHolds(fork.export(false), "commits_missing:5").Holds[0].Detail, "other commits up to cursor 5")

	write(t, filepath.Join(m.place.Migration(), "seen.json"), "{")
	m.expectHolds(file, "commits_missing:4", "seen_unreadable:seen.json")
}

func TestAnUnfinishedTransferComesFirst(t *testing.T) {
	t.Parallel()
	resume := migrate.Request{Command: migrate.Resume}
	// interrupted leaves the record of a command that was killed.
	interrupted := func(t *testing.T, state string, change func(*machine, *transferlog.Record)) (*machine, string) {
		m := newMachineWithShop(t)
		file := m.export(false)
		r := &transferlog.Record{ID: "restore-1", GoalID: "shop", Command: migrate.Restore, OperationID: "op-1", Registry: m.options.Registry, Project: m.project,
			StateFile: m.stateFile(), Selector: fence.ReadSelector(m.place).Original(), Replaces: "an earlier state",
			Before: &transferlog.Before{StateFile: true, WriterFence: true, Selector: fence.ReadSelector(m.place).Original()}}
		project, err := registry.Read(m.options.Registry)
		require.NoError(t, err)
		r.Before.Entry = string(project.Entry("shop").JSON())
		change(m, r)
		require.NoError(t, r.Save(manifest.Open(m.place), state))
		return m, file
	}
	t.Run("a hand-over", func(t *testing.T) {
		m, file := interrupted(t, transferlog.Freezing, func(*machine, *transferlog.Record) {})
		expectRefusal(t, m.restore(file), "step_unfinished")
	})
	t.Run("another file's store is selected", func(t *testing.T) {
		m, file := interrupted(t, transferlog.Restoring, func(m *machine, r *transferlog.Record) {
			r.Store = manifest.Binding{Kind: migrate.SQLite, Identity: m.status().Verdict.Identity}
		})
		expectRefusal(t, m.restore(file), "step_unfinished")
		expectRefusal(t, m.runRequest(abort), "step_unfinished")
		require.NoError(t, m.runRequest(resume))
		m.expectLive()
	})
	t.Run("the Goal has changed since", func(t *testing.T) {
		m, _ := interrupted(t, transferlog.Restoring, func(_ *machine, r *transferlog.Record) { r.Before = &transferlog.Before{} }) // the Goal was created since
		plan, err := m.goal().Preview(t.Context(), resume)
		require.NoError(t, err)
		result, err := m.goal().Execute(t.Context(), plan)
		expectRefusal(t, err, "step_unfinished")
		if next := result.Next[0].Do.Command; next != migrate.Abort {
			t.Errorf("the next command is %s, want abort", next)
		}
		require.NoError(t, m.runRequest(abort))
		m.expectLive()
	})
	t.Run("a person has edited since", func(t *testing.T) {
		var kept string
		m, _ := interrupted(t, transferlog.Restoring, func(m *machine, r *transferlog.Record) {
			require.NoError(t, fence.Freeze(m.place, fence.Frozen{MigrationID: r.ID, FenceID: r.FenceID(), Original: r.Selector, From: migrate.SQLite}))
			kept = manifest.Open(m.place).Quarantine(r.ID)
			write(t, filepath.Join(kept, "ACTIVE_GOAL_STATE.md"), read(t, m.stateFile()))
		})
		m.addRule(t, "No credit.")
		m.addAgent(t, "agent-west")
		require.NoError(t, m.runRequest(abort))
		expectMentions(t, "the project", read(t, m.stateFile())+read(t, m.options.Registry), "!No credit.", "!agent-west")
		expectMentions(t, "the quarantine", read(t, kept, "edited", "ACTIVE_GOAL_STATE.md")+read(t, kept, "edited", "registry-entry.json"), "No credit.", "agent-west")
	})
	t.Run("the state file cannot be put back", func(t *testing.T) {
		m, _ := interrupted(t, transferlog.Restoring, func(m *machine, r *transferlog.Record) {
			require.NoError(t, fence.Freeze(m.place, fence.Frozen{MigrationID: r.ID, FenceID: r.FenceID(), Original: r.Selector, From: migrate.SQLite}))
			require.NoError(t, os.MkdirAll(filepath.Join(manifest.Open(m.place).Quarantine(r.ID), "ACTIVE_GOAL_STATE.md"), 0o700)) // it cannot be read
		})
		plan, err := m.goal().Preview(t.Context(), abort)
		require.NoError(t, err)
		result, err := m.goal().Execute(t.Context(), plan)
		require.NoError(t, err)
		expectMentions(t, "the result", fmt.Sprint(result.Notes), "the state file was not put back", "restore-1")
		m.expectLive()
	})
	t.Run("the stage is gone", func(t *testing.T) {
		m, _ := interrupted(t, transferlog.Restoring, func(m *machine, r *transferlog.Record) {
			require.NoError(t, fence.Freeze(m.place, fence.Frozen{MigrationID: r.ID, FenceID: r.FenceID(), Original: r.Selector, From: migrate.SQLite}))
		})
		expectRefusal(t, m.runRequest(resume), "plan_changed")
		if got := m.operations(); !slices.Equal(got, shopOperations) {
			t.Errorf("the store has %q", got)
		}
	})
}

func TestAQuarantinedFileIsNeverReplaced(t *testing.T) {
	t.Parallel()
	m := newMachineWithShop(t)
	clone := m.clone(t)
	m.addRule(t, "No discounts.")
	r := migrate.Request{Command: migrate.Restore, Backup: m.export(false), OperationID: "again"}
	goal, err := migrate.OpenBackup(t.Context(), r.Backup, clone.options)
	require.NoError(t, err)
	goal.Flow.Stores = unselectable{goal.Flow.Stores, clone.place}
	if clone.apply(goal, r) == nil {
		t.Fatal("the first run did not fail")
	}
	first := read(t, clone.stateFile())
	clone.edit(t, clone.stateFile(), "> Ship it\n", "")
	require.NoError(t, os.RemoveAll(filepath.Join(clone.place.Migration(), "outcomes"))) // as after a kill
	require.NoError(t, os.RemoveAll(filepath.Join(clone.place.Migration(), "transfers")))
	require.NoError(t, clone.restoreWith(r))
	if clone.readQuarantined(t, "ACTIVE_GOAL_STATE.md") != first || strings.Contains(clone.readQuarantined(t, "ACTIVE_GOAL_STATE.md.*"), "> Ship it") {
		t.Error("the quarantine does not have both versions")
	}
}
