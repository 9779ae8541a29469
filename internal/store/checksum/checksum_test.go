package checksum

import (
	"bytes"
	"slices"
	"testing"
)

func TestChecksumDependsOnTheBytesAlone(t *testing.T) {
	a, b := bytes.Repeat([]byte("a"), blockSize), bytes.Repeat([]byte("b"), blockSize)
	text := slices.Concat(a, b, []byte("tail"))
	inputs := [][]byte{nil, text, slices.Concat(b, a, []byte("tail")), slices.Concat(text, []byte{0}), text[:2*blockSize]}
	for _, at := range []int{0, blockSize - 1, blockSize, len(text) - 1} {
		changed := slices.Clone(text)
		changed[at] ^= 1
		inputs = append(inputs, changed)
	}
	seen := map[[32]byte]bool{}
	for i, input := range inputs {
		sum, err := Of(t.Context(), bytes.NewReader(input), int64(len(input)))
		if err != nil || seen[sum] {
			t.Fatalf("input %d has the checksum of another: %v", i, err)
		}
		seen[sum] = true
		for _, size := range []int{1, 1000, blockSize + 1} {
			w := New()
			for chunk := range slices.Chunk(input, size) {
				_, _ = w.Write(chunk)
			}
			if w.Sum() != sum {
				t.Errorf("input %d has another checksum in writes of %d bytes", i, size)
			}
		}
	}
}
