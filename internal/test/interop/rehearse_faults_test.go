//go:build interop && linux

package interop

// storeFault is a change to one of the stores of LoopX 2.1.1.
type storeFault struct {
	name, arm string
	module    string // the file that is changed
	// shows is in the first difference.
	shows string
	// edits are pairs of a text that occurs once in the store's source and its replacement.
	edits []string
}

func fault(arm, name, shows string, edits ...string) storeFault {
	return storeFault{name: name, arm: arm, module: arm + "_authority_store.ts", shows: shows, edits: edits}
}

// in returns the fault as a change to another module than the store's own.
func (f storeFault) in(module string) storeFault {
	f.module = module
	return f
}

// sampledFaults run in CI, one for each store.
var sampledFaults = []storeFault{
	fault("sqlite", "events are not stored", "read back by loopx-migrate: events[0]",
		`      const identity = current?.identity ?? this.identity(db);`, `      normalized.events = []; const identity = current?.identity ?? this.identity(db);`),
	fault("file", "the last page says that there is more", "has_more",
		`return scan.page(document.scan(start, limit + 1), document);`, `return {...scan.page(document.scan(start, limit + 1), document), has_more: true};`),
	fault("postgresql", "a lost answer to COMMIT is called a failure", "COMMIT is not answered: status",
		"status: \"ambiguous\",\n          reason_code: \"commit_outcome_unknown\"", "status: \"failed\",\n          reason_code: \"commit_outcome_unknown\""),
}

var otherFaults = []storeFault{
	fault("sqlite", "the expected revision is not checked", "commitAuthority on the revision before the newest",
		`if (!conflict && revision !== normalized.expected_provider_revision)`, `if (false)`),
	fault("sqlite", "no checkpoint after the first", `"cursor":65,`, // where the second is due
		`if (isAuthorityStateCheckpoint(next)) {`, `if (next === 1n) {`),
	fault("sqlite", "old receipts are missing", "readReceipts: status",
		"        if (!row) return null;\n        const cursor = this.decodeCommitRow(row).cursor;",
		"        if (!row) return null;\n        const cursor = this.decodeCommitRow(row).cursor;\n        if (head.state.cursor - cursor > 3n) return null;"),
	fault("sqlite", "scanned commits have no receipts", "receipts[0]",
		`projection: replay.snapshot(), events: row.events, receipts: row.receipts});`, `projection: replay.snapshot(), events: row.events, receipts: []});`),

	fault("sqlite", "the head has another agent's lease", "loadAuthority: head.leases",
		`provider_revision: current.provider_revision, head: current.state.projection};`,
		`provider_revision: current.provider_revision, head: JSON.parse(JSON.stringify(current.state.projection).replaceAll('"owner":"agent-south"', '"owner":"agent-north"'))};`),
	fault("sqlite", "a used id with other content is taken for a retry", "used id",
		`if (digest === row.commit_digest) replayResult`, `replayResult`),
	fault("sqlite", "a batch drops repeated ids", "number of results",
		`const missing = (): AuthorityStoreReceiptBatchResult`, `operationIds = [...new Set(operationIds)]; const missing = (): AuthorityStoreReceiptBatchResult`),
	fault("sqlite", "a receipt names the head's revision", "readReceipts: provider_revision",
		"provider_revision: `${identity}:${row.cursor}`, receipts: row.receipts});", "provider_revision: head.provider_revision, receipts: row.receipts});"),
	fault("sqlite", "one receipt is cut to its first item", "readReceipt: receipts[1]",
		`return batch.status === "receipts" ? batch.results[0]! : batch;`,
		`const one: any = batch.status === "receipts" ? batch.results[0]! : batch; return one.receipts ? {...one, receipts: one.receipts.slice(0, 1)} : one;`),
	fault("sqlite", "the identity is not the database's", "storeIdentity",
		`async storeIdentity(): Promise<AuthorityStoreIdentityResult> {`,
		`async storeIdentity(): Promise<AuthorityStoreIdentityResult> { return {status: "available", store_identity: "sqlite:" + "0".repeat(32)};`),
	fault("sqlite", "a damaged database is called empty", "loadAuthority of a damaged store",
		"head: current.state.projection};\n    } catch (error) { return readFailure(error); }", "head: current.state.projection};\n    } catch (error) { return {status: \"missing\"}; }"),

	fault("file", "the head names the cursor before", "loadAuthority: cursor",
		"          cursor: verified.cursor,", "          cursor: String(Math.max(1, Number(verified.cursor) - 1)),"),
	fault("file", "the head is the cache's own", "",
		`head: structuredClone(verified.head),`, `head: verified.head,`),
	fault("file", "a retry ignores the state", "another state",
		`projection: historical.projection};`, `projection: normalized.next_projection};`),
	fault("file", "a commit without a revision always passes", "on no revision",
		`if ((current?.provider_revision ?? null) !== normalized.expected_provider_revision) {`,
		`if (normalized.expected_provider_revision !== null && (current?.provider_revision ?? null) !== normalized.expected_provider_revision) {`),
	fault("file", "commits take no lock", "two writers",
		"      return await withFileMutationLock(this.path, async () => {\n        let identity: string;", "      return await ((_: string, f: any) => f())(this.path, async () => {\n        let identity: string;"),
	fault("file", "ids are trimmed", "invalid id",
		`normalized = requireAuthorityStoreId(operationId, "operation id");`+"\n    } catch (error) {\n      return {\n        status: \"failed\",\n        reason_code: \"invalid_operation_id\"",
		`normalized = requireAuthorityStoreId(operationId.trim(), "operation id");`+"\n    } catch (error) {\n      return {\n        status: \"failed\",\n        reason_code: \"invalid_operation_id\""),
	fault("file", "a batch is sorted", "readReceipts",
		`results: normalized.map((id)`, `results: normalized.sort().map((id)`),
	fault("file", "the identity changes with each call", "storeIdentity",
		`return { status: "available", store_identity: await this.readStoreIdentity() };`, `return { status: "available", store_identity: "file:" + randomUUID().replaceAll("-", "") };`),

	fault("postgresql", "only the first receipt is stored", "receipts[1]",
		`of normalized.receipts.entries()`, `of normalized.receipts.slice(0, 1).entries()`),
	fault("postgresql", "another server's revision is accepted", "another store's revision",
		`(expectedRevision !== null && expectedRevision.store_identity !== storeIdentity)`, `false`),
	fault("postgresql", "a receipt is looked up in every Goal", "readReceipt",
		`AND commit.goal_id = $2 AND commit.operation_id = $3`, `AND $2::text IS NOT NULL AND commit.operation_id = $3`),
	fault("postgresql", "a scan begins one commit early", "scanCommitted",
		`AND commit.cursor > $3::bigint`, `AND commit.cursor >= $3::bigint`),
	fault("postgresql", "the head lacks its leases", "loadAuthority: head.leases",
		`head: structuredClone(head.head),`, `head: {...head.head, leases: undefined},`),
	fault("postgresql", "the identity is spelled in capitals", "storeIdentity",
		`store_identity: await requireStoreIdentity(connection) };`, `store_identity: (await requireStoreIdentity(connection)).toUpperCase() };`),
}

