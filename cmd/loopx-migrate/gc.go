package main

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync/atomic"
)

// tuneGC configures the garbage collector, except where GOMEMLIMIT or GOGC is set.
func tuneGC() {
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(1 << 30) // a 100 MB state file needs this much, and twice as much without a limit
	}
	if os.Getenv("GOGC") == "" {
		adjustGCPercent(struct{}{})
	}
}

// gcHeadroom raises the amount in adjustGCPercent, for a command that needs more memory at its peak anyway.
var gcHeadroom atomic.Uint64

// adjustGCPercent lets a small heap grow by a fixed amount between collections. Histories are streamed, so
// little memory stays live, and the default setting would collect after every few megabytes. A larger heap
// doubles as usual, up to 40 MiB. Beyond that it is mostly whole states, which are cheap to collect, and grows less.
func adjustGCPercent(struct{}) {
	const smallestHeap = 4 << 20
	sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(sample)
	live := max(sample[0].Value.Uint64(), smallestHeap)
	headroom := max(24<<20, gcHeadroom.Load(), min(live, 40<<20), live/3)
	debug.SetGCPercent(int(100 * headroom / live))
	runtime.AddCleanup(new(*int), adjustGCPercent, struct{}{}) // runs after the next collection
}
