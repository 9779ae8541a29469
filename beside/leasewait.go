package beside

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/reason"
)

// leasePollInterval is the shortest time between two looks at the leases. Each reads the whole Goal.
const leasePollInterval = time.Second

// AwaitQuiet returns when no lease alone holds the command any more, or when its time to wait is
// over: the command itself says what stands then. Nobody is locked out meanwhile.
// say hears who has which lease, whenever that changes.
func AwaitQuiet(ctx context.Context, flow *cutover.Flow, r cutover.Request, report func(string)) error {
	preview, shown := r, []hold.Hold(nil)
	preview.Execute, preview.PlanDigest, preview.Through = false, "", 0
	for until := flow.Clock().Add(r.Wait); flow.Clock().Before(until); {
		began := flow.Clock()
		_, err := flow.Run(ctx, preview)
		holds := hold.AsRefusal(err).Holds
		holders := describeBlockingLeases(holds)
		if holders == "" {
			return nil
		}
		now := flow.Clock()
		if !slices.EqualFunc(holds, shown, func(a, b hold.Hold) bool { return a.Record == b.Record }) {
			report(fmt.Sprintf("waiting for leases to end, until %s:\n%s", until.UTC().Format(time.RFC3339), holders))
			shown = holds
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(min(until.Sub(now), max(leasePollInterval, now.Sub(began)))):
		}
	}
	return nil
}

// describeBlockingLeases says who has which Todo, a line each, and nothing where something else has to be
// cleared as well: to wait would not lead on.
func describeBlockingLeases(holds []hold.Hold) string {
	if slices.ContainsFunc(holds, func(h hold.Hold) bool { return !reason.Of(h.Code).EndsWithLease }) {
		return ""
	}
	var lines []string
	for _, h := range holds {
		if h.Code == hold.LeaseActive {
			lines = append(lines, "  "+h.Record+": "+strings.Join(strings.Fields(h.Detail), " ")) // a line feed in a name makes no line
		}
	}
	return strings.Join(lines, "\n")
}
