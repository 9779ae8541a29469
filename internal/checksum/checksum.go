// Package checksum tells whether bytes are the ones that this process read before, several
// times faster than SHA-256.
//
// Each block gets a GMAC tag under a random key, and the tags are hashed. Key and tags never
// leave the process, so nobody can construct a collision. A checksum means nothing to
// another process and must not be stored.
package checksum

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/sha256"
	"hash"
	"io"
	"sync"
)

const blockSize = 64 << 10

// gmac fails in FIPS-only mode, where the blocks are hashed directly.
var gmac = sync.OnceValues(func() (cipher.AEAD, error) {
	key := make([]byte, 16)
	rand.Read(key)
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCM(block)
})

// Writer computes the checksum of what is written to it, however the writes are split.
type Writer struct {
	tags    hash.Hash
	partial []byte
}

// New returns an empty Writer.
func New() *Writer { return &Writer{tags: sha256.New()} }

// Write never fails.
func (w *Writer) Write(p []byte) (int, error) {
	for rest := p; len(rest) > 0; {
		n := min(len(rest), blockSize-len(w.partial))
		if n == blockSize {
			w.tag(rest[:n])
		} else if w.partial = append(w.partial, rest[:n]...); len(w.partial) == blockSize {
			w.tag(w.partial)
			w.partial = w.partial[:0]
		}
		rest = rest[n:]
	}
	return len(p), nil
}

func (w *Writer) tag(block []byte) {
	if mac, err := gmac(); err == nil {
		var nonce [12]byte // may repeat, because no tag is revealed
		block = mac.Seal(nil, nonce[:], nil, block)
	}
	w.tags.Write(block)
}

// Sum returns the checksum. The Writer cannot be used afterwards.
func (w *Writer) Sum() [sha256.Size]byte {
	w.tag(w.partial)
	return [sha256.Size]byte(w.tags.Sum(nil))
}

// Of returns the checksum of everything in r.
func Of(ctx context.Context, r io.Reader) (sum [sha256.Size]byte, err error) {
	w, buffer := New(), make([]byte, 2*blockSize)
	for ctx.Err() == nil {
		n, err := r.Read(buffer)
		_, _ = w.Write(buffer[:n])
		if err == io.EOF {
			return w.Sum(), nil
		} else if err != nil {
			return sum, err
		}
	}
	return sum, ctx.Err()
}
