package cutover

import (
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// leasesOfHead returns the lease records in a head, keyed by Todo id.
func leasesOfHead(projection authority.Canonical) map[string][]byte {
	records := map[string][]byte{}
	for _, lease := range head.Of(projection).Leases {
		records[lease.TodoID] = lease.Text
	}
	return records
}

// leasesOfMarkdownFiles returns the lease records in the Markdown files, keyed by Todo id.
func leasesOfMarkdownFiles(goal *markdown.Goal) map[string][]byte {
	records := map[string][]byte{}
	for _, lease := range goal.Leases {
		records[lease.TodoID] = lease.Record
	}
	return records
}

// describeRunningLeases adds a note to the plan for each lease that blocks it, with the LoopX command that
// releases the lease. It also warns if --wait ends before the leases do. The command contains the holder's
// idempotency key, so it must not be part of a hold: holds are stored, and notes are not.
func (pl planner) describeRunningLeases(p *Plan, holds []hold.Hold, leases map[string][]byte) {
	described := map[string]bool{}
	for _, h := range holds {
		if !reason.Of(h.Code).EndsWithLease || leases[h.Record] == nil || described[h.Record] {
			continue
		}
		described[h.Record] = true
		lease := canonical.MapOf(leases[h.Record])
		if ends, err := time.Parse(time.RFC3339, lease.Text("expires_at")); err == nil && ends.After(p.leasesEnd) {
			p.leasesEnd = ends
		}
		release := []string{
			"loopx", "task-lease", "release",
			"--goal-id=" + p.GoalID,
			"--todo-id=" + h.Record,
			"--owner=" + lease.Text("owner"),
			"--idempotency-key=" + lease.Text("idempotency_key"),
			"--expected-version=" + string(lease["version"]),
		}
		p.Notes = append(p.Notes, Note{human.ReleaseLabel, cmdline.Shell(release)})
	}
	if pl.r.Wait > 0 && p.leasesEnd.After(pl.f.Now().Add(pl.r.Wait)) {
		text := "a lease runs until " + p.leasesEnd.UTC().Format(time.RFC3339) +
			", longer than --wait; the wait succeeds only if it is released first"
		p.Notes = append(p.Notes, Note{human.WarningLabel, text})
	}
}

// extendWaitPastLeases raises --wait in the next steps so that it outlasts the leases that block the plan.
func (f *Flow) extendWaitPastLeases(result Result) {
	if result.Plan == nil || result.Plan.leasesEnd.IsZero() {
		return
	}
	const longestLease = 24 * time.Hour // LoopX's limit
	needed := min(result.Plan.leasesEnd.Sub(f.Now()), longestLease).Truncate(time.Minute) + time.Minute
	if i := slices.IndexFunc(result.Next, func(w states.NextStep) bool { return w.Do.Wait > 0 }); i >= 0 {
		result.Next[i].Do.Wait = max(result.Next[i].Do.Wait, needed)
	}
}
