package cutover

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/manifest"
)

// allowedPhases lists the manifest phases in which each command may begin. The phase in which it
// ends depends on the command: an import from a live source, for example, stays in the phase
// planned.
var allowedPhases = map[string][]manifest.Phase{
	CommandFreeze: {manifest.PhaseNone, manifest.PhasePlanned, manifest.PhaseAborted, manifest.PhaseRolledBack, manifest.PhasePromoted},
	CommandImport: {manifest.PhaseNone, manifest.PhasePlanned, manifest.PhaseFrozen, manifest.PhaseImported, manifest.PhaseVerified,
		manifest.PhaseAborted, manifest.PhaseRolledBack, manifest.PhasePromoted},
	CommandCutover: {manifest.PhaseNone, manifest.PhasePlanned, manifest.PhaseAborted, manifest.PhaseRolledBack, manifest.PhasePromoted},
	CommandCompare: {manifest.PhasePlanned, manifest.PhaseImported, manifest.PhaseVerified},
	CommandPromote: {manifest.PhaseVerified},
	CommandAbort: {manifest.PhasePlanned, manifest.PhaseFrozen, manifest.PhaseImported, manifest.PhaseVerified,
		manifest.PhaseTargetFenced, manifest.PhaseExported},
	CommandRollback: {manifest.PhasePromoted},
}

// allowedInPhase reports whether a command may begin in a phase.
func allowedInPhase(command string, phase manifest.Phase) bool {
	return slices.Contains(allowedPhases[command], phase)
}

// startsMigration reports whether a command in this phase begins a new migration.
func startsMigration(command string, phase manifest.Phase) bool {
	begins := command == CommandFreeze || command == CommandImport || command == CommandCutover
	return begins && (phase.Closed() || phase == manifest.PhasePromoted)
}
