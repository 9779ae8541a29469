package e2e

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestCase189EntryWithoutAStateFile(t *testing.T) {
	t.Parallel()
	user := openProjectOfCase(t, "189-entry-without-a-state-file")
	refusal := user.Expect(migrateBakery+" --registry .loopx/registry.json", 2, "lacks state_file", "Complete that")
	assert.NotContains(t, refusal, "give --registry")
	user.Expect("loopx-migrate export --to backup:goal.tar.gz", 3, "lacks state_file")

	user.Sh(`sed -i 's|"repo"|"state_file": "` + bakeryStateFile + `", &|' .loopx/registry.json`)
	user.Expect(migrateBakery, 0, "Migrated bakery")
}
