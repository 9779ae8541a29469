package dialog

import (
	"context"
	"os"
	"path/filepath"
	"slices"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/cli/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/cli/wording"
	"github.com/loopx-project/loopx-migrate/internal/failure/advice"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/view"
)

// offerRehearsal offers the rehearsal that a plan lacks, and adds its result to the command.
// It returns nil if none was run.
func (d *Dialog) offerRehearsal(ctx context.Context, s *Command, plan cutover.Plan) (*Outcome, error) {
	if plan.Command != cutover.CommandCutover {
		d.printLine("A frozen Goal cannot be rehearsed. If you rehearsed before the freeze, answer no and add --rehearsal FILE.")
		return nil, nil
	}
	if yes, err := d.prompt.offer(ctx, "Rehearse the move on a disposable copy first?"); !yes {
		return nil, err
	}
	result := filepath.Join(os.TempDir(), "loopx-rehearsal-"+plan.OperationID+".json")
	rehearse := s.Derive(wording.RehearseCommand(plan.Target.Kind, result).Without("server"))
	if target := s.Line.Value("to"); pgurl.Is(target) { // the private server takes that database's format
		rehearse.Line = rehearse.Line.WithGlobal("postgres", target)
	}
	a := rehearse.Run(ctx)
	switch {
	case a.Refusal == nil:
		passed := wording.RehearsalPassed(a.Rehearsal.Environment.LoopX)
		d.write(passed + ". Its result is in " + screen.Clean(result) + "\n")
		s.addFlags(cmdline.Attached("rehearsal", result))
	case a.Refusal.Reason == "server_programs_missing", a.Refusal.Reason == "private_server_failed":
		d.printLine(view.Sentence(a.Refusal.Sentence))
		a = nil
	}
	d.printLine("")
	return a, nil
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
		move := row.command.step().With(cmdline.Separate("rehearsal", file))
		if b.prompt != nil { // the dialog may only have assumed these answers
			move = move.Without("writers-stopped", "handoff-mode", "accept", "owner", "reason").With(cmdline.On("confirm"))
		}
		for _, line := range []cmdline.Line{wording.RehearseCommand(b.request.To.Kind, file), move} {
			t.Add(screen.Shell(slices.Concat(b.Program, cmdline.Spell(row.command.Line.Globals), row.commandForGoal(line))))
		}
	}
	return t
}

// advisePromotionWithEvidence returns the typed promote with the file that the declined hold asks for.
func (d *Dialog) advisePromotionWithEvidence() answer.NextStep {
	flag := "qualification"
	if d.declined.Code == hold.RehearsalMissing {
		flag = "rehearsal"
	}
	retry := d.Typed.WithoutGlobals().Without(flag).With(cmdline.Separate(flag, "FILE"))
	return answer.NextStep{Argv: retry.Argv(), Need: advice.ForHold(d.declined.Holds[0])}
}
