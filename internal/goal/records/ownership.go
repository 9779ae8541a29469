package records

import (
	"cmp"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Manifests returns the current manifest, unless it is nil, and then the closed ones, newest first. It leaves out
// those that cannot be read, which manifest verify reports.
func Manifests(folder *manifest.Folder, current *manifest.Manifest) (all []*manifest.Manifest) {
	ids, _ := folder.Closed()
	for _, id := range ids {
		closed, err := folder.LoadClosed(id)
		if err == nil && closed.Manifest != nil && (current == nil || id != current.MigrationID) {
			all = append(all, closed.Manifest)
		}
	}
	slices.SortStableFunc(all, func(a, b *manifest.Manifest) int {
		return cmp.Or(LastUsed(b).Compare(LastUsed(a)), cmp.Compare(epochOf(b), epochOf(a)))
	})
	if current != nil {
		all = slices.Insert(all, 0, current)
	}
	return all
}

func epochOf(m *manifest.Manifest) uint64 {
	if m.Lead == nil {
		return 0
	}
	return m.Lead.Epoch
}

// LastUsed returns when the last command of a migration was finished or undone.
func LastUsed(m *manifest.Manifest) (at time.Time) {
	if n := len(m.Steps); n > 0 {
		at = m.Steps[n-1].FinishedAt
	}
	if n := len(m.Undone); n > 0 && m.Undone[n-1].At.After(at) {
		at = m.Undone[n-1].At
	}
	return at
}

// IsOwner reports whether the server names the folder's runtime root as the Goal's owner. A copy of the root owns nothing.
func IsOwner(folder *manifest.Folder, server authority.Glance) bool {
	root, copied, err := folder.Root()
	return err == nil && !copied && root.ID != "" && server.Lead == root.ID
}

// ServerOf returns the source or the target of a migration, whichever is in a server, or else the zero value. m may
// be nil.
func ServerOf(m *manifest.Manifest) manifest.Binding {
	switch {
	case !m.UsesServer():
		return manifest.Binding{}
	case m.Target.Tenant != "":
		return m.Target
	}
	return m.Source
}

// UsesDatabase reports whether a migration's source or target is in that database and tenant. m may be nil.
func UsesDatabase(m *manifest.Manifest, database authority.Identity, tenant string) bool {
	server := ServerOf(m)
	return m.UsesServer() && server.Identity == database && server.Tenant == tenant
}

// LastOwnership returns the record with which to compare the server's last change of the Goal, or nil if there is none.
// That is the newest record for the database and tenant. It need not have the highest epoch, since a restored server
// counts on from an earlier one. current may be nil.
func LastOwnership(folder *manifest.Folder, current *manifest.Manifest,
	tenant string, server authority.Glance) *manifest.Ownership {
	if UsesDatabase(current, server.Identity, tenant) {
		return current.Lead
	}
	if server.Lead != "" && server.LeadStep == "" { // a claim of ownership has superseded the closed manifests
		return nil
	}
	var ofOtherDatabase *manifest.Ownership // the same database may have had another identity
	for _, m := range Manifests(folder, current) {
		if UsesDatabase(m, server.Identity, tenant) {
			return m.Lead
		}
		ofOtherDatabase = cmp.Or(ofOtherDatabase, m.Lead)
	}
	return ofOtherDatabase
}
