package transfer_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/backuptest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// exportsNothing fails unless an export is refused and its destination stays empty.
func (m *machine) exportsNothing(t *testing.T, goal *migrate.Goal, handOver bool, reason string) {
	t.Helper()
	dir := t.TempDir()
	expectRefusal(t, m.apply(goal, migrate.Request{Command: migrate.Export, Backup: filepath.Join(dir, "goal.tar.gz"), HandOver: handOver}), reason)
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("%v is left at the destination: %v", left, err)
	}
}

// unhinderedWriter is a writer that no fence stops.
type unhinderedWriter struct{}

func (unhinderedWriter) Probe(context.Context) (manifest.Probe, error) {
	return manifest.Probe{By: "model"}, nil
}

func TestHandOverIsUndoneWhenAWriteGoesThroughTheFence(t *testing.T) {
	t.Parallel()
	m := newMachineWithShop(t)
	goal := m.goal()
	goal.Flow.Probes = func(authority.Kind) fence.Prober { return unhinderedWriter{} }
	m.exportsNothing(t, goal, true, "fence_does_not_hold")
	require.NoError(t, m.commit("still-here"))
}

// beforeGlance calls a function before a store is asked for its end.
type beforeGlance struct {
	driver.Drivers
	do func(driver.Ref)
}

func (s beforeGlance) Glance(ctx context.Context, ref driver.Ref) (authority.Glance, error) {
	s.do(ref)
	return s.Drivers.Glance(ctx, ref)
}

// A journal has no fence of its own, so the file could lack a commit.
func TestHandOverIsUndoneWhenTheJournalIsWrittenBehindTheFence(t *testing.T) {
	t.Parallel()
	m := newMachineWithShop(t)
	require.NoError(t, m.runRequest(migrate.Request{Command: migrate.Cutover, To: migrate.Target{Kind: migrate.File}}))
	goal, commits := m.goal(), 0
	goal.Flow.Stores = beforeGlance{goal.Flow.Stores, func(ref driver.Ref) {
		if ref.Access = driver.AccessWrite; fence.ReadSelector(m.place).Frozen != nil {
			commits++
			require.NoError(t, m.direct(ref, "late-"+strconv.Itoa(commits)))
		}
	}}
	m.exportsNothing(t, goal, true, "source_moved_while_frozen")
	require.NoError(t, m.commit("still-here"))
}

// whileItWaitsForTheLock holds LoopX's locks until a hand-over is recorded, and calls do before
// it releases them.
func (m *machine) whileItWaitsForTheLock(t *testing.T, goal *migrate.Goal, do func() error) {
	goal.Flow.LockWait = time.Minute
	held, err := fence.Lock(t.Context(), m.place, fence.LockRequest{Wait: time.Minute})
	require.NoError(t, err)
	done := make(chan error, 1)
	go func() {
		for open := (*transferlog.Record)(nil); open == nil && t.Context().Err() == nil; time.Sleep(time.Millisecond) {
			open, _ = transferlog.Open(goal.Flow.Folder)
		}
		done <- errors.Join(do(), held.Release())
	}()
	t.Cleanup(func() { require.NoError(t, <-done) })
}

func TestHandOverLeavesASelectorThatChangedWhileItWaitedForTheLock(t *testing.T) {
	t.Parallel()
	m := newMachineWithShop(t)
	goal, changed := m.goal(), read(t, m.place.Selector())+"\n"
	m.whileItWaitsForTheLock(t, goal, func() error { return os.WriteFile(m.place.Selector(), []byte(changed), 0o600) })
	m.exportsNothing(t, goal, true, "authority_changed")
	if read(t, m.place.Selector()) != changed {
		t.Error("the selector was replaced")
	}
	require.NoError(t, m.commit("still-here"))
}

func TestCopyOfARootCannotRestoreOverItsHandOverFromPostgreSQL(t *testing.T) {
	d := pgtest.New(t)
	operator := d.Role(t, "operator")
	_, err := pgstore.Install(t.Context(), pgstore.Server{DSN: d.DSN(pgtest.Admin)}, pgstore.InstallOptions{Identity: pgstore.NewIdentity(), Operators: []string{operator}})
	require.NoError(t, err)
	t.Setenv("PGPASSWORD", d.Password())
	m := newMachineWithShop(t)
	m.options.Postgres, m.options.Tenant = "postgres://"+operator+"@127.0.0.1:"+strconv.Itoa(d.Port())+"/"+d.Name+"?sslmode=disable", "acme"
	require.NoError(t, m.runRequest(migrate.Request{Command: migrate.Cutover, To: migrate.Target{Kind: migrate.PostgreSQL}}, "needs_service_runtime", "rehearsal_missing"))
	file := m.export(true)

	copied := newMachine(t, "shop")
	require.NoError(t, os.CopyFS(copied.place.Root(), os.DirFS(m.place.Root())))
	expectRefusal(t, copied.restore(file, "commands_in_backup", "handed_over:4"), hold.LedElsewhere)
	if fence.ReadSelector(copied.place).Frozen == nil {
		t.Error("the copy of the runtime root is no longer frozen")
	}
	d.Exec(t, "DROP SCHEMA loopx_control_plane CASCADE")
	if err := copied.restore(file, "commands_in_backup", "handed_over:4", "server_lost:acme"); err == nil {
		t.Error("the copy of the runtime root has given the server up")
	}
}

