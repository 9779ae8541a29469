package transfer_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/backuptest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

var (
	adopt    = migrate.Request{Command: request.CommandAdopt}
	adoptTo  = migrate.Request{Command: request.CommandAdopt, To: migrate.Target{Kind: migrate.PostgreSQL}}
	rollback = migrate.Request{Command: migrate.Rollback}
)

func administer(t *testing.T, d *pgtest.Database, statements ...string) {
	t.Helper()
	(&pgtest.Database{Cluster: d.Cluster, Name: "postgres"}).Exec(t, statements...)
}

// whileLost hides a database while do runs.
func whileLost(t *testing.T, d *pgtest.Database, do func()) {
	t.Helper()
	administer(t, d, "SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity WHERE datname = '"+d.Name+"'",
		"ALTER DATABASE "+d.Name+" RENAME TO "+d.Name+"_lost")
	defer administer(t, d, "ALTER DATABASE "+d.Name+"_lost RENAME TO "+d.Name)
	do()
}

// commitLease commits a released lease of the Todo validated.
func commitLease(t *testing.T, ref driver.Ref, epoch int) {
	t.Helper()
	opened, err := stores.Opener{}.Open(t.Context(), ref)
	require.NoError(t, err)
	defer opened.Close()
	now, err := opened.Load(t.Context())
	require.NoError(t, err)
	next := head.Of(now.Projection)
	next.Leases.Put(validated, fmt.Appendf(nil, `{"lease_epoch":%d,"status":"released","todo_id":"%s","version":%d}`, epoch, validated, epoch))
	_, err = opened.Commit(t.Context(), authority.CommitRequest{Expected: now.Revision, OperationID: fmt.Sprint("lease-", epoch),
		Events: []byte("[]"), Projection: next.Spell(), Receipts: []byte("[]")})
	require.NoError(t, err)
}

func expectEpochAtLeast(t *testing.T, ref driver.Ref, issued int64) {
	t.Helper()
	now, err := storeops.Query(t.Context(), stores.Opener{}, ref, authority.History.Load)
	require.NoError(t, err)
	if got := head.Of(now.Projection).Epochs()[validated]; got < issued {
		t.Errorf("%s has the lease epoch %d, although %d was issued", ref.Kind, got, issued)
	}
}

func (m *machine) expectLiveInServer() {
	m.t.Helper()
	if s := m.status(); s.Health.Err() != nil || s.Verdict.Kind != migrate.PostgreSQL || pathname.Exists(m.place.Database()) {
		m.t.Fatalf("the Goal is %s in %s, or still has its SQLite file: %v", s.State, s.Verdict.Kind, s.Health.Err())
	}
}

// withReturnedServer returns a machine that has given up a server with two later commits, one of them a lease of
// epoch 3. Its own store ends with the commit that skips that epoch. The server answers again.
func withReturnedServer(t *testing.T) (*machine, driver.Ref, *pgtest.Database) {
	t.Helper()
	d := pgtest.New(t)
	m, server := changeServerStore(t, d)
	commitLease(t, server, 3)
	require.NoError(t, m.direct(server, "in-the-server"))
	m.status()
	whileLost(t, d, func() { require.NoError(t, m.runRequest(rollback, "server_lost:acme")) })
	expectEpochAtLeast(t, m.database(driver.AccessReadOnly), 3)
	return m, server, d
}

// moveToNewServer migrates the Goal to a new database.
func (m *machine) moveToNewServer(t *testing.T) driver.Ref {
	t.Helper()
	d := pgtest.New(t)
	operator := d.Role(t, "operator")
	_, err := pgstore.Install(t.Context(), pgstore.Server{DSN: d.DSN(pgtest.Admin)},
		pgstore.InstallOptions{Identity: pgstore.NewIdentity(), Operators: []string{operator}})
	require.NoError(t, err)
	m.options.Postgres = urlOf(d, operator)
	require.NoError(t, m.acceptingAll(toServer))
	return driver.Ref{Kind: migrate.PostgreSQL, Goal: "shop", Server: m.options.Postgres, Tenant: "acme", Access: driver.AccessWrite}
}

