package cutover

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/head"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/failure/reason"
	"github.com/loopx-project/loopx-migrate/internal/loopx/validation"
	"github.com/loopx-project/loopx-migrate/internal/recovery/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/sharing/sharedgoal"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/legacy"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// CommandProject is the command that updates the state file from the store.
const CommandProject = "project"

// rendering is a state file before and after its Todo sections are rendered from the authority's
// head.
type rendering struct {
	before legacy.Files
	head   authority.Head
	from   side.Ref
	after  legacy.Shown
	// backupPath is where the old state file is saved before it is replaced.
	backupPath string
	// rebuilt is set if the Todo sections had to be added, because the file was missing, empty or
	// truncated.
	rebuilt bool
	// formatted is set if a formatter has changed the Todo sections.
	formatted bool
	// copies are the rows outside the sections that are removed.
	copies []legacy.Copy
	// recovered are validation commands from the saved originals, which are installed first.
	recovered []validation.Command
	// unfit is set if no state file can show the newest commit. head may then be an earlier one.
	unfit *unfitValues
}

// Project previews or executes an update of the state file's Todo sections from the store. Like LoopX, it
// marks the sections with the revision and keeps all prose. It removes any [legacy.Copy]. An execution renders the
// newest head, so new commits do not invalidate the plan. No outcome is stored, because the file only
// displays the Todos. Rendering may need validation commands that this host lacks. If other hosts offer them,
// the plan has a hold for each, and accepting the hold installs the command.
func (f *Flow) Project(ctx context.Context, r Request) (Result, error) {
	r.Command = CommandProject
	if err := f.Permitted(ctx, r); err != nil {
		return Result{}, err
	}
	if next, err := f.refuseIfWorkIsMissing(ctx); err != nil {
		return Result{Next: next}, err
	}
	if f.alreadyInstalledValidationCommands(r) {
		return f.updateStateFileAfterInstall(ctx, r, "replayed", len(r.Accept)), nil
	}
	d, err := renderStateFile(ctx, f)
	if hold.AsRefusal(err).Reason == validationMissing {
		if found, err := sharedgoal.FindValidations(ctx, f.Goal(), d.head.Projection); err != nil {
			return Result{}, err
		} else if len(found.Offered) > 0 {
			return f.installValidationCommands(ctx, r, found.Offered)
		}
	}
	if err != nil {
		return Result{}, err
	}
	plan := planStateFileUpdate(f, r, d)
	switch {
	case !r.Execute && !d.after.Changed:
		return Result{
			Command:     r.Command,
			Status:      "nothing_to_do",
			OperationID: r.OperationID,
			Facts:       stateFileUpdateFacts(d),
		}, nil
	case !r.Execute:
		return f.PreviewCopy(r, plan)
	case !d.after.Changed:
		return Result{
			Command:     r.Command,
			Status:      "replayed",
			OperationID: r.OperationID,
			Facts:       stateFileUpdateFacts(d),
		}, nil
	}
	if err := SamePlan(plan, r); err != nil {
		return Result{}, err
	}
	return executeStateFileUpdate(ctx, f, r, d)
}

// stripVolatilePlanFields removes from a plan of the project command everything that an agent's commit can
// change. It keeps the store's identity, the digest of what the state file will lose, and the accepted
// validation commands, which are named by their digests.
func stripVolatilePlanFields(p Plan) Plan {
	pinned := Plan{
		SchemaVersion: p.SchemaVersion,
		Command:       p.Command,
		GoalID:        p.GoalID,
		OperationID:   p.OperationID,
		Source:        PlanSide{Kind: p.Source.Kind, Identity: p.Source.Identity},
		Limits:        map[string]string{lostContentKey: p.Limits[lostContentKey]},
	}
	for _, a := range p.Accepted {
		pinned.Accepted = append(pinned.Accepted, manifest.Accepted{
			Hold:   a.Hold,
			Record: a.Record,
			Owner:  a.Owner,
			Reason: a.Reason,
		})
	}
	return pinned
}

// lostContentKey is the key of [rendering.digestContentToBeLost] in a plan's limits.
const lostContentKey = "losses"

