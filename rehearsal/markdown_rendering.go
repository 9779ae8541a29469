package rehearsal

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// createRenderedArm makes the legacy arm of a Goal in a store: a copy whose Markdown files have the head's Todos and
// leases, as far as an export would keep them, and are its authority.
func (r *run) createRenderedArm(ctx context.Context, a *arm) error {
	if err := r.checkWorkloadNeedsNoHistory(ctx); err != nil {
		return err
	}
	now, err := storeops.Query(ctx, r.Stores, r.source, authority.History.Load)
	if err != nil {
		return err
	}
	files, fit, err := r.renderHead(ctx, now.Projection)
	if err != nil {
		return err
	}
	r.fit = fit
	if err := r.checkWorkloadNeedsNoFittedValue(ctx); err != nil {
		return err
	}
	r.noteFittedValues()
	if a.goalCopy, err = r.base.duplicate(ctx, filepath.Join(r.dir, a.name)); err != nil {
		return err
	}
	if err := r.Guard.Copy(a.goalCopy.dir); err != nil {
		return err
	}
	if err := a.goalCopy.removeAuthority(); err != nil {
		return err
	}
	if err := a.goalCopy.writeFiles(files); err != nil {
		return err
	}
	return r.checkWorkloadFitsMarkdown(ctx, a.goalCopy)
}

// checkWorkloadNeedsNoHistory refuses a workload that counts the source's commits, which rendered files lack.
func (r *run) checkWorkloadNeedsNoHistory(ctx context.Context) error {
	for _, o := range r.workload.Operations {
		statesRevision := r.sourceTodos[o.TodoID] && o.arguments()[revisionArgument] != nil
		if o.Verb == CommitAgain || statesRevision {
			return refuseRenderedArm(ctx, "operation "+o.ID+" of the workload needs the history, and Markdown has none")
		}
	}
	return nil
}

// checkWorkloadNeedsNoFittedValue refuses a workload of the user's that could have another outcome on the rendered arm.
func (r *run) checkWorkloadNeedsNoFittedValue(ctx context.Context) error {
	if r.workload.Origin == builtInOrigin {
		return nil
	}
	for _, o := range r.workload.Operations {
		if field := r.fit.findDecisiveValue(o.TodoID); field != "" {
			why := fmt.Sprintf("operation %s of the workload names %s, whose %s that arm would not have as it is",
				o.ID, o.TodoID, field)
			return refuseRenderedArm(ctx, why).
				WithRemedy("give that operation another Todo, or remove that arm from " + reason.Options(ctx).Arms)
		}
	}
	return nil
}

// renderHead renders a head into the prose of the source's state file, as an export does. It leaves the prose out if
// the file is missing or damaged, or has lines for which LoopX would give no turn in Markdown.
func (r *run) renderHead(
	ctx context.Context,
	projection authority.Canonical,
) (files markdown.Returned, fit markdownFit, err error) {
	if !r.hasProjectionHead {
		return files, fit, refuseRenderedArm(ctx, "Markdown cannot hold a head of this schema")
	}
	if r.base.registration.StateFile == "" {
		return files, fit, refuseRenderedArm(ctx, "no registry names the Goal's state file")
	}
	live, err := r.base.loadFiles()
	if err != nil {
		return files, fit, err
	}
	validations := listValidations(live)
	files, _, err = renderInto(live, projection, validations)
	if err == nil && !costsTurns(live.Goal, files) {
		return files, newMarkdownFit(files.Findings, validations), nil
	}
	const blank = "## " + markdown.HeadingUser + "\n\n## " + markdown.HeadingAgent + "\n"
	files, prose, err := renderInto(markdown.Files{Goal: live.Goal, State: []byte(blank)}, projection, validations)
	if err != nil {
		return files, fit, refuseRenderedArm(ctx, err.Error())
	}
	fit = newMarkdownFit(files.Findings, validations)
	fit.stateFile = prose
	return files, fit, nil
}

// costsTurns reports whether rendered files have prose for which LoopX gives no turn: a stray check box, or a heading
// such as "Completed Work", which only in Markdown counts as a second section.
func costsTurns(goal string, files markdown.Returned) bool {
	found := markdown.Inspect(markdown.Files{Goal: goal, State: files.State}, farFuture).Findings
	return slices.ContainsFunc(slices.Concat(files.Findings, found), func(f markdown.Finding) bool {
		return f.Code == reason.NoTurn || f.Code == markdown.CodeSectionRepeated
	})
}

// renderInto replaces the Todos of a state file with those of a head. It also returns the file without any.
func renderInto(
	live markdown.Files,
	projection authority.Canonical,
	validations []markdown.Validation,
) (files markdown.Returned, prose []byte, err error) {
	emptied, err := removeDisplayedTodos(live, projection)
	if err != nil {
		return files, nil, err
	}
	files, err = markdown.RollBack(emptied, projection, validations, farFuture)
	return files, emptied.State, err
}

// removeDisplayedTodos returns files with only the prose of the live ones, in the head's handoff mode. The displayed
// rows may be stale or edited, and need not be in the order of LoopX's listing.
func removeDisplayedTodos(live markdown.Files, projection authority.Canonical) (markdown.Files, error) {
	mode := canonical.MapOf(projection).Text("handoff_mode")
	empty := head.New(live.Goal, mode, canonical.List(), canonical.List())
	state, _ := markdown.RemoveCopies(markdown.UndoFormatting(live.State, projection), projection)
	shown, err := markdown.Display(state, empty, "none", nil)
	return markdown.Files{Goal: live.Goal, State: markdown.InMode(shown.State, mode)}, err
}

// listValidations returns the validation commands in a Goal's declaration files and in its rows.
func listValidations(files markdown.Files) []markdown.Validation {
	known := files.Declarations()
	if listing, err := markdown.Parse(files.State).Read(markdown.Later); err == nil {
		for _, row := range listing.Rows {
			known = append(known, row.Validation())
		}
	}
	return known
}

func refuseRenderedArm(ctx context.Context, why string) *failure.Refusal {
	return failure.Refuse(failure.KindUsage, "arm_not_possible", "the Markdown arm cannot be made: %s", why).
		WithRemedy("remove that arm from " + reason.Options(ctx).Arms)
}

// removeAuthority removes a copy's store, selector and fence. It also removes the lease files and event logs from
// before the promotion, which LoopX would read again.
func (c goalCopy) removeAuthority() error {
	paths := []string{
		c.place.Selector(),
		c.place.FileDir(),
		c.place.SQLiteDir(),
		c.place.WriterFence(),
		c.place.ShadowManagement(),
		c.place.ShadowOutbox(),
		c.place.Migration(),
		c.place.LeaseDir(),
		filepath.Join(c.dir, filepath.FromSlash(logsRel)),
	}
	for _, path := range paths {
		if err := system.RemoveAll(path); err != nil {
			return err
		}
	}
	return nil
}

// putMarkdownFirst returns the arms with the legacy one first: LoopX's answers there are the reference for the stores.
func putMarkdownFirst(arms []*arm) []*arm {
	others := slices.DeleteFunc(slices.Clone(arms), func(a *arm) bool { return a.role == rendered })
	return append(rendered.filter(arms), others...)
}
