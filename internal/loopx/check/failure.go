package check

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// refusalError is a refusal by LoopX, as opposed to a crash or a timeout.
type refusalError string

// Error is LoopX's code and message.
func (r refusalError) Error() string { return string(r) }

// dryRunError marks the failure of a dry run, as opposed to that of the concurrent listing.
type dryRunError struct {
	error
	verb string // for the message, such as "fails a dry run"
}

// Unwrap returns the failure.
func (e dryRunError) Unwrap() error { return e.error }

func timedOut(err error) bool {
	run, is := errors.AsType[*loopx.RunError](err)
	return is && run.TimedOut
}

// failureReport returns the report of a failed check. If the root cause is known here, it replaces LoopX's message,
// which names only a symptom.
func (c Checker) failureReport(ctx context.Context, kind authority.Kind, err error) *loopx.Report {
	failed := func(summary, remedy string) *loopx.Report {
		fault := loopx.Fault{Remedy: remedy}
		if strings.Contains(summary, "local_authority_provider_unavailable") { // LoopX's code, unless it was a symptom
			fault.Source = loopx.InMissingProvider
		}
		return fault.AddTo(c.Report(loopx.Failed, loopx.CheckFailed, summary))
	}
	if missing := loopx.FindMissingPrerequisite(ctx, c.Installation, c.Program); missing.Cause != "" {
		return missing.AddTo(failed(missing.Cause, ""))
	}
	if cause, remedy := loopx.FindEnvironmentFault(err); cause != "" {
		return loopx.Fault{Remedy: remedy, Source: loopx.InEnvironment}.AddTo(failed(cause, ""))
	}
	if noTurn, is := errors.AsType[noTurnError](err); is {
		report := failed(c.Name()+" gives no turn: "+noTurn.cause, cmp.Or(noTurn.remedy, "correct what `loopx status` reports"))
		report.Turn = loopx.Turn{Refusal: report.Summary, Remedy: report.Remedy}
		return report
	}
	dryRun, dry := errors.AsType[dryRunError](err)
	var fault, remedy string
	if dry || timedOut(err) {
		fault, remedy = loopx.RuntimeOf(loopx.Owner(c.Goal.Place.Root())).Fault()
	}
	switch cause := cmp.Or(fault, loopx.Explain(err)); {
	case fault == "" && timedOut(err):
		why := c.Name() + " was too slow for its check: " + cause + "; --loopx-timeout allows more"
		report := c.NotChecked(why)
		report.Reason, report.Doubt, report.TimedOut = loopx.CheckFailed, why, true
		return report
	case kind == authority.KindLegacy && fault == "" && c.isCausedByMarkdown(ctx, err):
		why := fmt.Sprintf("the Markdown files have a defect, which inspect names, and %s cannot list them (%s)", c.Name(), cause)
		report := c.NotChecked(why)
		report.Reason, report.Doubt = markdown.CodeStateUnreadable, why
		return report
	case !dry:
		return failed("the check with "+c.Name()+" failed: "+cause, remedy)
	default:
		return failed(c.Name()+" "+dryRun.verb+": "+cause, remedy)
	}
}

// isCausedByMarkdown reports whether LoopX refuses Markdown files that this program refuses too. LoopX may still be
// able to write to them, as with a row that was pasted twice.
func (c Checker) isCausedByMarkdown(ctx context.Context, err error) bool {
	if _, refused := errors.AsType[refusalError](err); !refused {
		return false
	}
	_, err = readLiveStore(ctx, c.Goal, manifest.Binding{Kind: authority.KindLegacy}, authority.History.Load)
	return err != nil
}
