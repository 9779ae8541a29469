// Package testlimit lets tests raise the default limits for the downtime and for LoopX, so that a busy machine fails
// none of them. A user's program has no way to raise them.
package testlimit

import "time"

const raisedLimit = 5 * time.Minute

// LinkerFlag makes the go command build a program whose limits are raised.
const LinkerFlag = "-ldflags=-X=github.com/loopx-project/loopx-migrate/internal/system/testlimit.state=" + raised

const raised = "raised"

// state is a string, because the linker can set nothing else.
var state string

// Raise raises the limits of this process. No command may be running.
func Raise() { state = raised }

// Reset undoes [Raise].
func Reset() { state = "" }

// Extend returns a default limit unchanged, unless the limits are raised.
func Extend(limit time.Duration) time.Duration {
	if state != raised {
		return limit
	}
	return max(limit, raisedLimit)
}
