//go:build interop && linux

package interop

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

func TestStoreCodeForV0IsNotCheckedOnAServerOfV1_Slow(t *testing.T) {
	t.Parallel()
	d, s := newInstalledGoal(t, newest), newSharedServer(t, "v1")
	a, report := d.rehearsesWith(t, d.path, "postgresql", "--server", s.Cluster.Cluster.URL(s.Name, pgtest.Admin))
	a.OK(t)
	assert.Contains(t, fmt.Sprint(uncheckedStoreCode(report)), "knows only format v0")
	assert.Contains(t, storeChecks(report), "gateway writes postgresql")
}

const exportsSchemaV0 = `export const POSTGRESQL_SCHEMA_VERSION = "loopx_postgresql_authority_store_v0";`

func TestStoreCodeForV1IsNotCheckedOnAServerOfV0_Slow(t *testing.T) {
	t.Parallel()
	d, c, s := newInstalledGoal(t, packaged), newCheckout(t), newSharedServer(t, "v0")
	namesBothFormats := strings.Replace(exportsSchemaV0, "_v0", "_v1", 1) + " // " + exportsSchemaV0
	c.plant(t, fault("postgresql", "format v1", "", exportsSchemaV0, namesBothFormats))

	a, report := d.rehearsesWith(t, c.program, "postgresql", "--server", s.Cluster.Cluster.URL(s.Name, pgtest.Admin))

	a.Want(t, 0, "knows only format v1")
	assert.Contains(t, storeChecks(report), "gateway writes postgresql")
}

func TestOnlyStoreCodeForV1MayAnswerAScanAtTheHeadUnread_Slow(t *testing.T) {
	t.Parallel()
	d, c := newInstalledGoal(t, packaged), newCheckout(t)
	const checksRange = "if (range) return range;"
	const readsNoRow = "if (afterCursor === snapshot?.cursor) return scan.page([], snapshot);"
	c.plant(t, fault("postgresql", "no row is read", "", checksRange, checksRange+readsNoRow))
	a, _ := d.rehearsesWith(t, c.program, "postgresql")
	a.Want(t, 4, "the head was set back")

	// Only the exported name says v1; the tables stay as they are.
	const exportsV1 = `const V1 = "loopx_postgresql_authority_store_v1"; export {V1 as POSTGRESQL_SCHEMA_VERSION};`
	c.plant(t, fault("postgresql", "format v1", "", exportsSchemaV0,
		exportsV1+strings.TrimPrefix(exportsSchemaV0, "export")))
	a, report := d.rehearsesWith(t, c.program, "postgresql")
	a.OK(t)
	assert.Contains(t, storeChecks(report), "loopx writes postgresql")
}

func TestStrictRehearsalOfAJournalInFormatV0_Slow(t *testing.T) {
	t.Parallel()
	d := installedFixture(t, promotedV0, newest)

	a, report := rehearse(t, d.root, goalID, d.path, "--strict", "--arms=file,sqlite,postgresql")

	a.Want(t, 0, "it got a copy in v1")
	assert.Equal(t, authority.FormatFileV0, report.Arms[0].Format, "the control did not keep its format")
	assert.Equal(t, allStoreChecks, storeChecks(report))
	assert.Subset(t, checked(report, "loopx_works"), []string{"file", "sqlite", "postgresql"})
}
