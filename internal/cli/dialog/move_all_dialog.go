package dialog

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/cli/serversetup"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure/advice"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/sharedgoal"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// prepareServerForAll asks for the tenant and offers pg install, once for all Goals. If the installation
// fails, it returns that command's answer.
func (b *batch) prepareServerForAll(ctx context.Context) (failed *output.Answer, err error) {
	i := slices.IndexFunc(b.rows, func(r *goalRow) bool { return r.outcome != nil && serversetup.IsNeeded(r.outcome.Refusal) })
	if i < 0 || b.prompt == nil || b.Server == "" {
		return nil, nil
	}
	first := b.rows[i]
	preview, err := b.previewWithTenant(ctx, first.command, first.outcome, b.Server)
	if err == nil && serversetup.IsNeeded(preview.Refusal) {
		err = b.offerSchema(ctx, first.command)
	}
	if install, is := errors.AsType[stepError](err); is {
		return install.outcome.Answer, nil
	} else if err != nil {
		return nil, err
	}
	b.request.To.Tenant = cmp.Or(b.tenant, b.request.To.Tenant)
	for _, row := range b.rows {
		row.command.Line.Globals = first.command.Line.Globals
	}
	return nil, b.previewAll(ctx)
}

// showOverviewAndAsk shows the overview and asks about the holds. It then shows the rows that the replies
// have changed.
func (b *batch) showOverviewAndAsk(ctx context.Context) error {
	b.printNewRows(b.overviewTables()...)
	err := b.askToResolveHolds(ctx)
	if err == nil {
		b.printNewRows(b.overviewTables()...)
	}
	return err
}

// askToResolveHolds asks once for the handoff mode and once for each kind of hold. If the operator declines a hold,
// the Goals that have it stay blocked.
func (b *batch) askToResolveHolds(ctx context.Context) error {
	if b.prompt == nil {
		return nil
	}
	if err := b.askHandoffMode(ctx); err != nil {
		return err
	}
	for asked := map[string]bool{}; ; {
		group, rows := b.nextQuestion(asked)
		if len(rows) == 0 {
			return ctx.Err()
		}
		b.printLine("For " + joinGoalIDs(rows) + ":")
		reply, err := b.askAboutHolds(ctx, rows[0].command, group)
		if err != nil {
			return err
		}
		asked[group.Code] = reply != holdsCured // a hold that outlasts its cure still needs an answer
		for _, row := range rows {
			flags := b.acceptanceFlags(row.holdsWithCode(group.Code))
			if reply == holdsCured || reply == holdsAccepted && row.command.addFlags(flags...) {
				b.previewRow(ctx, row)
			}
		}
	}
}

// resolution is how the questions about one kind of hold have ended.
type resolution int

const (
	holdsDeclined resolution = iota
	holdsAccepted
	holdsCured // their cause was removed, which the next preview must confirm
)

// askAboutHolds asks whether to accept one kind of hold. For the hold that LoopX needs the hook, it first offers to
// install the hook.
func (b *batch) askAboutHolds(ctx context.Context, s *Command, group hold.Group) (resolution, error) {
	if group.Code == serversetup.NeedsHook && b.Server != "" && !b.offeredHook {
		switch ready, err := b.offerHookWithPassword(ctx, s, pgurl.Effective(b.Server)); {
		case err != nil:
			return holdsDeclined, err
		case ready && b.skipsLoopXCheck(): // such a preview does not try the hook
			return holdsAccepted, nil
		case ready:
			return holdsCured, nil
		}
	}
	if yes, err := b.askToAcceptHolds(ctx, group); !yes {
		return holdsDeclined, err
	}
	return holdsAccepted, nil
}

func (b *batch) askHandoffMode(ctx context.Context) error {
	rows := slices.DeleteFunc(slices.Clone(b.rows), func(r *goalRow) bool { return r.command.suggestedMode == "" })
	if len(rows) == 0 {
		return nil
	}
	if err := b.chooseHandoffMode(ctx, commandsOf(rows)...); err != nil {
		return err
	}
	for _, row := range rows {
		if mode := row.outcome.Plan().Mode; mode == nil || !row.command.Line.HasValue("handoff-mode", mode.To) {
			b.previewRow(ctx, row)
		}
	}
	return nil
}

// nextQuestion returns the next kind of hold that has not been asked about, and the Goals that accepting it
// would help.
func (b *batch) nextQuestion(asked map[string]bool) (group hold.Group, rows []*goalRow) {
	for _, row := range b.rowsWithStatus(goalBlocked) {
		holds := row.outcome.holds()
		open := acceptableHoldGroups(holds)
		if !canResolveInteractively(holds) || len(open) == 0 || slices.ContainsFunc(holds, func(h hold.Hold) bool { return asked[h.Code] }) {
			continue
		}
		group.Code = cmp.Or(group.Code, open[0].Code)
		if own := row.holdsWithCode(group.Code).Holds; len(own) > 0 {
			group.Holds, rows = append(group.Holds, own...), append(rows, row)
		}
	}
	return group, rows
}

