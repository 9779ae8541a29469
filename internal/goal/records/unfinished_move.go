package records

import (
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// UnfinishedMove is a migration that was begun, and neither finished nor aborted.
type UnfinishedMove struct {
	MigrationID string
	// Manifest is the digest by which a plan names the manifest that these facts are from.
	Manifest authority.Digest
	// LastBegun is when its latest command began. The start of a command that undid itself is not recorded, so its
	// freeze counts, or else its end.
	LastBegun time.Time
	// IsBeingAborted is set if that command is an unfinished abort.
	IsBeingAborted bool
	// MayBeFollowing is set if import --follow was used, and no cutover or freeze has taken over. That command holds no
	// lock between its batches, so it may still run.
	MayBeFollowing bool
	// IsExport is set for a move to the Markdown files, which has no rollback once it is finished.
	IsExport bool
}

// FindUnfinishedMove returns the manifest's migration if it is unfinished, and otherwise nil. A rollback is no such
// move, and neither is its abort.
func FindUnfinishedMove(snapshot manifest.Snapshot) *UnfinishedMove {
	m := snapshot.Manifest
	isExport := m != nil && m.Export != nil
	if isExport {
		m = AsMigration(m)
	}
	if m == nil || m.Phase.Closed() || m.Rollback != nil {
		return nil
	}
	command, begun := findLatestCommand(m)
	isInterrupted := m.Intent != nil
	isPromoting := isInterrupted && (command == "cutover" || command == "promote")
	if manifest.IsPromotionFinished(m) && !isPromoting {
		return nil
	}
	return &UnfinishedMove{
		MigrationID:    m.MigrationID,
		Manifest:       snapshot.ForPlanDigest().Digest,
		IsExport:       isExport,
		LastBegun:      begun,
		IsBeingAborted: isInterrupted && command == "abort",
		MayBeFollowing: m.Following != nil && m.Phase == manifest.PhasePlanned && command != "cutover",
	}
}

func findLatestCommand(m *manifest.Manifest) (command string, begun time.Time) {
	if m.Intent != nil {
		return m.Intent.Command, m.Intent.At
	}
	if len(m.Steps) > 0 {
		last := m.Steps[len(m.Steps)-1]
		command, begun = last.Command, last.StartedAt
	}
	for _, undone := range m.Undone {
		at := undone.FrozenAt
		if at.IsZero() {
			at = undone.At
		}
		if at.After(begun) {
			command, begun = undone.Command, at
		}
	}
	return command, begun
}
