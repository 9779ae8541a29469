package states

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure/advice"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// NextStep is a command that the operator can run in the Goal's current state.
type NextStep struct {
	// Do is the command to preview, with its arguments. The caller formats them as flags. For each
	// hold that the command accepts, the operator supplies the responsible person and the reason.
	Do request.Request
	// Need is what the operator must do by hand before Do can succeed, if anything.
	Need string
	// Ends is the kind of store that takes writes after the command has finished, or empty if none
	// does.
	Ends authority.Kind
	// AfterPrevious is set if Need asks only that the previous step has finished. This step is no alternative to it.
	AfterPrevious bool
	// Loses says what a way back gives up, such as "nothing". It is empty for other steps, and if only the command's
	// preview can tell.
	Loses string
}

// Other commands that a next step can name.
const (
	commandStatus  = "status"
	commandGrants  = "grants"
	commandProject = "project"
)

// Row is one state in the table of states that docs/states.md shows.
type Row struct {
	ID    string // stable identifier in snake case, for programs
	Name  string // the older name of the state; also stable, because it appears in JSON
	Means string // the description of the state for the operator
	Ways  string // the next steps for the manual, with the commands in backquotes
	Idle  bool   // no action is needed, and the next steps are optional

	template  string // Means with its placeholders, such as {source} and {command}, not yet filled in
	applies   func(Position) bool
	nextSteps func(Position) []NextStep
}

// PositionsTable returns every state that a Goal can be in. The first row that applies is the
// Goal's state, so problems are listed before the normal states that they would otherwise match.
func PositionsTable() []Row { return slices.Clone(stateTable()) }

var stateTable = sync.OnceValue(func() []Row {
	rows := slices.Concat(statesOfRestoreOrHandOver(), statesOfOwnershipProblems(), statesOfOutdatedStore(),
		statesOfMissingCommitsOrUnowned(), statesOfManifestProblems(), statesOfUnexplainedFence(),
		statesOfDamagedStore(), statesOfLiveGoal(), statesOfLostAuthority(), statesBeforePromotion(),
		statesOfUnfinishedPromotion(), statesOfUnfinishedRollback(), statesOfOtherwiseBlockedGoal())
	for i, row := range rows {
		rows[i].template, rows[i].Means = row.Means, Position{}.fillStateDescription(row.Means)
	}
	return rows
})

// wordsOfExport adapts the descriptions of a rollback's states to an export, which passes through the same ones.
var wordsOfExport = strings.NewReplacer(
	"the rollback", "the export",
	"{command}", "the export",
	"the migration was {undone}", "the export is complete",
)

// fillStateDescription replaces the placeholders in a state's description with the names of the
// stores and of the interrupted command. It uses general words for those that are unknown.
func (p Position) fillStateDescription(template string) string {
	if p.isExport {
		template = wordsOfExport.Replace(template)
	}
	source, target, command := "the source", "the target", "a command"
	if p.A.Kind != "" {
		source = p.A.Kind.Called()
	}
	if p.B.Kind != "" {
		target = p.B.Kind.Called()
	}
	if p.interrupted != "" {
		command = "the " + request.Noun(p.interrupted)
	}
	undone := map[manifest.Phase]string{manifest.PhaseAborted: "aborted", manifest.PhaseRolledBack: "rolled back"}[p.Phase]
	damaged := cmp.Or(p.damagedStore().Kind.Called(), "a store")
	return strings.NewReplacer("{damaged}", damaged, "{source}", source, "{target}", target, "{command}", command,
		"{undone}", cmp.Or(undone, "aborted or rolled back"),
		"{later work}", cmp.Or(p.outdated.Cause, "older files were put back, and another store has later work"),
		"{unreachable}", cmp.Or(p.cause.What, "the selected store is unreachable"),
		"{target unreachable}", cmp.Or(p.B.cause.What, target+" is unreachable"),
		"{source lost}", cmp.Or(p.A.cause.What, source+" is unreachable or has lost data since the migration began")).Replace(template)
}

