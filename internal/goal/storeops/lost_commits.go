package storeops

import (
	"cmp"
	"context"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// CountMissingCommits counts the commits that this host saw in a store and that the store now lacks. The count is
// a lower bound. CountMissingCommits also returns the operation ids of those commits, if they are known. The
// glance argument must come from Drivers.Glance with Ref.Marked set to seen.Cursor.
//
// A detached test copy misses no commits in a server.
func CountMissingCommits(ctx context.Context, g *Goal, ref driver.Ref, glance authority.Glance,
	seen manifest.Seen) (n authority.Cursor, operations []string, err error) {
	n, operations, err = compareWithSeen(ctx, g, ref, glance, seen)
	if n > 0 && ref.Tenant != "" && g.Folder != nil && records.IsTestCopy(g.Folder, glance.Lead) {
		return 0, nil, nil
	}
	return n, operations, err
}

func compareWithSeen(ctx context.Context, g *Goal, ref driver.Ref, glance authority.Glance,
	seen manifest.Seen) (n authority.Cursor, operations []string, err error) {
	if seen.Identity != glance.Identity || glance.End.Cursor == 0 && !glance.Open { // quarantined rows are not missing
		return 0, nil, nil
	}
	short := seen.Cursor - min(glance.End.Cursor, seen.Cursor)
	switch {
	case seen.Mark != "" && (seen.Mark == glance.Marked || seen.Mark == string(glance.End.Revision)):
		return short, nil, nil
	case len(seen.Operations) > 0:
		// Checksums also differ when the same commits were migrated again, so compare the operation
		// ids.
		operations, err = missingOperations(ctx, g, ref, seen.Operations, glance.End.Cursor+short-seen.Cursor)
		return max(short, authority.Cursor(len(operations))), operations, err
	case short > 0, seen.Mark == "":
		return short, nil, nil
	case ref.Kind == authority.KindFile:
		// A revision is a digest of the whole history before it, so only a journal with that history contains it.
		if found, err := system.FileContains(ref.Path, []byte(seen.Mark)); found || err != nil {
			return 0, nil, err
		}
	}
	return 1, nil, nil
}

// missingOperations returns the given operation ids that the server no longer has. They were once the
// server's newest, so only the end of the history is searched. laterCommits is the number of commits
// made after them.
func missingOperations(ctx context.Context, g *Goal, ref driver.Ref, operations []string, laterCommits authority.Cursor) (lost []string, err error) {
	const meanwhile = 1000 // commits that agents may add before the query runs
	ref.Identity = ""
	err = g.With(ctx, ref, func(store authority.History) error {
		commandLog, ok := store.(CommandLog)
		if !ok {
			return nil
		}
		there, err := commandLog.Newest(ctx, len(operations)+int(laterCommits)+meanwhile)
		lost = slices.DeleteFunc(slices.Clone(operations), func(id string) bool { return slices.Contains(there, id) })
		return err
	})
	return lost, err
}

// LocateInServer returns the Goal's location in PostgreSQL. It consults the selector first, and then the
// manifest, which may be nil. If neither names a server, it uses the configured tenant or that of an
// earlier migration, and leaves Identity empty. Tenant is empty if no tenant is known, or if the
// server was given up as lost.
func LocateInServer(g *Goal, m *manifest.Manifest) manifest.Binding {
	if s := fence.ReadSelector(g.Place).Selection; s != nil && s.TenantID != "" {
		return manifest.Binding{Kind: s.Provider, Identity: s.StoreIdentity, Tenant: s.TenantID}
	}
	if m.UsesServer() {
		return records.ServerOf(m)
	}
	url, err := g.serverURL()
	if err != nil || url == "" {
		return manifest.Binding{}
	}
	server := manifest.Binding{Kind: authority.KindPostgreSQL, Tenant: g.Tenant}
	earlier, _ := g.Folder.Closed() // manifest verify reports those that cannot be read
	for _, id := range earlier {
		if closed, err := g.Folder.LoadClosed(id); err == nil && closed.Manifest.UsesServer() {
			server.Tenant = cmp.Or(server.Tenant, closed.Manifest.Target.Tenant, closed.Manifest.Source.Tenant)
		}
	}
	if records.IsLostAddress(g.Folder, url, server.Tenant) {
		return manifest.Binding{}
	}
	return server
}