// digestContentToBeLost returns a digest of the facts that a person must review before the state file is
// replaced: whether its Todo sections are missing, the copies, and the rows that the store lacks. Archived rows are
// left out, because LoopX's next write would drop them anyway.
func (d rendering) digestContentToBeLost() string {
	losses := strconv.AppendBool(nil, d.rebuilt)
	for _, row := range d.after.Vanished {
		if !row.Archived {
			losses = strconv.AppendQuote(losses, row.Text)
		}
	}
	for _, c := range d.copies {
		losses = append(strconv.AppendQuote(losses, c.Status+" "+c.Text), c.Fields.Spell()...)
	}
	return authority.DigestOf(losses).String()
}

// renderStateFile reads the authority's head and the state file, and renders the new file in
// memory.
func renderStateFile(ctx context.Context, f *Flow) (d rendering, err error) {
	seen, err := f.Look(ctx)
	if err != nil {
		return d, err
	}
	return renderOrRepairStateFile(ctx, f, seen)
}

// renderOrRepairStateFile renders an earlier commit if no state file can show the head.
func renderOrRepairStateFile(ctx context.Context, f *Flow, seen Seen) (rendering, error) {
	d, err := renderStateFileFrom(ctx, f, seen, f.loadHead)
	if d.unfit != nil {
		return d.renderEarlierCommit(ctx, f, seen)
	}
	return d, err
}

// renderStateFileFrom is renderStateFile for a caller that has already read the Goal's state. load
// supplies the head.
func renderStateFileFrom(
	ctx context.Context,
	f *Flow,
	seen Seen,
	loadHead func(context.Context, side.Ref) (authority.Head, error),
) (d rendering, err error) {
	if seen.Verdict.Blocked {
		return d, hold.Refuse(hold.KindRefused, "no_store_is_authority", "%s", seen.Verdict.Detail).
			WithRemedy("follow `status` until the Goal takes writes again")
	}
	if !f.InStore(seen) {
		return d, hold.Refuse(hold.KindRefused, "no_store_is_authority",
			"the Goal is in its Markdown files, so there is no store to take the Todos from").
			WithRemedy("use the state file as it is; project is needed only after a migration")
	}
	if f.Registration.Outside() {
		return d, hold.Refuse(hold.KindRefused, hold.StateOutside, "the state file is outside the project's folder")
	}
	if d.before, err = f.Goal().LoadFiles(); err != nil {
		return d, err
	}
	project := cmp.Or(f.Registration.Project, filepath.Dir(f.Registration.StateFile))
	if d.before.StateMissing && !pathname.Exists(project) {
		return d, hold.Refuse(hold.KindRefused, legacy.CodeStateMissing, "%s", legacy.Moved)
	}
	d.backupPath = stateFileBackupPath(f, seen, d.before)
	d.from = side.Beside(f.Goal(), seen.Authority())
	if d.head, err = loadHead(ctx, d.from); err != nil {
		return d, err
	}
	err = side.OtherProject(f.Goal(), seen.Snapshot.Manifest)
	if err != nil && len(side.StrayWork(ctx, f.Goal(), seen.Authority(), d.head)) > 0 {
		return d, err
	}
	err = d.renderTodoSections(f.Goal())
	if hold.AsRefusal(err).Reason == validationMissing || err == nil && len(d.copies) > 0 {
		err = d.renderWithRecoveredValidations(f, seen)
	}
	// A later LoopX may have hidden the only row with a validation command. Undoing a formatter does not need that row.
	if d.formatted && hold.AsRefusal(err).Reason == validationMissing {
		state := legacy.UndoFormatting(d.before.State, d.head.Projection)
		if d.isCurrentForLaterLoopX(ctx, f, state) {
			d.after.State = state
			d.after.Changed = true
			return d, checkStateFileReplaceable(f.Goal())
		}
	}
	if d.isCurrentForLaterLoopX(ctx, f, d.before.State) {
		d.after.State = d.before.State
		d.after.Changed = false
		return d, nil
	}
	if reason.Of(hold.AsRefusal(err).Reason).OfValue {
		d.unfit = d.findUnfitValues(ctx, f)
	}
	if d.unfit != nil {
		return d, d.unfit.refuse()
	}
	return d, err
}

