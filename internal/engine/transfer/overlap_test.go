package transfer_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/report"
	"github.com/loopx-project/loopx-migrate/internal/engine/follow"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/evidence/page"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/backup"
	"github.com/loopx-project/loopx-migrate/internal/goal/moment"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/parity"
)

// overlap is a healthy Goal, and a sound change that readers will overlap with.
type overlap struct {
	*machine
	change func() error
	// acknowledged is an operation that every backup must have, or "" if the Goal has never been in a store.
	acknowledged string
	// afterwards has the reason codes that are true once the change is done.
	afterwards []string
}

func (m *machine) beforeRunning(r migrate.Request) overlap {
	require.NoError(m.t, m.commit("acknowledged"))
	return overlap{machine: m, acknowledged: "acknowledged", change: func() error { return m.acceptingAll(r) }}
}

func newMachineAfter(t *testing.T, requests ...migrate.Request) *machine {
	m := newMachineWithShop(t)
	m.runAll(requests...)
	return m
}

func beforeLeavingServer(t *testing.T, r migrate.Request) overlap {
	m, server := changeServerStore(t, pgtest.New(t))
	require.NoError(t, m.direct(server, "acknowledged"))
	return overlap{machine: m, acknowledged: "acknowledged", change: func() error { return m.acceptingAll(r) }}
}

var overlaps = map[string]func(*testing.T) overlap{
	"cutover to a journal": func(t *testing.T) overlap { return newMachineAfter(t).beforeRunning(toJournal) },
	"cutover to SQLite":    func(t *testing.T) overlap { return newMachineAfter(t, toJournal).beforeRunning(toSQLite) },
	"rollback":             func(t *testing.T) overlap { return newMachineAfter(t, toJournal).beforeRunning(rollback) },
	"cutover to PostgreSQL": func(t *testing.T) overlap {
		return leaveServer(t, rollback).beforeRunning(toServer)
	},
	"cutover from PostgreSQL":  func(t *testing.T) overlap { return beforeLeavingServer(t, toSQLite) },
	"rollback from PostgreSQL": func(t *testing.T) overlap { return beforeLeavingServer(t, rollback) },
	"cutover from Markdown": func(t *testing.T) overlap {
		m := newMachineInMarkdown(t)
		return overlap{machine: m, change: func() error { return m.runRequest(importToSQLite) }}
	},
	"rollback to Markdown": func(t *testing.T) overlap {
		m := newMachineInMarkdown(t)
		require.NoError(t, m.runRequest(importToSQLite))
		return m.beforeRunning(rollback)
	},
	"abort": func(t *testing.T) overlap {
		copyToJournal := migrate.Request{Command: request.CommandImport, To: toJournal.To}
		return newMachineAfter(t, copyToJournal).beforeRunning(abort)
	},
	"prune": func(t *testing.T) overlap {
		prune := accepting(migrate.Request{Command: migrate.Prune}, "rollback_given_up")
		o := newMachineAfter(t, toJournal).beforeRunning(prune)
		o.change = func() error { return o.runRequest(prune) }
		return o
	},
	"restore": func(t *testing.T) overlap {
		m := newMachineAfter(t, toJournal, toSQLite)
		require.NoError(t, m.commit("acknowledged"))
		restore := takingHistory(m.export(false), "commits_missing:5")
		require.NoError(t, m.commit("wreck"))
		return overlap{m, func() error { return m.restoreWith(restore) }, "acknowledged", []string{"manifest_missing"}}
	},
	"hand-over": func(t *testing.T) overlap {
		o := newMachineAfter(t, toJournal).beforeRunning(handOverTo(t.TempDir()))
		o.afterwards = []string{"handed_over"}
		return o
	},
}

func handOverTo(path string) migrate.Request {
	return migrate.Request{Command: migrate.Export, Backup: path, HandOver: true}
}

// forEachOverlap runs a test with the sampled changes, or in a long run with all.
func forEachOverlap(t *testing.T, sample []string, test func(*testing.T, overlap)) {
	for name, prepare := range overlaps {
		if fixture.Long() || slices.Contains(sample, name) {
			t.Run(name, func(t *testing.T) { test(t, prepare(t)) })
		}
	}
}

// A reader returns the failure or fault that its command reports. It writes only into dir.
type reader func(ctx context.Context, goal *migrate.Goal, dir string) error

