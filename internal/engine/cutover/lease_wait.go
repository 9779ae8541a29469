package cutover

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// leasePollInterval is the shortest time between two checks of the leases. Each check reads the
// whole Goal.
const leasePollInterval = time.Second

// AwaitQuiet waits for running leases to end, if they are all that blocks the command. It waits for
// at most r.Wait and does not block agents. A timeout is not an error: the command itself then
// reports its holds.
//
// Whenever the set of leases changes, the report function receives a message. The message names the
// holders and the commands that release their leases, and warns if a lease outlasts the wait.
func AwaitQuiet(ctx context.Context, flow *Flow, r request.Request, report func(string)) error {
	preview, shown := r, []hold.Hold(nil)
	preview.Execute, preview.PlanDigest, preview.Through = false, "", 0
	for until := flow.Clock().Add(r.Wait); flow.Clock().Before(until); {
		began := flow.Clock()
		preview.Wait = until.Sub(began)
		result, err := flow.Run(ctx, preview)
		holds := failure.AsRefusal(err).Holds
		holders := describeBlockingLeases(holds)
		if holders == "" {
			return nil
		}
		now := flow.Clock()
		if !slices.EqualFunc(holds, shown, func(a, b hold.Hold) bool { return a.Record == b.Record }) {
			report(fmt.Sprintf("waiting for leases to end, until %s:\n%s", until.UTC().Format(time.RFC3339), holders) + describeLeaseAdvice(result.Plan))
			shown = holds
		}
		if lockfile.Pause(ctx, min(until.Sub(now), max(leasePollInterval, now.Sub(began)))) != nil {
			return ctx.Err()
		}
	}
	return nil
}

// describeBlockingLeases returns one line for each running lease, with its Todo and holder. It
// returns "" if any hold would outlast the leases, because waiting would not help.
func describeBlockingLeases(holds []hold.Hold) string {
	if slices.ContainsFunc(holds, func(h hold.Hold) bool { return !reason.Of(h.Code).EndsWithLease }) {
		return ""
	}
	var lines []string
	for _, h := range holds {
		if h.Code == hold.LeaseActive {
			lines = append(lines, "  "+h.Record+": "+strings.Join(strings.Fields(h.Detail), " ")) // a newline in a name must not start a new line
		}
	}
	return strings.Join(lines, "\n")
}

// describeLeaseAdvice returns the plan's notes on running leases, each on a line of its own.
func describeLeaseAdvice(plan *Plan) (text string) {
	for _, note := range plan.Notes {
		switch note.Label {
		case human.ReleaseLabel:
			text += "\nif its agent has ended, release it:\n  " + note.Text
		case human.WarningLabel:
			text += "\nwarning: " + note.Text
		}
	}
	return text
}
