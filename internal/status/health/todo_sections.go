package health

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strconv"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/status/statefile"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

const (
	cannotUpdate  = "LoopX cannot update the state file: "
	repeatTheEdit = "repeat the edit with `loopx todo`, if you want to keep it"
)

// warnOfStateFile adds a warning that ends once the user has done what need says, and has run project.
func (x examination) warnOfStateFile(code, summary, need string) {
	x.Health.warn(code, summary)
	x.suggestProject(need)
}

func (x examination) suggestProject(need string) {
	if h := &x.Health; h.Answer == Yes && h.err == nil {
		x.suggestNextStep(need, request.Request{Command: statefile.CommandProject})
	}
}

// checkTodoSections reports Todo sections that are malformed, behind the store or edited, and Todos that are shown
// twice. Each is confirmed by rendering the file, so that project is suggested only where it helps.
func (x examination) checkTodoSections(ctx context.Context, head authority.Head) {
	h := &x.Health
	d := x.Health.Display
	state, err := markdown.ReadState(x.env.Registration.StateFile)
	if err != nil {
		return // it is too large, as a remark says
	}
	shown, err := x.loadShownCommit(ctx, state, head)
	if err != nil {
		cause := failure.AsRefusal(err)
		h.warn(cause.Reason, "the state file could not be checked for edits: "+cause.Sentence)
	}
	found, err := markdown.CheckDisplay(state, shown)
	hasStrayWork := slices.ContainsFunc(d.Remarks, func(r hold.Hold) bool { return r.Code == storeops.WorkOutside })
	typed := 0
	isAltered := err != nil || found.Edited != 0 || found.Foreign != 0
	if !hasStrayWork && isAltered {
		typed = findTypedEdit(state, shown, found)
	}
	if x.checkStateFileSyntax(ctx, state, head, found, err, typed) {
		return
	}
	_, copies := markdown.RemoveCopies(state, head.Projection)
	isCurrent := d.Committed != 0 && !d.Pending()
	if isCurrent && found.Edited == 0 && len(copies) == 0 {
		return
	}
	rendered, err := statefile.RenderFrom(ctx, x.env, x.seen, func(context.Context, driver.Ref) (authority.Head, error) {
		return head, nil
	})
	if rendered.Unfit != nil {
		x.reportUnfitValues(rendered.Unfit) // project still repairs what is reported below
	} else if err != nil {
		x.reportRenderError(err)
		return
	}
	switch {
	case len(copies) > 0:
		summary := "LoopX does not update " + statefile.DescribeCopies(copies) +
			" of the state file, so agents may read a Todo twice, once with an old status"
		x.warnOfStateFile(markdown.CodeTodoIDTwice, summary, "")
	case len(rendered.Recovered) > 0:
		summary := cannotUpdate + "a validation command is only in the Markdown files that the migration saved"
		x.warnOfStateFile(reason.ValidationMissing, summary, "")
	case rendered.Rebuilt:
		x.warnOfStateFile(reason.SectionMissing, cannotUpdate+"it has no Todo sections", "")
	case typed != 0:
		h.warnOfWorkAtRisk("state_file_edited", describeTypedEdit(typed)+", and LoopX's next write erases the edit")
		x.suggestProject(repeatTheEdit)
	case found.Edited != 0 && !hasStrayWork:
		x.warnOfStateFile("state_file_edited", "a formatter has changed the Todo sections of the state file", "")
	case d.Pending() && rendered.Unfit == nil:
		h.warn(hold.ConsumerBehind,
			"committed, and not yet in the state file: the commits after cursor "+d.Shown.String()+
				". "+cmdline.GoalCommand(ctx, x.env.Place.GoalID(), "project --confirm")+" updates the file")
	}
}

// findTypedEdit returns the first line of the Todo sections with a change that no formatter makes, or 0. asSaved is
// the check of the file as it is.
func findTypedEdit(state []byte, shown authority.Head, asSaved markdown.DisplayCheck) int {
	found, err := markdown.CheckDisplay(markdown.UndoFormatting(state, shown.Projection), shown)
	if err != nil {
		return asSaved.Edited
	}
	return found.Edited
}

func describeTypedEdit(line int) string {
	return "the Todos in the state file were edited near line " + strconv.Itoa(line)
}

// loadShownCommit returns the commit that the state file would show if nobody had edited it. It is zero if that is
// unknown, or if the file is exactly as it was imported.
func (x examination) loadShownCommit(ctx context.Context, state []byte, head authority.Head) (authority.Head, error) {
	cursor := x.Health.Display.Shown
	m := x.seen.Snapshot.Manifest
	marks, err := markdown.Watermarks(state)
	if err != nil { // the caller reports it; a formatter breaks the markers, but keeps the watermarks
		cursor = reconcile.ShownCursor(state)
	}
	if len(marks) == 0 {
		if cursor != 0 || m == nil || m.Kept == nil {
			return authority.Head{}, nil
		}
		cursor = m.Source.Cursor
	}
	return observe.LoadCommit(ctx, x.env.Goal(), x.seen, head, cursor)
}

