// Package checksum decides whether bytes are those that this process has already verified, several times faster than
// SHA-256. Code that keeps the result of a verification keeps this checksum with it, and reuses the result only for
// bytes with the same checksum.
//
// Each block gets a GMAC tag under a random key, and the tags are hashed. The key and the tags never leave the
// process, so nobody can construct a collision. Checksums of different processes are not comparable.
package checksum

import (
	"cmp"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"hash"
	"io"
	"sync"

	"github.com/loopx-project/loopx-migrate/internal/system"
)

const blockSize = 64 << 10

// gmac returns this process's keyed GMAC. It fails in FIPS-only mode, where the blocks are hashed with SHA-256
// instead.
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

// Write adds p to the checksum. It never fails.
func (w *Writer) Write(p []byte) (int, error) {
	for rest := p; len(rest) > 0; {
		n := min(len(rest), blockSize-len(w.partial))
		if n == blockSize {
			w.addBlock(rest[:n])
		} else if w.partial = append(w.partial, rest[:n]...); len(w.partial) == blockSize {
			w.addBlock(w.partial)
			w.partial = w.partial[:0]
		}
		rest = rest[n:]
	}
	return len(p), nil
}

func (w *Writer) addBlock(block []byte) { w.tags.Write(appendTag(nil, block)) }

func appendTag(tags, block []byte) []byte {
	mac, err := gmac()
	if err != nil {
		sum := sha256.Sum256(block)
		return append(tags, sum[:]...)
	}
	var nonce [12]byte // may repeat, because no tag is revealed
	return append(tags, mac.Seal(nil, nonce[:], nil, block)...)
}

// Sum returns the checksum. The Writer cannot be used afterwards.
func (w *Writer) Sum() [sha256.Size]byte {
	w.addBlock(w.partial)
	return [sha256.Size]byte(w.tags.Sum(nil))
}

// Of returns the checksum of the first size bytes of r. It reads the two halves concurrently.
func Of(ctx context.Context, r io.ReaderAt, size int64) ([sha256.Size]byte, error) {
	blocks := size/blockSize + 1 // the last block is partial, and may be empty
	var tags [2][]byte
	var errs [2]error
	read := func(half int, from, to int64) {
		buffer := make([]byte, min(size, blockSize))
		for i := from; i < to && errs[half] == nil; i++ {
			block := buffer[:min(blockSize, size-i*blockSize)]
			errs[half] = ctx.Err()
			if n, err := r.ReadAt(block, i*blockSize); n < len(block) {
				errs[half] = err
			}
			tags[half] = appendTag(tags[half], block)
		}
	}
	var first sync.WaitGroup
	if blocks > 1 {
		first.Go(func() { read(0, 0, blocks/2) })
	}
	read(1, blocks/2, blocks)
	first.Wait()
	return sha256.Sum256(append(tags[0], tags[1]...)), cmp.Or(errs[:]...)
}

// OfFile returns the checksum of a whole file.
func OfFile(ctx context.Context, path string) (sum [sha256.Size]byte, err error) {
	file, err := system.Open(path)
	if err != nil {
		return sum, err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	info, err := file.Stat()
	if err != nil {
		return sum, err
	}
	return Of(ctx, file, info.Size())
}

type skipChecksumKey struct{}

// Without returns a context that tells stores to skip checksums. It is for commands that read each store only
// once, and so never compare one.
func Without(ctx context.Context) context.Context {
	return context.WithValue(ctx, skipChecksumKey{}, true)
}

// Unwanted reports whether ctx comes from Without.
func Unwanted(ctx context.Context) bool { return ctx.Value(skipChecksumKey{}) != nil }
