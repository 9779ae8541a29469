package cutover

import (
	"cmp"
	"context"
	"strconv"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/downtime"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
	"github.com/loopx-project/loopx-migrate/internal/system/testlimit"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// measureMove returns the model's input for this move. old is what was verified of the old store.
func (d direction) measureMove(old *storeops.Verification) downtime.Move {
	m := d.run.m
	move := downtime.Move{
		From:        d.fromKind,
		To:          m.Target.Kind,
		IsRollback:  d.rollback,
		Commits:     int(old.End.Cursor),
		ComparesAll: d.skipsPreCopy(),
		StoreBytes:  old.Bytes,
		Leases:      int(canonical.Count(canonical.Member(old.Head, "leases"))),
		StartsLoopX: d.run.f.LoopX != nil && d.testsFreezeWithLoopX(),
		State:       downtime.MeasureState(old.Head),
		Flush:       faultio.FlushTime(storeops.NearestExistingDir(d.run.f.Folder.Dir())),
		RoundTrip:   d.run.roundTrip,
	}
	if d.rollback {
		move.To = m.Source.Kind
	}
	if d.isRollbackToServer() {
		move.Uncopied = move.Commits - int(m.Source.Cursor)
	}
	return move
}

// checkDowntimeFits refuses the command if its estimated downtime exceeds the stall limit.
func (r *run) checkDowntimeFits(old *storeops.Verification) error {
	r.estimate = r.direction().measureMove(old).Estimate()
	r.facts["predicted_stall_ms"] = strconv.FormatInt(r.estimate.Busy.Milliseconds(), 10)
	if limit := r.request.MaxStall; limit != 0 && r.estimate.Busy > limit {
		return stallTooLongError(r.estimate.Busy, limit)
	}
	return nil
}

// checkDowntimeMayFit refuses a preview whose estimate is far above the typed limit. Nearer to the limit, the
// execution's own estimate may still fit.
func checkDowntimeMayFit(p Plan, limit time.Duration) error {
	freezesLiveGoal := p.Manifest.IsZero() && (p.Command == request.CommandCutover || p.Command == request.CommandRollback)
	if freezesLiveGoal && limit != 0 && p.Summary.Downtime/2 > limit {
		return stallTooLongError(p.Summary.Downtime, limit)
	}
	return nil
}

func stallTooLongError(estimate, limit time.Duration) error {
	return failure.Refuse(failure.KindRefused, "stall_too_long",
		"the downtime would be about %d ms, which is too long for the limit of %d ms",
		estimate.Milliseconds(), limit.Milliseconds())
}

// addDowntime adds the estimate to the plan of a cutover or a rollback, and returns a stall limit that fits it.
func (pl planner) addDowntime(ctx context.Context, p *Plan) time.Duration {
	r := pl.f.newRun(pl.seen.Snapshot, pl.r)
	if p.Command == request.CommandCutover {
		r.m = newManifest(*p, pl.seen.Snapshot)
	}
	r.timeRoundTrip(ctx)
	d := r.direction()
	estimate := d.measureMove(cmp.Or(p.verifiedStore, p.verifiedFiles, &storeops.Verification{})).Estimate()
	p.fittingLimit = estimate.Limit
	p.Summary.Downtime = estimate.Busy
	p.Summary.QuietDowntime = estimate.Busy - estimate.Rewrite
	if text := d.describeDowntimeRisk(estimate); text != "" {
		p.Notes = append(p.Notes, Note{human.WarningLabel, text})
	}
	return estimate.Limit
}

// timeRoundTrip measures the distance to the move's server, if it has one. The plan reports a server that fails.
func (r *run) timeRoundTrip(ctx context.Context) {
	server := records.ServerOf(r.m)
	if server.Tenant == "" {
		return
	}
	begun := time.Now()
	if _, err := r.g.Stores.Glance(ctx, r.g.Live(server, driver.AccessReadOnly)); err == nil {
		r.roundTrip = time.Since(begun)
	}
}

// describeDowntimeRisk returns the preview's warning about a long downtime, or "".
func (d direction) describeDowntimeRisk(estimate downtime.Estimate) string {
	longest := cmp.Or(d.run.request.MaxStall, estimate.Limit)
	switch {
	case estimate.Busy > longest:
		return "the downtime does not fit the limit, so the move would be refused; use --max-stall " +
			human.FlagDuration(estimate.Limit)
	case min(longest, estimate.Limit) > downtime.ReaderPatience && d.canMakeAgentsWait():
		return "agents' reads are refused if the downtime exceeds 8 s; such a command changes nothing, and can be repeated"
	}
	return ""
}

// chooseStallLimit returns the stall limit of a cutover whose planning took planTime.
func (pl planner) chooseStallLimit(ctx context.Context, p *Plan, planTime time.Duration) time.Duration {
	if pl.r.Execute && pl.r.MaxStall != 0 { // the run makes its own estimate
		return pl.r.MaxStall
	}
	limit := pl.addDowntime(ctx, p)
	if p.verifiedStore == nil {
		// Writers are stopped and readers wait, so a generous limit harms nobody, and an undo would waste the stop.
		limit = max(limit, min(downtime.ReaderPatience, time.Second+(10*planTime).Truncate(time.Second)))
	}
	return cmp.Or(pl.r.MaxStall, testlimit.Extend(limit))
}

// fitRetryToEstimate gives the retry of a move that failed at its stall limit a limit with room for the estimate.
func fitRetryToEstimate(r request.Request, result Result, err error) {
	if err == nil || reason.Of(failure.AsRefusal(err).Reason).Policy.Correction != reason.RaiseStallLimit {
		return
	}
	for i := range result.Next {
		if retry := &result.Next[i].Do; retry.Command == r.Command {
			retry.MaxStall = max(retry.MaxStall, result.fittingLimit)
		}
	}
}
