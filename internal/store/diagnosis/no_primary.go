package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// NoPrimary returns the cause for a list of hosts that has a standby and no usable primary. hosts are their own causes,
// in the URL's order. A host that refuses the client comes first, since it may be the primary. The condition remains a
// standby's, because a cluster that answers is not gone.
func NoPrimary(hosts []Cause) Cause {
	var refusals, others []string
	var remedy string
	for i, host := range hosts {
		name := fmt.Sprint("host ", i+1)
		switch {
		case host == Standby:
			others = append(others, name+" is a standby or read-only")
		case host.Condition == NoAnswer, host.Condition == Slow:
			others = append(others, name+" does not answer")
		default:
			refusals = append(refusals, name+": "+host.What)
			remedy = cmp.Or(remedy, host.Remedy)
		}
	}
	return Cause{
		What:      "the URL leads to no usable primary (" + strings.Join(slices.Concat(refusals, others), "; ") + ")",
		Remedy:    cmp.Or(remedy, AwaitFailover+"; otherwise check that the primary is running, and listed in the URL"),
		Condition: Standby.Condition,
	}
}
