package export_test

import (
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
)

func TestSQLiteRowWithAnotherRowsRevisionIsNotArchived(t *testing.T) {
	s := trapsSQLite(t)
	s.rows[1].Revision = s.rows[2].Revision
	refused(t, s, authority.ReasonProtocolViolation, 2, "provider_revision")
}

// The state is within the limit; the line of the archive around it is not.
func TestStateNestedTooDeeplyForAnArchiveIsNotArchived(t *testing.T) {
	const depth = canonical.MaxDepth - 1
	s := trapsSQLite(t)
	s.rows[1] = rowOf(changed(s.rows[1], `{"deep":`+strings.Repeat("[", depth)+strings.Repeat("]", depth)+`,"goal_id":"`+s.goal+`"}`))
	refused(t, s, authority.ReasonDepth, 2, "")
}