func TestAReturnedServerWithAllWorkIsOfferedFirst_Slow(t *testing.T) {
	m, server, d := withReturnedServer(t)
	s := m.status()
	expectMentions(t, "status", fmt.Sprint(s.Health.Err()), "2 commits only in the server, 0 commits only on this host")
	m.expectLive() // nothing has switched by itself
	plan, err := m.goal().Preview(t.Context(), s.Next[0].Do)
	require.NoError(t, err)
	expectMentions(t, "the preview", notesOf(plan), "2 commits only in the server, 0 commits only on this host")
	require.NoError(t, m.direct(server, "of-another-host"))
	_, err = m.goal().Execute(t.Context(), plan)
	require.NoError(t, err)
	m.expectLiveInServer()
	expectMentions(t, "the state file", read(t, m.stateFile()), "provider_revision=postgresql:")

	whileLost(t, d, func() { // no migration describes the Goal now
		next := m.status().Next
		require.NoError(t, m.acceptingAll(next[len(next)-1].Do))
	})
	require.NoError(t, m.commit("after-the-second-loss"))
}

func TestWorkOnThisHostIsLeftOnlyUnderAHold(t *testing.T) {
	m, server, _ := withReturnedServer(t)
	stale, err := m.goal().Preview(t.Context(), adoptTo)
	require.NoError(t, err)
	commitLease(t, m.database(driver.AccessWrite), 9)
	_, err = m.goal().Execute(t.Context(), stale)
	expectRefusal(t, err, hold.OtherCommits)
	s := m.status()
	expectMentions(t, "status", fmt.Sprint(s.Health.Err()), "2 commits only in the server, 1 commit only on this host")
	if s.Next[0].Ends != migrate.SQLite || s.Next[1].Ends != migrate.PostgreSQL {
		t.Errorf("status offers %+v, want this host first", s.Next)
	}
	require.NoError(t, m.runRequest(adoptTo, "other_commits:6"))
	m.expectLiveInServer()
	expectEpochAtLeast(t, server, 9)
	if m.direct(server, "lease-9") == nil {
		t.Error("the server runs an operation that was left behind as a new one")
	}
	paths, _ := filepath.Glob(filepath.Join(m.place.Migration(), "quarantine", "adopt-*", "*.sqlite"))
	if len(paths) != 1 {
		t.Fatalf("the quarantine has the stores %q", paths)
	}
	kept := m.database(driver.AccessWrite)
	kept.Path = paths[0]
	expectEpochAtLeast(t, kept, 9)
	if m.direct(kept, "late") == nil {
		t.Error("the quarantined store takes writes")
	}
	require.NoError(t, m.acceptingAll(migrate.Request{Command: migrate.Cutover, To: migrate.Target{Kind: migrate.SQLite}}))
}

// storesWithLateCommit calls commit when an adoption first changes the server, which is after its last comparison.
type storesWithLateCommit struct {
	driver.Drivers
	commit func()
}

func (s storesWithLateCommit) Open(ctx context.Context, ref driver.Ref) (authority.History, error) {
	if ref.Lead.Doing.Command == request.CommandAdopt {
		s.commit()
	}
	return s.Drivers.Open(ctx, ref)
}

func TestACommitAfterTheComparisonStopsTheReturn(t *testing.T) {
	m, _, _ := withReturnedServer(t)
	goal := m.goal()
	goal.Flow.Stores = storesWithLateCommit{goal.Flow.Stores, sync.OnceFunc(func() { require.NoError(t, m.commit("late")) })}
	expectRefusal(t, m.apply(goal, adoptTo), "plan_changed")
	if got := m.operations(); !slices.Contains(got, "late") {
		t.Errorf("the Goal has %q, without the late commit", got)
	}
}

func TestAClosedServerRaisesTheEpochsAndCanStillBeChosen_Slow(t *testing.T) {
	m, server, _ := withReturnedServer(t)
	commitLease(t, server, 7)
	require.NoError(t, m.runRequest(adopt))
	expectEpochAtLeast(t, m.database(driver.AccessReadOnly), 7)
	if m.direct(server, "too-late") == nil {
		t.Fatal("the closed server takes writes")
	}
	expectRefusal(t, m.runRequest(adoptTo), hold.OtherCommits)
	require.NoError(t, m.runRequest(adoptTo, "other_commits:acme"))
	m.expectLiveInServer()
	require.NoError(t, m.direct(server, "again"))
	expectEpochAtLeast(t, server, 8)
}

func TestAnEpochCommitIsNoDivergenceInAnOrdinaryAdoption_Slow(t *testing.T) {
	m, _, _ := withReturnedServer(t)
	require.NoError(t, os.Remove(filepath.Join(m.place.Migration(), "lost-servers.json")))
	require.NoError(t, m.runRequest(adopt, "record_outdated:acme"))
	m.expectLiveInServer()
}