// isCurrentForLaterLoopX reports whether a state file shows the head in a form of a later LoopX. That release would
// undo our rendering with its next write.
func (d rendering) isCurrentForLaterLoopX(ctx context.Context, f *Flow, state []byte) bool {
	found, err := legacy.CheckDisplay(state, d.head)
	hasLaterForm := found.Shortened || found.Foreign != 0
	needsRepair := found.Edited != 0 || len(d.copies) > 0
	if err != nil || !hasLaterForm || needsRepair || findMergeConflict(state) != nil {
		return false
	}
	program, _ := f.LoopX.Find(ctx) // without a LoopX, nothing is known to refuse the file
	if program.Release.Known() || program.Release == "" && !found.Shortened {
		return false
	}
	_, all, _ := legacy.Shows(state, d.head.Projection) // CheckDisplay has parsed the file
	return all && reconcile.ShownCursor(state) <= d.head.Cursor
}

// findMergeConflict returns a refusal if a state file has the markers of a merge conflict.
func findMergeConflict(state []byte) error {
	for _, finding := range legacy.Inspect(legacy.Files{State: state}, time.Time{}).Findings {
		if finding.Code == legacy.CodeStateConflict {
			return hold.Refuse(hold.KindRefused, legacy.CodeStateConflict,
				"a merge conflict begins in line %d of the state file", finding.Line)
		}
	}
	return nil
}

// renderTodoSections computes the new state file, and refuses if the old one could not be replaced.
func (d *rendering) renderTodoSections(g *side.Goal) (err error) {
	if err := findMergeConflict(d.before.State); err != nil {
		return err
	}
	state := legacy.UndoFormatting(d.before.State, d.head.Projection)
	d.formatted = !bytes.Equal(state, d.before.State)
	var base []byte
	base, d.copies = legacy.RemoveCopies(state, d.head.Projection)
	known := d.before.Declarations()
	for _, c := range d.copies { // a copy may be all that has its validation command
		known = append(known, c.Validation())
	}
	show := func(base []byte) (legacy.Shown, error) {
		return legacy.Display(base, d.head.Projection, d.head.Revision, known)
	}
	// The file is first rendered with its copies, so that errors and vanished rows have the lines that the user sees.
	d.after, err = show(state)
	missing, is := errors.AsType[*legacy.RenderError](err)
	switch {
	case is && missing.Reason == "section_missing" && !hasActiveRows(base):
		// With rows under another heading, new sections would show those Todos twice, so the user must correct the file.
		d.rebuilt = true
		d.after, err = show(appendEmptyTodoSection(base))
	case err == nil && len(d.copies) > 0:
		vanished := d.after.Vanished
		d.after, err = show(base)
		d.after.Vanished = vanished
	}
	d.after.Changed = err == nil && !bytes.Equal(d.after.State, d.before.State)
	if err != nil || !d.after.Changed {
		return classifyRenderError(err)
	}
	return checkStateFileReplaceable(g)
}

func checkStateFileReplaceable(g *side.Goal) error {
	if holds := side.Irreplaceable(g); len(holds) > 0 {
		return &hold.Refusal{
			Kind:     hold.KindRefused,
			Reason:   holds[0].Code,
			Sentence: holds[0].Detail,
			Err:      errors.New(holds[0].Local),
		}
	}
	return nil
}

// hasActiveRows reports whether a state file has Todo rows outside an archive.
func hasActiveRows(state []byte) bool {
	found := legacy.Inspect(legacy.Files{State: state}, time.Time{})
	isActive := func(r *legacy.Row) bool { return !r.Archived }
	return found.Listing != nil && slices.ContainsFunc(found.Listing.Rows, isActive) ||
		slices.ContainsFunc(found.Findings, func(f legacy.Finding) bool { return f.Code == legacy.CodeRowsUnlisted })
}

