package cutover_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/internal/pgtest"
	"github.com/loopx-project/loopx-migrate/side"
	"github.com/loopx-project/loopx-migrate/store"
	"github.com/loopx-project/loopx-migrate/store/pgstore"
)

const tenant = "harbour"

// addServer gives the rig a PostgreSQL database of its own, with the schema installed.
func (r *rig) addServer() {
	r.Helper()
	r.installSchema(pgtest.New(r.T))
}

// installSchema installs the schema in a database, and makes it the rig's server.
func (r *rig) installSchema(db *pgtest.Database) {
	r.Helper()
	server := pgstore.Server{DSN: db.DSN(pgtest.Admin)}
	_, err := pgstore.Install(r.Context(), server, pgstore.InstallOptions{Identity: pgstore.NewIdentity()})
	require.NoError(r.T, err)
	r.flow.Server = server.DSN
}

// loseOriginal makes the recorded address of a database lead nowhere, so that a copy may replace it.
func (r *rig) loseOriginal(db *pgtest.Database) {
	r.Helper()
	host, err := r.flow.Folder.LoadHost()
	require.NoError(r.T, err)
	host.Postgres = strings.Replace(host.Postgres, db.Name, db.Name+"_gone", 1)
	require.NoError(r.T, r.flow.Folder.SaveHost(host))
}

// execSQL runs statements on the rig's server, in one session.
func (r *rig) execSQL(statements ...string) {
	r.Helper()
	conn, err := pgx.Connect(r.Context(), r.flow.Server)
	require.NoError(r.T, err)
	defer conn.Close(r.Context())

	for _, statement := range statements {
		_, err := conn.Exec(r.Context(), statement)
		require.NoError(r.T, err, statement)
	}
}

// runThroughCompareOnServer leaves the Goal frozen, with a candidate on the server that is ready for promotion.
func (r *rig) runThroughCompareOnServer() {
	r.Helper()
	r.run(requestToServer(r, cutover.CommandFreeze))
	r.run(cutover.Request{Command: cutover.CommandImport})
	r.run(cutover.Request{Command: cutover.CommandCompare})
}

func (r *rig) migrateToServer() {
	r.Helper()
	r.runThroughCompareOnServer()
	r.run(promoteWithoutRehearsal())
	r.requireAuthority(authority.KindPostgreSQL)
}

func (r *rig) cutoverToServer() {
	r.Helper()
	r.run(requestToServer(r, cutover.CommandCutover))
}

// damageServerRow overwrites a commit's receipts without firing the table's triggers, as a disk fault would.
func (r *rig) damageServerRow(cursor int) {
	r.Helper()
	const alterTriggers = `DO $$ DECLARE name text; BEGIN
		FOR name IN SELECT tgname FROM pg_trigger
			WHERE NOT tgisinternal AND tgrelid = 'loopx_control_plane.authority_receipts'::regclass
		LOOP
			EXECUTE 'ALTER TABLE loopx_control_plane.authority_receipts %s TRIGGER ' || quote_ident(name);
		END LOOP;
	END $$`
	const overwrite = `UPDATE loopx_control_plane.authority_receipts SET receipt = '{"rot":true}' WHERE cursor = %d`
	r.execSQL(
		fmt.Sprintf(alterTriggers, "DISABLE"),
		fmt.Sprintf(overwrite, cursor),
		fmt.Sprintf(alterTriggers, "ENABLE ALWAYS"),
	)
}

// describeServer describes the Goal on the server: its fence, its owner and its last commit.
func (r *rig) describeServer() string {
	r.Helper()
	glance, err := r.flow.Stores.Glance(r.Context(), r.defaultRef(authority.KindPostgreSQL, side.AccessUntouched))
	require.NoError(r.T, err)
	return fmt.Sprintf("%+v", glance)
}

// readServerLog returns the Goal's log as "COMMAND REASON", oldest first. Each entry must name its user and host.
func (r *rig) readServerLog() (lines []string) {
	r.Helper()
	entries, err := pgstore.Log(r.Context(), pgstore.Server{DSN: r.flow.Server}, tenant, goal)
	require.NoError(r.T, err)

	for _, entry := range entries {
		assert.Equal(r.T, pgtest.Admin, entry.User, "%s was logged with the wrong user", entry.Command)
		assert.NotEmpty(r.T, entry.Host, "%s was logged without a host", entry.Command)
		lines = append(lines, entry.Command+" "+entry.Reason)
	}
	return lines
}

// auditServer verifies the Goal on the server, and returns its identity, last cursor and history digest.
func (r *rig) auditServer() (authority.Identity, authority.Cursor, authority.Digest) {
	r.Helper()
	server := r.openStore(authority.KindPostgreSQL, side.AccessUntouched)
	lineage, err := server.Audit(r.Context(), nil, nil)
	require.NoError(r.T, server.Close())
	require.NoError(r.T, err, "the Goal on the server does not verify")
	return lineage.Identity, lineage.End.Cursor, lineage.Logical
}

// assertServerUnchangedBy checks that action leaves the Goal's history on the server as it was.
func (r *rig) assertServerUnchangedBy(action func()) {
	r.Helper()
	wantIdentity, wantCursor, wantDigest := r.auditServer()

	action()

	identity, cursor, digest := r.auditServer()
	assert.Equal(r.T, wantIdentity, identity, "the server's identity changed")
	assert.Equal(r.T, wantCursor, cursor, "the server's last commit changed")
	assert.Equal(r.T, wantDigest, digest, "the server's history changed")
}

// remoteRig is a Goal whose operator reaches the server through a proxy. The embedded rig connects directly.
type remoteRig struct {
	*rig
	db     *pgtest.Database
	writes []string // operations that were acknowledged
}

func newRemoteRig(t *testing.T) *remoteRig {
	t.Helper()
	r := &remoteRig{rig: newRig(t, "goal-file-v1"), db: pgtest.New(t)}
	stores := store.Opener{}.Pooled()
	t.Cleanup(stores.Close)
	r.flow.Stores = stores
	r.skipsRootHash = true
	r.installSchema(r.db)
	return r
}
