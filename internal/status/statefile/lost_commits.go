package statefile

import (
	"context"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// FindLostCommits returns a warning if a state file was rendered from a later commit than its store now has, as after
// an older copy of the store was put back. LoopX commits before it renders, so the store is asked after the file was
// read.
func FindLostCommits(ctx context.Context, g *storeops.Goal, live manifest.Binding, state []byte) ([]hold.Hold, error) {
	ref := storeops.QuickReadRef(g, live)
	ref.Marked = reconcile.ShownCursor(state) // no earlier answer is cached for this question
	if ref.Marked == 0 {
		return nil, nil
	}
	now, err := storeops.ReadWithFallback(ctx, ref, func(ref driver.Ref) (authority.Glance, error) {
		return g.Stores.Glance(ctx, ref)
	})
	// A database's revisions have the form IDENTITY:CURSOR. A journal's do not name it, so all of them count.
	store := strings.TrimSuffix(string(now.End.Revision), ":"+now.End.Cursor.String())
	isJournal := reconcile.Traits(g, live.Kind).HasNoFence
	if isJournal {
		store = string(live.Kind)
	}
	if err != nil || ref.Marked <= now.End.Cursor {
		return nil, err
	}
	shown := reconcile.ShownCursorOf(state, append(listFormerIdentities(g, live), store)...)
	if shown <= now.End.Cursor || wasImported(g, state) {
		return nil, nil
	}
	if live.Tenant != "" && records.IsTestCopy(g.Folder, now.Lead) {
		return nil, nil
	}
	cursors := "the state file shows it at cursor " + shown.String() + ", and it ends at " + now.End.Cursor.String()
	detail := "the store has lost commits: " + cursors + ". " +
		"Before agents write again, put back a newer copy if there is one"
	switch {
	case now.Standby:
		detail = "this standby lags behind the Goal: " + cursors
	case live.Tenant == "":
		detail += ", such as a sync tool's conflict copy beside the store"
	}
	if isJournal {
		detail += ". If another machine's journal wrote the file, `join` that machine"
	}
	return []hold.Hold{{Code: hold.CommitsMissing, Record: "state_file", Detail: detail}}, nil
}

// listFormerIdentities returns the identities that a database had before pg rotate-identity, which the state file keeps
// until the next write. It leaves out those whose lost commits the owner has given up.
func listFormerIdentities(g *storeops.Goal, live manifest.Binding) (former []string) {
	snapshot, _ := g.Folder.Load() // status reports an unreadable manifest
	m := snapshot.Manifest
	if !m.UsesServer() || records.ServerOf(m).Identity != live.Identity {
		return nil
	}
	for _, rotation := range m.Accepted {
		acceptsLoss := func(a manifest.Accepted) bool {
			return a.Hold == hold.CommitsMissing && a.OperationID == rotation.OperationID
		}
		if rotation.Hold == hold.IdentityRotated && !slices.ContainsFunc(m.Accepted, acceptsLoss) {
			former = append(former, rotation.Record)
		}
	}
	return former
}

// wasImported reports whether a migration has started a new history from the state file as another store rendered it.
func wasImported(g *storeops.Goal, state []byte) bool {
	marks, _ := markdown.Watermarks(state) // a file with broken markers still has them
	snapshot, _ := g.Folder.Load()         // status reports an unreadable manifest
	isOfThisFile := func(a manifest.Accepted) bool {
		return a.Hold == ShowsOtherStore && len(marks) > 0 && a.Record == string(marks[0].Revision)
	}
	return slices.ContainsFunc(records.Manifests(g.Folder, snapshot.Manifest), func(m *manifest.Manifest) bool {
		return slices.ContainsFunc(m.Accepted, isOfThisFile)
	})
}
