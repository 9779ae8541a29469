package cutover_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/internal/pgtest"
	"github.com/loopx-project/loopx-migrate/side"
	"github.com/loopx-project/loopx-migrate/store"
	"github.com/loopx-project/loopx-migrate/store/pgstore"
)

const tenant = "harbour"

// addServer gives the rig a database server of its own, installed, and the URL by which
// the operator reaches it.
func (r *rig) addServer() {
	r.Helper()
	r.installSchema(pgtest.New(r.T))
}

// installSchema makes a database the one that the rig's Goal can go to.
func (r *rig) installSchema(db *pgtest.Database) {
	r.Helper()
	_, err := pgstore.Install(context.Background(), pgstore.Server{DSN: db.DSN(pgtest.Admin)}, pgstore.InstallOptions{Identity: pgstore.NewIdentity()})
	if err != nil {
		r.Fatal(err)
	}
	r.flow.Server = db.DSN(pgtest.Admin)
}

// execSQL runs statements as the owner of everything there.
func (r *rig) execSQL(statements ...string) {
	r.Helper()
	conn, err := pgx.Connect(context.Background(), r.flow.Server)
	if err != nil {
		r.Fatal(err)
	}
	defer conn.Close(context.Background())
	for _, text := range statements {
		if _, err := conn.Exec(context.Background(), text); err != nil {
			r.Fatalf("%s: %v", text, err)
		}
	}
}

// runThroughCompareOnServer advances the Goal until its candidate on the server can be promoted.
func (r *rig) runThroughCompareOnServer() {
	r.Helper()
	r.run(requestToServer(r, cutover.CommandFreeze))
	r.run(cutover.Request{Command: cutover.CommandImport})
	r.run(cutover.Request{Command: cutover.CommandCompare})
}

// migrateToServer promotes the Goal from wherever it is to the server.
func (r *rig) migrateToServer() {
	r.Helper()
	r.runThroughCompareOnServer()
	r.run(cutover.Request{Command: cutover.CommandPromote, Accept: acceptMissingRehearsal()})
	r.requireAuthority(authority.KindPostgreSQL)
}

func (r *rig) cutoverToServer() {
	r.Helper()
	request := requestToServer(r, cutover.CommandCutover)
	r.run(request)
}

func (r *rig) damageServerRow(cursor int) {
	const each = `DO $$ DECLARE name text; BEGIN FOR name IN SELECT tgname FROM pg_trigger WHERE NOT tgisinternal
		AND tgrelid = 'loopx_control_plane.authority_receipts'::regclass LOOP
		EXECUTE 'ALTER TABLE loopx_control_plane.authority_receipts %s TRIGGER ' || quote_ident(name); END LOOP; END $$`
	r.execSQL(fmt.Sprintf(each, "DISABLE"),
		fmt.Sprintf(`UPDATE loopx_control_plane.authority_receipts SET receipt = '{"rot":true}' WHERE cursor = %d`, cursor),
		fmt.Sprintf(each, "ENABLE ALWAYS"))
}

// describeServer describes the Goal in the server: who may write, its owner, and its last commit.
func (r *rig) describeServer() string {
	r.Helper()
	glance, err := r.flow.Stores.Glance(r.Context(), side.Ref{Kind: authority.KindPostgreSQL, Goal: r.flow.Place.GoalID(),
		Server: r.flow.Server, Tenant: tenant, Access: side.AccessUntouched})
	if err != nil {
		r.Fatal(err)
	}
	return fmt.Sprintf("%+v", glance)
}

// readServerLog is what the server tells of the Goal, oldest first: command and outcome.
func (r *rig) readServerLog() (said []string) {
	r.Helper()
	entries, err := pgstore.Log(r.Context(), pgstore.Server{DSN: r.flow.Server}, tenant, goal)
	if err != nil {
		r.Fatal(err)
	}
	for _, e := range entries {
		if e.User != pgtest.Admin || e.Host == "" {
			r.Errorf("%s was done by %q on %q", e.Command, e.User, e.Host)
		}
		said = append(said, e.Command+" "+e.Reason)
	}
	return said
}

// auditServer is everything the server holds of the Goal, and whose it is.
func (r *rig) auditServer() (authority.Identity, authority.Cursor, authority.Digest) {
	r.Helper()
	s := r.openStore(authority.KindPostgreSQL, side.AccessUntouched)
	lineage, err := s.Audit(context.Background(), nil, nil)
	if err != nil {
		r.Fatal(err)
	}
	if err := s.Close(); err != nil {
		r.Fatal(err)
	}
	return lineage.Identity, lineage.End.Cursor, lineage.Logical
}

// assertServerUnchangedBy runs something in a copy: it must not touch what the server has of the original.
func (r *rig) assertServerUnchangedBy(inCopy func()) {
	r.Helper()
	identity, end, logical := r.auditServer()
	inCopy()
	if i, e, l := r.auditServer(); i != identity || e != end || l != logical {
		r.Errorf("the Goal was changed: it ends at %s, before at %s", e, end)
	}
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
	pooled := store.Opener{}.Pooled()
	t.Cleanup(pooled.Close)
	r.flow.Stores, r.hasConcurrentWriter = pooled, true
	r.installSchema(r.db)
	return r
}
