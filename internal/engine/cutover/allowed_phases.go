package cutover

import (
	"cmp"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/advice"
	"github.com/loopx-project/loopx-migrate/internal/goal/history"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// allowedPhases lists the manifest phases in which each command may begin. The phase in which it
// ends depends on the command: an import from a live source, for example, stays in the phase
// planned.
var allowedPhases = map[string][]manifest.Phase{
	request.CommandFreeze: {manifest.PhaseNone, manifest.PhasePlanned,
		manifest.PhaseAborted, manifest.PhaseRolledBack, manifest.PhasePromoted},
	request.CommandImport: {manifest.PhaseNone, manifest.PhasePlanned,
		manifest.PhaseFrozen, manifest.PhaseImported, manifest.PhaseVerified,
		manifest.PhaseAborted, manifest.PhaseRolledBack, manifest.PhasePromoted},
	request.CommandCutover: {manifest.PhaseNone, manifest.PhasePlanned,
		manifest.PhaseAborted, manifest.PhaseRolledBack, manifest.PhasePromoted},
	request.CommandCompare: {manifest.PhasePlanned, manifest.PhaseImported, manifest.PhaseVerified},
	request.CommandPromote: {manifest.PhaseVerified},
	request.CommandAbort: {manifest.PhasePlanned, manifest.PhaseFrozen, manifest.PhaseImported, manifest.PhaseVerified,
		manifest.PhaseTargetFenced, manifest.PhaseExported},
	request.CommandRollback: {manifest.PhasePromoted},
}

// allowedInPhase reports whether a command may begin in a phase.
func allowedInPhase(command string, phase manifest.Phase) bool {
	return slices.Contains(allowedPhases[command], phase)
}

// startsMigration reports whether a command in this phase begins a new migration.
func startsMigration(command string, phase manifest.Phase) bool {
	begins := command == request.CommandFreeze || command == request.CommandImport || command == request.CommandCutover
	return begins && (phase.Closed() || phase == manifest.PhasePromoted)
}

// refuseInPhase is wrongPhaseError for a Goal whose earlier migrations can be read. A second rollback is meant for
// the migration before, so its refusal says what became of that rollback.
func (f *Flow) refuseInPhase(command string, seen observe.State) error {
	m := seen.Snapshot.Manifest
	if command == request.CommandRollback && m == nil {
		return cmp.Or(history.ManifestDeleted(f.Folder), f.refuseRollbackWithoutMigration(seen.Verdict.Kind))
	}
	if command != request.CommandRollback || m.Phase != manifest.PhaseRolledBack {
		return wrongPhaseError(command, m)
	}
	if records.IsExport(m) {
		return advice.RefuseEndedRollback(describePhase(command, m)+", and an export has no rollback", m.Target.Kind)
	}
	previous := records.PreviousMigration(f.Folder, m)
	if previous == nil {
		return wrongPhaseError(command, m)
	}
	origin := previous.Source.Kind
	cause := describePhase(command, m) + ", and because of that move " + records.DescribeRollbackEnd(origin)
	return advice.RefuseEndedRollback(cause, origin)
}

// refuseRollbackWithoutMigration says why a Goal without a current manifest has no rollback.
func (f *Flow) refuseRollbackWithoutMigration(present authority.Kind) error {
	// restore and adopt close the manifest as aborted, although its move was published.
	closed := slices.DeleteFunc(records.Manifests(f.Folder, nil), records.IsExport)
	if len(closed) > 0 && closed[0].Phase == manifest.PhaseAborted && closed[0].Promotion != nil {
		origin := closed[0].Source.Kind
		cause := "a restore or an adoption has replaced its store, so " + records.DescribeRollbackEnd(origin)
		return advice.RefuseEndedRollback(cause, origin)
	}
	remedy := "there is nothing to undo. `cutover` can move the Goal to another store"
	// The owner of a database that LoopX has imported means that import. Anyone else means a cutover that was refused.
	isJournal := present != "" && reconcile.Traits(f.Goal(), present).HasNoFence
	if loopx.HasImported(f.Place) && !isJournal {
		remedy = "use `cutover` to move it, since LoopX itself took it out of the Markdown files"
	}
	cause := describePhase(request.CommandRollback, nil)
	if present != "" {
		cause = "it is still in " + present.Called() + ", and " + cause
	}
	return failure.Refuse(failure.KindRefused, "wrong_phase", "%s", cause).WithRemedy(remedy)
}

// wrongPhaseError says why a command does not apply to migration m, which may be nil.
func wrongPhaseError(command string, m *manifest.Manifest) error {
	refusal := failure.Refuse(failure.KindRefused, "wrong_phase", "%s", describePhase(command, m))
	isPromoted := m != nil && m.Phase == manifest.PhasePromoted
	isClosed := m == nil || m.Phase.Closed()
	switch {
	case isClosed && (command == request.CommandCompare || command == request.CommandPromote):
		refusal.Remedy = "to migrate stage by stage, begin with `freeze --to STORE`"
	case isClosed, isPromoted && command != request.CommandAbort:
		refusal.Remedy = reason.NothingToDo
	case isPromoted && m.Final():
		refusal.Remedy = "only `cutover` can move the Goal now, since prune has ended its rollback"
	}
	return refusal
}

func describePhase(command string, m *manifest.Manifest) string {
	if m == nil && (command == request.CommandCompare || command == request.CommandPromote) {
		return "no move has begun"
	}
	if m == nil {
		return "no migration to its present store is recorded"
	}
	move := "its move to " + m.Target.Kind.Called()
	switch {
	case records.IsExport(m):
		return "it was exported from " + m.Target.Kind.Called() + " to the Markdown files"
	case records.PromotionAwaitsVerification(m):
		return move + " is published, and only its final verification is unfinished"
	case m.Phase == manifest.PhasePromoted && m.Promotion != nil:
		return "no move is open; " + move + " was completed on " + formatMigrationDate(m)
	case m.Phase == manifest.PhaseRolledBack:
		return move + " was already rolled back"
	case m.Phase == manifest.PhaseAborted:
		return move + " was already aborted"
	case m.Rollback != nil:
		return "a rollback has begun"
	case command == request.CommandRollback:
		return "it has not moved, because " + move + " is unfinished"
	case command == request.CommandFreeze || command == request.CommandCutover:
		return "it is already frozen for " + move + ", which continues stage by stage"
	case m.Phase == manifest.PhasePlanned:
		return move + " is unfinished, and it is not frozen"
	case m.Phase == manifest.PhaseFrozen:
		return "its history has not been imported into " + m.Target.Kind.Called() + " yet"
	}
	return "no comparison of the copy with its source is recorded yet"
}

// formatMigrationDate says when a promoted migration moved the Goal, in local time.
func formatMigrationDate(m *manifest.Manifest) string {
	return m.Promotion.PublishedAt.Local().Format(human.TimeLayout)
}
