package main

import (
	"cmp"
	"context"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/cli/serversetup"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/advice"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// showMissingPrerequisites lists all that a move to PostgreSQL still needs, after the first missing item has
// stopped the preview. It returns the command's error.
func (e *env) showMissingPrerequisites(ctx context.Context, g globals, r request.Request, a *output.Answer, err error) error {
	var notes []cutover.Note
	add := func(label, text string) { notes = append(notes, cutover.Note{Label: label, Text: text}) }
	refusal := failure.AsRefusal(err)
	if refusal.Reason == serversetup.NoTenant {
		add(human.TenantLabel, "is a name of your choice for your Goals in this database: --tenant NAME")
	} else {
		install := e.servers().Examine(ctx, r.To.Server).InstallLine()
		if r.To.Server != g.postgres {
			install = install.With(cmdline.Attached("postgres", r.To.Server))
		}
		a.SetNext(output.NextStep{Argv: install.Argv()}, e.retryAfterPreviousStep())
		err = &failure.Refusal{Kind: failure.KindRefused, Reason: serversetup.NotInstalled, Sentence: refusal.Sentence}
	}
	if r.To.Tenant == "" && e.asSubcommand == nil { // a plain preview's usage error contacts no server
		add("Schema", "must be installed once in a new database: "+
			serversetup.InstallV1Command(r.To.Server, g.postgres))
	} else {
		notes = append(notes, e.servers().Examine(ctx, r.To.Server).Notes(g.postgres)...)
	}
	notes = append(notes, e.promotionPrerequisites(r, hold.Promotion{To: r.To.Kind})...)
	if !serversetup.IsHookInstalled(ctx, g.installation) {
		add("Hook", "lets plain loopx reach PostgreSQL: loopx-migrate hook --confirm")
	}
	e.showNotes(a, "Still needed to move "+cmp.Or(e.globals.GoalID, "the Goal")+" to PostgreSQL", notes)
	return err
}

// showLaterPrerequisites ends the preview of freeze with what promote will ask for. These are no holds, because
// the answers are flags of promote.
func (e *env) showLaterPrerequisites(a *output.Answer, r request.Request, plan cutover.Plan) {
	promotion := hold.Promotion{To: plan.Target.Kind, Cursor: authority.Cursor(plan.Summary.Commits)}
	e.showNotes(a, "promote will ask for", e.promotionPrerequisites(r, promotion))
}

// promotionPrerequisites has a note for each hold that a promotion would raise, and that r does not answer.
func (e *env) promotionPrerequisites(r request.Request, promotion hold.Promotion) (notes []cutover.Note) {
	holds, _ := hold.Prerequisites{}.Holds(promotion, nil) // without a rehearsal, no store is read
	for _, h := range holds {
		switch {
		case slices.ContainsFunc(r.Accept, func(a manifest.Accepted) bool { return a.Hold == h.Code }):
		case h.Code == hold.RehearsalMissing && r.Demand.File == "":
			notes = append(notes, cutover.Note{Label: "Rehearsal", Text: e.adviseRehearsal(r.Command, promotion.To)})
		case h.Code == hold.QualificationMissing:
			text := "measures this machine for a long history, and takes time. Before you freeze, run loopx-migrate qualify --store " +
				string(promotion.To) + ", and give promote --qualification qualification/ledger.json"
			notes = append(notes, cutover.Note{Label: "Qualification", Text: text})
		}
	}
	return notes
}

// adviseRehearsal says how to rehearse a move, and which command takes the result.
func (e *env) adviseRehearsal(command string, target authority.Kind) string {
	if e.asSubcommand != nil && e.asSubcommand.Set != nil {
		return "tries the move on a copy, for one Goal at a time"
	}
	line := render.RehearseCommand(target, "FILE").WithGlobalsOf(e.typed.Without("tenant", "output"))
	rehearse := line.Offer("loopx-migrate")
	if command == request.CommandCutover {
		return "tries the move on a copy: " + rehearse + ", then add --rehearsal FILE"
	}
	return "is possible only before the freeze. Unless you have one, run " + rehearse + ", and later give promote --rehearsal FILE"
}

// retryAfterPreviousStep returns the typed command as a step that follows another one.
func (e *env) retryAfterPreviousStep() output.NextStep {
	return output.NextStep{Argv: e.retry().Argv(), Need: advice.AfterPreviousStep, AfterPrevious: true}
}
