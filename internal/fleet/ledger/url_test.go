package ledger_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
)

func TestMalformedURLIsRefusedWithItsSource(t *testing.T) {
	t.Setenv("LOOPX_FLEET_DATABASE", "jdbc:postgresql:///fleet")

	assert.ErrorContains(t, ledger.Check("jdbc:postgresql:///fleet"), "LOOPX_FLEET_DATABASE: the URL names a driver")
	assert.ErrorContains(t, ledger.Check("jdbc:postgresql:///other"), "--database: the URL names a driver")
}
