package hiddenstore

import (
	"context"
	"fmt"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// explainWhyOutdated says what shows that the Goal has gone on without the store, or returns "".
func (s *Store) explainWhyOutdated(stores driver.Drivers) string {
	g := &storeops.Goal{Place: s.Place, Folder: manifest.Open(s.Place), Stores: stores}
	transfer, _ := transferlog.Open(g.Folder) // status reports an unreadable record once the registry leads there
	if transfer != nil && transfer.State == transferlog.HandedOver {
		return "was handed over"
	}
	shown := storename.CursorOf(s.InStateFile)
	if last := s.readLastCursor(g); last != 0 && last < shown {
		return fmt.Sprintf("ends at cursor %s, while the state file shows %s", last, shown)
	}
	return ""
}

// readLastCursor returns 0 if the cursor is unknown. It asks no server: every copy of a root leads to the same rows,
// so they are behind only if the Goal has left them for the store that the state file shows.
func (s *Store) readLastCursor(g *storeops.Goal) (last authority.Cursor) {
	selected := fence.ReadSelector(s.Place).Selection
	if selected != nil && selected.TenantID != "" {
		if s.isRenderedFrom(string(selected.StoreIdentity)) {
			return 0
		}
		seen, _ := g.Folder.Seen() // a damaged file has no cursor
		return seen.Cursor
	}
	for _, kind := range []authority.Kind{authority.KindFile, authority.KindSQLite} {
		now, _ := g.Stores.Glance(context.Background(), g.Ref(kind, driver.AccessReadOnly)) // it waits a second at most
		last = max(last, now.End.Cursor)
	}
	return last
}
