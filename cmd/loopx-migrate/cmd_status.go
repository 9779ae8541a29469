package main

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/status/health"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

func (e *env) statusCommand() *command {
	return &command{
		Name:  "status",
		Usage: "show whether agents can work, and what to do next",
		Description: "This is the health check. verify reads a whole store or backup, and inspect\n" +
			"looks for what would block a move.",
		Flags: []cli.Flag{
			allFlag(),
			&cli.BoolFlag{Name: "strict", Usage: "for monitors: fail unless agents can work and nothing needs attention"},
			&cli.BoolFlag{Name: "check-loopx", Usage: "also compare LoopX's listing with the store, and record the result"},
			&cli.BoolFlag{Name: "details", Usage: "also show stores, fences, and what each step verified"},
			&cli.BoolFlag{Name: "watch", Usage: "keep it up to date until Ctrl-C; in a pipe print what changes"},
			&cli.DurationFlag{Name: "every", Value: 2 * time.Second, Usage: "with --watch: look again after this `TIME`"},
		},
		Action: e.newAction(e.status),

		ChangesNoGoal:       true,
		ActionForAll:        e.showAllStatuses,
		ReadsWithHookLogin:  true,
		ReadsThroughGateway: true,
		WaitsBriefly:        true,
		SharesConnections:   true,
	}
}

func (e *env) status(ctx context.Context, c *cli.Context, g globals) (*output.Answer, error) {
	if !c.Bool("watch") {
		if c.IsSet("every") {
			return nil, usageError("flag_without_effect", "--every goes with --watch only")
		}
		g.installation = g.installation.With(loopx.DryRunEachGoal)
		if g.set != nil && !c.Bool("strict") && !g.checkLoopX {
			g.installation = installationForList(g.installation)
		}
		if c.Bool("strict") {
			return e.showStrictStatus(ctx, g)
		}
		return e.showStatusOnce(ctx, g)
	}
	if c.Bool("strict") {
		return nil, usageError("flags_exclude", "--strict checks once and --watch does not end; give one of them")
	}
	if g.output == outputJSON {
		return nil, usageError("watch_needs_table", "--watch prints more than one answer and JSON is one object; run status again instead")
	}
	if e.details {
		return nil, usageError("flag_without_effect", "--watch shows one screen, and --details is longer than that; run status --details beside it")
	}
	if c.Duration("every") <= 0 {
		return nil, usageError("flag_value", "--every must be greater than zero")
	}
	return e.watchStatus(ctx, g, c.Duration("every"))
}

// installationForList makes every check of status except those that run LoopX, which would make a list slow.
func installationForList(installed *loopx.Installation) *loopx.Installation {
	return installed.With(loopx.DryRunEachGoal).ByTable()
}

// showStatusOnce examines the Goal once. It returns the status screen, and the error of the Goal's health, if
// any.
func (e *env) showStatusOnce(ctx context.Context, g globals) (*output.Answer, error) {
	return e.showStatus(ctx, g, func(s health.Status) error { return s.Health.Err() })
}

// showStrictStatus is showStatusOnce for --strict. The screen ends with the verdict, since warnings may not decide it.
func (e *env) showStrictStatus(ctx context.Context, g globals) (*output.Answer, error) {
	var needsStep bool
	a, err := e.showStatus(ctx, g, func(s health.Status) error {
		needsStep = health.NeedsNextStep(s)
		return health.CheckStrictly(s)
	})
	if a == nil || a.Night == nil {
		return a, err
	}
	a.Night.Notes = append(a.Night.Notes, describeStrictVerdict(err))
	if err == nil || failure.AsRefusal(err).Reason != health.StrictCode {
		return a, err
	}
	// Plain status offers a rollback or a migration where no step is needed. Neither answers this failure.
	offersMove := len(a.Ways) > 0 && a.Ways[0].Need == "" && render.Moves(a.Ways[0].Argv[0])
	if len(a.Ways) == 0 || (offersMove && !needsStep && e.outcome.Health.Answer != "no") {
		a.SetNext(output.NextStep{Argv: e.retry().Argv(), Need: "correct what status reports"})
	}
	return a, err
}

func describeStrictVerdict(err error) string {
	if err != nil {
		return "The strict check has failed."
	}
	return "The strict check has passed."
}

