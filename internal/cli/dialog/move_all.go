package dialog

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/engine/assemble"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/discovery"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/status/servertarget"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// The statuses of a Goal in cutover --all and rollback --all.
const (
	goalReady   = "ready"
	goalSkipped = "skipped"
	goalBlocked = "blocked"
	goalMoved   = "done"
	goalFailed  = "failed"
)

// Statuses that text output shows for a blocked Goal that only needs a confirmation, or must wait for leases.
// JSON output reports both as "blocked".
const (
	goalUnconfirmed = "unconfirmed"
	goalWaiting     = "waiting for leases"
)

func (r *goalRow) shownStatus() string {
	if r.Status != goalBlocked || !canResolveInteractively(r.outcome.holds()) {
		return r.Status
	}
	if slices.ContainsFunc(r.outcome.holds(), func(h hold.Hold) bool { return !reason.Of(h.Code).EndsWithLease }) {
		return goalUnconfirmed
	}
	return goalWaiting
}

// batch moves many Goals, one at a time. It stores nothing of its own: each Goal's manifest says
// what is left to do, so the same command continues after any interruption.
type batch struct {
	*Dialog
	request   request.Request
	since     time.Time
	rows      []*goalRow
	stoppedAt *goalRow // the Goal whose error ended the batch
}

// MoveAll migrates or rolls back Goals. A rollback leaves out migrations from before since, which may be zero.
func (d *Dialog) MoveAll(ctx context.Context, r request.Request, since time.Time, found []discovery.Found) (*output.Answer, error) {
	b := &batch{Dialog: d, request: r, since: since, rows: d.newGoalRows(found)}
	for _, row := range b.rows { // an age would mean a later time in each preview
		row.command.Line = row.command.Line.Replace("since", cmdline.Attached("since", since.Format(time.RFC3339)))
	}
	if err := b.previewAll(ctx); err != nil {
		return nil, err
	}
	if failed, err := b.prepareServerForAll(ctx); failed != nil || err != nil {
		return failed, err
	}
	a := &output.Answer{Status: output.Done}
	a.Fact("goals", b.rows)
	if !d.Executes {
		a.Status = output.Preview
		a.Show(b.overviewTables()...)
		if len(b.rowsWithStatus(goalReady)) > 0 || slices.ContainsFunc(b.rowsWithStatus(goalBlocked), func(r *goalRow) bool { return canResolveInteractively(r.outcome.holds()) }) {
			a.Next = b.Typed.WithoutGlobals().With(cmdline.On("confirm")).Argv()
		}
		return a, b.summarize(a)
	}
	if err := b.showOverviewAndAsk(ctx); err != nil {
		return &output.Answer{Effect: b.describeChangesMade()}, err
	}
	ready, waiting := b.rowsWithStatus(goalReady), b.rowsWaitingForLeases()
	if err := b.confirmBatch(ctx, b.movableRows()); err != nil {
		a.Effect = b.describeChangesMade()
		return a, err
	}
	b.executeMoves(ctx, ready)
	for _, row := range waiting {
		if b.stoppedAt != nil {
			break
		}
		switch row.recordResult(goalBlocked, b.previewAfterLeasesEnd(ctx, row.command)); {
		case row.outcome.CanExecute():
			b.executeMoves(ctx, []*goalRow{row})
		case ctx.Err() != nil:
			b.stoppedAt = row
		}
	}
	if moved := b.rowsWithStatus(goalMoved); len(moved) > 0 {
		a.Show(b.notesTable(moved))
		if repairs := repairsTable(moved); len(repairs.Rows) > 0 {
			a.Show(repairs)
		}
	}
	return a, b.summarize(a)
}

