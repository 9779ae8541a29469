// Package evidence writes and verifies evidence bundles and rehearsal results.
//
// A bundle is a folder. Its index.json lists every other file with its size and SHA-256, in a hash chain. An auditor
// needs neither a database nor the Goal to find a file that was changed, removed or added.
//
// Evidence contains no Todo text, absolute path or credential. Payloads are replaced by digests, and every file is
// scanned for private data before it is written.
package evidence
