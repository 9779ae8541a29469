// Package statefile renders the Todo sections of a Goal's state file from its store, compares the two, and replaces
// the file.
package statefile

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/format/validation"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// Rendering is a state file before and after its Todo sections are rendered from the authority's
// head.
type Rendering struct {
	Before markdown.Files
	Head   authority.Head
	From   driver.Ref
	After  markdown.Shown
	// backupPath is where the old state file is saved before it is replaced.
	backupPath string
	// Rebuilt is set if the Todo sections had to be added, because the file was missing, empty or
	// truncated.
	Rebuilt bool
	// formatted is set if a formatter has changed the Todo sections.
	formatted bool
	// Copies are the rows outside the sections that are removed.
	Copies []markdown.Copy
	// Recovered are validation commands from the saved originals, which are installed first.
	Recovered []validation.Command
	// Unfit is set if no state file can show the newest commit. Head may then be an earlier one.
	Unfit *UnfitValues
}

// Render reads the authority's head and the state file, and renders the new file in
// memory.
func Render(ctx context.Context, env *observe.Env) (d Rendering, err error) {
	seen, err := env.ReadAuthority(ctx)
	if err != nil {
		return d, err
	}
	return renderOrRepairStateFile(ctx, env, seen)
}

// renderOrRepairStateFile renders an earlier commit if no state file can show the head.
func renderOrRepairStateFile(ctx context.Context, env *observe.Env, seen observe.State) (Rendering, error) {
	d, err := RenderFrom(ctx, env, seen, env.LoadHead)
	if d.Unfit != nil {
		return d.renderEarlierCommit(ctx, env, seen)
	}
	return d, err
}

// RenderFrom is Render for a caller that has already read the Goal's state. load
// supplies the head.
func RenderFrom(
	ctx context.Context,
	env *observe.Env,
	seen observe.State,
	loadHead func(context.Context, driver.Ref) (authority.Head, error),
) (d Rendering, err error) {
	if seen.Verdict.Blocked {
		return d, failure.Refuse(failure.KindRefused, "no_store_is_authority", "%s", seen.Verdict.Detail).
			WithRemedy("follow `status` until the Goal takes writes again")
	}
	if !env.InStore(seen) {
		return d, failure.Refuse(failure.KindRefused, "no_store_is_authority",
			"the Goal is in its Markdown files, so there is no store to take the Todos from").
			WithRemedy("use the state file as it is; project is needed only after a migration")
	}
	if env.Registration.Outside() {
		return d, failure.Refuse(failure.KindRefused, hold.StateOutside, "the state file is outside the project's folder")
	}
	if d.Before, err = env.Goal().LoadFiles(); err != nil {
		return d, err
	}
	project := cmp.Or(env.Registration.Project, filepath.Dir(env.Registration.StateFile))
	if d.Before.StateMissing && !pathname.Exists(project) {
		return d, failure.Refuse(failure.KindRefused, markdown.CodeStateMissing, "%s", markdown.Moved)
	}
	d.backupPath = stateFileBackupPath(env, seen, d.Before)
	d.From = storeops.QuickReadRef(env.Goal(), seen.Authority())
	if d.Head, err = loadHead(ctx, d.From); err != nil {
		return d, err
	}
	err = storeops.CheckSameProject(env.Goal(), seen.Snapshot.Manifest)
	if err != nil && len(storeops.StrayWork(ctx, env.Goal(), seen.Authority(), d.Head)) > 0 {
		return d, err
	}
	err = d.renderTodoSections(env.Goal())
	if failure.AsRefusal(err).Reason == reason.ValidationMissing || err == nil && len(d.Copies) > 0 {
		err = d.renderWithRecoveredValidations(env, seen)
	}
	// A later LoopX may have hidden the only row with a validation command. Undoing a formatter does not need that row.
	if d.formatted && failure.AsRefusal(err).Reason == reason.ValidationMissing {
		state := markdown.UndoFormatting(d.Before.State, d.Head.Projection)
		if d.isCurrentForLaterLoopX(ctx, env, state) {
			d.After.State = state
			d.After.Changed = true
			return d, checkStateFileReplaceable(env.Goal())
		}
	}
	if d.isCurrentForLaterLoopX(ctx, env, d.Before.State) {
		d.After.State = d.Before.State
		d.After.Changed = false
		return d, nil
	}
	if reason.Of(failure.AsRefusal(err).Reason).OfValue {
		d.Unfit = d.findUnfitValues(ctx, env)
	}
	if d.Unfit != nil {
		return d, d.Unfit.refuse()
	}
	return d, err
}

// isCurrentForLaterLoopX reports whether a state file shows the head in a form of a later LoopX. That release would
// undo our rendering with its next write.
func (d Rendering) isCurrentForLaterLoopX(ctx context.Context, env *observe.Env, state []byte) bool {
	found, err := markdown.CheckDisplay(state, d.Head)
	hasLaterForm := found.Shortened || found.Foreign != 0
	needsRepair := found.Edited != 0 || len(d.Copies) > 0
	if err != nil || !hasLaterForm || needsRepair || FindMergeConflict(state) != nil {
		return false
	}
	program, _ := env.LoopX.Find(ctx) // without a LoopX, nothing is known to refuse the file
	_, unparsed := markdown.Parse(state).Read(markdown.Later)
	isOwnForm := program.Release.ShortensStateFile() && unparsed == nil
	if program.Release.Known() && !isOwnForm || program.Release == "" && !found.Shortened {
		return false
	}
	_, all, _ := markdown.Shows(state, d.Head.Projection) // CheckDisplay has parsed the file
	return all && reconcile.ShownCursor(state) <= d.Head.Cursor
}

