package export_test

import (
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
)

func TestSQLiteRowWithAnotherRowsRevisionIsNotArchived(t *testing.T) {
	s := trapsSQLite(t)
	s.rows[1].Revision = s.rows[2].Revision
	refused(t, s, authority.ReasonProtocolViolation, 2, "provider_revision")
}
