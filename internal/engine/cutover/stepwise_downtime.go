package cutover

import (
	"cmp"
	"context"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/store/downtime"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// addStepwiseDowntime adds to the preview of a large Goal's freeze how long the remaining steps take.
func (pl planner) addStepwiseDowntime(ctx context.Context, p *Plan) {
	old := cmp.Or(p.verifiedStore, p.verifiedFiles)
	if pl.r.Execute || old == nil || !downtime.IsLarge(int(old.End.Cursor), len(old.Head)) {
		return
	}
	r := pl.f.newRun(pl.seen.Snapshot, pl.r)
	r.m = newManifest(*p, pl.seen.Snapshot)
	r.timeRoundTrip(ctx)
	move := r.direction().measureMove(old)
	copied := 0
	if m := pl.seen.Snapshot.Manifest; m != nil && m.MigrationID == p.MigrationID && m.Copied != nil {
		copied = int(m.Copied.Bookmark.Cursor)
	}
	p.Summary.Downtime = move.EstimateSteps(copied)
	p.Summary.QuietDowntime = p.Summary.Downtime
	p.Notes = append(p.Notes, Note{"Estimate", describeStepwiseDowntime(p.Summary.Downtime, move.Estimate().Busy)})
}

func describeStepwiseDowntime(steps, cutover time.Duration) string {
	const precision, muchShorter = 10 * time.Millisecond, 3
	text := "import, compare and promote take about " + human.Duration(steps.Round(precision)) + " without pauses"
	if steps > muchShorter*cutover {
		text += "; cutover would freeze the Goal for only about " + human.Duration(cutover.Round(precision))
	}
	return text
}