// FindMergeConflict returns a refusal if a state file has the markers of a merge conflict.
func FindMergeConflict(state []byte) error {
	for _, finding := range markdown.Inspect(markdown.Files{State: state}, time.Time{}).Findings {
		if finding.Code == markdown.CodeStateConflict {
			return failure.Refuse(failure.KindRefused, markdown.CodeStateConflict,
				"a merge conflict begins in line %d of the state file", finding.Line)
		}
	}
	return nil
}

// renderTodoSections computes the new state file, and refuses if the old one could not be replaced.
func (d *Rendering) renderTodoSections(g *storeops.Goal) (err error) {
	if err := FindMergeConflict(d.Before.State); err != nil {
		return err
	}
	state := markdown.UndoFormatting(d.Before.State, d.Head.Projection)
	d.formatted = !bytes.Equal(state, d.Before.State)
	var base []byte
	base, d.Copies = markdown.RemoveCopies(state, d.Head.Projection)
	known := d.Before.Declarations()
	for _, c := range d.Copies { // a copy may be all that has its validation command
		known = append(known, c.Validation())
	}
	show := func(base []byte) (markdown.Shown, error) {
		return markdown.Display(base, d.Head.Projection, d.Head.Revision, known)
	}
	// The file is first rendered with its copies, so that errors and vanished rows have the lines that the user sees.
	d.After, err = show(state)
	missing, is := errors.AsType[*markdown.RenderError](err)
	switch {
	case is && missing.Reason == reason.SectionMissing && !hasActiveRows(base):
		// With rows under another heading, new sections would show those Todos twice, so the user must correct the file.
		d.Rebuilt = true
		d.After, err = show(appendEmptyTodoSection(base))
	case err == nil && len(d.Copies) > 0:
		vanished := d.After.Vanished
		d.After, err = show(base)
		d.After.Vanished = vanished
	}
	d.After.Changed = err == nil && !bytes.Equal(d.After.State, d.Before.State)
	if err != nil || !d.After.Changed {
		return classifyRenderError(err)
	}
	return checkStateFileReplaceable(g)
}

func checkStateFileReplaceable(g *storeops.Goal) error {
	if holds := storeops.StateFileHolds(g); len(holds) > 0 {
		return &failure.Refusal{
			Kind:     failure.KindRefused,
			Reason:   holds[0].Code,
			Sentence: holds[0].Detail,
			Err:      errors.New(holds[0].Local),
		}
	}
	return nil
}

// hasActiveRows reports whether a state file has Todo rows outside an archive.
func hasActiveRows(state []byte) bool {
	found := markdown.Inspect(markdown.Files{State: state}, time.Time{})
	isActive := func(r *markdown.Row) bool { return !r.Archived }
	return found.Listing != nil && slices.ContainsFunc(found.Listing.Rows, isActive) ||
		slices.ContainsFunc(found.Findings, func(f markdown.Finding) bool { return f.Code == markdown.CodeRowsUnlisted })
}

// appendEmptyTodoSection appends an empty Todo section to a state file.
func appendEmptyTodoSection(state []byte) []byte {
	section := []byte("## " + markdown.HeadingAgent + "\n")
	if len(state) > 0 && !bytes.HasSuffix(state, []byte("\n")) {
		section = append([]byte("\n"), section...)
	}
	return slices.Concat(state, markdown.WithLineEndsOf(state, section))
}

// classifyRenderError turns a failure to render the state file into a refusal. LoopX leaves the
// file unchanged in these cases too.
func classifyRenderError(err error) error {
	var render *markdown.RenderError
	var syntax *markdown.SyntaxError
	switch {
	case errors.As(err, &render) && render.Reason == reason.SectionMissing:
		return failure.Refuse(failure.KindRefused, render.Reason, "the state file has no section that LoopX updates")
	case errors.As(err, &render) && render.Reason == markdown.CodeSectionRepeated:
		return failure.Refuse(failure.KindRefused, markdown.CodeSectionRepeated,
			"the state file has two sections of %s Todos", render.Field)
	case errors.As(err, &render) && render.Reason == reason.ValidationMissing:
		return failure.Refuse(failure.KindRefused, render.Reason,
			"this host lacks the validation command of %s", render.TodoID)
	case errors.As(err, &render):
		return &failure.Refusal{
			Kind:     failure.KindRefused,
			Reason:   render.Reason,
			Sentence: cmp.Or(render.TodoID, "the store's Todos") + " cannot be written to this state file",
			Err:      err,
		}
	case errors.As(err, &syntax):
		return &failure.Refusal{
			Kind:     failure.KindRefused,
			Reason:   markdown.CodeStateUnreadable,
			Sentence: "the state file cannot be read",
			Err:      err,
		}
	}
	return err
}
