package cutover

import (
	"context"
	"strconv"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/loopx/sharedgoal"
	"github.com/loopx-project/loopx-migrate/internal/status/preflight"
	"github.com/loopx-project/loopx-migrate/internal/status/statefile"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// CommandProject is the command that updates the state file from the store.
const CommandProject = statefile.CommandProject

// Project previews or executes an update of the state file's Todo sections from the store. Like LoopX, it
// marks the sections with the revision and keeps all prose. It removes any [markdown.Copy]. An execution renders the
// newest head, so new commits do not invalidate the plan. No outcome is stored, because the file only
// displays the Todos. Rendering may need validation commands that this host lacks. If other hosts offer them,
// the plan has a hold for each, and accepting the hold installs the command.
func (f *Flow) Project(ctx context.Context, r request.Request) (Result, error) {
	r.Command = CommandProject
	if err := f.Permitted(ctx, r); err != nil {
		return Result{}, err
	}
	if next, err := preflight.RefuseIfWorkIsMissing(ctx, f.env()); err != nil {
		return Result{Next: next}, err
	}
	if f.alreadyInstalledValidationCommands(r) {
		return f.updateStateFileAfterInstall(ctx, r, "replayed", len(r.Accept)), nil
	}
	d, err := statefile.Render(ctx, f.env())
	if failure.AsRefusal(err).Reason == reason.ValidationMissing {
		if found, err := sharedgoal.FindValidations(ctx, f.Goal(), d.Head.Projection); err != nil {
			return Result{}, err
		} else if len(found.Offered) > 0 {
			return f.installValidationCommands(ctx, r, found.Offered)
		}
	}
	if err != nil {
		return Result{}, err
	}
	plan := planStateFileUpdate(f, r, d)
	switch {
	case !r.Execute && !d.After.Changed:
		return newResult(r, "nothing_to_do", statefile.Facts(d)), nil
	case !r.Execute:
		return f.PreviewCopy(r, plan)
	case !d.After.Changed:
		return newResult(r, "replayed", statefile.Facts(d)), nil
	}
	if err := CheckSamePlan(plan, r); err != nil {
		return Result{}, err
	}
	return executeStateFileUpdate(ctx, f, r, d)
}

// stripVolatilePlanFields removes from a plan of the project command everything that an agent's commit can
// change. It keeps the store's identity, the digest of what the state file will lose, and the accepted
// validation commands, which are named by their digests.
func stripVolatilePlanFields(p Plan) Plan {
	pinned := Plan{
		SchemaVersion: p.SchemaVersion,
		Command:       p.Command,
		GoalID:        p.GoalID,
		OperationID:   p.OperationID,
		Source:        PlanSide{Kind: p.Source.Kind, Identity: p.Source.Identity},
		Limits:        map[string]string{lostContentKey: p.Limits[lostContentKey]},
	}
	for _, a := range p.Accepted {
		pinned.Accepted = append(pinned.Accepted, manifest.Accepted{
			Hold:   a.Hold,
			Record: a.Record,
			Owner:  a.Owner,
			Reason: a.Reason,
		})
	}
	return pinned
}

// lostContentKey is the key of [statefile.Rendering.DigestContentToBeLost] in a plan's limits.
const lostContentKey = "losses"

func planStateFileUpdate(f *Flow, r request.Request, d statefile.Rendering) Plan {
	p := f.newBarePlan(r)
	p.Source = PlanSide{Kind: d.From.Kind, Identity: d.From.Identity, Cursor: d.Head.Cursor, Revision: d.Head.Revision}
	p.Limits = map[string]string{
		"state_file":   authority.DigestOf(d.Before.State).String(),
		"shown":        authority.DigestOf(d.After.State).String(),
		lostContentKey: d.DigestContentToBeLost(),
	}
	p.Effects = d.ListEffects(f.Place)
	for _, c := range d.Copies { // their values are in notes, because a plan must not contain Todo text
		if len(c.Differences) > 0 {
			text := c.TodoID + " in line " + strconv.Itoa(c.Line) + ": " + strings.Join(c.Differences, "; ")
			p.Notes = append(p.Notes, Note{human.DiffersLabel, text})
		}
	}
	return p
}

func executeStateFileUpdate(ctx context.Context, f *Flow, r request.Request, planned statefile.Rendering) (Result, error) {
	facts, begun, err := statefile.Update(ctx, f.env(), r, planned)
	switch {
	case facts != nil:
		return newResult(r, "done", facts), err
	case begun:
		return Result{begunOperation: r.OperationID}, err
	}
	return Result{}, err
}
