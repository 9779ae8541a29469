package records

import (
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// RollbackDestination returns the store that a rollback of m leads to, or "" if m has no rollback. m may be nil.
func RollbackDestination(m *manifest.Manifest) authority.Kind {
	if m == nil || m.Phase != manifest.PhasePromoted || m.Final() || m.Export != nil {
		return ""
	}
	return m.Source.Kind
}

// PreviousMigration returns the migration that was current when m began, or nil if there was none or it cannot be read.
func PreviousMigration(folder *manifest.Folder, m *manifest.Manifest) *manifest.Manifest {
	if m == nil || m.Previous == "" {
		return nil
	}
	closed, _ := folder.LoadClosed(m.Previous) // manifest verify reports a damaged one
	return closed.Manifest
}

// DescribeRollbackEnd says that the rollback to a store ends.
func DescribeRollbackEnd(destination authority.Kind) string {
	return "the earlier migration from " + destination.Called() + " can no longer be rolled back"
}

// DescribeClosing is the step of a plan that closes the manifest m because another store takes over.
func DescribeClosing(m *manifest.Manifest) string {
	const step = "close the manifest"
	if destination := RollbackDestination(m); destination != "" {
		return step + ": " + DescribeRollbackEnd(destination)
	}
	return step
}
