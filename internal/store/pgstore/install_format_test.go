package pgstore

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// newTestDBInV1 is newTestDB in format v1.
func newTestDBInV1(t testing.TB) *testDB {
	t.Helper()
	b := newTestDBWithRoles(t, pgtest.New(t))
	b.installV1(t, testIdentity)
	return b
}

func (b *testDB) installV1(t testing.TB, id authority.Identity) {
	t.Helper()
	o := InstallOptions{Identity: id, Runtime: []string{b.runtime}, Operators: []string{b.operator}, Format: FormatV1}
	_, err := Install(t.Context(), Server{DSN: b.DSN(pgtest.Admin)}, o)
	require.NoError(t, err)
}

func (b *testDB) checksByName(t *testing.T) map[string]Check {
	t.Helper()
	checks, err := Doctor(t.Context(), Server{DSN: b.DSN(pgtest.Admin)}, DoctorOptions{})
	require.NoError(t, err)
	byName := map[string]Check{}
	for _, c := range checks {
		byName[c.Name] = c
	}
	return byName
}

func TestV1HasTheCatalogOfLoopX_Slow(t *testing.T) {
	t.Parallel()
	theirs, ours := pgtest.New(t), newTestDBInV1(t)
	loadDump(t, theirs, "postgresql-v1-fresh")
	admin := Server{DSN: ours.DSN(pgtest.Admin)}
	ours.install(t, testIdentity) // without a format, it keeps the database's
	checks, err := Doctor(t.Context(), admin, DoctorOptions{Runtime: ours.runtime, Operator: ours.operator})
	require.NoError(t, err)
	assert.True(t, checks.OK(), "%+v", checks)
	require.NoError(t, Uninstall(t.Context(), admin))
	assert.Equal(t, schemaOf(t, theirs), schemaOf(t, ours.Database))
	const version = "SELECT schema_version FROM loopx_control_plane.authority_store_metadata"
	assert.Equal(t, theirs.Text(t, version), ours.Text(t, version))
}

func TestPlanWithoutFormatIsThatOfRelease12(t *testing.T) {
	plan, err := InstallPlan(InstallOptions{Identity: testIdentity, Runtime: []string{"a"}, Operators: []string{"b"}})
	require.NoError(t, err)
	assert.Equal(t, "0d62f654101f5fd4db9faae5214d4212ae65998add93cbe2efb69b1bb9fac3ac", plan.Digest().String())
}

func TestInstallRefusesTheOtherFormat(t *testing.T) {
	t.Parallel()
	for other, b := range map[authority.Format]*testDB{FormatV1: newTestDB(t), FormatV0: newTestDBInV1(t)} {
		before := catalogOf(t, b.Database)
		admin, o := Server{DSN: b.DSN(pgtest.Admin)}, InstallOptions{Identity: testIdentity, Format: other}
		_, err := Install(t.Context(), admin, o)
		requireReason(t, "install", err, authority.ClassFailed, authority.ReasonFormatUnsupported)
		plan, err := InstallPlan(o)
		require.NoError(t, err)
		_, err = b.Connect(t, pgtest.Admin).PgConn().Exec(t.Context(), plan.Text()).ReadAll()
		assert.ErrorContains(t, err, "their format is not "+string(other), "the SQL, run by hand")
		assert.Equal(t, before, catalogOf(t, b.Database))
	}
}

func TestInstallWithoutFormatRepairsV1_Slow(t *testing.T) {
	t.Parallel()
	b := newTestDBInV1(t)
	b.alter(t, "DROP TABLE @checkpoints; DELETE FROM @store_metadata")
	assert.Equal(t, "run pg install", b.checksByName(t)["schema"].Fix)
	b.install(t, testIdentity)
	s := b.store(t, freshGoal())
	commitHistory(t, s, 2)
	assert.Equal(t, FormatV1, requireAudit(t, s).Format)
}

func TestCheckpointsNeedTriggersOnceTheyWereInstalled(t *testing.T) {
	t.Parallel()
	b := newTestDB(t)
	s := b.store(t, freshGoal())
	head := commitHistory(t, s, 1)
	b.Exec(t, fixture.UpgradePostgreSQL)
	warning := b.checksByName(t)["triggers"]
	assert.True(t, warning.OK, "after LoopX's upgrade")
	assert.Equal(t, "run pg install", warning.Fix)
	require.NoError(t, s.EngageFence(t.Context(), "fence-1", head))
	b.install(t, testIdentity)
	require.NoError(t, s.EngageFence(t.Context(), "fence-1", head))
	for _, change := range []string{
		"ALTER TABLE @checkpoints DISABLE TRIGGER loopx_migrate_gate",
		"DROP TRIGGER loopx_migrate_gate ON @checkpoints; DROP TRIGGER loopx_migrate_gate_all ON @checkpoints",
	} {
		b.alter(t, change)
		requireReason(t, change, s.EngageFence(t.Context(), "fence-1", head), authority.ClassFailed, ReasonNotInstalled)
	}
}

func TestObstaclesOnCheckpointsAreFound(t *testing.T) {
	t.Parallel()
	b := newTestDBInV1(t)
	s := b.store(t, freshGoal())
	commitHistory(t, s, 2)
	obstacles := func() string {
		_, found, err := s.Writers(t.Context(), 0)
		require.NoError(t, err)
		return strings.Join(found, "; ")
	}
	b.alter(t, "ALTER TABLE @checkpoints ADD CONSTRAINT harmless CHECK (cursor % 64 = 1)")
	assert.Empty(t, obstacles())
	b.alter(t, "ALTER TABLE @checkpoints ADD CONSTRAINT few CHECK (cursor < 9)")
	assert.Contains(t, obstacles(), `added the constraint "few"`)
	const lock = "BEGIN; LOCK loopx_control_plane.authority_checkpoints IN SHARE MODE"
	_, err := b.Connect(t, pgtest.Admin).Exec(t.Context(), lock)
	require.NoError(t, err)
	assert.Contains(t, obstacles(), "holds a lock")
}
