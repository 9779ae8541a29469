package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/engine/adopt"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/discovery"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

func (e *env) adoptAll(ctx context.Context, g globals, r request.Request) (*output.Answer, error) {
	selected, others, err := e.selectGoals(g.Choice)
	if err != nil {
		_, unopened := e.openGoalSet(g) // it has the reason code that this command has always reported
		return e.answerWithOtherGoals(others), cmp.Or(unopened, err)
	}
	var flows []*cutover.Flow
	if g.postgres != "" {
		flows = e.openFlows(g, slices.Concat(selected, others))
		if a, err := e.adoptNewAddress(ctx, g, r, flows); a != nil || err != nil {
			return a, err
		}
	}
	selected, twins := discovery.SplitOffTwins(selected)
	selected, leftOut := e.limitAdoptionsOfOtherProjects(ctx, g, r, selected)
	others = slices.Concat(others, twins, leftOut)
	serverFlags := []string{"postgres", "tenant"} // they were given for this project's Goals
	all, err := e.adoptGoals(ctx, g, r, selected...)
	if hasNothingToAdopt(err) {
		a := &output.Answer{Command: r.Command}
		e.nameOtherGoals(a, others, serverFlags...)
		if len(leftOut) > 0 {
			err = failure.Refuse(failure.KindRefused, "nothing_to_adopt", "no Goal of this project has anything to adopt").
				WithRemedy(reason.NothingToDo)
		}
		a.Refuse(err)
		examineWorkAtRisk(ctx, a, e.openFlows(g, selected), "--all")
		return a, a.Refusal
	}
	if all == nil {
		return nil, err
	}
	a := &output.Answer{Command: r.Command, Status: output.Preview, Sentence: "This was a preview. Nothing was changed."}
	a.Fact("operation_id", r.OperationID, "plan_digest", all.Digest)
	isDone := err == nil && all.Next == nil
	if !isDone { // otherwise the preview has shown them
		showAdoptions(a, all)
	}
	e.nameOtherGoals(a, others, serverFlags...)
	if err != nil && all.Adopted > 0 {
		a.Effect = human.Count(all.Adopted, "Goal") + " had been adopted before."
	}
	if all.Next != nil {
		a.Next = request.Spell(*all.Next).With(cmdline.On("all")).Argv()
		if err != nil && slices.ContainsFunc(all.Next.Accept, func(h manifest.Accepted) bool { return h.Hold == reason.ServerLost }) {
			a.SetNext(output.NextStep{Argv: a.Next, Need: reason.ConfirmServerGone})
		}
	}
	if isDone {
		a.Status, a.Sentence, a.Next = output.Done, "Adopted "+human.Count(all.Adopted, "Goal")+".", []string{"goals"}
	}
	if err == nil {
		e.followAdoptedDatabase(ctx, g, a, flows)
	}
	return a, err
}

func showAdoptions(a *output.Answer, all *adopt.Adoptions) {
	holds := screen.Table{Title: "Holds", Head: []string{"goal", "hold", "accepted", "found"}}
	for _, h := range all.Holds {
		holds.Mark(!h.Accepted, h.Goal, h.Code+":"+h.Record, fmt.Sprint(h.Accepted), h.Detail)
	}
	if len(holds.Rows) > 0 {
		a.Show(holds)
	}
	a.Show(adoptionPlansTable(all.Plans))
}

func (e *env) adoptGoals(ctx context.Context, g globals, r request.Request, selected ...discovery.Found) (*adopt.Adoptions, error) {
	var ids []string
	sets := map[string]*locate.Set{}
	for _, found := range selected {
		ids, sets[found.ID] = append(ids, found.ID), found.Set
	}
	return adopt.RunAll(ctx, ids, func(id string) (*cutover.Flow, error) { return e.flowOpener(g, sets[id])(id) }, r)
}

func hasNothingToAdopt(err error) bool {
	return err != nil && failure.AsRefusal(err).Reason == "nothing_to_adopt"
}

// limitAdoptionsOfOtherProjects leaves out each Goal of another project that needs a decision of its own. All Goals
// share one plan, so it would stop those of the enclosing project, or be decided with them.
func (e *env) limitAdoptionsOfOtherProjects(ctx context.Context, g globals, r request.Request, selected []discovery.Found) (included, leftOut []discovery.Found) {
	own := slices.DeleteFunc(slices.Clone(selected), func(found discovery.Found) bool { return found.InOtherProject })
	if len(own) == len(selected) {
		return selected, nil
	}
	r.Execute, r.PlanDigest = false, ""
	_, err := e.adoptGoals(ctx, g, r, own...)
	projectHasWork := !hasNothingToAdopt(err)
	for _, found := range selected {
		if !found.InOtherProject {
			included = append(included, found)
			continue
		}
		preview, err := e.adoptGoals(ctx, g, r, found)
		flow, openErr := e.flowOpener(g, found.Set)(found.ID)
		switch {
		case hasNothingToAdopt(err):
			continue
		case preview == nil:
			found.Excluded = "it is in another project, and its preview failed: " + failure.AsRefusal(err).Sentence
		case openErr != nil || reconcile.MayCloseServer(ctx, flow.Goal()):
			found.Excluded = "it is in another project, and adopt would close a server that was given up"
		case err != nil && projectHasWork:
			found.Excluded = "it is in another project, and its hold " + failure.AsRefusal(err).Reason + " was not accepted"
		default:
			included = append(included, found)
			continue
		}
		leftOut = append(leftOut, found)
	}
	return included, leftOut
}
