package dialog

import (
	"context"
	"os"
	"path/filepath"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/failure/advice"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

// checkRehearsalIsPossible reports whether this machine can start a private server, and notes the cause if it cannot.
func (d *Dialog) checkRehearsalIsPossible() bool {
	needsServer := render.RehearseCommand(authority.KindPostgreSQL, "FILE").Has("server")
	if needsServer {
		d.whyHoldRemains[hold.RehearsalMissing] = "PostgreSQL's server programs were not found. " + rehearseElsewhere
	}
	return !needsServer
}

const rehearseElsewhere = "To rehearse in a disposable database, answer no and run rehearse with --server URL."

// rehearseMove runs the rehearsal that a preview lacks, and adds its result to the command.
func (d *Dialog) rehearseMove(ctx context.Context, s *Command, preview *Outcome) error {
	file := filepath.Join(os.TempDir(), "loopx-rehearsal-"+preview.Plan().OperationID+".json")
	oneCycle := cmdline.Separate("operations", "1") // it is rounded up, and a cycle has every kind of operation
	rehearse := s.Derive(render.RehearseCommand(authority.KindPostgreSQL, file).With(oneCycle))
	rehearse.Line = withServerOfMove(rehearse.Line, s.Line) // the private server takes that database's format
	result := rehearse.Run(ctx)
	if result.Refusal != nil {
		return d.askToDoWithoutRehearsal(ctx, s, preview, result)
	}
	report := render.RehearsalPassed(result.Rehearsal.Environment.LoopX) + "."
	if d.Typed.Has("details") {
		report += " Its result is in " + file
	}
	d.reportStep(report)
	s.addFlags(cmdline.Attached("rehearsal", file))
	return nil
}

// askToDoWithoutRehearsal asks about the hold if the private server did not start, which says nothing about the move.
// Any other failure of a rehearsal ends the dialog.
func (d *Dialog) askToDoWithoutRehearsal(ctx context.Context, s *Command, preview, failed *Outcome) error {
	hasNoServer := slices.Contains([]string{"server_programs_missing", "private_server_failed"}, failed.Refusal.Reason)
	for _, group := range acceptableHoldGroups(preview.holds()) {
		if hasNoServer && group.Code == hold.RehearsalMissing {
			d.whyHoldRemains[group.Code] = render.Sentence(failed.Refusal.Sentence) + " " + rehearseElsewhere
			return d.resolveHoldGroup(ctx, s, group)
		}
	}
	return stepError{failed}
}

// adviseContinuing gives an ended dialog the command that keeps its rehearsal and, after an interruption, its tenant.
func (d *Dialog) adviseContinuing(ctx context.Context, ended *output.Answer, s *Command) {
	hasRehearsed := s.Line.Has("rehearsal") && !d.Typed.Has("rehearsal")
	if hasRehearsed || (ctx.Err() != nil && d.tenant != "") {
		retry := d.typedWithTenant().WithoutGlobals().With(s.Line.Select("rehearsal")...)
		ended.SetNext(output.NextStep{Argv: retry.Argv()})
	}
}

// rehearsalCommandsTable has the commands that rehearse and migrate each Goal that lacks a rehearsal. --all takes no
// --rehearsal, because a rehearsal is of one Goal.
func (b *batch) rehearsalCommandsTable() screen.Table {
	t := screen.Table{Title: "To rehearse and migrate one Goal at a time:", Commands: true}
	for _, row := range b.rowsWithStatus(goalBlocked) {
		if len(row.holdsWithCode(hold.RehearsalMissing).Holds) == 0 {
			continue
		}
		file := "rehearsal-" + row.Goal + ".json"
		move := row.command.step().With(cmdline.Separate("rehearsal", file))
		if b.prompt != nil { // the dialog may only have assumed these answers
			move = move.Without("writers-stopped", "handoff-mode", "accept", "owner", "reason")
		}
		move = move.With(cmdline.On("confirm"))
		for _, line := range []cmdline.Line{render.RehearseCommand(b.request.To.Kind, file), move} {
			t.Add(cmdline.Split(row.commandForGoal(line)).WithGlobalsOf(row.command.Line).Offer(b.Program...))
		}
	}
	return t
}

// advisePromotionWithEvidence returns the typed promote with the file that the declined hold asks for.
func (d *Dialog) advisePromotionWithEvidence() output.NextStep {
	flag := "qualification"
	if d.declined.Code == hold.RehearsalMissing {
		flag = "rehearsal"
	}
	retry := d.Typed.WithoutGlobals().Without(flag).With(cmdline.Separate(flag, "FILE"))
	return output.NextStep{Argv: retry.Argv(), Need: advice.ForHold(d.declined.Holds[0])}
}
