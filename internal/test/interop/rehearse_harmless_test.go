//go:build interop && linux

package interop

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

var newColumn = fault("postgresql", "a new column, which is written and read", "",
	"  head jsonb,\n", "  head jsonb,\n  updated_by text,\n",
	"updated_at = transaction_timestamp()", "updated_by = current_user, updated_at = transaction_timestamp()",
	"       head\nFROM", "       head, updated_by\nFROM")

var harmlessChanges = []storeFault{
	newColumn,
	fault("postgresql", "a new table and index", "", "DROP POLICY IF EXISTS authority_heads_tenant_scope",
		"CREATE TABLE IF NOT EXISTS loopx_control_plane.notes (note text); CREATE INDEX IF NOT EXISTS by_time ON loopx_control_plane.authority_commits (committed_at);\n"+
			"DROP POLICY IF EXISTS authority_heads_tenant_scope"),
	fault("postgresql", "a known weakness is partly mended", "", `if (head.head === null) return { status: "missing" } as const;`,
		`if (head.head === null) return { status: "missing" } as const;
		const counted: any = await connection.query("SELECT count(*)::text AS n FROM loopx_control_plane.authority_commits WHERE tenant_id = $1 AND goal_id = $2", [this.tenantId, this.goalId]);
		if (counted.rows[0].n !== head.cursor) throw new AuthorityStoreProtocolError("gap");`),
	fault("postgresql", "two statements in one text", "", `READ ONLY" : "BEGIN")`, `READ ONLY" : "BEGIN; SET LOCAL lock_timeout = '1min'")`),
	fault("sqlite", "a new index", "", "PRAGMA user_version = 2;", "CREATE INDEX by_state ON commits (state_digest);\nPRAGMA user_version = 2;"),
	fault("sqlite", "larger batches", "", "operationIds.length > 64", "operationIds.length > 256"),
	fault("sqlite", "damage has another reason code", "", `? {status: "failed", reason_code: "provider_protocol_violation"`, `? {status: "failed", reason_code: "provider_damaged"`),
	fault("sqlite", "a reworded error", "", "SQLite authority exists but its provider selector is missing", "no selector").in("local_authority_provider.ts"),
	fault("file", "another member in an answer", "", "          cursor: verified.cursor,", "          cursor: verified.cursor, verified: true,"),
	fault("file", "a log line and a smaller cache", "", "const MAX_CACHED_STORES = 4;", `const MAX_CACHED_STORES = 1; console.log("file store loaded");`),
}

const allStoreChecks = "loopx reads file, loopx reads postgresql, loopx reads sqlite, loopx schema postgresql, loopx writes file, loopx writes postgresql, loopx writes sqlite"

// uncheckedStoreCode returns what was left out of the checks of LoopX's store code and schema.
func uncheckedStoreCode(report *evidence.Rehearsal) []evidence.NotChecked {
	return slices.DeleteFunc(slices.Clone(report.NotChecked), func(n evidence.NotChecked) bool {
		return !strings.HasPrefix(n.What, "LoopX's store code") && n.What != "LoopX's PostgreSQL schema"
	})
}

func TestRehearsalPassesHarmlessChanges(t *testing.T) {
	t.Parallel()
	c := newCheckout(t)
	for _, change := range harmlessChanges {
		c.plant(t, change)
	}
	for _, change := range sideEffectsOfLaterReleases {
		c.plant(t, change)
	}
	a, report := newInstalledGoal(t, packaged).rehearsesWith(t, c.program, "file,postgresql", "--strict")
	for _, note := range []string{"also took the lease", "also archived finished Todos", "changed lease.heartbeat"} {
		if !strings.Contains(a.Text, note) {
			t.Errorf("the result has no note %q", note)
		}
	}
	if got := storeChecks(report); a.Exit != 0 || got != allStoreChecks || len(uncheckedStoreCode(report)) > 0 {
		t.Errorf("exit status %d, passed %s; first %+v, not checked %v", a.Exit, got, report.First, report.NotChecked)
	}
	if n := strings.Count(a.Text, "known weakness: "); n != 2 {
		t.Errorf("%d known weaknesses are noted, want the two of the PostgreSQL adapter", n)
	}
}