func (r *goalRow) holdsWithCode(code string) hold.Group {
	return hold.Group{Code: code, Holds: slices.DeleteFunc(r.outcome.holds(), func(h hold.Hold) bool { return h.Code != code })}
}

// rowsWaitingForLeases returns the Goals that only active leases block. They are moved after the others.
func (b *batch) rowsWaitingForLeases() []*goalRow {
	return slices.DeleteFunc(b.rowsWithStatus(goalBlocked), func(r *goalRow) bool { return b.leasesToWaitFor(r.outcome) == nil })
}

func (b *batch) movableRows() []*goalRow {
	return slices.Concat(b.rowsWithStatus(goalReady), b.rowsWaitingForLeases())
}

// confirmBatch asks for the final confirmation of the Goals that will move.
func (b *batch) confirmBatch(ctx context.Context, rows []*goalRow) error {
	if len(rows) == 0 {
		return nil
	}
	var leases []hold.Hold
	for _, row := range rows {
		for _, h := range b.leasesToWaitFor(row.outcome) {
			h.Record += " of " + row.Goal
			leases = append(leases, h)
		}
	}
	return b.confirmMove(ctx, render.Action(b.request.Command)+" "+human.Count(len(rows), "Goal"), leases, commandsOf(rows)...)
}

func commandsOf(rows []*goalRow) (commands []*Command) {
	for _, row := range rows {
		commands = append(commands, row.command)
	}
	return commands
}

func joinGoalIDs(rows []*goalRow) string {
	var ids []string
	for _, row := range rows {
		ids = append(ids, row.Goal)
	}
	return strings.Join(ids, ", ")
}

// goalsTable lists each Goal with its store and what the batch will do with it.
func (b *batch) goalsTable() screen.Table {
	t := screen.Table{Title: "Migrate to " + b.request.To.Kind.Called(), Head: []string{"goal", "store", "data", "plan"}}
	back := b.request.Command == request.CommandRollback
	if back {
		t.Title, t.Head[2] = "Roll back", "migrated"
	}
	for _, row := range b.rows {
		about, plan := "", "skip: "+row.Sentence
		if row.Status != goalSkipped {
			about, plan = render.Data(row.outcome.Plan()), b.describePlan(row)
		}
		if !row.MigratedAt.IsZero() {
			about = row.MigratedAt.Format(DateLayout)
		}
		t.Mark(row.shownStatus() == goalBlocked, row.Goal, render.StoreName(row.store), about, plan)
	}
	return t
}

func (b *batch) describePlan(r *goalRow) string {
	p := r.outcome.Plan()
	text := "migrate"
	switch {
	case r.shownStatus() == goalBlocked:
		return goalBlocked
	case p.Command == request.CommandResume:
		return "finish the interrupted move"
	case p.Command == request.CommandRollback:
		text = "to " + render.StoreName(p.Source.Kind)
	case p.Mode != nil:
		text = "migrate, as " + p.Mode.To
	}
	switch r.shownStatus() {
	case goalUnconfirmed:
		text += ", if confirmed"
	case goalWaiting:
		text += ", after its leases"
	}
	return text
}

// overviewTables returns the preview of the whole batch.
func (b *batch) overviewTables() []screen.Table {
	var held []cutover.Plan
	for _, row := range b.rowsWithStatus(goalBlocked) {
		held = append(held, row.outcome.Plan())
	}
	notes := b.notesTable(slices.DeleteFunc(slices.Clone(b.rows), func(r *goalRow) bool {
		return r.Status == goalSkipped || r.shownStatus() == goalBlocked
	}))
	return slices.Concat([]screen.Table{b.goalsTable(), b.holdsTable()}, render.CommandTables(held...), []screen.Table{notes, b.rehearsalCommandsTable()})
}