// Describe describes the state, with the names of the stores and of the interrupted command.
func (p Position) Describe() string {
	means := p.fillStateDescription(p.Row().template)
	if p.Row().ID == "loopx_blocked" && p.lacksSelector() {
		means = p.Authority.Detail
	}
	if gone := hold.DescribeMove(p.movedTo); gone != "" {
		means += "; " + gone + ", " + p.root.Name
	}
	if p.missingCommits != 0 {
		verb := "are"
		if p.missingCommits == 1 {
			verb = "is"
		}
		means += fmt.Sprintf("; at least %s %s missing, %s", p.missingCommits, verb, p.describeMissingCursors())
	}
	if p.rollbackPruned && p.Row().Idle {
		means += "; prune has made a rollback impossible"
	}
	if p.authorityStore().diverged {
		means += "; the commit that this host saw at cursor " + p.seenCursor.String() + " is missing"
	}
	return means
}

// Row returns the first row of the table of states that applies to the position.
func (p Position) Row() Row {
	rows := stateTable()
	return rows[slices.IndexFunc(rows, func(r Row) bool { return r.applies(p) })]
}

// restrictRows adds a condition to each of the rows, and returns them.
func restrictRows(rows []Row, condition func(Position) bool) []Row {
	for i, row := range rows {
		rows[i].applies = func(p Position) bool { return condition(p) && row.applies(p) }
	}
	return rows
}

// NextSteps returns up to three next steps, best first. It is a pure function, and returns at least one
// step whenever no store takes writes.
func (p Position) NextSteps() []NextStep {
	steps := p.nextStepsIfServerLost()
	if steps != nil {
		return steps
	}
	if p.lastResult != nil {
		steps = p.nextStepsAfterCommand(*p.lastResult)
	}
	if steps == nil {
		steps = p.nextStepsOfState()
		if p.lastResult != nil && p.lastResult.failed() {
			steps = p.fitStepsToRequest(steps, *p.lastResult)
		}
	}
	if p.A.viaService { // a joined host cannot move or repair the Goal; status reports the problem
		if steps = slices.DeleteFunc(steps, func(w NextStep) bool {
			return len(w.Do.Accept) == 0 && (w.Do.Command != request.CommandAdopt || !p.seenDamaged)
		}); len(steps) == 0 {
			return []NextStep{newNextStep(commandStatus, p.authorityStore().Kind)}
		}
	}
	if p.rollbackPruned {
		steps = slices.DeleteFunc(steps, func(w NextStep) bool { return w.Do.Command == request.CommandRollback })
		if len(steps) == 0 {
			return []NextStep{newNextStep(commandStatus, p.authorityStore().Kind)}
		}
	}
	return steps[:min(len(steps), 3)]
}

// nextStepsOfState returns the steps of the Goal's row in the table of states, or its ways back where they say more.
func (p Position) nextStepsOfState() []NextStep {
	awaitsVerification := p.lastResult == nil && p.Row().ID == "verification_interrupted"
	// With a fault in either store, only the state after resume shows what a rollback needs.
	isSourceReady := p.A.seemsUnchanged() && !p.A.isUnusable() && p.A.Where != WhereTwo
	mayRollBack := isSourceReady && p.B.Where != WhereTwo
	if (awaitsVerification && mayRollBack) || p.hasUnreadableTables() {
		if ways := p.WaysBack(Findings{}); ways != nil {
			return ways
		}
	}
	return p.Row().nextSteps(p)
}

// IsShownWhenIdle reports whether the step is worth showing when no action is needed. It is false for a step
// that starts another migration or runs status again.
func (w NextStep) IsShownWhenIdle() bool {
	return !slices.Contains([]string{request.CommandFreeze, request.CommandCutover, commandStatus}, w.Do.Command)
}

// nextCommand maps each stage of a frozen migration to the command that continues it.
var nextCommand = map[Stage]string{StageFrozen: request.CommandImport,
	StageCopied: request.CommandCompare, StageCompared: request.CommandPromote,
	StageInstalled: request.CommandPromote, StagePublished: request.CommandPromote}

// newNextStep returns a next step that runs command without arguments. ends is the kind of store
// that takes writes afterwards.
func newNextStep(command string, ends authority.Kind) NextStep {
	return NextStep{Do: request.Request{Command: command}, Ends: ends}
}

// afterPreviousStep returns the step as one that has to wait for the step before it.
func (w NextStep) afterPreviousStep() NextStep {
	w.AfterPrevious = w.Need == ""
	return w.withPrerequisite(advice.AfterPreviousStep)
}

// withPrerequisite returns the step with one more thing that the operator must do first.
func (w NextStep) withPrerequisite(need string) NextStep {
	if w.Need == "" {
		w.Need = need
	} else if need != "" && need != w.Need {
		w.Need += "; " + need
		w.AfterPrevious = false
	}
	return w
}