// appendEmptyTodoSection appends an empty Todo section to a state file.
func appendEmptyTodoSection(state []byte) []byte {
	section := []byte("## " + legacy.HeadingAgent + "\n")
	if len(state) > 0 && !bytes.HasSuffix(state, []byte("\n")) {
		section = append([]byte("\n"), section...)
	}
	return slices.Concat(state, legacy.WithLineEndsOf(state, section))
}

// Displayed says how the state file compares with the Goal's store.
type Displayed struct {
	// Committed is the newest commit, and Shown the last one that the file shows. They are equal if it is current.
	Committed, Shown authority.Cursor
	Served           bool     // the Goal is in PostgreSQL, where LoopX's commands do not update the file
	Unknown          []string // Todos that are in the file but not in the store
	// Missing is set if the Goal is in Markdown files and the file is missing, so that LoopX cannot read the Goal.
	Missing bool
	// Elsewhere is the revision of the store from which the file was rendered. It is set only if this runtime
	// root lacks that store, so that the file wrongly counts as the authority.
	Elsewhere authority.Revision
	// Remarks describe work that was written outside the authority and obstacles to a rollback,
	// each with advice.
	Remarks []hold.Hold
}

// Pending reports whether the store has commits that the file does not show yet.
func (d Displayed) Pending() bool { return d.Shown < d.Committed }

// Display compares the state file with the newest commit. Committed is 0 if the file shows no
// commit. The result is nil if there is no authority, or if the file is the authority and nothing
// is wrong with it.
func (f *Flow) Display(ctx context.Context) (*Displayed, error) {
	seen, err := f.Look(ctx)
	if err != nil || seen.Verdict.Blocked {
		return nil, err
	}
	var head authority.Head
	if f.InStore(seen) {
		if head, err = f.loadHead(ctx, side.Beside(f.Goal(), seen.Authority())); err != nil {
			return nil, err
		}
	}
	return f.compareStateFileWithHead(ctx, seen, head)
}

func (f *Flow) compareStateFileWithHead(ctx context.Context, seen Seen, head authority.Head) (*Displayed, error) {
	state, err := legacy.ReadState(f.Registration.StateFile)
	if !f.InStore(seen) && f.Registration.StateFile != "" {
		if remark := markdownSizeWarnings(f.Goal()); remark != nil {
			return &Displayed{Remarks: remark}, nil
		}
	}
	switch {
	case !f.InStore(seen) && f.Registration.StateFile != "" && errors.Is(err, fs.ErrNotExist):
		return &Displayed{Missing: true}, nil
	case err != nil:
		return warningsDespiteStateFileError(f.Goal(), seen, err)
	case !f.InStore(seen):
		if marks, err := legacy.Watermarks(state); err == nil && len(marks) > 0 {
			return &Displayed{Elsewhere: marks[0].Revision}, nil
		}
		return nil, nil
	}
	d := &Displayed{Served: seen.Authority().Tenant != "", Unknown: legacy.Unknown(state, head.Projection)}
	d.Remarks = findStatusWarnings(ctx, f.Goal(), seen, head)
	if shown, found := side.Displayed(f.Goal(), seen.Snapshot.Manifest, head); found {
		d.Committed = head.Cursor
		d.Shown = shown
	}
	return d, nil
}

// markdownSizeWarnings returns a warning for status if the Markdown files are too large to migrate.
func markdownSizeWarnings(g *side.Goal) []hold.Hold {
	_, err := g.AdmitFiles()
	if limit, is := errors.AsType[*system.LimitError](err); is {
		return []hold.Hold{{
			Code:   "file_too_large",
			Record: limit.Name,
			Detail: "the Goal is too large to migrate: " + limit.Sentence(),
		}}
	}
	return nil
}

