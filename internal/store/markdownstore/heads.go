package markdownstore

import (
	"bytes"
	"sync"
	"sync/atomic"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
)

// Heads caches the head that was last parsed from Markdown files. A head depends only on the files' bytes, so
// those are the cache key.
type Heads struct {
	mu     sync.Mutex
	state  []byte // the state file
	others []byte // the other files, encoded as a markdown.Kept
	head   authority.Canonical
	source authority.Digest

	archive atomic.Pointer[verifiedArchive] // the retained history that was verified last
}

// headFor returns the head of the files, and the digest that this head has with the files' own handoff mode
// instead of files.Mode. Files that a hold blocks are never cached.
func (h *Heads) headFor(files markdown.Files) (authority.Canonical, authority.Digest, error) {
	if h == nil {
		return parseHead(files)
	}
	withoutState := files
	withoutState.State = nil
	others, err := markdown.Kept{Files: withoutState}.Encode()
	if err != nil {
		return nil, authority.Digest{}, err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if !bytes.Equal(others, h.others) || !bytes.Equal(files.State, h.state) {
		head, source, err := parseHead(files)
		if err != nil {
			return nil, source, err
		}
		h.state, h.others = bytes.Clone(files.State), others
		h.head, h.source = head, source
	}
	return h.head, h.source, nil
}

func parseHead(files markdown.Files) (authority.Canonical, authority.Digest, error) {
	goal := markdown.Inspect(files, time.Time{}) // the time affects only the holds on leases, not the head
	head, err := goal.Projection()
	if err != nil {
		return nil, authority.Digest{}, err
	}
	source := authority.DigestOf(head)
	if own, _ := goal.Document.HandoffMode(markdown.Later); files.Mode != "" && files.Mode != own {
		said := canonical.MapOf(head)
		said.SetText("handoff_mode", own)
		source = authority.DigestOf(said.Spell())
	}
	return head, source, nil
}
