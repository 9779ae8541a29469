// Package legacystore presents a Goal's Markdown files as a read-only store. The store has one transaction, whose
// projection is the content of the files, and whose event and receipt have the form of LoopX's own import. If the
// Goal was rolled back from another store, the history retained by that rollback comes first.
//
// It reads the copy of the files that a freeze saved in one document or, before a freeze, the live files. It never
// writes.
package legacystore
