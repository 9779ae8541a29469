package e2e

import (
	"path/filepath"
	"regexp"
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

const previewMoveToAcme = "cutover --to postgres --tenant acme" +
	" --accept needs_service_runtime --accept rehearsal_missing --reason test"

// grownGoal is a reference Goal in SQLite, with a prepared database behind a network that counts bytes.
type grownGoal struct {
	ServerUser
	network *pgtest.Network
}

func newGrownGoal(t *testing.T, format string, todos, commits int) grownGoal {
	t.Helper()
	g := grownGoal{NewServerUser(t), &pgtest.Network{}}
	dir := fixture.NewBakery(t, fixture.ReferenceState(todos)).Dir
	g.Root = filepath.Join(dir, "runtime")
	url := g.DB.URL(g.role, g.network.Start(t, g.DB.Cluster))
	g.Host = g.In(filepath.Join(dir, "project")).With("LOOPX_MIGRATE_POSTGRES=" + url)
	g.RunCLI("pg install --yes --store-format " + format).OK(t)
	g.RunCLI("cutover --to sqlite --writers-stopped --yes").OK(t)
	g.commit(authority.KindSQLite, commits-1)
	return g
}

func (g grownGoal) commit(kind authority.Kind, commits int) {
	ctx := g.T.Context()
	place, err := authority.NewPlace(g.Root, "bakery")
	require.NoError(g.T, err)
	ref := (&storeops.Goal{Place: place}).Ref(kind, driver.AccessWrite)
	if kind == authority.KindPostgreSQL {
		ref.Server, ref.Tenant = g.DB.DSN(g.role), "acme"
	}
	history, err := stores.Remembering().Open(ctx, ref)
	require.NoError(g.T, err)
	head, err := history.Load(ctx)
	require.NoError(g.T, err)
	at := authority.Applied{Revision: head.Revision}
	for s := range fixture.ReferenceSteps(head.Projection, int(head.Cursor), commits) {
		at, err = history.Commit(ctx, authority.CommitRequest{Expected: at.Revision, OperationID: s.OperationID,
			Events: s.Events, Projection: s.Projection, Receipts: s.Receipts})
		require.NoError(g.T, err)
	}
	require.NoError(g.T, history.Close())
	g.RunCLI("project --yes").OK(g.T)
}

// measureGrowth returns by how much the tables whose names match a pattern grow during work, without dead rows.
func (g grownGoal) measureGrowth(tables string, work func()) int {
	measure := func() int {
		g.DB.Exec(g.T, "VACUUM FULL loopx_control_plane.authority_heads")
		size, err := strconv.Atoi(g.DB.Text(g.T, `SELECT sum(pg_total_relation_size(oid))::text FROM pg_class
			WHERE relnamespace = 'loopx_control_plane'::regnamespace AND relkind = 'r' AND relname ~ $1`, tables))
		require.NoError(g.T, err)
		return size
	}
	before := measure()
	work()
	return measure() - before
}

// execute runs a command, and checks the transfer that its preview has announced.
func (g grownGoal) execute(command string) (screen clitest.Result) {
	traffic := g.network.CountBytes(func() { screen = g.RunCLI(command + " --yes").OK(g.T) })
	wantAboutSize(g.T, screen, "Transfer about", traffic)
	return screen
}

// wantAboutSize requires that the size which follows a pattern on a screen is right within a factor of two.
func wantAboutSize(t testing.TB, screen clitest.Result, pattern string, measured int) {
	t.Helper()
	found := regexp.MustCompile(pattern + ` ([\d.]+) ([kMG]B)`).FindStringSubmatch(screen.Unwrapped())
	require.NotNil(t, found, "no size follows %q\n%s", pattern, screen)
	number, err := strconv.ParseFloat(found[1], 64)
	require.NoError(t, err)
	ratio := number * map[string]float64{"kB": 1e3, "MB": 1e6, "GB": 1e9}[found[2]] / float64(measured)
	t.Logf("%s: %.2f times the measured %d bytes", found[0], ratio, measured)
	assert.True(t, 0.5 <= ratio && ratio <= 2, "%s, but it was %d bytes", found[0], measured)
}

func TestPreviewsGiveTheSizesInTheServer_Slow(t *testing.T) {
	t.Parallel()
	var previewOfV0 clitest.Result
	for _, format := range []string{"v0", "v1"} {
		g := newGrownGoal(t, format, fixture.Scale(100, 300), fixture.Scale(24, 100))
		var moved, rolledBack clitest.Result
		room := g.measureGrowth("authority|seals", func() { moved = g.execute(previewMoveToAcme) })
		wantAboutSize(t, moved, "Room about", room)
		if format == "v0" {
			previewOfV0 = moved
		} else {
			wantAboutSize(t, previewOfV0, "--store-format v1: about", room)
			moved.WantAbsent(t, "--store-format")
		}
		commits := map[string]int{"v0": 4, "v1": fixture.Scale(41, 64)}[format] // in v1, past the next checkpoint
		growth := g.measureGrowth("authority|seals", func() { g.commit(authority.KindPostgreSQL, commits) })
		wantAboutSize(t, moved, "in the server, and", growth/commits)
		quarantine := g.measureGrowth("quarantine_", func() { rolledBack = g.execute("rollback") })
		wantAboutSize(t, rolledBack, "Quarantine needs about", quarantine)
		rolledBack.Want(t, 0, "cutover --to sqlite needs none").WantAbsent(t, "statement_timeout")
		if fixture.Long() && format == "v1" {
			g.execute(previewMoveToAcme)
			g.execute("cutover --to sqlite")
			g.RunCLI("rollback").Want(t, 0, "more with each commit")
			g.RunCLI(previewMoveToAcme).Want(t, 0, "more for the old copy")
		}
	}
}

func TestLeavingV0NeedsOnlyTheRoomOfSQLite_Slow(t *testing.T) {
	t.Parallel()
	mounting(t, "mount -t tmpfs tmpfs "+t.TempDir())
	g := newGrownGoal(t, "v0", 100, 24) // about 6 MB of whole states
	g.Attr = hostWithOwnMounts(t).Attr
	g.With("DISK=" + g.Root).Shell(`set -e
		(cd "$DISK" && mount -t tmpfs -o size=64m tmpfs "$DISK" && cp -a . "$DISK")
		loopx-migrate ` + previewMoveToAcme + ` --yes
		leave_free() { mount -o remount,size=$(($(du -sk "$DISK" | cut -f1) + $1))k "$DISK"; }
		leave_free 500
		loopx-migrate cutover --to sqlite 2>&1 | grep no_space
		leave_free 6000
		loopx-migrate cutover --to sqlite --yes`).OK(t)
}

func TestRollbackPromisesNothingAfterTheServersDiskWasFull(t *testing.T) {
	t.Parallel()
	m := NewServerUserInPostgreSQL(t)
	for condition, isDoubted := range map[string]bool{"disk_full": true, "raise_exception": false} {
		m.DB.Exec(t,
			"CREATE OR REPLACE FUNCTION fail() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE "+condition+"; END'",
			`CREATE OR REPLACE TRIGGER fail BEFORE INSERT ON loopx_control_plane.loopx_migrate_quarantine_commits
				EXECUTE FUNCTION fail()`)
		failed := m.RunCLI("rollback --yes")
		if isDoubted {
			failed.Want(t, 3, "disk is full", "unknown whether agents can work", "VACUUM").WantAbsent(t, "Agents can")
		} else {
			failed.Want(t, 3, "Agents can")
		}
	}
}

func TestStoreFormatIsOfferedAndNeverConverted(t *testing.T) {
	t.Parallel()
	m := NewServerUser(t)
	const whoNeedsV0 = "own PostgreSQL class, up to 2.1.1, needs v0; later releases are untried"
	m.RunCLI("pg install --store-format v2").Want(t, 2, "must be v0 or v1")
	m.RunCLI("pg install").Want(t, 0, "v0, which", whoNeedsV0)
	offered := m.Ask("pg doctor").Next(t)
	m.Run(append(offered, "--yes")...).OK(t)
	assert.Equal(t, "loopx_postgresql_authority_store_v1",
		m.DB.Text(t, "SELECT schema_version FROM loopx_control_plane.authority_store_metadata"))
	m.RunCLI("pg install").Want(t, 0, "v1, which", whoNeedsV0)
	refused := m.Ask("pg install --store-format v0")
	refused.WantRefusal(t, 3, "format_unsupported")
	m.Run(refused.Next(t)...).OK(t)
}
