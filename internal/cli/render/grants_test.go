package render_test

import (
	"slices"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/manifest"
)

func TestTheTimeOfAGrantNamesItsZone(t *testing.T) {
	table := render.GrantChanges([]manifest.GrantChange{{At: time.Date(2026, 3, 1, 2, 30, 0, 0, time.UTC)}})
	if cells := table.Rows[0].Cells; !slices.Contains(cells, "2026-03-01 02:30:00 UTC") {
		t.Errorf("%q", cells)
	}
}