func TestAReturnedServerIsNotChosenUnsafely_Slow(t *testing.T) {
	for name, c := range map[string]struct {
		reason string
		since  func(*testing.T, *machine, *pgtest.Database)
	}{
		"another server": {"goal_in_server", func(t *testing.T, m *machine, _ *pgtest.Database) { m.moveToNewServer(t) }},
		"an open migration": {"wrong_phase", func(t *testing.T, m *machine, _ *pgtest.Database) {
			require.NoError(t, m.acceptingAll(migrate.Request{Command: request.CommandFreeze, To: migrate.Target{Kind: migrate.File}}))
		}},
		"a lost selector": {"no_store_is_authority", func(t *testing.T, m *machine, _ *pgtest.Database) { write(t, m.place.Selector(), "{") }},
		"a lost store":    {hold.CommitsMissing, func(t *testing.T, m *machine, _ *pgtest.Database) { require.NoError(t, os.Remove(m.place.Database())) }},
		"a damaged store": {"store_damaged", func(t *testing.T, m *machine, _ *pgtest.Database) { write(t, m.place.Database(), "") }},
		"a damaged server": {"store_not_as_bound", func(t *testing.T, _ *machine, d *pgtest.Database) {
			d.Exec(t, "UPDATE loopx_control_plane.authority_commits SET operation_id = 'edited' WHERE cursor = 6")
		}},
		"a foreign fence": {"wrong_phase", func(t *testing.T, _ *machine, d *pgtest.Database) {
			d.Exec(t, "SET loopx_migrate.turning = yes; UPDATE loopx_control_plane.loopx_migrate_fences SET state = 'fenced', fence_id = 'other'")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			m, server, d := withReturnedServer(t)
			c.since(t, m, d)
			back := adoptTo
			back.To.Server = server.Server
			expectRefusal(t, m.runRequest(back), c.reason)
			require.NoError(t, m.runRequest(adopt))
			if m.direct(server, "too-late") == nil {
				t.Error("adopt has not closed the server")
			}
		})
	}
}

func TestAfterAHandOverAReturnedServerCanOnlyBeClosed_Slow(t *testing.T) {
	m, server, d := withReturnedServer(t)
	whileLost(t, d, func() {
		plan, err := m.goal().Preview(t.Context(), migrate.Request{Command: migrate.Export, Backup: t.TempDir(), HandOver: true})
		require.NoError(t, err)
		expectMentions(t, "the hand-over", notesOf(plan), "given up", d.Name, "tenant acme")
		m.export(true)
		expectRefusal(t, m.runRequest(adopt), "handed_over")
	})
	for _, other := range []migrate.Request{adoptTo, takeLead, {Command: request.CommandAdopt, Detach: true}} {
		expectRefusal(t, m.runRequest(other), "handed_over")
	}
	s := m.status()
	expectMentions(t, "status", fmt.Sprint(s.Health.Warnings), "second copy", "2 commits only in the server")
	require.NoError(t, m.runRequest(s.Next[0].Do))
	if m.direct(server, "too-late") == nil {
		t.Error("the printed command has not closed the server")
	}
	if m.commit("revived") == nil {
		t.Error("the store that was handed over takes writes")
	}
	expectRefusal(t, m.runRequest(adopt), "handed_over")
}

func TestAServerThatAHandOverFencedIsNotOpenedAgain(t *testing.T) {
	d := pgtest.New(t)
	m, _ := changeServerStore(t, d)
	laptop := newMachine(t, "shop")
	laptop.restoreTaking(m.export(true))
	whileLost(t, d, func() { require.NoError(t, m.restore(laptop.export(true), "server_lost:acme", "commands_in_backup")) })
	expectRefusal(t, m.runRequest(adoptTo), "handed_over")
}

// newSecondHost returns a machine that connects directly to the owner's server.
func newSecondHost(t *testing.T, backup, url string) *machine {
	t.Helper()
	second := newMachine(t, "shop")
	second.options.Postgres, second.options.Tenant = url, "acme"
	second.restoreTaking(backup)
	require.NoError(t, second.runRequest(adoptTo))
	return second
}

func TestAReturnedServerOfAnotherOwnerIsLeftAlone(t *testing.T) {
	m, server, d := withReturnedServer(t)
	other := newSecondHost(t, saveBackup(t, backuptest.State), urlOf(d, pgtest.Admin))
	require.NoError(t, other.acceptingAll(migrate.Request{Command: request.CommandAdopt, TakeLead: true}))
	expectMentions(t, "status", fmt.Sprint(m.status().Health.Warnings), "does not own the Goal there")
	_, err := m.goal().Preview(t.Context(), adopt)
	expectRefusal(t, err, "nothing_to_adopt")
	_, err = m.goal().Preview(t.Context(), adoptTo)
	expectRefusal(t, err, hold.LedElsewhere)
	m.export(true)
	expectRefusal(t, m.runRequest(adopt), "handed_over")
	require.NoError(t, other.direct(server, "still-open"))
}

