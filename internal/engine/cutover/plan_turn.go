package cutover

import (
	"cmp"
	"context"
	"path/filepath"
	"strconv"
	"strings"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// withoutForecastInFleet returns the Flow for an inspection's preview. A fleet inspects every Goal for its
// inventory, and asks about a turn only for those in a plan.
func (f *Flow) withoutForecastInFleet() *Flow {
	previewing := *f
	previewing.skipsForecast = f.LoopX != nil && f.LoopX.InFleet
	return &previewing
}

// forecastTurn adds to a plan that leaves Markdown files why agents would get no turn afterwards. It is a hold if
// the move takes their turns away. Otherwise it is a note, since a row is easier to mend while it can be edited.
func (pl planner) forecastTurn(
	ctx context.Context,
	c check.Checker,
	p *Plan,
	layout loopx.Layout,
	projection authority.Canonical,
) error {
	if pl.f.skipsForecast {
		return nil
	}
	forecast, err := c.ForecastTurn(ctx, layout, projection)
	if err != nil {
		text := "not checked, since no copy could be made: " + failure.AsRefusal(err).Sentence
		p.Notes = append(p.Notes, Note{"Turns", text})
		return ctx.Err()
	}
	findLines := sync.OnceValue(c.FindTodoLines)
	for _, fault := range forecast.Faults {
		at := pl.f.Registration
		where := "the state file"
		path := at.StateFile
		if inProject, err := filepath.Rel(at.Project, path); err == nil && filepath.IsLocal(inProject) {
			where = inProject
		}
		if line := findLines()[fault.TodoID]; line != "" {
			where = "line " + line + " of " + where + " or the metadata below it"
			path += ":" + line
		}
		quote := strconv.Quote(fault.Message)
		if forecast.LostByMove {
			p.Holds = append(p.Holds, hold.Hold{
				Code:       reason.NoTurn,
				Record:     cmp.Or(fault.TodoID, p.GoalID),
				Acceptable: true,
				Local:      path,
				Detail:     "after the move, " + c.Name() + " would give agents no turn: " + quote,
			})
		} else {
			if fault.IsAboutRegistration() {
				quote += " (registered: " + cmp.Or(strings.Join(at.Agents, ", "), "none") + ")"
			}
			text := cmp.Or(fault.TodoID, p.GoalID) + ": LoopX gives no turn for ordinary work: " + quote +
				". Mend " + where + " before you migrate, while it can be edited"
			p.Notes = append(p.Notes, Note{human.NoTurnLabel, text})
		}
	}
	p.Holds = hold.OncePerRecord(p.Holds)
	hold.Sort(p.Holds)
	return nil
}
