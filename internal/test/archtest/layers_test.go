package archtest

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	stages      = " fence bootstrap parity export "
	testSupport = " internal/test/... "
	drivers     = ` internal/store/filestore internal/store/sqlitestore internal/store/pgstore internal/store/nokvstore
		internal/store/markdownstore `
)

// walls keep packages apart although their families would allow the import. Names are relative to the module, and
// "x/..." is x and all below it.
var walls = []struct{ packages, mayNotImport, reason string }{
	{"internal/store/witness", "internal/...", "a verifier that shared code with the import could not contradict it"},
	{drivers, drivers + "internal/store/witness", "a store that knew another could make their answers agree"},
	{"internal/engine/cutover internal/goal/storeops" + stages, drivers + "internal/goal/stores",
		"the steps know only the interfaces of stores"},
	{stages, stages, "a stage's results reach the next through the manifest, so that they survive a crash"},
	{"cmd/loopx-fleet internal/fleet/...", ". internal/engine/... internal/goal/storeops internal/goal/stores" + drivers,
		"a fleet changes a Goal only by running loopx-migrate"},
	{"cmd/loopx-migrate", "internal/fleet/...", "the program does not contain the fleet"},
	{"internal/test/fixture internal/test/fixture/clitest internal/test/pgtest internal/test/storetest",
		"internal/store/... internal/format/... internal/goal/...",
		"expected values must not come from the code under test"},
}

// readFamilies returns the folders in each row of the table of families, from the top.
func readFamilies(t *testing.T) (rows []string) {
	page, err := os.ReadFile(root + "/docs/development/architecture.md")
	require.NoError(t, err)
	_, table, _ := strings.Cut(string(page), "\n| Family |")
	table, _, _ = strings.Cut(table, "\n\n")
	for _, row := range regexp.MustCompile("(?m)^\\|([^|]*`[^|]*)\\|").FindAllStringSubmatch(table, -1) {
		var folders []string
		for _, name := range regexp.MustCompile("`([^`]+)`").FindAllStringSubmatch(row[1], -1) {
			folders = append(folders, strings.Replace(name[1]+"/...", "./...", ".", 1))
		}
		rows = append(rows, strings.Join(folders, " "))
	}
	return rows
}

func TestNoPackageImportsAFamilyAboveItsOwn(t *testing.T) {
	families := readFamilies(t)
	rowOf := func(name string) int {
		return slices.IndexFunc(families, func(folders string) bool { return matches(name, folders) })
	}
	requireEachMatches(t, families...)
	for _, p := range packages(t) {
		require.GreaterOrEqual(t, rowOf(p.name), 0, "%s is in no family of architecture.md", p.name)
		for _, imported := range p.ownImports() {
			assert.GreaterOrEqual(t, rowOf(imported), rowOf(p.name), "%s imports %s", p.name, imported)
		}
	}
}

func TestNoImportCrossesAWall(t *testing.T) {
	for _, wall := range walls {
		requireEachMatches(t, wall.packages, wall.mayNotImport)
		for _, p := range packages(t) {
			for _, imported := range p.ownImports() {
				if matches(p.name, wall.packages) && matches(imported, wall.mayNotImport) {
					t.Errorf("%s imports %s: %s", p.name, imported, wall.reason)
				}
			}
		}
	}
}
