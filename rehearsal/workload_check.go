package rehearsal

import (
	"context"
	"errors"
	"fmt"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/coordination"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/format/jsondiff"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
)

// operationError is the error with which the operation at an index ended a workload.
type operationError struct {
	index int
	id    string
	err   error
}

func (e *operationError) Error() string { return "operation " + e.id + ": " + e.err.Error() }
func (e *operationError) Unwrap() error { return e.err }

// errNoSuchCommit is the error of a commit_again whose cursor is beyond the head.
var errNoSuchCommit = errors.New("commit_again names a commit that does not exist yet")

// checkWorkloadFitsSource refuses a workload that an arm could not run, before any arm is made.
func (r *run) checkWorkloadFitsSource(ctx context.Context) error {
	if r.workload.Origin == builtInOrigin {
		return nil
	}
	for i, o := range r.workload.Operations {
		if o.Verb == CommitAgain && o.Cursor > r.copiedTo.Cursor+authority.Cursor(i) {
			return r.workload.refuseLine(i, errNoSuchCommit.Error())
		}
		if r.kind == authority.KindLegacy && o.setsLegacyMode() {
			return r.workload.refuseLine(i, "no store that comes from Markdown files takes the handoff mode legacy")
		}
	}
	if r.kind != authority.KindLegacy {
		return nil
	}
	return r.checkWorkloadFitsMarkdown(ctx, r.base)
}

// checkWorkloadFitsMarkdown runs a workload of the user's on a copy of Markdown files, and then restores that.
func (r *run) checkWorkloadFitsMarkdown(ctx context.Context, files goalCopy) error {
	if r.workload.Origin == builtInOrigin {
		return nil
	}
	store, err := openFilesStore(files)
	if err != nil {
		return err
	}
	_, err = (&workloadRunner{store: store, clock: r.Clock}).runAll(ctx, r.workload)
	if failed, is := errors.AsType[*operationError](err); is {
		if why := whyNotExpressible(r.workload.Operations[failed.index], failed.err); why != "" {
			return r.workload.refuseLine(failed.index, why)
		}
	}
	if err != nil {
		return err
	}
	return store.restoreFiles(0)
}

func (o Operation) setsLegacyMode() bool {
	mode := coordination.Mode(o.arguments().Text("handoff_mode"))
	return o.Verb == coordination.SetHandoffMode && mode == coordination.LegacyMode
}

// arguments returns the members of With, or none if it is missing or invalid.
func (o Operation) arguments() canonical.Map {
	with, err := canonical.Append(nil, o.With)
	if err != nil {
		return nil
	}
	return canonical.MapOf(with)
}

// whyNotExpressible says why Markdown files cannot take an operation, or returns "" if the error has another cause.
func whyNotExpressible(o Operation, err error) string {
	var field string
	render, isRender := errors.AsType[*markdown.RenderError](err)
	record, isRecord := errors.AsType[*head.RecordError](err)
	_, isHeld := errors.AsType[*markdown.HoldError](err)
	switch {
	case errors.Is(err, errNoSuchCommit):
		return err.Error()
	case isRender:
		field = render.Field
	case isRecord:
		field = record.Field
	case !isHeld:
		return ""
	}
	if value := canonical.MapOf(o.arguments()["set"])[field]; value != nil {
		return fmt.Sprintf("Markdown files cannot hold %s as the %s of %s", jsondiff.Readable(value), field, o.TodoID)
	}
	return fmt.Sprintf("Markdown files cannot hold the result of %s: %s", o.Verb, err)
}

// refuseLine returns the refusal for the operation at an index.
func (w Workload) refuseLine(index int, why string) error {
	line := index + 2 // where Encode puts it
	if index < len(w.lines) {
		line = w.lines[index]
	}
	return failure.Refuse(failure.KindUsage, "workload_invalid", "%s", &WorkloadError{line, why}).
		WithRemedy("correct that line of the workload")
}
