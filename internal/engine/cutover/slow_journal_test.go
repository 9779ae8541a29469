package cutover_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/status/health"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

// smallJournalStores scales LoopX's limits down, so that a journal is slow above slowAbove bytes.
type smallJournalStores struct {
	driver.Drivers
	slowAbove int64
}

func (s *smallJournalStores) JournalLimit() int64 { return s.slowAbove * 512 / 128 }

func (s *smallJournalStores) Measure(
	ref driver.Ref, size int64, end authority.Applied, newest authority.Canonical,
) (driver.Measure, error) {
	return s.Drivers.Measure(ref, size+s.Drivers.JournalLimit()-s.JournalLimit(), end, newest)
}

func TestSlowJournalIsAnnounced(t *testing.T) {
	t.Parallel()
	const warning = "every write is slow"
	r := rig.NewTinyAfterCutover(t)
	r.MigrateToJournal()
	size := readJournalSize(r)
	stores := &smallJournalStores{r.Flow.Stores, size}
	r.Flow.Stores = stores
	assert.NotContains(t, fmt.Sprint(r.RunStatus().Health.Warnings), warning)

	stores.slowAbove = size * 9 / 10
	isNote := func(w health.Warning) bool { return w.NoRemedy && strings.Contains(w.Summary, warning) }
	assert.True(t, slices.ContainsFunc(r.RunStatus().Health.Warnings, isNote), "status has no note")

	r.MigrateToSQLite()
	for _, move := range []request.Request{rig.FreezeToFile(), rig.RollbackRequest()} {
		stores.slowAbove = size * 9 / 10
		assert.Contains(t, previewNotes(r, move), warning, move.Command)
		stores.slowAbove = size * 11 / 10
		assert.NotContains(t, previewNotes(r, move), warning, move.Command)
	}
}
