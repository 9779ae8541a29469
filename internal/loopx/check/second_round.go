package check

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// clockTick is the least time between two rounds. LoopX gives some times in whole seconds, and such a value must not
// look steady on one copy while it changes on the other.
const clockTick = time.Second

// dropClockDifferences drops the differences that a second round shows to come from the clock: the copies now agree
// there, or the value has changed on both.
func (c *Comparison) dropClockDifferences(again Comparison) {
	var kept []Difference
	for _, first := range c.Differences {
		at := slices.IndexFunc(again.Differences, first.overlaps)
		if at >= 0 && !changedOnBothCopies(first, again.Differences[at]) {
			first.mayDependOnPath = first.mayDependOnPath && again.Differences[at].mayDependOnPath
			kept = append(kept, first)
			continue
		}
		c.noteException(exceptClock)
		c.Refusal = again.Refusal
		if at >= 0 && first.isRefusal { // in neither round did both copies answer
			c.Refusal = cmp.Or(first.Want, first.Got)
		}
	}
	c.Differences = kept
}

// overlaps reports whether two differences are in the same member, or one is inside the other. A refusal stands for
// the whole answer.
func (d Difference) overlaps(other Difference) bool {
	return d.isRefusal || other.isRefusal || isWithin(d.Field, other.Field) || isWithin(other.Field, d.Field)
}

func isWithin(field, outer string) bool {
	rest, found := strings.CutPrefix(field, outer)
	return found && (rest == "" || rest[0] == '.' || rest[0] == '[')
}

func changedOnBothCopies(first, second Difference) bool {
	return first.Field == second.Field && first.wantDigest != second.wantDigest && first.gotDigest != second.gotDigest
}