func TestExportNeedsALiveGoalOfThisHostAndItsRegistry(t *testing.T) {
	t.Parallel()
	m := newMachineWithShop(t)
	goal := m.goal()
	goal.Flow.Registration.Remote = true
	m.exportsNothing(t, goal, true, hold.LedElsewhere)
	goal = m.goal()
	goal.Flow.Registration.Path = ""
	m.exportsNothing(t, goal, true, "registry_required")
	require.NoError(t, os.Remove(m.place.Database()))
	m.exportsNothing(t, m.goal(), false, "no_store_is_authority")
}

// Without that file, a restore cannot tell that the backup lacks commits which this host has seen.
func TestRestoreIsHeldByADamagedRecordOfWhatWasSeen(t *testing.T) {
	t.Parallel()
	m := newMachineWithShop(t)
	file := m.export(false)
	require.NoError(t, os.Remove(m.place.Database()))
	write(t, filepath.Join(m.place.Migration(), "seen.json"), "{")
	m.expectHolds(file, "seen_unreadable:seen.json")
}

func TestRestoreOfAStoreTakesNoHandoffMode(t *testing.T) {
	t.Parallel()
	m := newMachine(t, "shop")
	request := migrate.Request{Command: migrate.Restore, Backup: saveBackup(t, backuptest.State), HandoffMode: "hard_lease"}
	expectRefusal(t, m.restoreWith(accepting(request, "commands_in_backup")), "flag_without_effect")
	if _, err := os.Lstat(m.place.Database()); err == nil {
		t.Error("the Goal was restored")
	}
}

// Everything else is as in the backup, so only the paths give the restore something to do.
func TestRestoreCorrectsAnEntryThatNamesAnotherProject(t *testing.T) {
	t.Parallel()
	m := newMachineWithShop(t)
	file := m.export(false)
	write(t, m.options.Registry, strings.ReplaceAll(read(t, m.options.Registry), m.project, "/nowhere"))
	require.NoError(t, m.restore(file))
	if registry := read(t, m.options.Registry); strings.Contains(registry, "/nowhere") {
		t.Errorf("the registry is still\n%s", registry)
	}
}

func TestBackupOfAnUnknownFormatIsNotRestored(t *testing.T) {
	t.Parallel()
	all := backuptest.Unchecked(t, backuptest.State).Replace("manifest.json", "loopx_state_backup_v", "loopx_other_backup_v")
	m := newMachine(t, "shop")
	expectRefusal(t, m.restore(saveBackup(t, all.Pack(t)), "commands_in_backup"), "backup_invalid")
	if _, err := os.Lstat(m.place.Database()); err == nil {
		t.Error("the Goal was restored")
	}
}

// beforeOpen calls a function before a store is opened.
type beforeOpen struct {
	driver.Drivers
	do func(driver.Ref)
}

func (s beforeOpen) Open(ctx context.Context, ref driver.Ref) (authority.History, error) {
	s.do(ref)
	return s.Drivers.Open(ctx, ref)
}

func TestDamagedServerIsNotGivenUpWithUncountedCommits(t *testing.T) {
	d := pgtest.New(t)
	m, server := changeServerStore(t, d)
	file := m.export(false)
	require.NoError(t, m.direct(server, "edited"))
	require.NoError(t, m.direct(server, "last"))
	d.Exec(t, "SET session_replication_role = replica; "+
		"UPDATE loopx_control_plane.authority_commits SET operation_id = 'x' WHERE operation_id = 'edited'")
	goal, err := migrate.OpenBackup(t.Context(), file, m.options)
	require.NoError(t, err)
	giveUp := accepting(migrate.Request{Command: migrate.Restore, Backup: file}, "server_lost:acme")
	plan, err := goal.Preview(t.Context(), giveUp)
	require.NoError(t, err)
	commitElsewhere := sync.OnceFunc(func() { require.NoError(t, m.direct(server, "late")) })
	goal.Flow.Stores = beforeOpen{goal.Flow.Stores, func(ref driver.Ref) {
		if filepath.Base(ref.Path) == "restored.sqlite" { // the new store is being verified
			commitElsewhere()
		}
	}}

	_, err = goal.Execute(t.Context(), plan)

	require.ErrorContains(t, err, "the server has taken commits")
	require.NoError(t, m.restoreWith(giveUp))
}