// withWritersStopped returns the step with --writers-stopped, and with the prerequisite that makes that true.
func (w NextStep) withWritersStopped() NextStep {
	w.Do.WritersStopped = true
	return w.withPrerequisite("stop every writer of the files: old LoopX releases, editors and scripts")
}

// withAcceptedHold returns the step with an added --accept CODE:RECORD. The record is what the hold
// concerns, such as a path or a cursor.
func (w NextStep) withAcceptedHold(hold, record string) NextStep {
	if one := (manifest.Accepted{Hold: hold, Record: record}); !slices.Contains(w.Do.Accept, one) {
		w.Do.Accept = append(slices.Clone(w.Do.Accept), one)
	}
	return w.losing(cmp.Or(lossesByHold[hold], w.Loses))
}

// leaseWait is how long a suggested cutover or rollback waits for active leases to end.
const leaseWait = 10 * time.Minute

// adjustedForHolds returns the step adjusted so that the holds do not block it. The step accepts the
// holds that can be accepted, and a cutover or rollback waits for active leases. Other holds become
// a prerequisite for the operator. Holds that block only a promotion are ignored unless the step is
// promote or cutover.
func (w NextStep) adjustedForHolds(holds []manifest.Hold) NextStep {
	if w.Do.Command != request.CommandCutover && w.Do.Command != request.CommandPromote {
		holds = slices.DeleteFunc(slices.Clone(holds), func(h manifest.Hold) bool { return hold.OfPromotion(h.Code) })
	}
	isBlocked := false
	for _, kind := range hold.ByKind(hold.Blocking(holds)) {
		if kind.Code == hold.LeaseActive && slices.Contains([]string{request.CommandCutover, request.CommandRollback}, w.Do.Command) {
			w.Do.Wait = cmp.Or(w.Do.Wait, leaseWait)
			continue
		}
		if kind.Code == hold.WritersRunning { // without --writers-stopped the command would be refused again
			w = w.withWritersStopped()
			continue
		}
		if !kind.Holds[0].Acceptable && kind.Code != hold.ModeUnsaid {
			isBlocked = true
		}
	}
	if isBlocked {
		w = w.withPrerequisite(advice.ForHolds(holds))
	}
	w.Do.Accept = append(slices.Clone(w.Do.Accept), hold.Acceptances(holds)...)
	return w
}

// adviseCutoverOrFreeze returns cutover and freeze, which start a migration or continue one whose
// source is still live.
func (p Position) adviseCutoverOrFreeze(target request.Target) []NextStep {
	steps := []NextStep{newNextStep(request.CommandCutover, cmp.Or(target.Kind, p.B.Kind)), newNextStep(request.CommandFreeze, "")}
	for i := range steps {
		steps[i].Do.To, steps[i].Do.WritersStopped = target, p.newMigration.WritersStopped
		steps[i].Do.HandoffMode = p.newMigration.HandoffMode
		steps[i] = p.withPrerequisiteToClearLocation(steps[i], p.B).adjustedForHolds(p.holds)
	}
	return steps
}

// adviseContinuing returns the step that continues the migration: resume if a command was
// interrupted, and otherwise the command for the next stage.
func (p Position) adviseContinuing() NextStep {
	if p.interrupted != "" {
		return p.adviseResume()
	}
	if p.Reached < StageFrozen {
		return p.adviseCutoverOrFreeze(request.Target{})[0] // unlike freeze, cutover limits the downtime
	}
	next := newNextStep(nextCommand[p.Reached], "")
	if next.Ends = p.writableStoreAfter(next.Do); next.Ends != "" {
		next = p.withPrerequisiteToClearLocation(next, p.B)
	}
	return next.adjustedForHolds(p.holds)
}

// oldAndNewStore returns the store that the Goal is leaving and the one that it is moving to. In a
// rollback these are the target and the source.
func (p Position) oldAndNewStore() (oldStore, newStore StoreState) {
	if p.Leg == Backward {
		return p.B, p.A
	}
	return p.A, p.B
}

// withPrerequisiteToClearLocation makes the step ask the operator to move away unexpected files that
// would keep the destination store from becoming the authority. A file at that store's location is
// never overwritten. A source that had no selector also needs the target's location to be free,
// because LoopX finds such a source only if no other store is present.
func (p Position) withPrerequisiteToClearLocation(w NextStep, destination StoreState) NextStep {
	for _, s := range []StoreState{p.A, p.B} {
		if s.Where == WhereTwo && (s.Kind == destination.Kind || destination.Kind == p.A.Kind && p.hadNoSelector) {
			w = w.withPrerequisite("move away the file at " + s.location)
		}
	}
	return w
}

