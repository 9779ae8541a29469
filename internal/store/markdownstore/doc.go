// Package markdownstore presents a Goal's Markdown files as a read-only store. Its one
// transaction has the files' content, with the event and receipt of LoopX's own import. Any history that a rollback
// retained comes first.
//
// It reads the copy of the files that a freeze saved in one document or, before a freeze, the live files. It never
// writes.
package markdownstore
