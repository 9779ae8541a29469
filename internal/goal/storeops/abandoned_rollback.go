package storeops

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/fenceid"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// isCandidateOfUndoneRollback reports whether the retired source in a server is still the candidate
// of an earlier rollback. That happens when the rollback was undone while the server was unreachable.
// Only that rollback can have added commits to the candidate, so the next rollback keeps them and
// continues.
func isCandidateOfUndoneRollback(m *manifest.Manifest, source authority.Glance) bool {
	return m.Phase == manifest.PhasePromoted && source.Identity == m.Source.Identity && source.Candidate == fenceid.Of(m.MigrationID) &&
		source.End.Cursor >= m.Source.Cursor &&
		slices.ContainsFunc(m.Incidents, func(i manifest.Incident) bool { return i.Code == "source_left_behind" })
}
