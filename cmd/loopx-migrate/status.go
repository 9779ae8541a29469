package main

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/beside"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/screen"
	"github.com/loopx-project/loopx-migrate/internal/sharedgoal"
	"github.com/loopx-project/loopx-migrate/side"
	"github.com/loopx-project/loopx-migrate/store"
	"github.com/loopx-project/loopx-migrate/view"
)

func (e *env) statusCommand() *cli.Command {
	return &cli.Command{
		Name:  "status",
		Usage: "show whether agents can work, and what to do next",
		Flags: []cli.Flag{
			allFlag(),
			&cli.BoolFlag{Name: "check-loopx", Usage: "have the installed LoopX list the Goal, and compare its answer"},
			&cli.BoolFlag{Name: "details", Usage: "also show stores, fences, and what each step verified"},
			&cli.BoolFlag{Name: "watch", Usage: "keep it up to date until Ctrl-C; in a pipe print what changes"},
			&cli.DurationFlag{Name: "every", Value: 2 * time.Second, Usage: "with --watch: look again after this `TIME`"},
		},
		Action: e.action(e.status),
	}
}

func (e *env) status(ctx context.Context, c *cli.Context, g globals) (*answer.Answer, error) {
	if !c.Bool("watch") {
		if c.IsSet("every") {
			return nil, usage("flag_without_effect", "--every goes with --watch only")
		}
		return e.statusOnce(ctx, g)
	}
	if g.output == outputJSON {
		return nil, usage("watch_needs_table", "--watch prints more than one answer and JSON is one object; run status again instead")
	}
	if e.details {
		return nil, usage("flag_without_effect", "--watch shows one screen, and --details is longer than that; run status --details beside it")
	}
	if c.Duration("every") <= 0 {
		return nil, usage("flag_value", "--every must be greater than zero")
	}
	return e.watchStatus(ctx, g, c.Duration("every"))
}

// statusOnce looks afresh. It exits with 6 when a step is unfinished, the fence is
// gone, or no store is the authority without a migration of ours being the reason, and
// with 3 when a retired store was written to or nothing of such a Goal was found.
func (e *env) statusOnce(ctx context.Context, g globals) (*answer.Answer, error) {
	flow, err := e.flow(g)
	if err != nil {
		return nil, err
	}
	flow.Stores = store.Memoized(flow.Stores)
	s, err := e.goal(flow).Status(ctx)
	if err != nil {
		return nil, err
	}
	a := &answer.Answer{Status: s.State}
	a.Fact("state", s.State, "authority", view.AuthorityFacts(s.Verdict))
	if s.Nothing {
		return a, view.GoalNotFound()
	}
	e.lines().Lead(a, s.Next, s.Idle)
	seen := view.Seen{Status: s, Root: flow.Place.Root(), Folder: flow.Place.Rel(flow.Folder.Dir())}
	if s.Position.Live() {
		seen.Back, _ = side.BackRoom(ctx, flow.Goal(), s.Manifest) // what cannot be measured now is not said
	}
	if display, err := beside.Display(ctx, flow); err == nil && display != nil {
		seen.Committed, seen.Shown, seen.Served, seen.Unknown = display.Committed, display.Shown, display.Served, display.Unknown
		seen.Missing, seen.Elsewhere = display.Missing, display.Elsewhere
		seen.Remarks = display.Remarks
	}
	if running := lockfile.Running(flow.Folder.OperatorLock()); running.PID != 0 {
		seen.Running, seen.Process = strings.TrimPrefix(running.Operation, "loopx-migrate "), running.PID
	}
	night := seen.Tonight(g.GoalID)
	stuck := flow.StuckLocks()
	locked := night.ShowLocks(stuck)
	if len(stuck) > 0 {
		a.Fact("stuck_locks", stuck)
	}
	a.Night, a.Color = &night, g.color
	unusable := e.showRuntime(ctx, a, flow, s)
	a.Fact(append(night.Facts(e.now()), seen.Facts()...)...)
	if e.details {
		a.Show(seen.Details()...)
	}
	if s.Position.Live() && len(s.Tripped) > 0 {
		return a, hold.Refuse(hold.KindRefused, hold.RetiredWritten,
			"a store that was retired was written to: %s", s.Tripped[0].Detail)
	}
	if locked != nil {
		return a, locked
	}
	return a, cmp.Or(view.Unsound(s.Position), seen.Outside(), unusable)
}

// showRuntime adds what agents need besides a live store: a LoopX that can use it, and for PostgreSQL
// the gateway. It returns the failure of --check-loopx.
func (e *env) showRuntime(ctx context.Context, a *answer.Answer, flow *cutover.Flow, s cutover.Status) error {
	if s.Position.Live() && s.Verdict.Kind == authority.KindPostgreSQL {
		for _, note := range sharedgoal.Consequences() {
			a.Night.Notes = append(a.Night.Notes, note.Label+": "+note.Text+".")
		}
		shared := sharedgoal.Check(ctx, flow.Goal())
		a.Fact(shared.Facts()...)
		a.Night.Notes = append(a.Night.Notes, shared.Warnings()...)
	}
	ask := flow.LoopXStatus
	if e.globals.checkLoopX {
		ask = flow.CheckLoopX
	}
	report, err := ask(ctx)
	if report != nil {
		a.Fact("loopx", report)
		if report.Unusable() {
			a.Night.Unusable = report.Summary
			a.Night.Notes = append(a.Night.Notes, "Agents that use this LoopX cannot work on the Goal.")
		} else if report.Status != loopx.NotChecked || e.globals.checkLoopX {
			a.Night.Notes = append(a.Night.Notes, view.Sentence(report.Summary))
		}
	}
	return err
}

// watchStatus keeps the screen up to date until Ctrl-C, and ends as the last look did. In a pipe it has no clock.
func (e *env) watchStatus(ctx context.Context, g globals, every time.Duration) (*answer.Answer, error) {
	e.progress.Mute() // Ctrl-C is how it ends
	follower, clock := screen.Follow(e.stdout), time.NewTicker(time.Second)
	defer clock.Stop()
	a, err := e.statusOnce(ctx, g)
	for looked := e.now(); a != nil && a.Night != nil; {
		now := e.now()
		if !follower.Clock() {
			now = time.Time{}.In(now.Location())
		}
		a.Shown = true
		if failed := follower.Show(e.printer().Night(a, now)); answer.IsBrokenPipe(failed) {
			return a, err
		} else if failed != nil {
			return nil, failed
		}
		select {
		case <-ctx.Done():
			if errors.Is(ctx.Err(), context.DeadlineExceeded) {
				err = ctx.Err()
			}
			return a, errors.Join(err, follower.End())
		case <-clock.C:
		}
		if e.now().Sub(looked) < every {
			continue
		}
		if next, found := e.statusOnce(ctx, g); next != nil && next.Night != nil {
			a, err = next, found
		} else if ctx.Err() == nil {
			a.Night.Notes = []string{"The last look failed: " + view.Refusal(found).Sentence + "."}
		}
		looked = e.now()
	}
	return a, err
}