var readers = map[string]reader{
	"status":          readStatus,
	"export":          writeBackup,
	"manifest verify": verifyManifest,
	"report":          writeReport,
}

func readStatus(ctx context.Context, goal *migrate.Goal, _ string) error {
	s, err := goal.Status(ctx)
	if err != nil {
		return err
	}
	for _, w := range s.Health.Warnings {
		if w.Reason != "" && w.Reason != hold.ConsumerBehind {
			return failure.Refuse(failure.KindUnproved, w.Reason, "warning: %s", w.Summary)
		}
	}
	if s.Health.Running.PID != 0 && s.Health.Reason == "step_unfinished" {
		return nil // the screen names the running command
	}
	return s.Health.Err()
}

func writeBackup(ctx context.Context, goal *migrate.Goal, dir string) error {
	plan, err := goal.Preview(ctx, exportTo(dir))
	if err == nil {
		_, err = goal.Execute(ctx, plan)
	}
	return err
}

func verifyManifest(ctx context.Context, goal *migrate.Goal, _ string) error {
	found, err := report.VerifyManifest(ctx, goal.Flow)
	if found.Loss != nil {
		return found.Loss
	}
	for _, s := range found.Sides {
		if s.Problem != "" {
			return fmt.Errorf("the %s: %s", s.Side, s.Problem)
		}
	}
	return err
}

func writeReport(ctx context.Context, goal *migrate.Goal, dir string) error {
	var fault error
	render := func(c evidence.Contents) ([]byte, error) {
		if c.Health.Reason != "" {
			fault = failure.Refuse(failure.KindUnproved, c.Health.Reason, "the report has %+v", c.Health)
		}
		isFaulty := func(f evidence.Finding) bool { return f.State != "intact" && f.State != "pruned" }
		if slices.ContainsFunc(c.Integrity.Findings, isFaulty) || len(c.Observed.Trips) > 0 {
			fault = fmt.Errorf("the report has %+v and %+v", c.Integrity, c.Observed)
		}
		return page.Render(c)
	}
	_, err := report.Bundle{Flow: goal.Flow, Page: render}.Write(ctx, dir)
	return errors.Join(err, fault)
}

// expectTrueAnswer fails if a reader has raised a false alarm, or has written a backup that lacks work.
func (o overlap) expectTrueAnswer(t *testing.T, reading, dir string, answer error, allowed ...string) {
	t.Helper()
	backups, err := filepath.Glob(filepath.Join(dir, "*.tar.gz"))
	require.NoError(t, err)
	if answer != nil {
		assert.Contains(t, slices.Concat(allowed, o.afterwards), failure.AsRefusal(answer).Reason, "%s: %v", reading, answer)
		assert.Empty(t, backups, "%s has failed", reading)
		return
	}
	for _, file := range backups {
		other := newMachine(t, o.place.GoalID())
		require.NoError(t, other.restore(file, "commands_in_backup", "goal_in_server:acme"), reading)
		if o.acknowledged != "" {
			assert.Contains(t, other.operations(), o.acknowledged, reading)
		}
	}
}

// beforeRead calls a function before each use of a store.
type beforeRead struct {
	driver.Drivers
	do func(context.Context)
}

func (s beforeRead) Open(ctx context.Context, ref driver.Ref) (authority.History, error) {
	s.do(ctx)
	return s.Drivers.Open(ctx, ref)
}

func (s beforeRead) Glance(ctx context.Context, ref driver.Ref) (authority.Glance, error) {
	s.do(ctx)
	return s.Drivers.Glance(ctx, ref)
}

// pauseReader runs a reader up to its nth use of a store or the clock. It returns a function that lets it finish, or
// nil if it has finished before.
func (m *machine) pauseReader(read reader, n int32, dir string) (finish func() error) {
	paused, released, answer := make(chan struct{}), make(chan struct{}), make(chan error, 1)
	var uses atomic.Int32
	count := func(context.Context) {
		if uses.Add(1) == n {
			close(paused)
			<-released
		}
	}
	goal := m.goal()
	pool := stores.Remembering().Pooled()
	goal.Flow.Stores = beforeRead{pool, count}
	goal.Flow.Clock = func() time.Time {
		count(m.t.Context())
		return time.Now()
	}
	go func() {
		err := read(m.t.Context(), goal, dir)
		pool.Close()
		answer <- err
	}()
	select {
	case <-answer: //nolint:errcheck // some readers refuse a Goal that has not been migrated yet
		return nil
	case <-paused:
		return func() error {
			close(released)
			return <-answer
		}
	}
}

