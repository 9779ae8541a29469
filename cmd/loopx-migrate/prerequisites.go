package main

import (
	"cmp"
	"context"
	"slices"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/failure/advice"
	"github.com/loopx-project/loopx-migrate/internal/failure/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgserver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// needsServerSetup reports whether a preview failed because no tenant was given or pg install has not been run. A role
// that lacks a privilege cannot grant it to itself, and so does not count.
func needsServerSetup(r *hold.Refusal) bool {
	if r == nil {
		return false
	}
	condition := diagnosis.Of(r.Err).Condition
	return r.Reason == reasonNoTenant || r.Reason == reasonNotInstalled && condition != diagnosis.Login || condition == diagnosis.NoSchema
}

// showMissingPrerequisites lists all that a move to PostgreSQL still needs, after the first missing item has
// stopped the preview. It returns the command's error.
func (e *env) showMissingPrerequisites(ctx context.Context, g globals, r cutover.Request, a *answer.Answer, err error) error {
	var notes []cutover.Note
	add := func(label, text string) { notes = append(notes, cutover.Note{Label: label, Text: text}) }
	refusal := hold.AsRefusal(err)
	if refusal.Reason == reasonNoTenant {
		add("Tenant", "is a name of your choice for your Goals in this database: --tenant NAME")
	} else {
		install := []string{"pg", "install"}
		if r.To.Server != g.postgres {
			install = append(install, "--postgres="+r.To.Server)
		}
		a.Follow(answer.Way{Argv: install}, e.retryAfterPreviousStep())
		err = &hold.Refusal{Kind: hold.KindRefused, Reason: reasonNotInstalled, Sentence: refusal.Sentence}
	}
	if r.To.Tenant == "" && e.asSubcommand == nil { // a plain preview's usage error contacts no server
		add("Schema", "must be installed once in each database: "+installCommand(r.To.Server, g.postgres))
	} else {
		notes = append(notes, e.examineServer(ctx, r.To.Server).notes(g.postgres)...)
	}
	notes = append(notes, e.promotionPrerequisites(r, hold.Promotion{To: r.To.Kind})...)
	if !hookIsInstalled(ctx, g.installation) {
		add("Hook", "lets plain loopx reach PostgreSQL: loopx-migrate hook --confirm")
	}
	showNotes(a, "Still needed to move "+cmp.Or(e.globals.GoalID, "the Goal")+" to PostgreSQL", notes)
	return err
}

// showLaterPrerequisites ends the preview of freeze with what promote will ask for. These are no holds, because
// the answers are flags of promote.
func (e *env) showLaterPrerequisites(a *answer.Answer, r cutover.Request, plan cutover.Plan) {
	promotion := hold.Promotion{To: plan.Target.Kind, Cursor: authority.Cursor(plan.Summary.Commits)}
	showNotes(a, "promote will ask for", e.promotionPrerequisites(r, promotion))
}

// promotionPrerequisites has a note for each hold that a promotion would raise, and that r does not answer.
func (e *env) promotionPrerequisites(r cutover.Request, promotion hold.Promotion) (notes []cutover.Note) {
	holds, _ := hold.Demand{}.Holds(promotion, nil) // without a rehearsal, no store is read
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
	if e.asSubcommand != nil && e.asSubcommand.set != nil {
		return "tries the move on a copy, for one Goal at a time"
	}
	rehearse := screen.Shell(slices.Concat([]string{"loopx-migrate"}, withoutFlags(e.typedGlobals, "tenant", "output"), rehearseWords(target, "FILE")))
	if command == cutover.CommandCutover {
		return "tries the move on a copy: " + rehearse + ", then add --rehearsal FILE"
	}
	return "is possible only before the freeze. Unless you have one, run " + rehearse + ", and later give promote --rehearsal FILE"
}

// rehearseWords returns the command that rehearses a move to target, and saves the result.
func rehearseWords(target authority.Kind, file string) []string {
	words := []string{"rehearse", "--arms", string(target), "--out", file}
	if target == authority.KindPostgreSQL && pgserver.Programs() == "" {
		words = append(words, "--server", "DISPOSABLE_DATABASE_URL")
	}
	return words
}

// rehearsalCommandsTable has the commands that rehearse and migrate each Goal that lacks a rehearsal. --all takes no
// --rehearsal, because a rehearsal is of one Goal.
func (b *batch) rehearsalCommandsTable() screen.Table {
	t := screen.Table{Title: "To rehearse and migrate one Goal at a time", Commands: true}
	for _, row := range b.rowsWithStatus(goalBlocked) {
		if len(row.holdsWithCode(hold.RehearsalMissing).Holds) == 0 {
			continue
		}
		file := "rehearsal-" + row.Goal + ".json"
		move := append(slices.Clone(row.command.words), "--rehearsal", file)
		if b.prompt != nil { // the dialog may only have assumed these answers
			move = append(withoutFlags(move, "writers-stopped", "handoff-mode", "accept", "owner", "reason"), "--confirm")
		}
		for _, words := range [][]string{rehearseWords(b.request.To.Kind, file), move} {
			t.Add(screen.Shell(slices.Concat(row.command.parent.program, row.command.typedGlobals, row.commandForGoal(words...))))
		}
	}
	return t
}

// retryAfterPreviousStep returns the typed command as a step that follows another one.
func (e *env) retryAfterPreviousStep() answer.Way {
	return answer.Way{Argv: e.words, Need: advice.AfterPreviousStep, AfterPrevious: true}
}
