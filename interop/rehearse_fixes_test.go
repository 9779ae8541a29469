//go:build interop && linux

package interop

// undoneFixes each undo a fix or a safeguard of LoopX. A model chose them, and readsWithoutSnapshot, from LoopX's
// source and pull requests before it read the checks. The numbers are those of LoopX's pull requests.
var undoneFixes = []storeFault{
	fault("sqlite", "4497: a change of the empty key cannot be decoded", "commitAuthority",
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
