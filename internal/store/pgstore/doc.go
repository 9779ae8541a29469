// Package pgstore reads, writes, verifies, bulk-loads and fences a Goal in PostgreSQL. It
// installs and checks LoopX's schema, loopx_postgresql_authority_store_v0 or _v1 (docs/formats.md), without LoopX code.
//
// # Tenants
//
// One database holds the Goals of many tenants. LoopX's row-level security shows a transaction only the
// rows of the tenant in the setting loopx.tenant_id. Without that setting it shows no rows, and raises no
// error. A [Store] is therefore opened for one tenant. It sets the tenant in each transaction and reads
// it back, and also names the tenant and the Goal in each statement. A store cannot be opened without a
// tenant, so it never appears empty for that reason.
//
// # Objects added to LoopX's schema
//
// LoopX keeps no digests in PostgreSQL, so it does not notice an edited row. The objects in
// sql/migrate.sql, whose names all begin with loopx_migrate_, add seals, fences and a quarantine.
//
// A seal is the checksum of one commit. When LoopX or anyone else moves the head to a cursor, a trigger
// hashes that cursor's rows and chains the hash to the previous seal. [Store.Audit] recomputes the chain
// from the rows that the server returns, and finds any row that was edited, added, removed, swapped or
// never sealed. A superuser can rewrite both rows and seals. Only a value kept outside the database
// exposes that: an [authority.Bookmark], whose Position holds the last seal, or the logical digest in a
// manifest.
//
// Each Goal has a fence row, whose state is open, fenced or candidate. Triggers on every table read it
// FOR SHARE with every write. It is updated under the head row's lock, so a concurrent writer either has
// already committed or fails, under both READ COMMITTED and REPEATABLE READ. Only a role that may update
// fences can write to a candidate, and only by giving the candidate's id.
//
// The quarantine has a copy of every table. [Store.SetAside] moves a Goal there and [Store.BringBack]
// moves it back, each in one transaction.
//
// # Roles
//
// The installing role owns everything. Runtime roles, which LoopX uses, read and insert rows and update
// heads. They cannot change fences, seals, metadata or committed rows. Operator roles, which this tool
// uses, may also change fences and move Goals to quarantine. [Doctor] checks that all this is still true.
//
// # Round trips and time-outs
//
// A transaction queues its statements and sends them together, so a read takes one round trip and a
// change of the fence takes two. COMMIT is always sent alone, after every result was checked. Both client
// and server limit each wait. A transaction that loses its connection while it holds locks is terminated
// over the next connection. A [Pool] shares connections among stores.
//
// # An unanswered COMMIT
//
// Once COMMIT is sent, canceling the caller's context no longer ends the wait for it. If no answer comes,
// a new connection takes the head row's lock, which waits for that transaction to end, and looks for the
// receipt. A broken connection is never used again.
//
// # Redacted errors
//
// Errors of the driver and the server are reduced to the SQLSTATE, the names of objects and the kind of
// failure, because their texts may contain passwords, addresses and values of rows.
package pgstore
