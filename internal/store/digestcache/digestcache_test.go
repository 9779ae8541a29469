package digestcache_test

import (
	"bytes"
	"crypto/sha256"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/digestcache"
)

func largeState() []byte { return bytes.Repeat([]byte("x"), digestcache.MinBytes+1000) }

func TestChangedBytesGetTheirOwnDigest(t *testing.T) {
	text := largeState()
	for _, at := range []int{0, 64<<10 - 1, 64 << 10, len(text) - 1} {
		assert.EqualValues(t, sha256.Sum256(text), digestcache.Of("store", text).Digest(), "wrong digest")

		text[at]++

		assert.EqualValues(t, sha256.Sum256(text), digestcache.Of("store", text).Digest(), "byte %d is ignored", at)
	}
}

func TestDigestCoversWhatSurroundsTheState(t *testing.T) {
	for _, text := range [][]byte{[]byte("short"), largeState()} {
		state := digestcache.Of("store", text)
		for _, around := range [][2]string{{"", ""}, {"ab", ""}, {"a", "b"}, {"", "ab"}, {"a", "c"}, {"a", "b"}} {
			want := sha256.Sum256([]byte(around[0] + string(text) + around[1]))
			assert.EqualValues(t, want, state.DigestBetween([]byte(around[0]), []byte(around[1])), "between %q", around)
		}
	}
}

func TestOnlyAPassedCheckOfTheSameStoreIsReused(t *testing.T) {
	text := append(largeState(), t.TempDir()...) // unknown to the cache, also with -count
	passes := func(authority.Canonical) string { return "" }
	fails := func(authority.Canonical) string { return "fault" }

	digestcache.Uncached(text).FindFault("check", passes)
	for range 2 {
		assert.Equal(t, "fault", digestcache.Of("old", text).FindFault("check", fails), "the check did not run")
	}
	digestcache.Of("old", text).FindFault("check", passes)

	assert.Empty(t, digestcache.Of("old", text).FindFault("check", fails), "the check ran again")
	assert.Equal(t, "fault", digestcache.Of("new", text).FindFault("check", fails), "another store's result was used")
	assert.Equal(t, "fault", digestcache.Of("old", text).FindFault("other", fails), "another check's result was used")
}
