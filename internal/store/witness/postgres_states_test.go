package witness

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// loadPostgres returns the Goal of a dump that LoopX has written.
func loadPostgres(t *testing.T, name string) postgres {
	t.Helper()
	db := pgtest.New(t)
	loadDump(t, db, name)
	pool, err := pgstore.Server{DSN: db.DSN(pgtest.Admin)}.Database()
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, pool.Close()) })
	return postgres{pool, "tenant-a", "goal-small"}
}

func TestPostgreSQLV1IsReadAndEveryPlantedDifferenceIsFound_Slow(t *testing.T) {
	for _, name := range []string{"postgresql-v1-fresh", "postgresql-v1-upgraded"} {
		p := loadPostgres(t, name)
		r := mustRead(t, PostgreSQL(name, p.db, p.tenant, p.goal))
		assert.Equal(t, fixture.Expected(t, name).Load.ProviderRevision, r.header.revision, name)
		assert.Len(t, r.rows, 72, name)
		proof, err := Prove(t.Context(), r)
		require.NoError(t, err, name)
		assert.True(t, proof.holds(), "%s: %+v", name, proof)
		assert.Empty(t, proof.Unplanted, name)
	}
}

func TestDamagedStatesOfPostgreSQLV1AreDefects(t *testing.T) {
	p := loadPostgres(t, "postgresql-v1-fresh")
	for _, c := range []struct {
		change string
		cursor int
		field  string
	}{
		{"delete from authority_checkpoints where cursor = 65", 65, "checkpoint"},
		{"update authority_checkpoints set projection = '{}' where cursor = 65", 65, "checkpoint"},
		{"update authority_checkpoints set projection_digest = repeat('0', 64)", 1, "checkpoint"},
		{"update authority_checkpoints set cursor = 6 where cursor = 65", 6, "delta"},
		{"update authority_commits set delta = '{}' where cursor = 65", 65, "checkpoint"},
		{"update authority_commits set delta = '{}' where cursor = 7", 7, "delta"},
		{"update authority_commits set delta = null where cursor = 7", 7, "delta"},
		{`update authority_commits set delta = delta || '{"operations": []}' where cursor = 2`, 2, "projection_digest"},
		{"update authority_commits set projection_digest = null where cursor = 7", 7, "projection_digest"},
		{"update authority_commits set projection = '{}' where cursor = 1", 1, "projection"},
		{"update authority_commits set projection = '{}', delta = null, projection_digest = null where cursor = 64",
			64, "projection"},
		{"delete from authority_commits where cursor = 1", 2, "cursor"},
	} {
		tx, err := p.db.BeginTx(t.Context(), nil)
		require.NoError(t, err)
		_, err = tx.ExecContext(t.Context(), "set local search_path = "+postgresSchema)
		require.NoError(t, err)
		_, err = tx.ExecContext(t.Context(), c.change)
		require.NoError(t, err)
		_, err = Read(t.Context(), &History{read: postgresTables{tx, postgresSchema, p.tenant, p.goal}.read})
		require.NoError(t, tx.Rollback())
		var defect *Defect
		require.ErrorAs(t, err, &defect, c.change)
		assert.EqualValues(t, c.cursor, defect.Cursor, c.change)
		assert.Equal(t, c.field, defect.Field, c.change)
	}
}
