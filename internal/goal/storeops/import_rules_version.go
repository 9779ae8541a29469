package storeops

import (
	"sync/atomic"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
)

// importRulesCacheEntry is a cached result of importedByFirstRelease. Its key is two digests: that of
// the saved copy of the Markdown files, and that of the head which the manifest records.
type importRulesCacheEntry struct {
	kept, head authority.Digest
	first      bool
}

// lastImportRules saves a command from importing the same files again in each of its steps.
var lastImportRules atomic.Pointer[importRulesCacheEntry]

// importedByFirstRelease reports whether the Markdown files were imported by the rules of the first
// release of loopx-migrate. That release did not record which rules it used. The function therefore
// imports the saved copy by those rules, and compares the resulting head with the digest in the
// manifest.
func (s markdownStore) importedByFirstRelease() bool {
	if s.m.Kept == nil || s.m.Mode != nil || s.m.Source.HeadDigest.IsZero() {
		return false
	}
	now := importRulesCacheEntry{kept: s.m.Kept.SHA256, head: s.m.Source.HeadDigest}
	if last := lastImportRules.Load(); last != nil && last.kept == now.kept && (last.head == now.head || last.head.IsZero()) {
		return last.first
	}
	saved, err := readSavedCopy(s.frozenCopyPath(), now.kept)
	if err != nil {
		return false // opening the copy reports the error
	}
	if !saved.OldestContract {
		saved.Files.FirstRules = true
		head, err := markdown.Inspect(saved.Files, time.Time{}).Projection()
		now.first = err == nil && authority.DigestOf(head) == now.head
	}
	lastImportRules.Store(&now)
	return now.first
}
