package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/goals"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/failure/reason"
	"github.com/loopx-project/loopx-migrate/internal/postgres/servertarget"
	"github.com/loopx-project/loopx-migrate/internal/stores/storename"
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
	if r.Status != goalBlocked || !canResolveInteractively(holdsOf(r.answer)) {
		return r.Status
	}
	if slices.ContainsFunc(holdsOf(r.answer), func(h hold.Hold) bool { return !reason.Of(h.Code).EndsWithLease }) {
		return goalUnconfirmed
	}
	return goalWaiting
}

// batch moves many Goals, one at a time. It stores nothing of its own: each Goal's manifest says
// what is left to do, so the same command continues after any interruption.
type batch struct {
	*dialog
	request   cutover.Request
	words     []string // the command as it was typed
	details   bool
	since     time.Time
	rows      []*goalRow
	stoppedAt *goalRow // the Goal whose error ended the batch

	openFlow    func(row *goalRow) (*cutover.Flow, error)
	shortenPath func(path string) string
}

func (e *env) moveAll(ctx context.Context, c *cli.Context, g globals, rows []*goalRow) (*answer.Answer, error) {
	b, err := e.newBatch(c, g)
	if err != nil {
		return nil, err
	}
	b.rows, b.shortenPath = rows, e.shortenPath
	b.openFlow = func(row *goalRow) (*cutover.Flow, error) { return e.flowOpener(g, row.command.set)(row.Goal) }
	if err := b.previewAll(ctx); err != nil {
		return nil, err
	}
	if failed, err := b.prepareServerForAll(ctx); failed != nil || err != nil {
		return failed, err
	}
	a := &answer.Answer{Status: answer.Done}
	a.Fact("goals", rows)
	if !c.Bool("confirm") && !c.Bool("yes") {
		a.Status = answer.Preview
		a.Show(b.overviewTables()...)
		if len(b.rowsWithStatus(goalReady)) > 0 || slices.ContainsFunc(b.rowsWithStatus(goalBlocked), func(r *goalRow) bool { return canResolveInteractively(holdsOf(r.answer)) }) {
			a.Next = append(withoutFlags(e.words, "confirm", "yes"), "--confirm")
		}
		return a, b.summarize(a)
	}
	if err := b.showOverviewAndAsk(ctx); err != nil {
		return &answer.Answer{Effect: b.describeChangesMade()}, err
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
		case canExecute(row.answer):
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

// newBatch checks every flag before the first Goal is read.
func (e *env) newBatch(c *cli.Context, g globals) (b *batch, err error) {
	b = &batch{words: e.words, details: e.details}
	if b.dialog, err = e.newDialog(c, g); err != nil {
		return nil, err
	}
	if b.request, err = e.parseRequest(c); err != nil {
		return nil, err
	}
	for _, a := range b.request.Accept {
		if _, listed := reason.Lookup(a.Hold); !listed {
			return nil, usageError("acceptance_without_hold", "--accept names %s, and there is no such hold", a.Hold)
		}
		if hold.ByRecord(a.Hold) {
			return nil, usageError("hold_accepted_by_record", "the hold %s must be accepted for one Goal at a time, without --all", a.Hold)
		}
	}
	if b.request.Command == cutover.CommandCutover {
		if b.request.To, err = migrate.At(goals.Home{}, g.options()).ParseTarget(c.String("to")); err != nil {
			return nil, err
		}
		if b.request.To.Kind == "" || b.request.To.Elsewhere() {
			return nil, usageError("target_required", "cutover --all needs --to sqlite, --to file or a PostgreSQL server")
		}
	}
	if c.IsSet("since") {
		b.since, err = parseSince(c.String("since"), e.now())
	}
	return b, cmp.Or(err, (&cutover.Flow{Actor: g.actor}).Validate(b.request))
}

// dateLayout is the format of a migration's date in the table, in local time. --since accepts it too.
const dateLayout = "2006-01-02 15:04"

// parseSince parses the value of --since: a date, a date and a time, or an age.
func parseSince(text string, now time.Time) (time.Time, error) {
	if age, err := time.ParseDuration(text); err == nil && age > 0 {
		return now.Add(-age), nil
	}
	if days, err := strconv.Atoi(strings.TrimSuffix(text, "d")); err == nil && days > 0 && strings.HasSuffix(text, "d") {
		return now.AddDate(0, 0, -days), nil
	}
	for _, layout := range []string{time.DateOnly, dateLayout, time.DateTime, "2006-01-02T15:04", "2006-01-02T15:04:05", time.RFC3339} {
		if at, err := time.ParseInLocation(layout, text, now.Location()); err == nil {
			return at, nil
		}
	}
	return time.Time{}, usageError("flag_value", "--since is %q and must be a date such as 2026-03-01 or \"2026-03-01 14:30\", or an age such as 2h or 3d", text)
}

// needsPreview reports whether a Goal needs a preview, and otherwise marks its row as skipped. If the same
// move was interrupted earlier, it changes the row's command to resume.
func (b *batch) needsPreview(ctx context.Context, row *goalRow) bool {
	flow, err := b.openFlow(row)
	if err != nil {
		return true // the preview reports it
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
	m, to, back := s.Manifest, b.request.To, b.request.Command == cutover.CommandRollback
	if back && m != nil && m.Promotion != nil {
		row.MigratedAt = m.Promotion.PublishedAt.In(flow.Clock().Location())
	}
	switch {
	case !row.MigratedAt.IsZero() && row.MigratedAt.Before(b.since):
		row.Sentence = "migrated earlier"
	case m != nil && m.Intent != nil:
		if m.Intent.Command == b.request.Command && (back || m.Target.Kind == to.Kind && m.Target.Tenant == to.Tenant) {
			row.command = row.command.withWords(cutover.CommandResume)
		}
		return true
	case !s.Position.Live():
		return true
	case back && (m == nil || m.Phase != manifest.PhasePromoted || m.Final()):
		row.Sentence = "nothing to roll back"
	case !back && s.Verdict.Kind == to.Kind && (cutover.Seen{Observation: s.Observation}).Authority().Tenant != storename.ServiceTenant:
		row.Sentence = "already in " + to.Kind.Called()
	default:
		return true
	}
	row.Facts = map[string]any{"health": s.Health}
	if s.Health.Answer == "no" {
		row.Sentence += "; " + s.Health.Summary
	}
	row.Status = goalSkipped
	return false
}

// previewRow previews one Goal's command. A typed flag is passed on only if the Goal's holds require it:
// --handoff-mode must not change a Goal that has already chosen its mode.
func (b *batch) previewRow(ctx context.Context, row *goalRow) {
	preview := row.command.run(ctx)
	for row.command.addFlags(b.typedFlagsForHolds(holdsOf(preview))...) {
		preview = row.command.run(ctx)
	}
	row.recordResult(goalBlocked, b.previewWithAssumedAnswers(ctx, row.command, preview))
	if canExecute(row.answer) {
		row.Status = goalReady
	}
}

// typedFlagsForHolds returns those of the typed flags that resolve any of the holds.
func (b *batch) typedFlagsForHolds(holds []hold.Hold) (flags []string) {
	for _, h := range holds {
		accepts := func(a manifest.Accepted) bool { return a.Hold == h.Code && (a.Record == "" || a.Record == h.Record) }
		switch {
		case h.Code == hold.ModeUnsaid && b.request.HandoffMode != "":
			flags = append(flags, "--handoff-mode="+b.request.HandoffMode)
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
	plan, confirmed := planOf(r.answer), slices.Index(r.answer.Next, "--plan-digest")+1
	home, err := r.command.set.Home(r.Goal)
	if err != nil || plan.Command != cutover.CommandCutover || confirmed == 0 {
		return
	}
	shared, err := migrate.At(home, migrate.Options{}).Flow.Goal().GivenIdentity(ctx, manifest.Binding{Kind: plan.Target.Kind}, "")
	if err != nil || shared == "" {
		return
	}
	plan.Target.Identity = shared
	if digest, err := plan.Digest(); err == nil {
		r.answer.Next[confirmed] = digest
	}
}

// addStatusCounts adds to the answer how many Goals have each status.
func (b *batch) addStatusCounts(a *answer.Answer) {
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
	a.Sentence = screen.Count(len(b.rows), "Goal") + ": " + cmp.Or(strings.Join(parts, ", "), "nothing to do") + "."
	if a.Status == answer.Preview {
		a.Sentence += " This was a preview. Nothing was changed."
	}
	a.Effect = a.Sentence
}

// summarize counts the Goals, and returns the error that the command ends with.
func (b *batch) summarize(a *answer.Answer) error {
	b.addStatusCounts(a)
	if b.stoppedAt != nil {
		return b.stoppedBatchError(a)
	}
	return b.blockedGoalsError(a)
}

// blockedGoalsError returns the error for the Goals that are blocked, or nil if there are none. It also sets
// the next command.
func (b *batch) blockedGoalsError(a *answer.Answer) error {
	if blocked := b.rowsShownAs(goalBlocked); len(blocked) > 0 {
		first := blocked[0]
		cause := first.Sentence
		if holds := slices.DeleteFunc(holdsOf(first.answer), func(h hold.Hold) bool { return canResolveInteractively([]hold.Hold{h}) }); len(holds) > 0 && !first.failsBehindHolds() {
			cause = hold.ByKind(holds)[0].Means()
		}
		if a.Next == nil {
			words := withoutFlags(first.command.words, "accept", "owner", "reason")
			if b.request.HandoffMode == "auto" && first.store == authority.KindLegacy { // unlike a named mode, it changes no chosen one
				words = append(withoutFlags(words, "handoff-mode"), "--handoff-mode=auto")
			}
			a.Follow(first.adviseRetry(words))
		}
		return hold.Refuse(hold.KindRefused, "goals_blocked", "%s cannot move, first %s: %s", screen.Count(len(blocked), "Goal"), first.Goal, cause)
	}
	rest := b.rowsWithStatus(goalBlocked)
	if len(rest) == 0 {
		return nil
	}
	if a.Next == nil {
		a.Follow(b.commandResolvingHolds(rest))
	}
	need := "an answer is needed for"
	if len(b.rowsShownAs(goalUnconfirmed)) == 0 {
		need = "leases are still running in"
	}
	return hold.Refuse(hold.KindRefused, "goals_blocked", "%s %s", need, screen.Count(len(rest), "Goal"))
}

// failsBehindHolds reports whether the Goal's command has an error besides its holds, such as the outage of a server
// that a hold offers to give up. That error is the cause.
func (r *goalRow) failsBehindHolds() bool {
	return r.answer.Refusal != nil && reason.Of(r.Reason).Class == reason.Error
}

// commandResolvingHolds returns the typed command plus the flags that resolve the holds of rows. With
// --confirm it adds none, because that command asks instead.
func (b *batch) commandResolvingHolds(rows []*goalRow) (way answer.Way) {
	command := subcommand{words: withoutFlags(b.words, "yes")} // a script that runs the advised command must only get a preview
	for _, row := range rows {
		for _, h := range holdsOf(row.answer) {
			switch {
			case b.prompt != nil:
			case h.Code == hold.ModeUnsaid:
				command.addFlags("--handoff-mode=auto")
			case h.Code == hold.WritersRunning:
				way.Need = "stop every writer of the Markdown files"
				command.addFlags("--writers-stopped")
			case h.Acceptable:
				command.addFlags("--accept=" + h.Code)
			case b.wait == 0:
				command.addFlags("--wait=10m")
			}
		}
	}
	if len(withoutFlags(command.words, "accept")) < len(command.words) && len(withoutFlags(command.words, "reason")) == len(command.words) {
		command.addFlags("--reason=" + answer.ReasonToFill)
	}
	way.Argv = command.words
	return way
}

// stoppedBatchError returns the error of the Goal at which the batch stopped, and adds its effect and the
// next command to the answer.
func (b *batch) stoppedBatchError(a *answer.Answer) error {
	row, refusal := b.stoppedAt, *b.stoppedAt.answer.Refusal
	a.Goal, a.Next = row.Goal, row.commandForGoal("status")
	a.Fact("health", row.Facts["health"])
	if refusal.Kind == hold.KindInterrupted && row.Facts["result"] == nil {
		refusal.Sentence = "stopped at " + row.Goal + ": " + cmp.Or(row.effect(), "it was not changed")
	} else {
		a.Effect = strings.TrimSpace(row.answer.Effect + " " + a.Effect)
	}
	switch {
	case row.Reason == "loopx_check_failed" && len(row.answer.Next) > 0:
		a.Next = row.commandForGoal(row.answer.Next...)
		a.Effect += " This Goal has moved. Find the cause before you move the rest."
	case row.Status == goalMoved && len(b.rowsWithStatus(goalReady)) == 0:
		a.Next = row.commandForGoal(row.answer.Next...)
	case row.Status == goalMoved:
		a.Next = b.words
		a.Effect += " Check " + row.Goal + " with status --check-loopx."
	case refusal.Kind == hold.KindInterrupted || row.Status == goalReady:
		a.Next = b.words
	default:
		a.Effect += " The same command continues with the rest."
	}
	return &refusal
}

func (r *goalRow) effect() string {
	effect, _ := r.Facts["effect"].(string)
	return effect
}