// writableStoreAfter returns the kind of store that takes writes after the request has finished, or
// "" if none does.
func (p Position) writableStoreAfter(r request.Request) authority.Kind {
	switch r.Command {
	case request.CommandFreeze:
		return ""
	case request.CommandCutover:
		return cmp.Or(r.To.Kind, p.B.Kind)
	case request.CommandPromote:
		return p.B.Kind
	case request.CommandRollback:
		return p.A.Kind
	case request.CommandAbort:
		return p.adviseAbort().Ends
	}
	return p.authorityStore().Kind
}

// adviseResume returns the resume command, which finishes an interrupted command. If none was
// interrupted, resume makes the manifest and the selector agree with the store that has every
// commit.
func (p Position) adviseResume() NextStep {
	switch {
	case p.Walk == InterruptedInUndo:
		return p.adviseUndo()
	case p.Reached == StagePublished && !p.hasNoAuthority(): // the current authority remains the authority
		return newNextStep(request.CommandResume, p.authorityStore().Kind)
	}
	step := newNextStep(request.CommandResume, p.writableStoreAfter(request.Request{Command: p.interrupted}))
	if _, newStore := p.oldAndNewStore(); step.Ends == newStore.Kind {
		return p.withPrerequisiteToClearLocation(step, newStore)
	}
	return step
}

// adviseAbort returns the abort command, which undoes the migration or rollback in progress.
func (p Position) adviseAbort() NextStep {
	oldStore, _ := p.oldAndNewStore()
	abort := newNextStep(request.CommandAbort, oldStore.Kind)
	if !oldStore.isUnusable() { // otherwise it depends on the backup from which that store is put back
		abort.Loses = losesNothing
	}
	if p.isCopyAheadOfSource() {
		abort.Loses = reason.LosesWithCopy
	}
	return p.withPrerequisiteToClearLocation(abort, oldStore)
}

// isCopyAheadOfSource reports whether a live source has lost commits since they were copied.
func (p Position) isCopyAheadOfSource() bool {
	isCopying := p.Leg == Forward && p.Leads == RoleSource && p.B.pinned && p.B.How == StoreMatches
	return isCopying && storename.KeepsHistory(p.A.Kind) && p.A.seemsIntact() && p.A.lastCursor < p.B.lastCursor
}

// adviseResumeOrAbort returns the next steps after an interrupted command. It leaves out abort if
// the store that the Goal was leaving is unusable, or if the other store has already taken new
// commits.
func (p Position) adviseResumeOrAbort() []NextStep {
	oldStore, newStore := p.oldAndNewStore()
	if oldStore.isUnusable() || newStore.How == StoreLonger && p.Reached >= StageInstalled {
		return []NextStep{p.adviseResume()}
	}
	return []NextStep{p.adviseResume(), p.adviseAbort()}
}

// adviseUndo returns abort, or resume if an undo was interrupted and must be finished.
func (p Position) adviseUndo() NextStep {
	step := p.adviseAbort()
	if p.Walk != InterruptedInUndo {
		return step
	}
	step.Do.Command = request.CommandResume
	step.Loses = "" // the interrupted command may have accepted a loss
	_, newStore := p.oldAndNewStore()
	tookCommits := newStore.How == StoreLonger && newStore.Where == WhereHome && p.Reached >= StageCompared
	switch {
	case p.seemsWritable(): // the current authority remains the authority
		step.Ends = p.authorityStore().Kind
	case tookCommits && !p.lossAccepted: // the new store took commits before it was fenced, so resume keeps it
		step.Ends = newStore.Kind
	}
	return step
}

// selectedStore returns the store that the selector designates, even if LoopX cannot use it.
func (p Position) selectedStore() StoreState {
	if p.Selector == SelectsTarget || p.Leads == RoleTarget {
		return p.B
	}
	return p.A
}

// seemsWritable reports whether nothing is known to keep the authority from taking writes. Unlike
// confirmedWritable, it is also true if the store was not queried.
func (p Position) seemsWritable() bool {
	return !p.hasNoAuthority() && p.Fence != FenceForeign && p.authorityStore().seemsIntact()
}