func TestABackupThatTurnsUpAfterARollbackIsRestored_Slow(t *testing.T) {
	d := pgtest.New(t)
	m, server := changeServerStore(t, d)
	commitLease(t, server, 3)
	file := m.export(false)
	m.status()
	whileLost(t, d, func() {
		require.NoError(t, m.runRequest(rollback, "server_lost:acme"))
		require.NoError(t, m.acceptingAll(migrate.Request{Command: migrate.Cutover, To: migrate.Target{Kind: migrate.File}}))
		require.NoError(t, m.restore(file))
	})
	if got := m.operations(); !slices.Contains(got, "lease-3") {
		t.Errorf("the Goal has %q, without the backup's last commit", got)
	}
	expectEpochAtLeast(t, m.database(driver.AccessReadOnly), 4)
}

func TestOneHoldCountsWhatTheStateFileShows_Slow(t *testing.T) {
	d := pgtest.New(t)
	m, _ := changeServerStore(t, d)
	file := m.export(false)
	state := regexp.MustCompile(`:4 records`).ReplaceAllString(read(t, m.stateFile()), ":6 records")
	write(t, m.stateFile(), strings.ReplaceAll(state, "todo_8a1c", "todo_0000"))
	whileLost(t, d, func() {
		expectMentions(t, "the hold", m.expectHolds(file, "server_lost:acme").Holds[0].Detail, "at least 2 commits lost")
		require.NoError(t, m.restore(file, "server_lost:acme", "commits_missing:4")) // as release 0.6.0 printed it
	})
}

func TestASecondHostFollowsToTheNewServer_Slow(t *testing.T) {
	d := pgtest.New(t)
	owner, old := changeServerStore(t, d)
	file := owner.export(false)
	second, third := newSecondHost(t, file, old.Server), newSecondHost(t, file, old.Server)
	commitLease(t, old, 5)
	second.status()
	var replacement driver.Ref
	whileLost(t, d, func() {
		if next := second.status().Next; next[len(next)-1].Do.To.Tenant != "acme" {
			t.Errorf("status does not offer to follow: %+v", next)
		}
		require.NoError(t, owner.runRequest(rollback, "server_lost:acme"))
		replacement = owner.moveToNewServer(t)
	})
	require.NoError(t, owner.direct(replacement, "hides-the-loss"))
	second.options.Postgres, third.options.Postgres = replacement.Server, replacement.Server
	expectRefusal(t, second.runRequest(adoptTo), "goal_is_here")
	administer(t, d, "ALTER DATABASE "+d.Name+" CONNECTION LIMIT 0")
	expectMentions(t, "the refusal", fmt.Sprint(second.runRequest(adoptTo)), "too many connections")
	administer(t, d, "ALTER DATABASE "+d.Name+" CONNECTION LIMIT -1", "REVOKE CONNECT ON DATABASE "+d.Name+" FROM PUBLIC, "+d.Name+"_operator")
	expectRefusal(t, third.runRequest(adoptTo), "server_lost")
	third.edit(t, third.stateFile(), "todo_8a1c", "todo_0000")
	expectRefusal(t, third.runRequest(adoptTo, "server_lost:acme"), hold.CommitsMissing)

	state := read(t, second.stateFile())
	whileLost(t, d, func() {
		refused, err := second.goal().Run(t.Context(), second.status().Next[0].Do)
		expectRefusal(t, err, "selected_store_mismatch")
		expectRefusal(t, second.runRequest(refused.Next[0].Do), hold.CommitsMissing)
		require.NoError(t, second.runRequest(refused.Next[0].Do, "commits_missing:5"))
	})
	second.expectLiveInServer()
	expectEpochAtLeast(t, replacement, 5)
	saved, _ := filepath.Glob(filepath.Join(second.place.Migration(), "quarantine", "adopt-*", "*.md"))
	if len(saved) != 1 || read(t, saved[0]) != state {
		t.Errorf("the state file is not among %q", saved)
	}
}

func TestAnOwnerDoesNotFollowToAnotherGoal_Slow(t *testing.T) {
	m, _, d := withReturnedServer(t)
	require.NoError(t, m.runRequest(adoptTo))
	_, other := changeServerStore(t, pgtest.New(t))
	m.options.Postgres = other.Server
	whileLost(t, d, func() { expectRefusal(t, m.runRequest(adoptTo), "goal_is_here") })
}
