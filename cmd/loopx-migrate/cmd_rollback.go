package main

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/dialog"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/engine/transfer"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/status/health"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

func (e *env) rollbackCommand() *command {
	return &command{
		Name:  "rollback",
		Usage: "revert a migration, keeping all later commits",
		Description: "Copies the commits made since the migration to the original store, compares both,\n" +
			"and only then makes the original the authority again. A failure before that is\n" +
			"undone automatically. After a failed cutover, --confirm or --since with --yes also\n" +
			"aborts an unfinished move, or finishes it and rolls it back.",
		Flags: append([]cli.Flag{
			&cli.DurationFlag{
				Name:  "max-stall",
				Usage: "undo the move if the downtime exceeds this `TIME` (default: after 30s without progress)",
			},
			&cli.BoolFlag{
				Name:  "upgrade-journal",
				Usage: "write a v0 journal in format v1, which is much shorter; needs LoopX 1.2.1 or later",
			},
			waitFlag(),
			writersStoppedFlag(),
			allFlag(),
			&cli.StringFlag{Name: "since", Usage: "undo only a migration made since this `DATE` or age (2026-03-01, 2h, 3d)"},
		}, append(throughAndHoldFlags(), executeFlags()...)...),
		Action: e.newMutatingAction(e.rollback),

		ActionForAll:       e.forSelectedGoals(e.moveAll),
		ShowsDetailsForAll: true,
		ShowsSteps:         true,
	}
}

func (e *env) rollback(ctx context.Context, c *cli.Context, g globals, r request.Request) (*output.Answer, error) {
	var since time.Time
	if c.IsSet("since") {
		var err error
		if since, err = parseSince(c.String("since"), e.now()); err != nil {
			return &output.Answer{}, err
		}
	}
	if err := e.checkMigratedSince(g, since); err != nil {
		return &output.Answer{}, err
	}
	a, err := e.runMigrationCommand(ctx, c, g, r)
	if a == nil || r.Execute {
		return a, err
	}
	if e.outcome.Result.Plan == nil {
		refusal := failure.AsRefusal(err)
		if since.IsZero() && refusal.Reason == "wrong_phase" && refusal.Remedy != reason.NothingToDo {
			e.offerExport(ctx, g, a)
		}
		return a, e.noteUnfinishedMove(g, since, err)
	}
	// During the preview, another command's abort may have made an earlier migration current.
	if err := e.checkMigratedSince(g, since); err != nil {
		return &output.Answer{}, err
	}
	isUndecidedLoss := func(h hold.Hold) bool { return h.Code == reason.ServerLost && !h.Accepted }
	if slices.ContainsFunc(e.outcome.Plan().Holds, isUndecidedLoss) { // its steps would read like a loss in progress
		a.Tables[0].Title += " (not started; only if you give up the server)"
	}
	if line, advisable := dialog.AdviseMoveInsteadOfRollback(e.outcome.Plan()); advisable {
		move := line.WithGlobalsOf(e.typed).Offer(e.program...)
		a.Tables[0].Add("Instead", "to leave PostgreSQL and keep agents working, run "+move)
	}
	return a, err
}

// mayOfferExport reports whether a Goal is at rest in a store of this host, has a known state file, and has no fault
// but a LoopX that is too old for that store.
func mayOfferExport(ctx context.Context, flow *cutover.Flow, health *health.Health) bool {
	if health == nil || flow.Registration.StateFile == "" {
		return false
	}
	if health.Answer == "no" && health.Reason != loopx.TooOld {
		return false
	}
	seen, err := flow.ReadState(ctx)
	if err != nil || !flow.InStore(seen) || seen.Authority().Tenant == storename.ServiceTenant {
		return false
	}
	phase := seen.Snapshot.Phase()
	isSettled := phase.Closed() || phase == manifest.PhasePromoted
	return isSettled && cutover.CheckFinished(seen.Snapshot.Manifest) == nil
}

