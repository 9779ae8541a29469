package check

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// TurnForecast says why agents would get no turn once a Goal has left its Markdown files. It is zero if LoopX finds
// the migrated Goal healthy, or does not tell.
type TurnForecast struct {
	Faults []Fault
	// LostByMove is set if LoopX finds the Markdown files healthy.
	LostByMove bool
}

// Fault is a message of LoopX about a Goal's health.
type Fault struct {
	Message string
	TodoID  string // the Todo that the message names, if any
}

// IsAboutRegistration reports whether LoopX complains of an agent that is not registered.
func (f Fault) IsAboutRegistration() bool { return strings.Contains(f.Message, "registered") }

// ForecastTurn asks LoopX about a turn on a copy of the migrated Goal and, if it gives none, on a copy of the
// Markdown files. Within a Share, it asks only once about the same files.
func (c Checker) ForecastTurn(ctx context.Context, l loopx.Layout, projection authority.Canonical) (forecast TurnForecast, err error) {
	if c.Installation.SkipCheck || c.Goal.Registration.Path == "" {
		return forecast, nil
	}
	c.Installation = c.Installation.ForGoal(c.Goal.Registration.StateFile, 0)
	ctx, end := Share(ctx)
	defer func() { err = errors.Join(err, end()) }()
	p, l := poolFromContext(ctx), plannedLayout(Local(l), projection)
	key := c.forecastKey(l.Kind, projection)
	if known, is := p.forecasts.Load(key); is {
		return known.(TurnForecast), nil
	}
	c.Goal.ReportProgress(progress.Report{Act: "loopx", Arm: string(c.Release)})
	if !c.Installation.InFleet { // there, a shorter wait is not worth another process
		c.Prepare(ctx, l.Kind)
	}
	lent, giveBack, err := p.borrow(ctx, c, l.Kind)
	if err != nil {
		return forecast, err
	}
	defer giveBack()
	if lent.unusableReason == "" {
		forecast, err = c.compareTurnsOnCopies(ctx, lent.session.For(c.Installation), l, projection)
	}
	if err = errors.Join(err, ctx.Err()); err == nil {
		p.forecasts.Store(key, forecast)
	}
	return forecast, err
}

// forecastKey covers what a forecast depends on. The handoff mode, which a dialog changes, is not among it.
func (c Checker) forecastKey(kind authority.Kind, projection authority.Canonical) string {
	at := c.Goal.Registration
	registry, _ := system.ReadFile(at.Path) // copying reports these errors
	state, _ := system.ReadFile(at.StateFile)
	return fmt.Sprint(c.Goal.Place, kind, authority.DigestOf(registry), authority.DigestOf(state), authority.DigestOf(canonical.Member(projection, "todos")))
}

func (c Checker) compareTurnsOnCopies(ctx context.Context, s *loopx.Session, l loopx.Layout, projection authority.Canonical) (forecast TurnForecast, err error) {
	err = c.withCopy(ctx, s, l, projection, func(migrated loopx.Goal, dir string) {
		_, failed := askAboutTurn(ctx, s.Run, migrated)
		if noTurn, is := errors.AsType[noTurnError](failed); is {
			for _, message := range append([]string{noTurn.cause}, noTurn.further...) {
				forecast.Faults = append(forecast.Faults, Fault{strings.ReplaceAll(message, dir, "COPY"), findTodoID(message)})
			}
		}
	})
	if err != nil || forecast.Faults == nil {
		return forecast, err
	}
	err = c.withCopy(ctx, s, loopx.Layout{Kind: authority.KindLegacy}, nil, func(markdown loopx.Goal, _ string) {
		turn, _ := askAboutTurn(ctx, s.Run, markdown) // after any failure, LoopX has not found the files healthy
		forecast.LostByMove = turn.Given
	})
	return forecast, err
}

// withCopy calls use with a copy of the Goal that has exactly the Goal's agents, and then removes the copy.
func (c Checker) withCopy(ctx context.Context, s *loopx.Session, l loopx.Layout, projection authority.Canonical, use func(copied loopx.Goal, dir string)) (err error) {
	dir, err := os.MkdirTemp(s.Dir, "copy-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, system.RemoveAll(dir)) }()
	resolved, err := filepath.EvalSymlinks(dir) // as LoopX's messages name it
	if err != nil {
		return err
	}
	copied, err := c.copyProject(resolved, l)
	if err == nil && l.Kind != authority.KindLegacy {
		_, err = c.copyHead(ctx, copied.Place, l, projection)
	}
	if err = errors.Join(err, s.Give(dir)); err == nil {
		use(copied, resolved)
	}
	return err
}

// givesRepairTurn reports whether LoopX has an agent repair an unhealthy Todo, as it does for some faults. Only
// quota should-run tells, and since that writes to LoopX's logs, it is run on a copy.
func (c Checker) givesRepairTurn(ctx context.Context, live manifest.Binding) (gives bool) {
	at, err := readLiveStore(ctx, c.Goal, live, authority.History.Load)
	if err != nil {
		return false
	}
	s, err := c.Installation.Isolated(ctx)
	if err != nil {
		return false
	}
	defer func() { _ = s.Close() }() // a failure to close says nothing about the Goal
	s.BorrowCompileCache()
	args := []string{"quota", "should-run"}
	if agents := c.Goal.Registration.Agents; len(agents) > 0 {
		args = append(args, "--agent-id="+agents[0])
	}
	l := Local(loopx.Layout{Kind: live.Kind, Selected: live.Kind == authority.KindSQLite})
	if l.Kind == authority.KindFile {
		l.Format = c.Release.Journal()
	}
	_ = c.withCopy(ctx, s, plannedLayout(l, at.Projection), at.Projection, func(copied loopx.Goal, _ string) { // without a copy, the fault stands
		reply, err := s.Run(ctx, copied, args...)
		var decision struct {
			ShouldRun bool   `json:"should_run"`
			Action    string `json:"effective_action"`
		}
		gives = err == nil && json.Unmarshal(reply.Text, &decision) == nil && decision.ShouldRun && strings.HasSuffix(decision.Action, "repair")
	})
	return gives
}
