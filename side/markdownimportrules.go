package side

import (
	"sync/atomic"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/legacy"
)

// importRules is which import rules turn a document of kept files into a recorded head.
type importRules struct {
	kept, head authority.Digest
	first      bool
}

// lastImportRules spares a command from projecting the same files for each of its steps.
var lastImportRules atomic.Pointer[importRules]

// usesFirstRules reports whether the recorded head is the one that the first release made of the kept
// files. Its manifests carry no version of the rules, so the digest has to tell.
func (s markdownStore) usesFirstRules() bool {
	if s.m.Kept == nil || s.m.Mode != nil || s.m.Source.HeadDigest.IsZero() {
		return false
	}
	now := importRules{kept: s.m.Kept.SHA256, head: s.m.Source.HeadDigest}
	if last := lastImportRules.Load(); last != nil && last.kept == now.kept && (last.head == now.head || last.head.IsZero()) {
		return last.first
	}
	kept, err := readSavedCopy(s.frozenCopyPath(), now.kept)
	if err != nil {
		return false // reported by whoever opens them
	}
	if !kept.OldestContract {
		kept.Files.FirstRules = true
		head, err := legacy.Inspect(kept.Files, time.Time{}).Projection()
		now.first = err == nil && authority.DigestOf(head) == now.head
	}
	lastImportRules.Store(&now)
	return now.first
}
