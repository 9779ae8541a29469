package rig

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// Tenant is the Goal's tenant in a server.
const Tenant = "harbour"

// AddServer gives the rig a PostgreSQL database of its own, with the schema installed.
func (r *Rig) AddServer() {
	r.Helper()
	r.InstallSchema(pgtest.New(r.T))
}

// InstallSchema installs the schema in a database, and makes it the rig's server.
func (r *Rig) InstallSchema(db *pgtest.Database) {
	r.Helper()
	server := pgstore.Server{DSN: db.DSN(pgtest.Admin)}
	_, err := pgstore.Install(r.Context(), server, pgstore.InstallOptions{Identity: pgstore.NewIdentity()})
	require.NoError(r.T, err)
	r.Flow.Server = server.DSN
}

// LoseOriginal makes the recorded address of a database lead nowhere, so that a copy may replace it.
func (r *Rig) LoseOriginal(db *pgtest.Database) {
	r.Helper()
	host, err := r.Flow.Folder.LoadHost()
	require.NoError(r.T, err)
	host.Postgres = strings.Replace(host.Postgres, db.Name, db.Name+"_gone", 1)
	require.NoError(r.T, r.Flow.Folder.SaveHost(host))
}

// ExecSQL runs statements on the rig's server, in one session.
func (r *Rig) ExecSQL(statements ...string) {
	r.Helper()
	conn, err := pgx.Connect(r.Context(), r.Flow.Server)
	require.NoError(r.T, err)
	defer conn.Close(r.Context())

	for _, statement := range statements {
		_, err := conn.Exec(r.Context(), statement)
		require.NoError(r.T, err, statement)
	}
}

// RunThroughCompareOnServer leaves the Goal frozen, with a candidate on the server that is ready for promotion.
func (r *Rig) RunThroughCompareOnServer() {
	r.Helper()
	r.Run(RequestToServer(r, request.CommandFreeze))
	r.Run(request.Request{Command: request.CommandImport})
	r.Run(request.Request{Command: request.CommandCompare})
}

// MigrateToServer migrates the Goal with the stepwise commands.
func (r *Rig) MigrateToServer() {
	r.Helper()
	r.RunThroughCompareOnServer()
	r.Run(PromoteWithoutRehearsal())
	r.RequireAuthority(authority.KindPostgreSQL)
}

// CutoverToServer migrates the Goal with one command.
func (r *Rig) CutoverToServer() {
	r.Helper()
	r.Run(RequestToServer(r, request.CommandCutover))
}

// DamageServerRow overwrites a commit's receipts without firing the table's triggers, as a disk fault would.
func (r *Rig) DamageServerRow(cursor int) {
	r.Helper()
	const alterTriggers = `DO $$ DECLARE name text; BEGIN
		FOR name IN SELECT tgname FROM pg_trigger
			WHERE NOT tgisinternal AND tgrelid = 'loopx_control_plane.authority_receipts'::regclass
		LOOP
			EXECUTE 'ALTER TABLE loopx_control_plane.authority_receipts %s TRIGGER ' || quote_ident(name);
		END LOOP;
	END $$`
	const overwrite = `UPDATE loopx_control_plane.authority_receipts SET receipt = '{"rot":true}' WHERE cursor = %d`
	r.ExecSQL(
		fmt.Sprintf(alterTriggers, "DISABLE"),
		fmt.Sprintf(overwrite, cursor),
		fmt.Sprintf(alterTriggers, "ENABLE ALWAYS"),
	)
}

// DescribeServer describes the Goal on the server: its fence, its owner and its last commit.
func (r *Rig) DescribeServer() string {
	r.Helper()
	glance, err := r.Flow.Stores.Glance(r.Context(), r.DefaultRef(authority.KindPostgreSQL, driver.AccessReadOnly))
	require.NoError(r.T, err)
	return fmt.Sprintf("%+v", glance)
}

// ReadServerLog returns the Goal's log as "COMMAND REASON", oldest first. Each entry must name its user and host.
func (r *Rig) ReadServerLog() (lines []string) {
	r.Helper()
	entries, err := pgstore.Log(r.Context(), pgstore.Server{DSN: r.Flow.Server}, Tenant, Goal)
	require.NoError(r.T, err)

	for _, entry := range entries {
		assert.Equal(r.T, pgtest.Admin, entry.User, "%s was logged with the wrong user", entry.Command)
		assert.NotEmpty(r.T, entry.Host, "%s was logged without a host", entry.Command)
		lines = append(lines, entry.Command+" "+entry.Reason)
	}
	return lines
}

// auditServer verifies the Goal on the server, and returns its identity, last cursor and history digest.
func (r *Rig) auditServer() (authority.Identity, authority.Cursor, authority.Digest) {
	r.Helper()
	server := r.OpenStore(authority.KindPostgreSQL, driver.AccessReadOnly)
	lineage, err := server.Audit(r.Context(), nil, nil)
	require.NoError(r.T, server.Close())
	require.NoError(r.T, err, "the Goal on the server does not verify")
	return lineage.Identity, lineage.End.Cursor, lineage.Logical
}

// AssertServerUnchangedBy checks that action leaves the Goal's history on the server as it was.
func (r *Rig) AssertServerUnchangedBy(action func()) {
	r.Helper()
	wantIdentity, wantCursor, wantDigest := r.auditServer()

	action()

	identity, cursor, digest := r.auditServer()
	assert.Equal(r.T, wantIdentity, identity, "the server's identity changed")
	assert.Equal(r.T, wantCursor, cursor, "the server's last commit changed")
	assert.Equal(r.T, wantDigest, digest, "the server's history changed")
}

// RemoteRig is a Goal whose operator reaches the server through a proxy. The embedded rig connects directly.
type RemoteRig struct {
	*Rig
	DB     *pgtest.Database
	Writes []string // operations that were acknowledged
}

// NewRemote returns a journal, and a database to migrate it to.
func NewRemote(t *testing.T) *RemoteRig {
	t.Helper()
	r := &RemoteRig{Rig: New(t, "goal-file-v1"), DB: pgtest.New(t)}
	stores := stores.Opener{}.Pooled()
	t.Cleanup(stores.Close)
	r.Flow.Stores = stores
	r.SkipsRootHash = true
	r.InstallSchema(r.DB)
	return r
}
