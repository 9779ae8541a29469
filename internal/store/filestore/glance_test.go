package filestore_test

import (
	"context"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/filestore"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// A glance at a journal reads its end, in every format, and all of it only where somebody
// spelled it otherwise.
func TestGlanceReadsTheEnd(t *testing.T) {
	fixture.SkipIfShort(t)
	for _, name := range []string{"v0", "v1", "respelled"} {
		var cost [2]int64
		for i, rows := range []int{20, 600} {
			dir := t.TempDir()
			makeJournalOf(t, dir, name, fixture.Steps(fixture.History(11, rows, 3, 500)))
			store := open(t, filestore.Options{Dir: dir, GoalID: fixture.HistoryGoal})
			head := must1(store.Load(context.Background()))
			before := fixture.BytesRead(t)
			g := must1(store.Glance(context.Background()))
			cost[i] = fixture.BytesRead(t) - before
			want := authority.Glance{Identity: fixture.Identity,
				End: authority.Applied{Cursor: head.Cursor, Revision: head.Revision}, Open: true}
			if g != want || int(head.Cursor) != rows {
				t.Errorf("%s: %+v, want %+v", name, g, want)
			}
		}
		if little := cost[1] < 600<<10; little != (name != "respelled") {
			t.Errorf("%s: it read %d bytes of 20 rows and %d of 600", name, cost[0], cost[1])
		}
	}
}