func (m *machine) lastSeenStore() authority.Identity {
	seen, err := manifest.Open(m.place).Seen()
	require.NoError(m.t, err)
	return seen.Identity
}

func TestOvertakenReadersAnswerForOneMoment_Slow(t *testing.T) {
	sample := []string{"cutover to PostgreSQL", "rollback", "restore"}
	forEachOverlap(t, sample, func(t *testing.T, o overlap) {
		var checks []func()
		for name, read := range readers {
			for n := fixture.Scale[int32](2, 1); ; n += fixture.Scale[int32](7, 1) {
				dir := t.TempDir()
				finish := o.pauseReader(read, n, dir)
				if finish == nil {
					break
				}
				// A move between a backup's preview and its execution does change the plan.
				checks = append(checks, func() {
					o.expectTrueAnswer(t, fmt.Sprint(name, " at read ", n), dir, finish(), "plan_changed")
				})
			}
		}
		require.NotEmpty(t, checks)
		t.Log(len(checks), "readers are paused")

		assert.NoError(t, o.change())

		newStore := o.lastSeenStore()
		for _, check := range checks {
			check()
			assert.Equal(t, newStore, o.lastSeenStore(), "seen.json has returned to the former store")
		}
	})
}

// overtakeBackup executes a backup into dir, and runs a request once that has verified the history.
func (m *machine) overtakeBackup(dir string, r migrate.Request) error {
	goal := m.goal()
	plan, err := goal.Preview(m.t.Context(), exportTo(dir))
	require.NoError(m.t, err)
	isOvertaken := false
	goal.Flow.Clock = func() time.Time {
		if work, _ := filepath.Glob(filepath.Join(dir, ".loopx-migrate-*")); len(work) > 0 && !isOvertaken {
			isOvertaken = true
			m.runAll(r)
		}
		return time.Now()
	}
	_, err = goal.Execute(m.t.Context(), plan)
	require.True(m.t, isOvertaken)
	return err
}

func expectNewestIsHandOver(t *testing.T, dir string) {
	t.Helper()
	choices, _, err := backup.Newest(t.Context(), dir)
	require.NoError(t, err)
	assert.NotEmpty(t, choices[0].HandOver, "a restore of the folder would make a second Goal")
}

func TestBackupDoesNotHideAHandOverThatOvertakesIt(t *testing.T) {
	t.Parallel()
	m, dir := newMachineWithShop(t), t.TempDir()

	err := m.overtakeBackup(dir, handOverTo(dir))

	expectNewestIsHandOver(t, dir)
	expectRefusal(t, err, "handed_over")
}

func TestOvertakenBackupDoesNotBecomeASecondHandOver(t *testing.T) {
	t.Parallel()
	m, file := newMachineWithShop(t), filepath.Join(t.TempDir(), "shop.tar.gz")
	finish := m.pauseReader(writeBackup, 2, file)

	m.export(true)

	expectRefusal(t, finish(), "handed_over")
	assert.NoFileExists(t, file)
}

func TestOvertakenBackupFollowsTheGoalIntoItsNewStore(t *testing.T) {
	t.Parallel()
	m, dir := newMachineWithShop(t), t.TempDir()

	require.NoError(t, m.overtakeBackup(dir, toJournal))

	files, err := os.ReadDir(dir)
	require.NoError(t, err)
	assert.Len(t, files, 1)
}

func TestStatusRecordsNothingBesideARunningCommand(t *testing.T) {
	t.Parallel()
	m := newMachineWithShop(t)
	require.NoError(t, m.commit("new"))
	before := read(t, m.place.Migration(), "seen.json")
	lock, err := lockfile.AcquireKernel(t.Context(), m.goal().Flow.Folder.OperatorLock(), time.Minute, "loopx-migrate restore")
	require.NoError(t, err)

	m.status()
	assert.Equal(t, before, read(t, m.place.Migration(), "seen.json"))

	require.NoError(t, lock.Release())
	m.status()
	assert.NotEqual(t, before, read(t, m.place.Migration(), "seen.json"))
}

