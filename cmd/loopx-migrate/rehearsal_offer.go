package main

import (
	"context"
	"os"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/evidence"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/view"
)

// offerRehearsal offers the rehearsal that a plan lacks, and adds its result to the command.
// It returns nil if none was run.
func (d *dialog) offerRehearsal(ctx context.Context, s *subcommand, plan cutover.Plan) (*answer.Answer, error) {
	if plan.Command != cutover.CommandCutover {
		d.printLine("A frozen Goal cannot be rehearsed. If you rehearsed before the freeze, answer no and add --rehearsal FILE.")
		return nil, nil
	}
	if yes, err := d.prompt.confirm(ctx, "Rehearse the move on a disposable copy first?"); !yes {
		return nil, err
	}
	result := filepath.Join(os.TempDir(), "loopx-rehearsal-"+plan.OperationID+".json")
	a := s.withWords("rehearse", "--arms="+string(plan.Target.Kind), "--out="+result).run(ctx)
	switch {
	case a.Refusal == nil:
		d.write("The rehearsal passed. Its result is in " + screen.Clean(result) + "\n")
		s.addFlags("--rehearsal=" + result)
		limitGiven := len(withoutFlags(s.words, "max-stall")) < len(s.words)
		if report, is := a.Facts["rehearsal"].(*evidence.Rehearsal); is && !limitGiven {
			s.addFlags(rehearsedStallFlags(report, plan.Target.Kind)...)
		}
	case a.Refusal.Reason == "server_programs_missing", a.Refusal.Reason == privateServerFailed:
		d.printLine(view.Sentence(a.Refusal.Sentence))
		a = nil
	}
	d.printLine("")
	return a, nil
}
