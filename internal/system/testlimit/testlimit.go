// Package testlimit lets tests raise the default limits for the downtime and for LoopX, so that a busy machine fails
// none of them. It also spares their rehearsals the probes. A user's program has no way to do either.
package testlimit

import (
	"os"
	"time"
)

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

// SkipsProbes reports whether a rehearsal leaves out its wrong and repeated requests. They do not depend on the Goal,
// so outside a long run only their own tests ask for them.
func SkipsProbes() bool { return state == raised && os.Getenv("LOOPX_MIGRATE_LONG") != "1" }
