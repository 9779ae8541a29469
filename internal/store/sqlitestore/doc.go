// Package sqlitestore reads, writes, verifies, bulk-loads and fences LoopX's SQLite store (schema version 2). It stores
// the same bytes as LoopX (docs/formats.md), without LoopX code.
//
// # The file
//
// Each Goal has one database, `authority-<SHA-256 of the Goal id>.sqlite` ([DatabaseName]), in WAL mode with
// user_version 2. The table commits has one row per transaction, with a delta from the previous state. The table
// checkpoints has the whole state at cursors 1, 65, 129, ..., head has the newest state, and metadata has the Goal
// id and the store identity.
//
// # Stores, candidates and fences
//
// A [Store] implements LoopX's store operations, with LoopX's error classes, reasons and messages. It can also
// verify a whole history ([Store.Audit]) and keep a verified snapshot open ([Store.View]). A [Candidate] is a
// database that is not yet the authority: it is loaded in batches, can be resumed after a crash, and is finally
// sealed into one file that can be moved. The fence ([Store.EngageFence]) is a set of triggers that make every
// write fail while reads continue.
//
// # How a store is opened
//
// [Mode] says whether the store may write, and which files it may leave behind. The zero Mode, [Untouched],
// changes no byte and leaves no -wal or -shm file. It opens the database as immutable, unless there is a non-empty
// -wal or -journal file; then it copies the database and its log to a private folder and reads the copy. An
// immutable database must not change while it is read, so the size, times and inode of all three files are
// compared before and after every read. If they differ, the result is discarded and the store switches to mode
// Live for good, because a database that agents use may never be idle. [Live] uses an ordinary read-only
// connection, which sees every commit at once and, like LoopX's own reads, leaves -wal and -shm files behind.
//
// # What a read verifies
//
// Load, Receipt, Scan and Commit verify exactly what LoopX verifies: the head, and the rows from the preceding
// checkpoint to the requested row. The check that the cursors run from 1 without a gap runs once per connection,
// and again only after another connection has committed (PRAGMA data_version), so reads do not slow down as the
// history grows. Audit verifies everything.
package sqlitestore
