package system

import "time"

// estimatedFileTime is FileTime where the system does not say it: no kernel counts the times of
// files in longer steps.
func estimatedFileTime() int64 {
	const longestStep = 20 * time.Millisecond
	return time.Now().Add(-longestStep).UnixNano()
}
