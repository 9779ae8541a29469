//go:build interop && linux

package interop

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/pgtest"
)

func TestStoreCodeForV0IsNotCheckedOnAServerOfV1_Slow(t *testing.T) {
	t.Parallel()
	d, s := newInstalledGoal(t, newest), newSharedServer(t, "v1")
	a, report := d.rehearsesWith(t, d.path, "postgresql", "--server", s.Cluster.Cluster.URL(s.Name, pgtest.Admin))
	a.OK(t)
	assert.Contains(t, fmt.Sprint(uncheckedStoreCode(report)), "knows only format v0")
	assert.Contains(t, storeChecks(report), "gateway writes postgresql")
}
