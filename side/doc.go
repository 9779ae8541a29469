// Package side implements the steps of a migration for each kind of store: Markdown files, a JSON
// journal, SQLite and PostgreSQL. Package cutover decides the order of the steps, and goes by a
// store's [Traits] instead of its kind.
//
// A [Store] is one side of a migration, the source or the target. It can be copied into, fenced,
// installed at its default location, retired and quarantined. A [Goal] knows the locations of one
// Goal's stores, and opens, verifies and compares them through the drivers behind [Stores].
//
// A row is one commit of a history. A store is pinned when the manifest records its last commit and
// the digest of its history (a [manifest.Binding]); later steps check the store against that
// record. The saved copy is the single file in which a freeze preserves the Markdown files.
//
// Exported names are permanent, and some differ from the manual's terms. To prove is to verify, to
// bind is to pin, and to lead is to own. Note that [Store.Close] fences a store, [Store.Open] lifts
// the fence, and [Store.Load] writes to the store.
package side
