package legacystore

import (
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
	"github.com/loopx-project/loopx-migrate/legacy"
)

// Heads remember what files said last. It follows from their bytes alone, and is known again by their SHA-256.
type Heads struct {
	mu     sync.Mutex
	files  authority.Digest // of the document that would keep them
	head   authority.Canonical
	source authority.Digest
}

// headFor is the head that files stand for, and the digest of the one that they say, with their own mode. Files that something
// blocks are never remembered.
func (h *Heads) headFor(files legacy.Files) (authority.Canonical, authority.Digest, error) {
	if h == nil {
		return parseHead(files)
	}
	text, err := legacy.Kept{Files: files}.Encode()
	if err != nil {
		return nil, authority.Digest{}, err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if known := authority.DigestOf(text); known != h.files {
		head, source, err := parseHead(files)
		if err != nil {
			return nil, source, err
		}
		h.files, h.head, h.source = known, head, source
	}
	return h.head, h.source, nil
}

func parseHead(files legacy.Files) (authority.Canonical, authority.Digest, error) {
	goal := legacy.Inspect(files, time.Time{}) // the clock judges leases, which no head depends on
	head, err := goal.Projection()
	if err != nil {
		return nil, authority.Digest{}, err
	}
	source := authority.DigestOf(head)
	if own, _ := goal.Document.HandoffMode(legacy.Later); files.Mode != "" && files.Mode != own {
		said := canonical.MapOf(head)
		said.SetText("handoff_mode", own)
		source = authority.DigestOf(said.Spell())
	}
	return head, source, nil
}
