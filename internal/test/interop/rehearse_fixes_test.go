//go:build interop && linux

package interop

import (
	"strings"
	"testing"
)

// undoneFixes each undo a fix or a safeguard of LoopX. A model chose them, and readsWithoutSnapshot, from LoopX's
// source and pull requests before it read the checks. The numbers are those of LoopX's pull requests.
var undoneFixes = []storeFault{
	fault("sqlite", "4497: a change of the empty key cannot be decoded", "empty-key-comes",
		`if (typeof segment === "string") return segment;`, `if (typeof segment === "string" && segment.length > 0) return segment;`).in("authority_state_log.ts"),
	fault("sqlite", "4121: the newest commit's digest is not checked with the head", "loadAuthority",
		`if (newest.commit_digest !==`, `if (false && newest.commit_digest !==`),
	fault("postgresql", "3839: the tenant stays set on a pooled connection", "tenant",
		`set_config('loopx.tenant_id', $1, TRUE)`, `set_config('loopx.tenant_id', $1, FALSE)`),
	fault("sqlite", "4121: the head need not end a contiguous history", "loadAuthority",
		`protocol("SQLite authority store is not a contiguous committed lineage");`, ``),
	fault("sqlite", "4317: a lost selector leads to an empty journal", "selector",
		`try { await stat(sqliteAuthorityPath(p.sqlite, goalId)); }`, `try { await stat(p.marker); }`).in("local_authority_provider.ts"),
	fault("postgresql", "4287: a scan does not compare its last commit with the head", "scanCommitted",
		`throw new AuthorityStoreProtocolError("committed scan head lineage is invalid");`, ``).in("authority_journal_scan.ts"),
	fault("postgresql", "4287: an empty store accepts any cursor", "beyond an empty store",
		`if (current === null) return scan.page([], null);`, `if (current === null) return {status: "page", transactions: [], next_cursor: afterCursor, has_more: false};`),
	fault("postgresql", "4334: a revision from before a restore is accepted", "another store's revision",
		`(expectedRevision !== null && expectedRevision.store_identity !== storeIdentity)`, `false`),
	fault("postgresql", "3807: an unanswered COMMIT counts as rolled back", "COMMIT is not answered",
		"      commitStarted = true;\n      await connection.query(\"COMMIT\");", `      await connection.query("COMMIT");`),
	fault("file", "a retry may have another state", "another state",
		`projection: historical.projection};`, `projection: normalized.next_projection};`),
	fault("file", "the cache is used although the file has changed", "readReceipt",
		` && cached.view.digest === digest &&`, ` &&`),
}

// readsWithoutSnapshot shows only if another connection commits between two statements of one call.
var readsWithoutSnapshot = fault("postgresql", "4287: a read has no snapshot", "",
	`BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY`, `BEGIN READ ONLY`)

// removedSafeguards were chosen with knowledge of the checks, to show that each can fail.
var removedSafeguards = []storeFault{
	fault("postgresql", "the schema has a syntax error", "SQLSTATE 42601", `receipt jsonb NOT NULL`, `receipt jsonb NOT NUL`),
	fault("postgresql", "the schema cannot be installed twice", "repeated", `CREATE SCHEMA IF NOT EXISTS`, `CREATE SCHEMA`),
	fault("postgresql", "an installation accepts another identity", "with another identity", `metadata.store_identity !== storeIdentity`, `false`),
	fault("postgresql", "a policy does not bind the owner", "authority_receipts",
		`ALTER TABLE loopx_control_plane.authority_receipts FORCE ROW LEVEL SECURITY;`, ``),
	fault("postgresql", "any tenant sees all events", "one tenant sees of others",
		"authority_events\n  USING (tenant_id = ", "authority_events\n  USING ('' <> "),
	fault("postgresql", "a policy admits any new row", "writes for another",
		"WITH CHECK (tenant_id = current_setting('loopx.tenant_id', TRUE));\n`;", "WITH CHECK (TRUE);\n`;"),
	fault("postgresql", "the selector's identity is not compared", "selector was given another identity",
		`identity.store_identity !== selection.store_identity`, `false`).in("local_authority_provider.ts"),
	fault("sqlite", "an old commit's digest is not checked", "an old receipt was edited", `if (row.commit_digest !== expected)`, `if (false)`),
	fault("sqlite", "an open store is not bound to its identity", "replaced by another", `, expectedIdentity: storeIdentity}`, `}`).in("local_authority_provider.ts"),
	fault("sqlite", "a change assigns to __proto__", "proto-key-comes",
		`Object.defineProperty(next, key, {value, writable: true, enumerable: true, configurable: true});`, `next[key] = value;`).in("authority_state_log.ts"),
	fault("sqlite", "keys are sorted by UTF-16 units", "keys-beyond-utf16-order", `keys.sort(authorityUnicodeCompare);`, `keys.sort();`).in("authority_store_codec.ts"),
	fault("file", "the head is not compared with the history", "the head was edited", `return invalid("head lineage is invalid");`, `;`).in("file_authority_journal.ts"),
}

// sampledFixes is how many of undoneFixes run in CI.
const sampledFixes = 3

func TestRehearsalFindsUndoneFixes(t *testing.T) {
	t.Parallel()
	findsFaults(t, undoneFixes[:sampledFixes])
}

// The manual names this kind of fault as out of reach. If the test fails, it no longer is.
func TestRehearsalMissesAFaultBetweenTwoStatements_Slow(t *testing.T) {
	t.Parallel()
	c := newCheckout(t)
	c.plant(t, readsWithoutSnapshot)
	a, _ := newInstalledGoal(t, packaged).rehearsesWith(t, c.program, "postgresql")
	a.OK(t)
}

// Both local stores of a later release answer a retry as LoopX 1.2.0 did. The adapter sets a column that its schema lacks.
func TestRehearsalShowsAWeaknessThatReturnsAndTheServersError_Slow(t *testing.T) {
	t.Parallel()
	d, c := newInstalledGoal(t, packaged), newCheckout(t)
	c.plant(t, fault("", "a later release", "", `"`+packaged+`"`, `"2.4.1"`).in("../../__init__.py"))
	c.plant(t, fault("sqlite", "no replay", "", `if (replayResult) {`, `if (false) {`))
	c.plant(t, fault("file", "no replay", "", `if (canonicalAuthorityBytes(intendedBody)`, `if (false && canonicalAuthorityBytes(intendedBody)`))
	c.plant(t, fault("postgresql", "no such column", "", "updated_at = transaction_timestamp()", "updated_by = current_user"))
	screen := testHost(t).Run(program(t, built), "--registry", d.registry(), "--goal-id", goalID, "--loopx", c.program,
		"rehearse", "--operations=1", "--arms=file,postgresql")
	t.Logf("%s", screen)
	for _, want := range []string{
		"rehearsal_failed", "LoopX 2.4.1", "a retry of the newest commit", "loopx_store_writes of arm journal",
		`column "updated_by"`,
	} {
		if !strings.Contains(screen.Unwrapped(), want) {
			t.Errorf("the screen lacks %q", want)
		}
	}
}
