package storeops

import (
	"context"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// LiveStoreHolds returns the holds against moving a Goal out of its live store: processes that keep the
// store open, stores on another file system, and work that is only in the Markdown files.
//
// A state file that lags behind the store is a hold only for a move to PostgreSQL. With any other
// store, LoopX renders the file again the next time a Todo changes. For a Goal in PostgreSQL, LoopX's
// command line never renders it.
func LiveStoreHolds(ctx context.Context, g *Goal, m *manifest.Manifest, live Role, head authority.Head) []hold.Hold {
	holds, to := append(OpenDatabaseHolds(ctx, g, m, live), MountHolds(g, m)...), m.Target.Kind
	if live == Target {
		to = m.Source.Kind
	}
	if live == Source && !g.Endpoint(m, live).Traits().IsMarkdown {
		holds = append(holds, StrayWork(ctx, g, m.Source, head)...)
	}
	if to != authority.KindPostgreSQL || g.Endpoint(m, live).Traits().IsMarkdown {
		return holds
	}
	first, found := FindRenderedCursor(g, m, head)
	for until := time.Now().Add(gracePeriod); found; { // LoopX commits first, and renders the state file a moment later
		shown, _ := FindRenderedCursor(g, m, head)
		if shown > first || shown == head.Cursor {
			return holds
		}
		if !time.Now().Before(until) {
			return append(holds, hold.Hold{Code: hold.ConsumerBehind, Record: Display, Acceptable: true,
				Detail: "the state file lacks the commits after cursor " + shown.String() + ", and plain LoopX does not update it for a Goal in PostgreSQL: " +
					"`project` brings the file up to date, now or later"})
		}
		if lockfile.Pause(ctx, gracePeriod/20) != nil {
			return holds
		}
	}
	return holds
}