// classifyRenderError turns a failure to render the state file into a refusal. LoopX leaves the
// file unchanged in these cases too.
func classifyRenderError(err error) error {
	var render *legacy.RenderError
	var syntax *legacy.SyntaxError
	switch {
	case errors.As(err, &render) && render.Reason == "section_missing":
		return hold.Refuse(hold.KindRefused, render.Reason, "the state file has no section that LoopX updates")
	case errors.As(err, &render) && render.Reason == legacy.CodeSectionRepeated:
		return hold.Refuse(hold.KindRefused, legacy.CodeSectionRepeated,
			"the state file has two sections of %s Todos", render.Field)
	case errors.As(err, &render) && render.Reason == validationMissing:
		return hold.Refuse(hold.KindRefused, render.Reason,
			"this host lacks the validation command of %s", render.TodoID)
	case errors.As(err, &render):
		return &hold.Refusal{
			Kind:     hold.KindRefused,
			Reason:   render.Reason,
			Sentence: cmp.Or(render.TodoID, "the store's Todos") + " cannot be written to this state file",
			Err:      err,
		}
	case errors.As(err, &syntax):
		return &hold.Refusal{
			Kind:     hold.KindRefused,
			Reason:   legacy.CodeStateUnreadable,
			Sentence: "the state file cannot be read",
			Err:      err,
		}
	}
	return err
}

// stateFileBackupPath returns the path for a backup of the state file, named after its content. A
// Goal that LoopX itself moved to a store has no migration id, and uses a fixed folder name.
func stateFileBackupPath(f *Flow, seen Seen, files legacy.Files) string {
	migration := "no-migration"
	if m := seen.Snapshot.Manifest; m != nil {
		migration = m.MigrationID
	}
	name := "before-project-" + authority.DigestOf(files.State).String()[:16] + ".json"
	return filepath.Join(f.Folder.Frozen(migration), name)
}

func planStateFileUpdate(f *Flow, r Request, d rendering) Plan {
	p := Plan{
		SchemaVersion: PlanSchema,
		Command:       r.Command,
		GoalID:        f.Place.GoalID(),
		OperationID:   r.OperationID,
		Source: PlanSide{
			Kind:     d.from.Kind,
			Identity: d.from.Identity,
			Cursor:   d.head.Cursor,
			Revision: d.head.Revision,
		},
		Limits: map[string]string{
			"state_file":   authority.DigestOf(d.before.State).String(),
			"shown":        authority.DigestOf(d.after.State).String(),
			lostContentKey: d.digestContentToBeLost(),
		},
	}
	p.Effects = []string{"render the Todo sections of the state file at cursor " +
		d.head.Cursor.String() + "; the sections are " + classifyStateFile(d)}
	if d.unfit != nil {
		p.Effects = append(p.Effects, "leave out the later commits: "+d.unfit.cause)
	}
	if d.formatted {
		p.Effects = append(p.Effects, "undo a formatter's changes to the sections; exclude the file from that formatter")
	}
	if d.rebuilt && len(d.copies) == 0 {
		p.Effects = append(p.Effects,
			"add the Todo sections, which the file lacks; the store has no prose, so restore lost prose from version control")
	}
	for _, row := range d.after.Vanished {
		p.Effects = append(p.Effects, describeTodoDroppedFromStateFile(row))
	}
	if len(d.recovered) > 0 {
		commands := screen.Count(len(d.recovered), "validation command")
		p.Effects = append(p.Effects, "recover "+commands+" from the Markdown files that the migration saved")
	}
	stays := "every byte outside the sections stays"
	if len(d.copies) > 0 {
		planRemovalOfCopies(&p, d.copies)
		stays = "every other line outside the sections stays, so a heading may be left without rows"
	}
	p.Effects = append(p.Effects, "keep the state file as it is now in "+f.Place.Rel(d.backupPath))
	p.Effects = append(p.Effects, stays+"; the store is not touched")
	return p
}

// describeTodoDroppedFromStateFile is the plan's entry for a row that rendering removes from the state file.
// A row added by hand has no id, and a plan must not contain Todo text, so the line number
// identifies it.
func describeTodoDroppedFromStateFile(row *legacy.Row) string {
	todo := cmp.Or(row.TodoID, "a Todo without an id")
	return "drop " + todo + " from the file, because the store does not have it (line " + strconv.Itoa(row.Line) + ")"
}

