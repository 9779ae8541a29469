// Package manifest reads and writes the files in a Goal's migration folder: the manifest, which records a
// migration's stores and finished steps, and the outcomes of commands, the grants and this host's settings.
//
// The migration folder is in the runtime root (see [authority.Place]). It contains:
//
//	manifest.json            the current migration, or the last one
//	closed/<id>.json         earlier migrations
//	host.json                absolute paths of this host; never shared
//	outcomes/<key>.json      the outcomes of executed commands
//	staging/<id>/            the candidate while it is built
//	retired/<id>/            the source store after a promotion
//	quarantine/<id>/         stores and selectors that were taken out of use
//	translation/<id>.jsonl   the source's provider revision for every cursor
//
// Each document is wrapped with its checksum, as {"body": ..., "sha256": ...} in canonical JSON. It is only
// ever replaced atomically: write, sync, rename, and sync of the folder. If any byte has changed, reading
// fails with an error that names the file.
package manifest
