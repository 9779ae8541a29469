// Package evidence writes and verifies evidence bundles and rehearsal results, which let an auditor check a
// migration offline.
//
// A bundle is a folder. Its index.json lists every other file with its size and SHA-256, and chains each entry to
// the previous one, so that verification names any file that was changed, removed or added. Verification needs
// neither a database nor the Goal.
//
// Evidence contains no Todo text, absolute path or credential. Payloads are replaced by digests, and every file is
// scanned for private data before it is written.
package evidence
