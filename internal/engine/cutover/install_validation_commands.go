package cutover

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/validation"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/loopx/sharedgoal"
	"github.com/loopx-project/loopx-migrate/internal/status/statefile"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/manifest"
)

const validationOffered = "validation_offered"

// validationHoldSubject returns the name by which --accept refers to a validation command that another host
// offers. The name is a prefix of the command's digest, long enough that no host can craft two commands with
// the same name.
func validationHoldSubject(digest string) string { return digest[:32] }

// installValidationCommands previews or executes the project command on a host that lacks some validation
// commands. It installs the ones that other hosts offer and the operator accepts. LoopX runs a Todo's
// validation command when an agent completes that Todo. The plan digest covers only those commands, so new
// commits do not invalidate the plan while a person reviews them.
func (f *Flow) installValidationCommands(ctx context.Context, r request.Request, offers []sharedgoal.Offer) (Result, error) {
	plan, chosen, err := f.planInstallValidationCommands(r, offers)
	if err != nil {
		return Result{}, err
	}
	if !r.Execute {
		r.Accept = stripVolatilePlanFields(plan).Accepted // name each command, so that none offered later is installed
		result, err := f.PreviewCopy(r, plan)
		if len(plan.Accepted) == 0 { // suggest one --accept for each offer, so that no unseen offer is accepted
			for _, h := range plan.Holds {
				r.Accept = append(r.Accept, manifest.Accepted{Hold: h.Code, Record: h.Record})
			}
			result.Next = []states.NextStep{{Do: r}}
		}
		return result, err
	}
	if err := errors.Join(CheckHolds(plan), CheckSamePlan(plan, r)); err != nil {
		return Result{}, err
	}
	for _, offer := range chosen {
		if err := validation.Install(f.Place, offer.Command); err != nil {
			return Result{begunOperation: r.OperationID}, err
		}
	}
	return f.updateStateFileAfterInstall(ctx, r, "done", len(chosen)), nil
}

// alreadyInstalledValidationCommands reports whether r repeats an execution that has already installed every
// validation command that it accepted.
func (f *Flow) alreadyInstalledValidationCommands(r request.Request) bool {
	plan := f.newBarePlan(r)
	plan.Accepted = r.Accept
	if !r.Execute || len(r.Accept) == 0 || CheckSamePlan(plan, r) != nil {
		return false
	}
	installed, _ := validation.Installed(f.Place, f.Registration.StateFile) // Render reports this error
	subjects := map[string]bool{}
	for digest := range installed {
		subjects[validationHoldSubject(digest)] = true
	}
	return !slices.ContainsFunc(r.Accept, func(a manifest.Accepted) bool { return !subjects[a.Record] })
}

// updateStateFileAfterInstall tries to update the state file after validation commands were installed. It
// returns no error, because the installation itself has succeeded. If the file stays out of date, the next
// project or status command says why.
func (f *Flow) updateStateFileAfterInstall(ctx context.Context, r request.Request, status string, installed int) Result {
	result := newResult(r, status, map[string]string{"display": "stale"})
	if d, err := statefile.Render(ctx, f.env()); err == nil && !d.After.Changed {
		result.Facts = statefile.Facts(d)
	} else if err == nil && !d.Rebuilt && len(d.After.Vanished) == 0 {
		if written, err := executeStateFileUpdate(ctx, f, r, d); err == nil {
			result = written
		}
	}
	result.Facts["validation_installed"] = strconv.Itoa(installed)
	return result
}

// planInstallValidationCommands raises a hold for each offered validation command. If the request accepts
// some of them, the plan omits the others.
func (f *Flow) planInstallValidationCommands(
	r request.Request,
	offers []sharedgoal.Offer,
) (plan Plan, chosen []sharedgoal.Offer, err error) {
	plan = f.newBarePlan(r)
	for _, offer := range offers {
		plan.Holds = append(plan.Holds, hold.Hold{
			Code:       validationOffered,
			Record:     validationHoldSubject(offer.Digest),
			Acceptable: true,
			Detail:     "LoopX would run this command when an agent here completes its Todo",
		})
	}
	if plan.Accepted, err = hold.Accept(plan.Holds, r.Accept); err != nil {
		return plan, nil, err
	}
	for i, offer := range offers {
		todos := strings.Join(offer.Todos, ", ")
		if len(plan.Accepted) > 0 && !plan.Holds[i].Accepted {
			text := "the command of " + todos + ", without which the state file is not updated"
			plan.Notes = append(plan.Notes, Note{human.LeftOutLabel, text})
			continue
		}
		chosen = append(chosen, offer)
		subject := validationHoldSubject(offer.Digest)
		effect := "install the validation command " + subject + " of " + todos + ": " + offer.Command.String()
		plan.Effects = append(plan.Effects, effect)
	}
	if len(plan.Accepted) > 0 {
		plan.Holds = slices.DeleteFunc(plan.Holds, func(h hold.Hold) bool { return !h.Accepted })
	}
	plan.Effects = append(plan.Effects,
		"render the Todo sections of the state file and keep a copy of it, unless a Todo would vanish from it")
	return plan, chosen, nil
}
