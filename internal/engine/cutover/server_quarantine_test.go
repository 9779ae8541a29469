package cutover_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

// addServerAsOperator is AddServer with the role that an installation gives this tool. That role owns nothing and
// is bound by row-level security.
func addServerAsOperator(r *rig.Rig) *pgtest.Database {
	r.Helper()
	db := pgtest.New(r.T)
	operator := db.Role(r.T, "operator")
	options := pgstore.InstallOptions{Identity: pgstore.NewIdentity(), Operators: []string{operator}}
	_, err := pgstore.Install(r.Context(), pgstore.Server{DSN: db.DSN(pgtest.Admin)}, options)
	require.NoError(r.T, err)
	r.Flow.Server = db.DSN(operator)
	return db
}

// verifyLastQuarantine verifies the manifest, and returns the result for the last quarantine in the server. If that
// one is intact, all other stores must be too.
func verifyLastQuarantine(r *rig.Rig) storeops.StoreCheck {
	r.Helper()
	proof, err := r.Flow.Goal().VerifyManifest(r.Context())
	require.NoError(r.T, err)
	var last storeops.StoreCheck
	for _, result := range proof.Sides {
		if result.Side == "quarantine" && result.Kind == authority.KindPostgreSQL {
			last = result
		}
	}
	require.NotEmpty(r.T, last.Where, "no quarantine in the server was verified")
	if last.Problem == "" {
		for _, result := range proof.Sides {
			require.Empty(r.T, result.Problem, "the untouched %s has a problem", result.Side)
		}
	}
	return last
}

func requireIntactQuarantine(r *rig.Rig, commits int) {
	r.Helper()
	result := verifyLastQuarantine(r)
	require.Empty(r.T, result.Problem, "an intact quarantine has a problem")
	require.Equal(r.T, authority.Cursor(commits), result.RetainedPrefix, "wrong number of verified commits")
}

// quarantineSQL expands @quarantine to the table that lists the quarantines, and @name to their table of that name.
var quarantineSQL = strings.NewReplacer(
	"@quarantine", "loopx_control_plane.loopx_migrate_quarantine",
	"@", "loopx_control_plane.loopx_migrate_quarantine_",
).Replace

// quarantineEdits are what a superuser can do to a quarantine of 72 commits.
var quarantineEdits = []struct{ name, edit, undo, problem string }{
	{
		name:    "receipt edited",
		edit:    `UPDATE @receipts SET receipt = jsonb_set(receipt, '{n}', '77') WHERE cursor = 72`,
		undo:    `UPDATE @receipts SET receipt = jsonb_set(receipt, '{n}', '1') WHERE cursor = 72`,
		problem: "authority_receipts[0].receipt",
	},
	{
		name: "event removed",
		edit: `CREATE TABLE kept AS SELECT * FROM @events WHERE cursor = 71;
			DELETE FROM @events WHERE cursor = 71`,
		undo:    `INSERT INTO @events SELECT * FROM kept; DROP TABLE kept`,
		problem: "authority_events[0]",
	},
	{
		name: "middle row removed",
		edit: `CREATE TABLE kept AS SELECT * FROM @commits WHERE cursor = 35;
			DELETE FROM @commits WHERE cursor = 35`,
		undo:    `INSERT INTO @commits SELECT * FROM kept; DROP TABLE kept`,
		problem: "the row is missing",
	},
	{
		name: "last commit removed with its seal",
		edit: `CREATE TABLE kept AS SELECT * FROM @heads;
			CREATE TABLE kept_row AS SELECT * FROM @commits WHERE cursor = 72;
			CREATE TABLE kept_events AS SELECT * FROM @events WHERE cursor = 72;
			CREATE TABLE kept_receipts AS SELECT * FROM @receipts WHERE cursor = 72;
			CREATE TABLE kept_seal AS SELECT * FROM @seals WHERE cursor = 72;
			DELETE FROM @commits WHERE cursor = 72;
			DELETE FROM @events WHERE cursor = 72;
			DELETE FROM @receipts WHERE cursor = 72;
			DELETE FROM @seals WHERE cursor = 72;
			UPDATE @heads AS h SET cursor = c.cursor, provider_revision = c.provider_revision,
				head = c.projection, updated_at = s.head_updated_at
				FROM @commits AS c, @seals AS s WHERE c.cursor = 71 AND s.cursor = 71`,
		undo: `DELETE FROM @heads;
			INSERT INTO @heads SELECT * FROM kept;
			INSERT INTO @commits SELECT * FROM kept_row;
			INSERT INTO @events SELECT * FROM kept_events;
			INSERT INTO @receipts SELECT * FROM kept_receipts;
			INSERT INTO @seals SELECT * FROM kept_seal;
			DROP TABLE kept, kept_row, kept_events, kept_receipts, kept_seal`,
		problem: "ends at cursor 71",
	},
	{
		name:    "quarantine removed",
		edit:    `CREATE TABLE kept AS SELECT * FROM @quarantine; DELETE FROM @quarantine`,
		undo:    `INSERT INTO @quarantine SELECT * FROM kept; DROP TABLE kept`,
		problem: "it is gone",
	},
}

func TestManifestVerifyFindsEditsToAQuarantineInTheServer_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewWithRows(t, "goal-file-v1", 70)
	db := addServerAsOperator(r)
	r.MigrateToServer()
	r.AppendCommits(authority.KindPostgreSQL, "pg", 2)
	r.Run(rig.RollbackRequest())
	requireIntactQuarantine(r, 72)

	for _, c := range quarantineEdits {
		t.Run(c.name, func(t *testing.T) {
			r := r.In(t)

			db.Exec(t, quarantineSQL(c.edit))
			assert.Contains(t, verifyLastQuarantine(r).Problem, c.problem, "the edit is not reported")

			db.Exec(t, quarantineSQL(c.undo))
			requireIntactQuarantine(r, 72)
		})
	}
}

func TestAbortedCandidatesInTheServerAreVerifiedSeparately_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.New(t, "goal-file-v1")
	db := addServerAsOperator(r)
	for range 2 {
		r.Run(rig.RequestToServer(r, request.CommandImport))
		r.Run(request.Request{Command: request.CommandAbort})
		requireIntactQuarantine(r, r.Rows)
	}
	lastID := strings.TrimPrefix(r.ReadManifest().Quarantine[0].Where, "postgresql:")
	edit := quarantineSQL("UPDATE @commits SET operation_id = 'other' WHERE cursor = 7")

	db.Exec(t, edit+" AND quarantine_id <> '"+lastID+"'")
	assert.Empty(t, verifyLastQuarantine(r).Problem, "an edit of another quarantine is reported")

	db.Exec(t, edit)
	assert.Contains(t, verifyLastQuarantine(r).Problem, "authority_commits.operation_id", "the edit is not reported")
}
