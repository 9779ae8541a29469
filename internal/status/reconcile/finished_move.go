package reconcile

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/format/fact"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Copying a backup over a runtime root deletes nothing, so the outcome of a move outlasts the manifest that recorded
// it. That outcome is the only sign of a rollback to Markdown files, which have no head.

// PredatesRollback reports whether manifest m, which may be nil, was put back after its rollback had finished.
func PredatesRollback(g *storeops.Goal, m *manifest.Manifest) bool {
	return mayPredateRollback(m) && findRollbackOutcome(g, m) != nil
}

// PredatesPromotion reports whether manifest m, which may be nil, was put back after its promotion had finished.
func PredatesPromotion(g *storeops.Goal, m *manifest.Manifest) bool {
	return m != nil && m.Promotion == nil && !m.Phase.Closed() && findOutcome(g, m, "promote", "cutover") != nil
}

// findRollbackOutcome returns the outcome of m's finished rollback or export, or nil.
func findRollbackOutcome(g *storeops.Goal, m *manifest.Manifest) *manifest.Outcome {
	if m.Export != nil {
		return findOutcome(g, m, "cutover")
	}
	return findOutcome(g, m, "rollback")
}

// findOutcome returns the outcome with which one of the commands has succeeded in migration m, or nil.
func findOutcome(g *storeops.Goal, m *manifest.Manifest, commands ...string) *manifest.Outcome {
	outcomes, _ := g.Folder.Outcomes() // an unreadable outcome is no evidence
	for _, o := range outcomes {
		if o.Exit == 0 && o.MigrationID == m.MigrationID && slices.Contains(commands, o.Command) {
			return &o
		}
	}
	return nil
}

// findUnrecordedArchive returns the history that a rollback to Markdown files has retained, if m lacks that rollback.
func findUnrecordedArchive(g *storeops.Goal, m *manifest.Manifest) *manifest.Archive {
	if !mayPredateRollback(m) {
		return nil
	}
	rollback := findRollbackOutcome(g, m)
	if rollback == nil {
		return nil
	}
	cursor := fact.Cursor(rollback.Facts) // no archive has the cursor 0
	if path := g.Folder.Retained(m.MigrationID, cursor); pathname.Exists(path) {
		return &manifest.Archive{Where: g.Place.Rel(path)}
	}
	return nil
}

// mayPredateRollback is false during an abort, which quarantines the target itself.
func mayPredateRollback(m *manifest.Manifest) bool {
	return m != nil && !m.Phase.Closed() && (m.Intent == nil || m.Intent.Command != "abort")
}
