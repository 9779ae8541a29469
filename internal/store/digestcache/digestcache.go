// Package digestcache remembers the SHA-256 digests of large states that this process has read from a store.
//
// LoopX's digests cover each commit's whole state, and a move reads each history several times. A state is
// recognized by the keyed checksum of all its bytes, so the result is always what hashing them again would give.
// Unlike a cache of whole files, this one stays valid when a store is fenced or takes a commit.
//
// Each store has its own entries, and code that writes a store adds none. The first read-back of a new store
// therefore computes every digest.
package digestcache

import (
	"crypto/sha256"
	"fmt"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/checksum"
)

// MinBytes is the size from which a state's digests are cached.
const MinBytes = 128 << 10

// maxEntries bounds the cache at about 16 MiB. A commit has up to three entries in each store.
const maxEntries = 100_000

var cache = struct {
	sync.Mutex
	results map[authority.Digest]authority.Digest
}{results: map[authority.Digest]authority.Digest{}}

// State is a state that was read from a store. Its bytes must not change while it is in use.
type State struct {
	store authority.Identity
	text  []byte
	sum   authority.Digest // the checksum of text; zero if it is too short to be cached
}

// Of identifies a state of the given store.
func Of(store authority.Identity, text []byte) State {
	s := State{store: store, text: text}
	if len(text) >= MinBytes {
		sum := checksum.New()
		_, _ = sum.Write(text) // never fails
		s.sum = sum.Sum()
	}
	return s
}

// Uncached returns a state whose digests are always computed, for code that writes a store.
func Uncached(text []byte) State { return State{text: text} }

// Digest returns the SHA-256 of the state.
func (s State) Digest() authority.Digest { return s.DigestBetween(nil, nil) }

// DigestBetween returns the SHA-256 of prefix, the state and suffix.
func (s State) DigestBetween(prefix, suffix []byte) authority.Digest {
	if s.sum.IsZero() {
		return s.hashBetween(prefix, suffix)
	}
	key := s.keyFor("sha256", prefix, suffix)
	digest, isKnown := lookUp(key)
	if !isKnown {
		digest = s.hashBetween(prefix, suffix)
		remember(key, digest)
	}
	return digest
}

// FindFault runs a named check of the state, unless it has already passed. check returns the fault, or "".
func (s State) FindFault(name string, check func(authority.Canonical) string) string {
	if s.sum.IsZero() {
		return check(s.text)
	}
	key := s.keyFor(name, nil, nil)
	if _, hasPassed := lookUp(key); hasPassed {
		return ""
	}
	fault := check(s.text)
	if fault == "" {
		remember(key, authority.Digest{})
	}
	return fault
}

func (s State) hashBetween(prefix, suffix []byte) (d authority.Digest) {
	sum := sha256.New()
	sum.Write(prefix)
	sum.Write(s.text)
	sum.Write(suffix)
	sum.Sum(d[:0])
	return d
}

func (s State) keyFor(name string, prefix, suffix []byte) authority.Digest {
	return authority.DigestOf(fmt.Appendf(nil, "%q %q %s %d %s%s", s.store, name, s.sum, len(prefix), prefix, suffix))
}

func lookUp(key authority.Digest) (authority.Digest, bool) {
	cache.Lock()
	defer cache.Unlock()
	result, isKnown := cache.results[key]
	return result, isKnown
}

func remember(key, result authority.Digest) {
	cache.Lock()
	defer cache.Unlock()
	if len(cache.results) >= maxEntries {
		clear(cache.results)
	}
	cache.results[key] = result
}
