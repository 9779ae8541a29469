package reconcile

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// DescribeAbortedCopy names the longest copy of a lost server that an aborted migration has left, and how to restore
// it. It returns "" if none goes beyond cursor end. Such a copy never continues by default: it may have been aborted
// because it differed from the server, or have commits that were given up.
func (s *LostServer) DescribeAbortedCopy(ctx context.Context, g *storeops.Goal, end authority.Cursor) string {
	current, _ := g.Folder.Load() // the caller has read it
	var longest Copy
	for _, m := range records.Manifests(g.Folder, current.Manifest) {
		if m.Phase != manifest.PhaseAborted || m.Source.Tenant != s.Tenant {
			continue
		}
		ref, err := g.Endpoint(m, storeops.Target).Ref(storeops.Quarantine, driver.AccessReadOnly)
		if err != nil {
			continue
		}
		if c, err := Read(ctx, g, ref); err == nil && c.End() > longest.End() {
			longest = c
		}
	}
	if longest.End() <= end {
		return ""
	}
	advice := "run `" + cmdline.Shell([]string{"loopx-migrate", "restore", longest.Ref.Path, "--confirm"}) + "` instead"
	if longest.Ref.Kind != authority.KindSQLite {
		advice = "restore " + longest.Ref.Path + ` as in "Return to an earlier backup" in docs/backup.md`
	}
	return "the copy of an aborted migration has " + human.Count(longest.End()-end, "later commit") +
		"; to keep that work, " + advice
}
