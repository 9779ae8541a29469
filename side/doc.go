// Package side implements the steps of a migration for each kind of store: Markdown files, a JSON
// journal, SQLite and PostgreSQL. Package cutover decides the order of the steps, and goes by a
// store's [StoreTraits] instead of its kind.
//
// An [Endpoint] is one side of a migration, the source or the target. It can be copied into, fenced,
// installed at its default location, retired and quarantined. A [Goal] knows the locations of one
// Goal's stores, and opens, verifies and compares them through [Drivers].
//
// A row is one commit of a history. A store is pinned when the manifest records its last commit and
// the digest of its history (a [manifest.Binding]); later steps check the store against that
// record. The saved copy is the single file in which a freeze preserves the Markdown files.
//
// NoKV is a further kind of store, whose namespaces are called workbenches. It can receive a copy for
// a comparison, but cannot be the target of a migration.
//
// A function whose name ends in Holds returns the conditions that block a command; see package hold.
package side