// offerExport adds the preview of an export to a rollback that has nothing to undo. It is never the first step, which
// a script may run.
func (e *env) offerExport(ctx context.Context, g globals, a *output.Answer) {
	isExport := func(step output.NextStep) bool { return step.Ends == string(authority.KindLegacy) }
	if slices.ContainsFunc(a.Ways, isExport) {
		return
	}
	flow, err := e.openFlow(g)
	if err != nil || len(a.Ways) == 0 || !mayOfferExport(ctx, flow, e.outcome.Result.Health) {
		return
	}
	a.SetNext(append(a.Ways, output.NextStep{
		Argv: cmdline.New(request.CommandCutover, cmdline.Separate("to", string(authority.KindLegacy))).Argv(),
		Need: reason.DecideToExport,
		Ends: string(authority.KindLegacy),
	})...)
}

// checkMigratedSince refuses to undo a migration from before --since. A script that rolls back after a refused
// cutover would otherwise undo the migration before it.
func (e *env) checkMigratedSince(g globals, since time.Time) error {
	if since.IsZero() {
		return nil
	}
	flow, err := e.openFlow(g)
	if err != nil {
		return err
	}
	snapshot, err := flow.Folder.Load()
	if err != nil || snapshot.Phase() != manifest.PhasePromoted {
		return err
	}
	m := snapshot.Manifest
	if m.Promotion == nil || m.Intent != nil || !m.Promotion.PublishedAt.Before(since) {
		return nil
	}
	return failure.Refuse(failure.KindRefused, "wrong_phase", "its last migration, to %s, was on %s, which is before --since",
		m.Target.Kind.Called(), m.Promotion.PublishedAt.Local().Format(human.TimeLayout)).
		WithRemedy("a cutover that was refused needs no rollback. To undo that earlier migration, omit --since")
}

// noteUnfinishedMove tells a dialog of the unfinished move that a refused rollback is meant to undo, if there is one.
// It returns the refusal, to which it adds that a move is too old for --since.
func (e *env) noteUnfinishedMove(g globals, since time.Time, refusal error) error {
	if refusal == nil || failure.AsRefusal(refusal).Kind == failure.KindUsage {
		return refusal
	}
	flow, err := e.openFlow(g)
	if err != nil {
		return refusal
	}
	snapshot, err := flow.Folder.Load()
	if err != nil {
		return refusal
	}
	move := records.FindUnfinishedMove(snapshot)
	isBusy := lockfile.Running(flow.Folder.OperatorLock()).PID != 0
	if move == nil || isBusy || transfer.Pending(flow) {
		return refusal
	}
	if move.LastBegun.Before(since) {
		dated := *failure.AsRefusal(refusal)
		begun := move.LastBegun.Local().Format(human.TimeLayout)
		dated.Sentence += "; the move's last command began on " + begun + ", which is before --since"
		return &dated
	}
	e.outcome.Unfinished = move
	return refusal
}

// parseSince parses the value of --since: a date, a date and a time, or an age.
func parseSince(text string, now time.Time) (time.Time, error) {
	if age, err := time.ParseDuration(text); err == nil && age > 0 {
		return now.Add(-age), nil
	}
	if days, err := strconv.Atoi(strings.TrimSuffix(text, "d")); err == nil && days > 0 && strings.HasSuffix(text, "d") {
		return now.AddDate(0, 0, -days), nil
	}
	for _, layout := range []string{time.DateOnly, dialog.DateLayout, time.DateTime, "2006-01-02T15:04", "2006-01-02T15:04:05", time.RFC3339} {
		if at, err := time.ParseInLocation(layout, text, now.Location()); err == nil {
			return at, nil
		}
	}
	return time.Time{}, usageError("flag_value", "--since is %q and must be a date such as 2026-03-01 or \"2026-03-01 14:30\", or an age such as 2h or 3d", text)
}
