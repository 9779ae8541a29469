package cutover

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/sharedgoal"
	"github.com/loopx-project/loopx-migrate/internal/validation"
	"github.com/loopx-project/loopx-migrate/manifest"
)

const (
	validationMissing = "validation_missing"
	validationOffered = "validation_offered"
)

// offerRecord names an offer in --accept. It is long enough that no host can make two commands with one name.
func offerRecord(offer sharedgoal.Offer) string { return offer.Digest[:32] }

// installCommands is project on a host to which others offer validation commands. Its plan binds only
// the commands, so that the team's commits do not void it while a person reads them.
func (f *Flow) installCommands(ctx context.Context, r Request, offers []sharedgoal.Offer) (Result, error) {
	plan, chosen, err := f.planCommands(r, offers)
	if err != nil {
		return Result{}, err
	}
	if !r.Execute {
		result, err := f.PreviewCopy(r, plan)
		if len(plan.Accepted) == 0 { // the next command names each one, so that it accepts none unseen
			for _, h := range plan.Holds {
				r.Accept = append(r.Accept, manifest.Accepted{Hold: h.Code, Record: h.Record})
			}
			result.Next = []Way{{Do: r}}
		}
		return result, err
	}
	if err := errors.Join(Held(plan), SamePlan(plan, r)); err != nil {
		return Result{}, err
	}
	for _, offer := range chosen {
		if err := validation.Install(f.Place, offer.Command); err != nil {
			return Result{begunOperation: r.OperationID}, err
		}
	}
	// Whatever keeps the file from being updated is for the next project or status to explain.
	result := Result{Command: r.Command, Status: "done", OperationID: r.OperationID, Facts: map[string]string{"display": "stale"}}
	if d, err := renderStateFile(ctx, f); err == nil && !d.after.Changed {
		result.Facts = displayFacts(d)
	} else if err == nil && !d.rebuilt && len(d.after.Vanished) == 0 {
		if written, err := writeDisplay(ctx, f, r, d); err == nil {
			result = written
		}
	}
	result.Facts["validation_installed"] = strconv.Itoa(len(chosen))
	return result, nil
}

// planCommands raises a hold for each offer. Once some are accepted, the others are left out.
func (f *Flow) planCommands(r Request, offers []sharedgoal.Offer) (plan Plan, chosen []sharedgoal.Offer, err error) {
	plan = Plan{SchemaVersion: PlanSchema, Command: r.Command, GoalID: f.Place.GoalID(), OperationID: r.OperationID}
	for _, offer := range offers {
		plan.Holds = append(plan.Holds, hold.Hold{Code: validationOffered, Record: offerRecord(offer), Acceptable: true,
			Detail: "LoopX would run this command when an agent here completes its Todo"})
	}
	if plan.Accepted, err = hold.Accept(plan.Holds, r.Accept); err != nil {
		return plan, nil, err
	}
	for i, offer := range offers {
		todos := strings.Join(offer.Todos, ", ")
		if len(plan.Accepted) > 0 && !plan.Holds[i].Accepted {
			plan.Notes = append(plan.Notes, Note{"Left out", "the command of " + todos + ", without which the state file is not updated"})
			continue
		}
		chosen = append(chosen, offer)
		plan.Effects = append(plan.Effects, "install the validation command "+offerRecord(offer)+" of "+todos+": "+offer.Command.String())
	}
	if len(plan.Accepted) > 0 {
		plan.Holds = slices.DeleteFunc(plan.Holds, func(h hold.Hold) bool { return !h.Accepted })
	}
	plan.Effects = append(plan.Effects, "render the Todo sections of the state file and keep a copy of it, unless a Todo would vanish from it")
	return plan, chosen, nil
}
