package check

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/legacy"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// refusalError is an answer of LoopX, as opposed to a crash or a time-out.
type refusalError string

// Error is LoopX's code and message.
func (r refusalError) Error() string { return string(r) }

// dryRunError marks the failure of a dry run, as opposed to that of the listing beside it.
type dryRunError struct{ error }

// Unwrap returns the failure.
func (e dryRunError) Unwrap() error { return e.error }

// failure reports a failed check. A cause that is known here replaces LoopX's message, which is then about a symptom.
func (c Checker) failure(ctx context.Context, kind authority.Kind, err error) *loopx.Report {
	failed := func(summary, remedy string) *loopx.Report {
		report := c.Report(loopx.Failed, loopx.CheckFailed, summary)
		report.Remedy = remedy
		return report
	}
	if lacks, remedy := c.Installation.Lacks(ctx, c.Program); lacks != "" {
		return failed(lacks, remedy)
	}
	_, dry := errors.AsType[dryRunError](err)
	var fault, remedy string
	if dry {
		fault, remedy = loopx.RuntimeOf(loopx.Owner(c.Goal.Place.Root())).Fault()
	}
	switch cause := cmp.Or(fault, loopx.Explain(err)); {
	case kind == authority.KindLegacy && fault == "" && c.blamesFiles(ctx, err):
		why := fmt.Sprintf("the Markdown files have a defect, which inspect names, and %s cannot list them (%s)", c.Name(), cause)
		report := c.NotChecked(why)
		report.Reason, report.Doubt = legacy.CodeStateUnreadable, why
		return report
	case !dry:
		return failed("the check with "+c.Name()+" failed: "+cause, "")
	case kind == authority.KindLegacy:
		return failed(c.Name()+" cannot list the Goal: "+cause, remedy)
	default:
		return failed(c.Name()+" fails a dry run of a write: "+cause, remedy)
	}
}

// blamesFiles reports whether LoopX refuses Markdown files that this program refuses too. It may still write
// them, as with a row that was pasted twice.
func (c Checker) blamesFiles(ctx context.Context, err error) bool {
	if _, refused := errors.AsType[refusalError](err); !refused {
		return false
	}
	_, err = read(ctx, c.Goal, manifest.Binding{Kind: authority.KindLegacy}, side.History.Load)
	return err != nil
}