// holdsTable says why Goals are not ready, with one row for each kind of hold. It omits holds that a question
// will explain.
func (b *batch) holdsTable() screen.Table {
	var found output.GoalFindings
	remedies := map[string]string{} // of the first hold with each code, whose sentence is shown
	for _, row := range slices.Concat(b.rowsShownAs(goalBlocked), b.rowsWithStatus(goalBlocked)) {
		holds := row.outcome.holds()
		if len(holds) == 0 || row.failsBehindHolds() {
			found.Add(row.Goal, row.Reason, row.Sentence)
			remedies[row.Reason] = cmp.Or(remedies[row.Reason], row.Remedy)
			continue
		}
		for _, group := range hold.ByKind(holds) {
			switch {
			case b.prompt != nil && (canResolveInteractively(holds) || canResolveInteractively(group.Holds)):
			case group.Code == hold.LeaseActive: // the hold's own text makes no sense without the Todo's id
				found.Add(row.Goal, group.Code, reason.Of(group.Code).Summary)
				remedies[group.Code] = reason.Of(group.Code).Remedy
			case group.Code == hold.ModeUnsaid: // the hold's own remedy names a mode, which may stop another Goal's agents
				found.Add(row.Goal, group.Code, render.Hold(group))
				remedies[group.Code] = "add `--handoff-mode auto`, which chooses `hard_lease` for a Goal whose agents " +
					"have taken leases, and otherwise `soft_claim`"
			case reason.Of(group.Code).OfValue: // each Goal has other values, so their rows are not merged
				lines := append([]string{group.Means()}, render.HoldSubjects(group)...)
				text := screen.Coded(strings.Join(lines, "; "), group.Code)
				found.Add(row.Goal, "", text+" "+render.Sentence(advice.ForHold(group.Holds[0])))
			default:
				found.Add(row.Goal, group.Code, render.Hold(group))
				remedies[group.Code] = cmp.Or(remedies[group.Code], advice.ForHold(group.Holds[0]))
			}
		}
	}
	t := found.Table("Holds")
	for i, one := range found {
		if remedy := remedies[one.Code]; remedy != "" && one.Code != hold.RehearsalMissing { // see rehearsalCommandsTable
			t.Rows[i].Cells[0] += " " + render.Sentence(remedy)
		}
	}
	return t
}

// notesTable merges the notes of the Goals' previews or results. A note that applies to only some Goals names
// them.
func (b *batch) notesTable(rows []*goalRow) (t screen.Table) {
	var order []cutover.Note
	concerned := map[cutover.Note][]*goalRow{}
	for _, row := range rows {
		for _, note := range b.notesOf(row) {
			if concerned[note] == nil {
				order = append(order, note)
			}
			concerned[note] = append(concerned[note], row)
		}
	}
	for _, note := range order {
		if some := concerned[note]; len(some) < len(rows) {
			note.Text += " (" + joinGoalIDs(some) + ")"
		}
		t.Add(note.Label, note.Text)
	}
	return t
}

func (b *batch) notesOf(row *goalRow) []cutover.Note {
	notes := slices.DeleteFunc(slices.Clone(row.outcome.Notes), render.IsCommand)
	notes = slices.DeleteFunc(notes, func(n cutover.Note) bool { return n.Label == human.UndoesLabel }) // the Goal's row has the date
	if !b.Typed.Has("details") {
		notes = render.GroupNotes(notes)
	}
	if report := row.outcome.Result.LoopX; report != nil {
		if row.Status == goalMoved || !report.Passed() || b.Typed.Has("details") {
			notes = append([]cutover.Note{{Label: "LoopX", Text: report.Summary}}, notes...)
		}
		if row.Status == goalMoved && report.Turn.Withheld != "" {
			notes = append(notes, cutover.Note{Label: "Turns", Text: loopx.ExplainWithheldTurn(report.Turn)})
		}
	}
	if database := row.outcome.Database; database != "" {
		notes = slices.Insert(notes, 0, render.Database(database, row.outcome.Result))
	}
	if row.Status == goalMoved && row.store == authority.KindLegacy {
		notes = append(notes, render.BackupAdvice)
	}
	if row.Status == goalMoved && row.outcome.Result.Authority() == authority.KindPostgreSQL {
		notes = append(notes, render.FailoverAdvice)
	}
	if row.Status == goalMoved { // the overview has shown the consequences
		return slices.DeleteFunc(notes, func(n cutover.Note) bool { return sharedgoal.IsConsequence(n.Label, n.Text) })
	}
	home, err := row.command.Set.Home(row.Goal)
	if err != nil {
		return notes
	}
	notes = append(b.NoteOtherProject(home), notes...)
	if plan := row.outcome.Plan(); render.Stepwise(plan) {
		text := "one Goal at a time; " + render.Meanwhile(plan)
		notes = append(notes, cutover.Note{Label: human.DowntimeLabel, Text: text})
	}
	if b.request.Command != request.CommandCutover {
		return notes
	}
	notes = slices.Concat(notes, render.Move{Place: home.Place, Registration: home.Registration, From: row.store, To: b.request.To.Kind,
		Several: true, Details: b.Typed.Has("details"), Shorten: b.ShortenPath}.Consequences())
	if text := render.LeadingWarning(row.outcome.Plan()); text != "" {
		notes = slices.Insert(notes, 0, cutover.Note{Label: human.WarningLabel, Text: text})
	}
	if text := render.Rollback(row.outcome.Plan()); text != "" {
		notes = append(notes, cutover.Note{Label: "Rollback", Text: text})
	}
	return notes
}

// repairsTable says what gives agents their turns back, for each moved Goal that gives none.
func repairsTable(moved []*goalRow) screen.Table {
	t := screen.Table{Title: "To give agents their turns back"}
	for _, row := range moved {
		if report := row.outcome.Result.LoopX; report != nil && report.Turn.Refusal != "" {
			t.Add(row.Goal, report.Turn.Remedy)
		}
	}
	return t
}
