package cutover

import (
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/status/observe"
)

func TestStatusKnowsEveryCommandThatRunsSteps(t *testing.T) {
	t.Parallel()
	assert.ElementsMatch(t, slices.Collect(maps.Keys(migrationCommands())), observe.MigrationCommands)
}
