package downtime

import (
	"bytes"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/store/digestcache"
)

// StateCost says how long this machine needs for one state of a Goal.
type StateCost struct {
	Bytes int
	Hash  time.Duration // its SHA-256
	Scan  time.Duration // checking its JSON
	// Replay is for rebuilding the state, and verifying its two digests for the second time.
	Replay time.Duration
}

// MeasureState times the work on a state. That takes about as long as hashing it five times.
func MeasureState(state authority.Canonical) StateCost {
	c := StateCost{Bytes: len(state)}
	c.Hash = medianTime(func() { authority.DigestOf(state) })
	c.Scan = medianTime(func() { _ = canonical.Check(state) })
	buffer := bytes.Clone(state)
	c.Replay = medianTime(func() {
		copy(buffer, state)
		digestcache.Of("", buffer)
	})
	if len(state) < digestcache.MinBytes {
		c.Replay += 2 * c.Hash
	}
	return c
}

// medianTime ignores a single interruption, but not a lasting load.
func medianTime(work func()) time.Duration {
	var times [3]time.Duration
	for i := range times {
		begun := time.Now()
		work()
		times[i] = time.Since(begun)
	}
	slices.Sort(times[:])
	return times[1]
}

func (c StateCost) times(hashes, scans int) time.Duration {
	return time.Duration(hashes)*c.Hash + time.Duration(scans)*c.Scan
}