func TestReadersThatAreAlwaysOvertakenSayThatTheGoalIsBusy(t *testing.T) {
	t.Parallel()
	m := newMachineAfter(t, toJournal)
	goal := m.goal()
	goal.Flow.Stores = beforeRead{goal.Flow.Stores, func(ctx context.Context) {
		lock, err := lockfile.AcquireKernel(ctx, goal.Flow.Folder.OperatorLock(), time.Minute, "loopx-migrate adopt")
		require.NoError(t, err)
		require.NoError(t, lock.Release())
	}}
	for _, read := range readers {
		expectRefusal(t, read(t.Context(), goal, t.TempDir()), "source_busy")
	}
}

func TestNoReaderRepeatsBesideAWriterAndAFollower_Slow(t *testing.T) {
	t.Parallel()
	m := newMachineAfter(t, toJournal, migrate.Request{Command: request.CommandImport, To: toSQLite.To})
	follower := follow.Follower{
		Flow: m.goal().Flow, Migration: m.status().Manifest.MigrationID, Show: func(follow.Stand) {}, For: time.Nanosecond,
	}
	goal, commits := m.goal(), 0
	goal.Flow.Stores = beforeRead{goal.Flow.Stores, func(ctx context.Context) {
		reading := moment.Of(ctx)
		require.False(t, reading != nil && reading.IsRepeated())
		commits++
		require.NoError(t, m.commit(fmt.Sprint("busy-", commits)))
		progress, err := follower.Run(t.Context())
		require.NoError(t, err)
		require.Zero(t, progress.Behind())
	}}
	for name, read := range readers {
		assert.NoError(t, read(t.Context(), goal, t.TempDir()), name)
	}
}

func TestReportIsGreenUntilAServerThatWasGivenUpReturns_Slow(t *testing.T) {
	m, _, d := withReturnedServer(t)
	const green = `class="badge good"`
	readPage := func() string {
		dir := t.TempDir()
		require.NoError(t, writeReport(t.Context(), m.goal(), dir))
		return read(t, dir, evidence.FilePage)
	}
	whileLost(t, d, func() {
		m.runAll(toJournal)
		assert.Contains(t, readPage(), green)
	})
	assert.NotContains(t, readPage(), green)
}

func TestBackupOfARootFromBeforeTheMoveToAServerFails(t *testing.T) {
	m := leaveServer(t, rollback)
	snapshot := filepath.Join(t.TempDir(), "root")
	require.NoError(t, os.CopyFS(snapshot, os.DirFS(m.place.Root())))
	m.runAll(toServer)
	require.NoError(t, m.direct(m.server, "later"))
	require.NoError(t, os.RemoveAll(m.place.Root()))
	require.NoError(t, os.CopyFS(m.place.Root(), os.DirFS(snapshot)))

	expectRefusal(t, m.runRequest(exportTo(t.TempDir())), hold.Outdated)
}

func TestProjectKeepsTheTraceOfLostCommits(t *testing.T) {
	t.Parallel()
	m := newMachineWithShop(t)
	older := read(t, m.place.Database())
	require.NoError(t, m.commit("lost"))
	m.runAll(project)
	m.status()
	write(t, m.place.Database(), older)

	expectRefusal(t, m.runRequest(project), hold.CommitsMissing)
}

func TestComparisonIsRepeatedIfAnAgentCommitsToSQLite(t *testing.T) {
	t.Parallel()
	m := newMachineWithShop(t)
	live := m.database(driver.AccessReadOnly)
	copied := live
	copied.Path = filepath.Join(t.TempDir(), "copy.db")
	write(t, copied.Path, read(t, live.Path))
	flow := m.goal().Flow
	flow.Stores = busyDatabase{flow.Stores, live.Path}
	for _, stores := range [][2]driver.Ref{{live, copied}, {copied, live}} {
		_, err := flow.CompareAlone(t.Context(), parity.Options{}, stores[0], stores[1])
		assert.NoError(t, err)
	}
}

// busyDatabase fails as a SQLite file does that is written while it is read without locks.
type busyDatabase struct {
	driver.Drivers
	path string
}

func (s busyDatabase) Open(ctx context.Context, ref driver.Ref) (authority.History, error) {
	if ref.Path == s.path && ref.Access == driver.AccessReadOnly {
		return nil, &authority.Error{Kind: ref.Kind, Class: authority.ClassUnavailable, Reason: authority.ReasonReadUnavailable}
	}
	return s.Drivers.Open(ctx, ref)
}
