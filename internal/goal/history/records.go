// Package history lists what was done to a Goal's authority on this host: migrations, rollbacks, restores and the
// attempts that failed. It derives the list from manifests and outcomes.
package history

import (
	"errors"
	"slices"

	"github.com/loopx-project/loopx-migrate/manifest"
)

// Records are the documents of a migration folder from which a history is derived.
type Records struct {
	Current  *manifest.Manifest // nil if the Goal has none
	Closed   []*manifest.Manifest
	Outcomes []manifest.Outcome // oldest first
	// SourceLost says that the store to which the current migration would be rolled back no longer exists.
	SourceLost bool
}

// Read reads the records of a migration folder. After an error it still returns those that could be read.
func Read(folder *manifest.Folder) (Records, error) {
	var records Records
	current, errCurrent := folder.Load()
	if errCurrent == nil {
		records.Current = current.Manifest
	}
	ids, errList := folder.Closed()
	errs := []error{errCurrent, errList}
	for _, id := range ids {
		closed, err := folder.LoadClosed(id)
		errs = append(errs, err)
		if err == nil && closed.Manifest != nil {
			records.Closed = append(records.Closed, closed.Manifest)
		}
	}
	outcomes, errOutcomes := folder.Outcomes()
	records.Outcomes = outcomes
	return records, errors.Join(append(errs, errOutcomes)...)
}

// manifests returns each migration's manifest once, with the current one last. A migration that became current
// again after an abort also has an outdated copy among the closed ones.
func (r Records) manifests() []*manifest.Manifest {
	if r.Current == nil {
		return r.Closed
	}
	isCurrent := func(m *manifest.Manifest) bool { return m.MigrationID == r.Current.MigrationID }
	return append(slices.DeleteFunc(slices.Clone(r.Closed), isCurrent), r.Current)
}

func (r Records) hasManifest(migration string) bool {
	hasID := func(m *manifest.Manifest) bool { return m != nil && m.MigrationID == migration }
	return hasID(r.Current) || slices.ContainsFunc(r.Closed, hasID)
}