// classifyStateFile says whether the state file's Todo sections are missing, current, stale or edited by
// hand. Each rendered section has a mark that names its revision. The sections count as missing if no mark is
// readable. They count as edited if their marks match the head but their text does not.
func classifyStateFile(d rendering) string {
	marks, err := legacy.Watermarks(d.before.State)
	switch {
	case d.formatted && d.after.Changed:
		return "edited by hand"
	case err != nil || len(marks) == 0:
		return "missing"
	case !d.after.Changed:
		return "current"
	}
	found, _ := legacy.CheckDisplay(d.before.State, d.head) // Watermarks has parsed the file
	for _, mark := range marks {
		if mark.Revision != d.head.Revision || mark.Records != d.after.Sections[mark.Role] && !found.Shortened {
			return "stale"
		}
	}
	if found.Edited == 0 && (found.Shortened || len(d.copies) > 0) {
		return "current"
	}
	return "edited by hand"
}

func stateFileUpdateFacts(d rendering) map[string]string {
	return map[string]string{
		"cursor":            d.head.Cursor.String(),
		"provider_revision": string(d.head.Revision),
		"todos":             strconv.Itoa(len(head.Of(d.head.Projection).Todos)),
		"display":           classifyStateFile(d),
		"prose_sha256":      d.after.Narrative.String(),
	}
}

// executeStateFileUpdate renders the state file again under LoopX's locks, replaces it and reads it
// back. It refuses if the file would then lose more than planned.
func executeStateFileUpdate(ctx context.Context, f *Flow, r Request, planned rendering) (_ Result, err error) {
	held, err := fence.Lock(ctx, f.Place, fence.LockRequest{
		StateFile: f.Registration.StateFile,
		Wait:      f.LockWait,
		Operation: "loopx-migrate " + r.Command,
	})
	if err != nil {
		return Result{}, err
	}
	defer func() { err = errors.Join(err, held.Release()) }()
	seen, err := f.Look(ctx)
	if err != nil {
		return Result{}, err
	}
	d, err := renderOrRepairStateFile(ctx, f, seen)
	switch {
	case err != nil:
		return Result{}, err
	case !d.after.Changed: // LoopX or a gateway has updated the file meanwhile
		return Result{
			Command:     r.Command,
			Status:      "done",
			OperationID: r.OperationID,
			Facts:       stateFileUpdateFacts(d),
		}, nil
	case d.from.Identity != planned.from.Identity || d.digestContentToBeLost() != planned.digestContentToBeLost():
		return Result{}, hold.Refuse(hold.KindConflict, "plan_changed",
			"the Goal has another store, or the state file other Todos of its own, than in the preview")
	}
	if err := backUpAndReplaceStateFile(f, r, d); err != nil {
		return Result{begunOperation: r.OperationID}, err
	}
	// Read the file back and compare it with the head that was just rendered. The head is not loaded again,
	// because LoopX's locks do not keep other hosts from committing.
	again, err := renderStateFileFrom(ctx, f, seen, func(context.Context, side.Ref) (authority.Head, error) {
		return d.head, nil
	})
	if err != nil {
		return Result{begunOperation: r.OperationID}, err
	}
	if again.after.Changed || again.after.Narrative != d.after.Narrative {
		return Result{begunOperation: r.OperationID}, hold.Refuse(hold.KindUnproved, "read_back_differs",
			"the state file does not read back as it was rendered")
	}
	facts := stateFileUpdateFacts(again)
	if d.unfit != nil {
		facts["display"] = "stale"
	}
	facts["kept"] = f.Place.Rel(d.backupPath)
	return Result{Command: r.Command, Status: "done", OperationID: r.OperationID, Facts: facts}, nil
}

// backUpAndReplaceStateFile saves the old state file before replacing it, because text that people
// wrote inside the Todo sections exists nowhere else.
func backUpAndReplaceStateFile(f *Flow, r Request, d rendering) error {
	before := legacy.Files{Goal: f.Place.GoalID(), State: d.before.State}
	if _, err := f.Goal().WriteKept(d.backupPath, legacy.Kept{Files: before, OperationID: r.OperationID}); err != nil {
		return err
	}
	if err := f.installValidations(d.recovered); err != nil {
		return err
	}
	return side.PutFile(f.Registration.StateFile, d.after.State)
}
