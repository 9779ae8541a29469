package faultio

import (
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/system"
)

// FlushTime is how long the disk of dir takes to flush a small write, or zero where nothing can be written.
// It leaves no file and is no effect. It takes the fastest of three flushes, since a busy machine only adds time.
func FlushTime(dir string) time.Duration {
	file, err := system.CreateUnnamed(dir)
	if err != nil {
		return 0
	}
	defer func() { _ = file.Close() }() // its content is of no use
	var times []time.Duration
	for range 3 {
		if _, err := file.Write(make([]byte, 4096)); err != nil {
			return 0
		}
		begun := time.Now()
		if err := file.Sync(); err != nil {
			return 0
		}
		times = append(times, time.Since(begun))
	}
	return slices.Min(times) + extraFlushDelay()
}
