package reconcile

import (
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/records"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// Copying a backup over a runtime root deletes nothing, so a rollback's outcome and its quarantined target outlast
// the manifest that recorded them. They are the only sign of a rollback to Markdown files, which have no head.

// PredatesFinishedRollback reports whether manifest m, which may be nil, was put back after its rollback.
func PredatesFinishedRollback(g *side.Goal, m *manifest.Manifest) bool {
	if !mayPredateRollback(m) || !records.IsPromotionFinished(m) {
		return false
	}
	if m.Intent == nil && !pathname.Exists(locateQuarantinedTarget(g, m).Path) {
		return false // a healthy Goal's outcomes need not be read
	}
	return findOutcomeOfRollback(g, m) != nil
}

// WasRolledBackToMarkdown reports whether manifest m, which may be nil, lacks its finished rollback to Markdown files.
func WasRolledBackToMarkdown(g *side.Goal, m *manifest.Manifest) bool {
	return mayPredateRollback(m) && m.Source.Kind == authority.KindLegacy && findOutcomeOfRollback(g, m) != nil
}

func findOutcomeOfRollback(g *side.Goal, m *manifest.Manifest) *manifest.Outcome {
	outcomes, _ := g.Folder.Outcomes() // an unreadable outcome is no evidence
	for _, o := range outcomes {
		if o.Exit == 0 && o.Command == "rollback" && o.MigrationID == m.MigrationID {
			return &o
		}
	}
	return nil
}

// findUnrecordedArchive returns the history that a rollback to Markdown files has retained, if m lacks that rollback.
func findUnrecordedArchive(g *side.Goal, m *manifest.Manifest) *manifest.Archive {
	if !mayPredateRollback(m) {
		return nil
	}
	rollback := findOutcomeOfRollback(g, m)
	if rollback == nil {
		return nil
	}
	cursor, _ := authority.ParseCursor(rollback.Facts["cursor"]) // no archive has the cursor 0
	if path := g.Folder.Retained(m.MigrationID, cursor); pathname.Exists(path) {
		return &manifest.Archive{Where: g.Place.Rel(path)}
	}
	return nil
}

// mayPredateRollback is false during an abort, which quarantines the target itself.
func mayPredateRollback(m *manifest.Manifest) bool {
	return m != nil && !m.Phase.Closed() && (m.Intent == nil || m.Intent.Command != "abort")
}

// locateQuarantinedTarget returns a reference without a path if the target is not a file.
func locateQuarantinedTarget(g *side.Goal, m *manifest.Manifest) side.Ref {
	ref, _ := g.Store(m, side.Target).Ref(side.Quarantine, side.AccessUntouched) // this location is never unknown
	return ref
}