// showStatus builds the status screen. judge returns the error that the command ends with.
func (e *env) showStatus(ctx context.Context, g globals, judge func(health.Status) error) (*output.Answer, error) {
	goal, err := e.openGoal(g)
	if err != nil {
		return nil, err
	}
	examine := goal.Status
	if g.checkLoopX {
		examine = goal.Check
	}
	s, err := examine(ctx)
	isRowOfList := g.set != nil && g.installation.SkipCheck
	hasDryRun := g.installation.DryRuns == loopx.DryRunEachGoal && !isRowOfList
	if s.Health.Joined && hasDryRun { // it has applied the owner's decisions
		for _, line := range gateway.TakeNotices(ctx, goal.Flow.Place) {
			e.warnAlways(line)
		}
	}
	a := &output.Answer{Status: s.State}
	if err != nil || !s.Nothing {
		e.outcome.Health = s.Health
		a.Fact("health", s.Health)
	}
	if err != nil {
		return a, err
	}
	e.outcome.Store = s.Verdict.Kind
	a.Fact("state", s.State, "authority", render.AuthorityFacts(s.Verdict))
	if s.Nothing {
		return a, s.Health.Err()
	}
	e.commandFormatter().SetNext(a, s.Next, s.Idle)
	if health.NeedsNewAddress(s) {
		e.adviseNewAddress(a, &s, goal.Flow.Server)
	}
	place := goal.Flow.Place
	goalStatus := render.GoalStatus{Status: s, Root: place.Root(), Folder: place.Rel(goal.Flow.Folder.Dir())}
	statusScreen := goalStatus.StatusScreen(place.GoalID())
	a.Night, a.Color = &statusScreen, g.color
	a.Fact(append(statusScreen.Facts(e.now()), goalStatus.Facts()...)...)
	if s.Health.Live {
		showServiceAndHosts(a, place, e.now())
		if note := s.Health.Shared.LocalProse(); note != "" {
			a.Night.Notes = append(a.Night.Notes, note)
		}
	}
	if e.details {
		a.Show(goalStatus.Details()...)
		a.Show(e.loginsTable(g, s.Health))
	}
	return a, judge(s)
}

// watchStatus keeps the status screen up to date until Ctrl-C, and returns the result of the last check. In a
// pipe it omits the elapsed time.
func (e *env) watchStatus(ctx context.Context, g globals, every time.Duration) (*output.Answer, error) {
	e.progress.Mute() // Ctrl-C is the normal way to stop, so print no warning
	follower, clock := screen.Follow(e.stdout), time.NewTicker(time.Second)
	defer clock.Stop()
	a, err := e.showStatusOnce(ctx, g)
	for checkedAt := e.now(); a != nil && a.Night != nil; {
		now := e.now()
		if !follower.Clock() {
			now = time.Time{}.In(now.Location())
		}
		a.Shown = true
		if writeErr := follower.Show(e.printer().RenderStatus(a, now)); output.IsBrokenPipe(writeErr) {
			return a, err
		} else if writeErr != nil {
			return nil, writeErr
		}
		select {
		case <-ctx.Done():
			if errors.Is(ctx.Err(), context.DeadlineExceeded) {
				err = ctx.Err()
			}
			return a, errors.Join(err, follower.End())
		case <-clock.C:
		}
		if e.now().Sub(checkedAt) < every {
			continue
		}
		if next, nextErr := e.showStatusOnce(ctx, g); next != nil && next.Night != nil {
			a, err = next, nextErr
		} else if ctx.Err() == nil {
			a.Night.Notes = []string{"The last refresh failed: " + render.Refusal(nextErr).Sentence + "."}
		}
		checkedAt = e.now()
	}
	return a, err
}

// showServiceAndHosts adds the service and its hosts to the status of a serving host. The Goal's health has the warnings.
func showServiceAndHosts(a *output.Answer, place authority.Place, now time.Time) {
	members, _ := gateway.Members(place) // the Goal's health reports an unreadable file
	var names []string
	var facts []map[string]any
	for _, m := range members {
		if m.HasAccess() {
			names = append(names, m.Name+" ("+describeLastSeen(m, now)+")")
			facts = append(facts, memberFacts(m, now))
		}
	}
	if names == nil {
		return
	}
	state := gateway.ServiceState(place.Root())
	a.Fact("service", state, "hosts", facts)
	introduction := map[string]string{
		gateway.ServiceRunning: "The service is running. ",
		gateway.ServiceUnknown: "The service was last started with release 0.4.0, which does not say whether it runs or when hosts call. ",
	}[state]
	a.Night.Notes = append(a.Night.Notes, human.Clean(introduction+"Hosts: "+strings.Join(names, ", ")+"."))
}

func describeLastSeen(m gateway.Member, now time.Time) string {
	switch {
	case m.State(now) == gateway.StateInvited:
		return "invited"
	case m.LastSeen.IsZero():
		return "joined " + m.JoinedAt.Local().Format(human.TimeLayout)
	}
	return "last seen " + m.LastSeen.Local().Format(human.TimeLayout)
}

func memberFacts(m gateway.Member, now time.Time) map[string]any {
	facts := map[string]any{"name": m.Name, "state": m.State(now), "locked_out": m.LockedOut}
	if !m.LastSeen.IsZero() {
		facts["last_seen_at"] = m.LastSeen
	}
	return facts
}