// blindFaults were chosen by a model that had read only LoopX's source, and not the checks.
var blindFaults = []storeFault{
	fault("file", "loaded head shares its nested objects with the cache", "",
		`head: structuredClone(verified.head),`, `head: {...verified.head},`),
	fault("file", "retry with a different projection is accepted as a replay", "",
		`projection: historical.projection};`, `projection: normalized.next_projection};`),
	fault("file", "receipt batch drops repeated ids", "",
		`results: normalized.map((id): AuthorityStoreReceiptResult => {`, `results: [...new Set(normalized)].map((id): AuthorityStoreReceiptResult => {`),
	fault("sqlite", "store identity is derived from the goal id instead of being random", "",
		"`sqlite:${randomUUID().replaceAll(\"-\", \"\")}`", "`sqlite:${createHash(\"sha256\").update(this.goalId).digest(\"hex\").slice(0, 32)}`"),
	fault("sqlite", "replay of an older commit answers with the head's revision and cursor", "",
		"provider_revision: `${identity}:${row.cursor}`, cursor: row.cursor.toString()};", `provider_revision: revision!, cursor: cursor!.toString()};`),
	fault("sqlite", "receipt batch assumes ids come in commit order", "",
		`to: range && range.to > cursor ? range.to : cursor});`, `to: cursor});`),
	fault("sqlite", "scanned commits all carry the latest projection", "",
		`projection: replay.snapshot(), events: row.events`, `projection: head!.state.projection, events: row.events`),
	fault("postgresql", "receipt lookup is not limited to the goal", "",
		"WHERE commit.tenant_id = $1 AND commit.goal_id = $2 AND commit.operation_id = $3`,\n          [this.tenantId, this.goalId, normalized],", "WHERE commit.tenant_id = $1 AND commit.operation_id = $2`,\n          [this.tenantId, normalized],"),
	fault("postgresql", "events of a commit are ordered by their index as text", "",
		`ORDER BY event.event_index)`, `ORDER BY event.event_index::text)`),
	fault("postgresql", "an empty committed projection loads as missing", "",
		`if (head.head === null) return { status: "missing" } as const;`, `if (head.head === null || Object.keys(head.head).length === 0) return { status: "missing" } as const;`),
}
