package faultio

import (
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/system"
)

// FlushTime measures how long the disk of dir takes to flush a small write. It returns zero if dir cannot be
// written. It leaves no file and is not counted as an effect. It returns the fastest of three flushes, since load
// on the machine can only add time.
func FlushTime(dir string) time.Duration {
	file, err := system.CreateUnnamed(dir)
	if err != nil {
		return 0
	}
	defer func() { _ = file.Close() }() // the content is not needed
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
