package system

import "time"

// estimatedFileTime is the fallback for FileTime where the kernel's clock for files cannot be read. It subtracts
// the longest tick that any kernel uses for file times.
func estimatedFileTime() int64 {
	const longestStep = 20 * time.Millisecond
	return time.Now().Add(-longestStep).UnixNano()
}
