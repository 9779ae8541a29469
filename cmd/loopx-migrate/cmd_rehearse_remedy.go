package main

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/serversetup"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/evidence/findings"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/advice"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/rehearsal"
)

// remedyForIncompleteRehearsal returns what lets the same command pass, or "" if that is not known. server is the value
// of --server.
func remedyForIncompleteRehearsal(report *evidence.Rehearsal, server string) string {
	if i := slices.IndexFunc(report.Phases, func(p evidence.Phase) bool { return p.Failed }); i >= 0 {
		return remedyForFailedPhase(report.Phases[i], server)
	}
	outcomes := report.Workload.Outcomes
	switch {
	case outcomes == nil || outcomes.Applied > 0:
		return ""
	case outcomes.Refused > 0:
		return "correct the workload so that at least one operation is applied"
	}
	return "add an operation that commits, such as create_todo, to the workload"
}

// remedyForFailedPhase returns the remedy for a failed phase, or "". Most of the usual remedies would send the user to
// repair a disposable copy.
func remedyForFailedPhase(phase evidence.Phase, server string) string {
	if findings.OfSource(phase) {
		return "stop the agents, or wait until they change no Todo or lease"
	}
	if cause := diagnosis.Of(phase.Err); server != "" && cause.Condition != "" {
		return remedyForRehearsalServer(server, cause)
	}
	switch refusal := failure.AsRefusal(phase.Err); refusal.Reason {
	case "no_space":
		return "free space in the folder of the copies, or choose another with `--work-dir`"
	case "stall_too_long", "stall_exceeded":
		return "allow a longer downtime with `--max-stall`"
	case loopx.NotUsable:
		return advice.For(refusal).Remedy()
	}
	return ""
}

// remedyForRehearsalServer returns the remedy for a fault of the server in --server, or "". Two of the usual remedies
// concern the configured server, which is production.
func remedyForRehearsalServer(url string, cause diagnosis.Cause) string {
	switch {
	case cause.Condition == diagnosis.NoSchema:
		return "prepare that database with `" + serversetup.InstallCommand(url, "") + "`"
	case cause.IsWrongPassword():
		return "give its password in PGPASSWORD or ~/.pgpass"
	}
	return cause.Remedy
}

// offerOtherRehearsal returns the next step for a rehearsal that cannot pass as it was typed, and otherwise nil.
func (e *env) offerOtherRehearsal(err error) *output.Answer {
	a := &output.Answer{}
	unusable, isUnusable := errors.AsType[rehearsal.UnusableArmError](err)
	strict, isStrict := errors.AsType[findings.GapError](err)
	switch {
	case isStrict:
		a.Fact("unchecked", strict.Gaps)
		switch strict.Gaps[0].Kind { // the retry must not repeat the cause
		case evidence.UncheckedSchema:
			e.typed = e.typed.Without("server")
		case evidence.UncheckedLoopX:
			e.typed = e.typed.Without("no-loopx-check")
		}
		a.SetNext(output.NextStep{Argv: e.retry().Argv(), Need: strict.Remedy})
	case isUnusable && len(unusable.Instead) > 0:
		var names []string
		for _, kind := range unusable.Instead {
			names = append(names, string(kind))
		}
		argv := e.retry().Without("arms").With(cmdline.Attached("arms", strings.Join(names, ","))).Argv()
		a.SetNext(output.NextStep{Argv: argv, Need: unusable.Remedy})
	case isUnusable:
		a.SetNext(output.NextStep{Argv: e.retry().Argv(), Need: unusable.Remedy})
	case failure.AsRefusal(err).Reason == "private_server_failed":
		const need = "prepare a disposable database with `pg install`, and put its URL in place of the example"
		withServer := e.retry().With(cmdline.Attached("server", "postgres://HOST/DATABASE"))
		a.SetNext(output.NextStep{Argv: withServer.Argv(), Need: need})
	default:
		return nil
	}
	return a
}

// rehearseUnlessFrozen runs rehearse, and leads from a frozen Goal to a rehearsal. Nobody has asked for abort, so that
// step has a prerequisite.
func (e *env) rehearseUnlessFrozen(ctx context.Context, c *cli.Context, g globals) (*output.Answer, error) {
	a, err := e.rehearse(ctx, c, g)
	if err == nil || failure.AsRefusal(err).Reason != "migration_frozen" {
		return a, err
	}
	const need = "decide to rehearse first rather than finish the move"
	a = cmp.Or(a, &output.Answer{})
	a.SetNext(output.NextStep{Argv: []string{request.CommandAbort}, Need: need}, e.retryAfterPreviousStep())
	return a, err
}