func TestRehearsalPassesWithALaterRelease_Slow(t *testing.T) {
	t.Parallel()
	d := newInstalledGoal(t, newest)
	d.release, d.path = patchWithAField, withUnknownField(t)
	d.addTodo().OK(t)
	a, report := d.rehearsesWith(t, d.path, "file,postgresql", "--strict")
	if got := storeChecks(report); a.Exit != 0 || got != allStoreChecks {
		t.Errorf("exit status %d, passed %s; first %+v, not checked %v", a.Exit, got, report.First, report.NotChecked)
	}
}

func TestRehearsalPassesWithTheImitationOfALaterRelease_Slow(t *testing.T) {
	t.Parallel()
	d := markdownScene(t)
	d.addDoneRows(12) // the next completion archives

	a, report := d.rehearsesWith(t, laterLoopX(t), "file,sqlite,postgresql", "--strict")

	a.Want(t, 0, "also archived finished Todos")
	assert.Contains(t, storeChecks(report), "loopx writes postgresql")
	wantEveryCommandChecked(t, report)
}

func TestRehearsalInstallsNothingInAGivenServer_Slow(t *testing.T) {
	t.Parallel()
	d, c, s := newInstalledGoal(t, packaged), newCheckout(t), newSharedServer(t, "v0")
	const objects = `SELECT concat_ws(' ', (SELECT count(*) FROM pg_database), (SELECT count(*) FROM pg_roles),
		(SELECT count(*) FROM information_schema.columns WHERE table_schema = 'loopx_control_plane'), (SELECT store_identity FROM loopx_control_plane.authority_store_metadata))`
	before := s.Text(t, objects)
	for _, by := range []string{"loopx", "gateway"} {
		if by == "gateway" { // it takes the place of an adapter that cannot run on the server's schema
			c.plant(t, newColumn)
		}
		a, report := d.rehearsesWith(t, c.program, "postgresql", "--server", s.Cluster.Cluster.URL(s.Name, pgtest.Admin))
		left := uncheckedStoreCode(report)
		if a.Exit != 0 || !strings.Contains(storeChecks(report), by+" writes postgresql") || len(left) == 0 || left[0].What != "LoopX's PostgreSQL schema" {
			t.Errorf("%s: exit status %d; first %+v, not checked %v", by, a.Exit, report.First, report.NotChecked)
		}
	}
	if after := s.Text(t, objects); after != before {
		t.Errorf("databases, roles, columns and identity: %s before, %s after", before, after)
	}
}

// LoopX 1.2.0 cannot open a new journal, so the default arms must leave it out even if that LoopX checks nothing.
func TestPreviewNotesARehearsalWithoutLoopX(t *testing.T) {
	t.Parallel()
	d, out := installedMarkdownGoal(t, "1.2.0"), filepath.Join(t.TempDir(), "rehearsal.json")
	d.migrate("rehearse", "--no-loopx-check", "--operations=1", "--out", out).OK(t)
	if a := d.migrate(cutoverTo("sqlite:", "--writers-stopped", "--rehearsal", out)...); !strings.Contains(a.Text, "ran without LoopX") {
		t.Errorf("want a note that the rehearsal ran without LoopX\n%s", a)
	}
}

func TestPreviewNotesARehearsalWithAnotherRelease_Slow(t *testing.T) {
	t.Parallel()
	d, out := installedMarkdownGoal(t, "1.2.0"), filepath.Join(t.TempDir(), "rehearsal.json")
	d.migrate("rehearse", "--operations=1", "--out", out).OK(t)
	preview := cutoverTo("sqlite:", "--writers-stopped", "--rehearsal", out)
	if a := d.migrate(preview...); strings.Contains(a.Text, "ran with") {
		t.Errorf("with the same release\n%s", a)
	}
	d.install(newest)
	if a := d.migrate(preview...); !strings.Contains(a.Text, "ran with LoopX 1.2.0, but 2.1.1 is installed") {
		t.Errorf("after an upgrade\n%s", a)
	}
}