// checkStateFileSyntax reports a file that LoopX 2.1.1 cannot parse, and returns whether it did. Our parser speaks
// only for tested releases: another one may have written what it does not know. typed is the result of findTypedEdit.
func (x examination) checkStateFileSyntax(
	ctx context.Context,
	state []byte,
	head authority.Head,
	found markdown.DisplayCheck,
	broken error,
	typed int,
) (reported bool) {
	if broken == nil && found.Foreign == 0 {
		return false
	}
	release := x.findLoopXRelease(ctx)
	untested := release != "" && !release.Known()
	unformatted := markdown.UndoFormatting(state, head.Projection)
	_, unparsed := markdown.Parse(unformatted).Read(markdown.Later)
	var why string
	code := markdown.CodeStateUnreadable
	need := "correct that in the state file"
	switch conflict := statefile.FindMergeConflict(state); {
	case conflict != nil:
		code = markdown.CodeStateConflict
		why = failure.AsRefusal(conflict).Sentence
		need = "take either side of the conflict"
	case unparsed == nil && !bytes.Equal(unformatted, state):
		why = "a formatter has changed its Todo sections"
		need = ""
		if typed != 0 {
			x.Health.warnOfWorkAtRisk("state_file_edited", describeTypedEdit(typed)+", and `project` erases the edit")
			need = repeatTheEdit
		}
	case broken == nil && untested, unparsed == nil && (release == "" || release.ShortensStateFile()):
		return false
	case unparsed == nil:
		why = "a later release has shortened it, and wrote line " + strconv.Itoa(found.Foreign)
		need = ""
	default:
		why = unparsed.Error()
	}
	switch {
	case untested:
		x.warnOfStateFile(code, "loopx-migrate cannot parse the state file: "+why, need)
	case release.NeedsStateFile():
		x.Health.warn(code, cannotUpdate+why)
		const cause = "LoopX cannot read its state file"
		x.markAgentsGetNoTurn(loopx.CheckFailed, cause, need, request.Request{Command: statefile.CommandProject})
	default:
		x.warnOfStateFile(code, cannotUpdate+why, need)
	}
	if broken != nil && unparsed != nil {
		const doubt = "until it can be parsed, the state file may hold unnoticed work that the store lacks"
		x.Health.warnOfWorkAtRisk(code, doubt)
	}
	return true
}

// reportRenderError says why a state file that needs rendering cannot be rendered.
func (x examination) reportRenderError(err error) {
	h := &x.Health
	r := failure.AsRefusal(err)
	stale := func(need string) { x.warnOfStateFile(r.Reason, cannotUpdate+r.Sentence, need) }
	switch syntax, malformed := errors.AsType[*markdown.SyntaxError](err); {
	case r.Reason == markdown.CodeStateConflict:
		stale("take either side of the conflict")
	case r.Reason == reason.ValidationMissing && h.Shared.HasOffers():
		stale("")
	case r.Reason == reason.ValidationMissing:
		stale("get the command from the host that added the Todo")
	case malformed:
		summary := "the state file differs from the store, and loopx-migrate cannot update it: " + syntax.Error()
		x.warnOfStateFile(r.Reason, summary, "move that line out of the section")
	case slices.Contains([]string{reason.FileTooLarge, hold.StateOutside, reason.TwoStateFiles, reason.NoPermission},
		r.Reason):
		// These stop only the project command, not LoopX.
	case errors.Is(err, markdown.ErrMoving):
		// LoopX is updating the file.
	case r.Reason == markdown.CodeSectionRepeated:
		stale("move any prose out of the second section, and delete that section")
	case r.Reason == reason.SectionMissing:
		stale("rename the heading above the Todos to `## " + markdown.HeadingAgent + "`")
	case r.Kind == failure.KindRefused: // the cause is in the store, so no edit of the file helps
		stale("follow the advice of `loopx-migrate explain " + r.Reason + "`")
	default:
		h.warn(r.Reason, "the state file could not be compared with the store: "+r.Sentence)
	}
}

// reportUnfitValues warns that the state file is behind. A warning without a repair fails no monitor.
func (x examination) reportUnfitValues(u *statefile.UnfitValues) {
	switch {
	case u.Code == reason.ValidationMissing && x.Health.Shared.HasOffers():
		x.warnOfStateFile(u.Code, cannotUpdate+u.Cause, "")
	case u.Repair != "":
		x.warnOfStateFile(u.Code, cannotUpdate+u.Cause, u.Repair)
	default:
		summary := cannotUpdate + u.Cause + ". The store has all work: " + u.DescribeWorkaround()
		x.Health.Warnings = append(x.Health.Warnings, Warning{Reason: u.Code, Summary: summary, NoRemedy: true})
	}
}