func (b *batch) previewAll(ctx context.Context) error {
	for _, row := range b.rows {
		if b.needsPreview(ctx, row) {
			b.postponeLeaseWait(row.command)
			b.previewRow(ctx, row)
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	return nil
}

// DateLayout is the format of a migration's date in the table, in local time. --since accepts it too.
const DateLayout = "2006-01-02 15:04"

// needsPreview reports whether a Goal needs a preview, and otherwise marks its row as skipped. If the same
// move was interrupted earlier, it changes the row's command to resume.
func (b *batch) needsPreview(ctx context.Context, row *goalRow) bool {
	flow, err := b.OpenFlow(row.command)
	if err != nil {
		return true // the preview reports it
	}
	if gateway.Joined(flow.Place) {
		row.store = migrate.PostgreSQL
		row.Status, row.Reason, row.Sentence = goalSkipped, hold.LedElsewhere, "another host serves it; move it there"
		if b.request.Command == request.CommandRollback {
			if s, err := flow.Status(ctx); err == nil {
				row.Facts = map[string]any{"health": s.Health}
			}
		}
		return false
	}
	if servertarget.Check(ctx, *flow.Goal(), b.request.To.Server, b.request.To.Tenant) != nil {
		row.store = migrate.PostgreSQL
		return true
	}
	if selected := fence.ReadSelector(flow.Place).Selection; selected != nil && selected.Provider == migrate.PostgreSQL {
		flow.Server = cmp.Or(b.request.To.Server, flow.Server) // the same database, by an address that this command can use
	}
	s, err := flow.Status(ctx)
	if err != nil {
		return true
	}
	row.store = s.Verdict.Kind
	m, to, back := s.Manifest, b.request.To, b.request.Command == request.CommandRollback
	if back && m != nil && m.Promotion != nil && !records.IsExport(m) {
		row.MigratedAt = m.Promotion.PublishedAt.In(flow.Clock().Location())
	}
	switch {
	case !row.MigratedAt.IsZero() && row.MigratedAt.Before(b.since):
		row.Sentence = "migrated earlier"
	case m != nil && m.Export != nil: // --all never resumes an export
		return true
	case m != nil && m.Intent != nil:
		if m.Intent.Command == b.request.Command && (back || m.Target.Kind == to.Kind && m.Target.Tenant == to.Tenant) {
			row.command = row.command.Derive(cmdline.New(request.CommandResume))
		}
		return true
	case !s.Position.Live():
		return true
	case back && m == nil && loopx.HasImported(flow.Place):
		row.Sentence = "moved by LoopX itself, so there is no migration to roll back"
	case back && (m == nil || m.Phase != manifest.PhasePromoted || m.Final()):
		row.Sentence = "nothing to roll back"
		if storename.KeepsHistory(row.store) {
			row.Sentence += "; it stays in " + row.store.Called() + " unless cutover moves it"
		}
	case !back && s.Verdict.Kind == to.Kind:
		row.Sentence = "already in " + to.Kind.Called()
	default:
		return true
	}
	row.Facts, row.health = map[string]any{"health": s.Health}, s.Health
	if s.Health.Answer == "no" {
		row.Sentence += "; " + s.Health.Summary
	}
	row.Status = goalSkipped
	return false
}

// previewRow previews one Goal's command. A typed flag is passed on only if the Goal's holds require it:
// --handoff-mode must not change a Goal that has already chosen its mode.
func (b *batch) previewRow(ctx context.Context, row *goalRow) {
	b.completePreview(ctx, row, row.command.Run(ctx))
}

// completePreview is previewRow after the command's first run.
func (b *batch) completePreview(ctx context.Context, row *goalRow, preview *Outcome) {
	for row.command.addFlags(b.typedFlagsForHolds(preview.holds())...) {
		preview = row.command.Run(ctx)
	}
	row.recordResult(goalBlocked, b.previewWithAssumedAnswers(ctx, row.command, preview))
	if row.outcome.CanExecute() {
		row.Status = goalReady
	}
}

// typedFlagsForHolds returns those of the typed flags that resolve any of the holds.
func (b *batch) typedFlagsForHolds(holds []hold.Hold) (flags []cmdline.Option) {
	for _, h := range holds {
		accepts := func(a manifest.Accepted) bool { return a.Hold == h.Code && (a.Record == "" || a.Record == h.Record) }
		switch {
		case h.Code == hold.ModeUnsaid && b.request.HandoffMode != "":
			flags = append(flags, cmdline.Attached("handoff-mode", b.request.HandoffMode))
		case h.Code == hold.WritersRunning && b.request.WritersStopped, h.Acceptable && slices.ContainsFunc(b.request.Accept, accepts):
			flags = append(flags, b.acceptanceFlags(hold.Group{Code: h.Code, Holds: []hold.Hold{h}})...)
		}
	}
	return flags
}

func (b *batch) rowsWithStatus(status string) []*goalRow {
	return slices.DeleteFunc(slices.Clone(b.rows), func(r *goalRow) bool { return r.Status != status })
}

func (b *batch) rowsShownAs(status string) []*goalRow {
	return slices.DeleteFunc(slices.Clone(b.rows), func(r *goalRow) bool { return r.shownStatus() != status })
}

// updatePlanWithJournalIdentity inserts the journals' current store identity into a confirmed plan, and
// updates its digest. All journals of a runtime root share one identity, which the batch's first move
// creates. Errors are ignored here, because the execution checks the whole plan and reports them.
func (r *goalRow) updatePlanWithJournalIdentity(ctx context.Context) {
	plan := r.outcome.Plan()
	home, err := r.command.Set.Home(r.Goal)
	if err != nil || plan.Command != request.CommandCutover {
		return
	}
	stores := assemble.Flow(home, assemble.Options{}).Goal()
	shared, err := stores.InheritedIdentity(ctx, manifest.Binding{Kind: plan.Target.Kind}, "")
	if err != nil || shared == "" {
		return
	}
	plan.Target.Identity = shared
	if digest, err := plan.Digest(); err == nil {
		r.outcome.NextLine = r.outcome.NextLine.Replace("plan-digest", cmdline.Separate("plan-digest", digest))
	}
}

// addStatusCounts adds to the answer how many Goals have each status.
func (b *batch) addStatusCounts(a *output.Answer) {
	counts, parts := map[string]int{}, []string{}
	for _, status := range []string{goalMoved, goalFailed, goalReady, goalBlocked, goalSkipped} {
		counts[status] = len(b.rowsWithStatus(status))
	}
	for _, status := range []string{goalMoved, goalFailed, goalReady, goalUnconfirmed, goalWaiting, goalBlocked, goalSkipped} {
		if n := len(b.rowsShownAs(status)); n > 0 {
			parts = append(parts, fmt.Sprint(n, " ", status))
		}
	}
	a.Fact("counts", counts)
	a.Sentence = human.Count(len(b.rows), "Goal") + ": " + cmp.Or(strings.Join(parts, ", "), "nothing to do") + "."
	if a.Status == output.Preview {
		a.Sentence += " This was a preview. Nothing was changed."
	}
	a.Effect = a.Sentence
}

// summarize counts the Goals, and returns the error that the command ends with.
func (b *batch) summarize(a *output.Answer) error {
	b.addStatusCounts(a)
	a.Warnings = b.warnings
	defer b.warnOfSkippedGoals(a) // after the next command is chosen
	if b.stoppedAt != nil {
		return b.stoppedBatchError(a)
	}
	return b.blockedGoalsError(a)
}

// blockedGoalsError returns the error for the Goals that are blocked, or nil if there are none. It also sets
// the next command.
func (b *batch) blockedGoalsError(a *output.Answer) error {
	if blocked := b.rowsShownAs(goalBlocked); len(blocked) > 0 {
		first := blocked[0]
		cause := first.Sentence
		if holds := slices.DeleteFunc(first.outcome.holds(), func(h hold.Hold) bool { return canResolveInteractively([]hold.Hold{h}) }); len(holds) > 0 && !first.failsBehindHolds() {
			cause = hold.ByKind(holds)[0].Means()
		}
		if a.Next == nil {
			retry := first.command.step().Without("accept", "owner", "reason")
			if b.request.HandoffMode == "auto" && first.store == authority.KindLegacy { // unlike a named mode, it changes no chosen one
				retry = retry.Without("handoff-mode").With(cmdline.Attached("handoff-mode", "auto"))
			}
			a.SetNext(first.adviseRetry(retry))
		}
		return failure.Refuse(failure.KindRefused, "goals_blocked", "%s cannot move, first %s: %s", human.Count(len(blocked), "Goal"), first.Goal, cause)
	}
	rest := b.rowsWithStatus(goalBlocked)
	if len(rest) == 0 {
		return nil
	}
	if a.Next == nil {
		a.SetNext(b.commandResolvingHolds(rest))
	}
	need := "an answer is needed for"
	if len(b.rowsShownAs(goalUnconfirmed)) == 0 {
		need = "leases are still running in"
	}
	return failure.Refuse(failure.KindRefused, "goals_blocked", "%s %s", need, human.Count(len(rest), "Goal"))
}

// failsBehindHolds reports whether the Goal's command has an error besides its holds, such as the outage of a server
// that a hold offers to give up. That error is the cause.
func (r *goalRow) failsBehindHolds() bool {
	return r.outcome.Refusal != nil && reason.Of(r.Reason).Class == reason.Error
}

// commandResolvingHolds returns the typed command plus the flags that resolve the holds of rows. With
// --confirm it adds none, because that command asks instead.
func (b *batch) commandResolvingHolds(rows []*goalRow) (step output.NextStep) {
	command := Command{Line: b.Typed.Without("yes")} // a script that runs the advised command must only get a preview
	for _, row := range rows {
		for _, h := range row.outcome.holds() {
			switch {
			case b.prompt != nil:
			case h.Code == hold.ModeUnsaid:
				command.addFlags(cmdline.Attached("handoff-mode", "auto"))
			case h.Code == hold.WritersRunning:
				step.Need = "stop every writer of the Markdown files"
				command.addFlags(cmdline.On("writers-stopped"))
			case h.Acceptable:
				command.addFlags(cmdline.Attached("accept", h.Code))
			case b.Wait == 0:
				command.addFlags(cmdline.Attached("wait", "10m"))
			}
		}
	}
	if command.Line.Has("accept") && !command.Line.Has("reason") {
		command.addFlags(cmdline.Attached("reason", output.ReasonToFill))
	}
	step.Argv = command.step().Argv()
	return step
}

// stoppedBatchError returns the error of the Goal at which the batch stopped, and adds its effect and the
// next command to the answer.
func (b *batch) stoppedBatchError(a *output.Answer) error {
	row, refusal := b.stoppedAt, *b.stoppedAt.outcome.Refusal
	a.Goal, a.Next = row.Goal, row.commandForGoal(cmdline.New("status"))
	if health := row.outcome.Result.Health; health != nil {
		a.Fact("health", *health)
	}
	if refusal.Kind == failure.KindInterrupted && !row.outcome.wasExecuted() {
		refusal.Sentence = "stopped at " + row.Goal + ": " + cmp.Or(row.outcome.Result.Effect, "it was not changed")
	} else {
		a.Effect = strings.TrimSpace(row.outcome.Effect + " " + a.Effect)
	}
	switch {
	case row.Reason == "loopx_check_failed" && len(row.outcome.Next) > 0:
		a.Next = row.commandForGoal(row.outcome.NextLine)
		a.Effect += " This Goal has moved. Find the cause before you move the rest."
	case row.Status == goalMoved && len(b.rowsWithStatus(goalReady)) == 0:
		a.Next = row.commandForGoal(row.outcome.NextLine)
	case row.Status == goalMoved:
		a.Next = b.Typed.WithoutGlobals().Argv()
		a.Effect += " Check " + row.Goal + " with status --check-loopx."
	case refusal.Kind == failure.KindInterrupted || row.Status == goalReady:
		a.Next = b.Typed.WithoutGlobals().Argv()
	default:
		a.Effect += " The same command continues with the rest."
	}
	return &refusal
}
