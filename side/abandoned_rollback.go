package side

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// isCandidateOfUndoneRollback reports whether the retired source in a server is as a rollback left it whose
// undo could not reach the server. It is then a candidate, to which only that rollback can have
// added commits, and the next rollback continues with them.
func isCandidateOfUndoneRollback(m *manifest.Manifest, source authority.Glance) bool {
	return m.Phase == manifest.PhasePromoted && source.Identity == m.Source.Identity && source.Candidate == "loopx-migrate:"+m.MigrationID &&
		source.End.Cursor >= m.Source.Cursor &&
		slices.ContainsFunc(m.Incidents, func(i manifest.Incident) bool { return i.Code == "source_left_behind" })
}
