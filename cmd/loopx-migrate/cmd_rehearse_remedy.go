package main

import (
	"cmp"
	"context"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/evidence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/failure/advice"
	"github.com/loopx-project/loopx-migrate/internal/failure/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/verify/failures"
)

// explainIncompleteRehearsal returns the first reason why a rehearsal is incomplete, and what lets the same command
// pass. The remedy is "" if none is known. server is the value of --server.
func explainIncompleteRehearsal(report *evidence.Rehearsal, server string) (cause, remedy string) {
	if i := slices.IndexFunc(report.Phases, func(p evidence.Phase) bool { return p.Failed }); i >= 0 {
		return report.Reasons[0], remedyForFailedPhase(report.Phases[i], server)
	}
	outcomes := report.Workload.Outcomes
	switch {
	case outcomes == nil || outcomes.Applied > 0:
		return report.Reasons[0], ""
	case outcomes.Refused > 0:
		return "the workload committed nothing; its refusals were " + failures.Refusals(report.Workload),
			"correct the workload so that at least one operation is applied"
	}
	return "the workload committed nothing", "add an operation that commits, such as create_todo, to the workload"
}

// remedyForFailedPhase returns the remedy for a failed phase, or "". Most of the usual remedies would send the user to
// repair a disposable copy.
func remedyForFailedPhase(phase evidence.Phase, server string) string {
	if failures.OfSource(phase) {
		return "stop the agents, or wait until they change no Todo or lease"
	}
	if cause := diagnosis.Of(phase.Err); server != "" && cause.Condition != "" {
		return remedyForRehearsalServer(server, cause)
	}
	switch refusal := hold.AsRefusal(phase.Err); refusal.Reason {
	case "no_space":
		return "free space in the folder of the copies, or choose another with `--work-dir`"
	case "stall_too_long", "stall_exceeded":
		return "allow a longer downtime with `--max-stall`"
	case loopx.NotUsable:
		return advice.For(refusal).Remedy()
	}
	return ""
}

// rehearseUnlessFrozen runs rehearse, and leads from a frozen Goal to a rehearsal. Nobody has asked for abort, so that
// step has a prerequisite.
func (e *env) rehearseUnlessFrozen(ctx context.Context, c *cli.Context, g globals) (*answer.Answer, error) {
	a, err := e.rehearse(ctx, c, g)
	if err == nil || hold.AsRefusal(err).Reason != "migration_frozen" {
		return a, err
	}
	const need = "decide to rehearse first rather than finish the move"
	a = cmp.Or(a, &answer.Answer{})
	a.Follow(answer.Way{Argv: []string{cutover.CommandAbort}, Need: need}, e.retryAfterPreviousStep())
	return a, err
}
