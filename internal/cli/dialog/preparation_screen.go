package dialog

import (
	"context"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/cli/serversetup"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/loopx/sharedgoal"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// confirmPreparation shows the plan, and returns an error unless the operator agrees to it.
func (d *Dialog) confirmPreparation(ctx context.Context, s *Command, p preparation) error {
	notes := d.describePreparation(ctx, p)
	plan := screen.Pairs("Prepare to migrate " + s.Choice.GoalID + " to PostgreSQL")
	for _, note := range notes {
		plan.Add(note.Label, note.Text)
	}
	if d.Typed.Has("details") {
		d.printNewRows(append(p.detailTables(), plan)...)
	} else {
		d.printNewRows(plan)
		d.shownInPlan = append(d.shownInPlan, notes...)
	}
	yes, err := d.prompt.confirm(ctx, "Prepare now?")
	if yes {
		d.isReporting = true
		return nil
	}
	d.printLine("")
	if err != nil {
		return err
	}
	d.printSeparateCommands(s, p)
	return notConfirmedError()
}

// describePreparation says what each step does, and what the operator must know before agreeing to it.
func (d *Dialog) describePreparation(ctx context.Context, p preparation) []cutover.Note {
	notes := []cutover.Note{render.Database(pgurl.Resolve(p.server).String(), cutover.Result{})}
	add := func(label, text string) { notes = append(notes, cutover.Note{Label: label, Text: text}) }
	if d.tenant != "" {
		add("Tenant", d.tenant)
	}
	if p.schema != nil {
		add("Schema", describeInstallation(p.schema.command.Line))
	}
	if p.rehearses {
		add("Rehearsal", "try the move on a disposable copy, which takes a while")
	}
	if p.storesPassword {
		add("Password", "add it to ~/.pgpass, where your agents can read it")
	}
	if p.hook != nil {
		add("Hook",
			"install it, so that plain loopx reaches PostgreSQL. LoopX does not support it; if it breaks, agents cannot use this Goal")
	}
	notes = append(notes, cutover.Note(sharedgoal.Limits))
	for _, note := range d.Servers.Examine(ctx, p.server).Notes("") {
		if note.Label == human.WarningLabel {
			notes = append(notes, note)
		}
	}
	return notes
}

func describeInstallation(install cmdline.Line) string {
	if install.HasValue("store-format", "v1") {
		return "create LoopX's tables in format v1; LoopX's own PostgreSQL class, up to 2.1.1, would need v0"
	}
	return "update LoopX's tables and the migration fence; Goals are kept"
}

// detailTables returns the steps' own previews.
func (p preparation) detailTables() (tables []screen.Table) {
	if p.schema != nil {
		tables = append(tables, p.schema.preview.Tables...)
	}
	return append(tables, p.hookSetup.table())
}

// isCoveredByPlan reports whether a row of a preview repeats the plan, or asks for what a pending step supplies.
func (d *Dialog) isCoveredByPlan(row screen.Row) bool {
	covered := slices.Clone(d.shownInPlan)
	if d.pending.storesPassword {
		covered = append(covered, d.pending.login.Notes()...)
	}
	if d.pending.hook != nil {
		for _, note := range sharedgoal.NotesWithoutHook() {
			covered = append(covered, cutover.Note(note))
		}
	}
	return len(row.Cells) == 2 && slices.Contains(covered, cutover.Note{Label: row.Cells[0], Text: row.Cells[1]})
}

// printSeparateCommands shows how to run the steps of a declined plan one by one, and how to do without some.
func (d *Dialog) printSeparateCommands(s *Command, p preparation) {
	move := d.typedWithTenant()
	var steps []cmdline.Line
	if p.schema != nil {
		install := p.schema.command.step().Without("details").With(cmdline.On("confirm"))
		steps = append(steps, withServerOfMove(install.WithGlobalsOf(d.Typed), move))
	}
	preparedMove := move
	if p.rehearses {
		file := "rehearsal-" + s.Choice.GoalID + ".json"
		rehearse := render.RehearseCommand(authority.KindPostgreSQL, file)
		steps = append(steps, withServerOfMove(rehearse.WithGlobalsOf(d.Typed), move))
		preparedMove = move.With(cmdline.Separate("rehearsal", file))
	}
	if p.hook != nil {
		steps = append(steps, cmdline.New("hook", cmdline.On("confirm")).WithGlobalsOf(d.Typed).Without("postgres"))
	}
	if p.storesPassword {
		prefix, _ := pgurl.PasswordLine(p.login.URL)
		d.printLine("To store the password yourself, add this line to ~/.pgpass (mode 0600):")
		d.write("  " + human.Clean(prefix) + "PASSWORD\n")
	}
	d.printCommands("To go step by step:", append(steps, preparedMove)...)
	if p.rehearses && !move.Has("require-rehearsal") {
		d.printCommands("Or if you can do without a rehearsal, fill in your reason. Then, to migrate:",
			accepting(move, hold.RehearsalMissing))
	}
	if p.hookSetup.hasSteps() {
		d.printCommands("Or if agents run under exec, fill in your reason. Then, to migrate:",
			accepting(move, serversetup.NeedsHook))
	}
	d.printLine("")
}

func (d *Dialog) printCommands(label string, lines ...cmdline.Line) {
	d.printLine(label)
	for _, line := range lines {
		d.write("  " + line.Offer(d.Program...) + "\n")
	}
}

// typedWithTenant returns the typed command, with the tenant if the operator has entered one.
func (d *Dialog) typedWithTenant() cmdline.Line {
	return d.Typed.With(cmdline.Each("tenant", d.tenant)...)
}

// withServerOfMove gives a command the server that a move names in --to. Otherwise both use the configured one.
func withServerOfMove(line, move cmdline.Line) cmdline.Line {
	if target := move.Value("to"); pgurl.Is(target) {
		return line.WithGlobal("postgres", target)
	}
	return line
}

// accepting returns a command that accepts one more hold, whose reason the operator has yet to give.
func accepting(line cmdline.Line, code string) cmdline.Line {
	return line.Without("reason").With(cmdline.Separate("accept", code), cmdline.Separate("reason", human.ReasonToFill))
}
