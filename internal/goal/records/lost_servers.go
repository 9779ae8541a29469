package records

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/versioned"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// LostServersFile is the name of the list of lost servers in the migration folder.
const LostServersFile = "lost-servers.json"

// LostServer is a database that was given up while it had the Goal. It could not be fenced, so it stays on the list
// until it comes back and adopt closes the Goal there.
type LostServer struct {
	Identity authority.Identity `json:"store_identity"`
	Tenant   string             `json:"tenant_id"`
	URLs     []string           `json:"urls"`   // the URLs that were tried, without passwords
	Cursor   authority.Cursor   `json:"cursor"` // the newest commit that this host knew the server to have
	Owner    string             `json:"owner"`
	Reason   string             `json:"reason"`
	At       time.Time          `json:"at"`
}

// IsAt reports whether the entry has this tenant, and a URL that is equivalent to url.
func (s LostServer) IsAt(url, tenant string) bool {
	return s.Tenant == tenant && slices.ContainsFunc(s.URLs, func(known string) bool {
		return pgurl.Equivalent(pgurl.Effective(known), pgurl.Effective(url))
	})
}

type lostServersDocument struct {
	SchemaVersion string       `json:"schema_version"`
	Servers       []LostServer `json:"servers"`
}

var lostServersFormat = versioned.Format{Schema: "loopx_migrate_lost_servers_v1", Encoding: versioned.Sealed}

// ListLostServers returns the servers that were given up, oldest first.
func ListLostServers(folder *manifest.Folder) ([]LostServer, error) {
	var d lostServersDocument
	if err := lostServersFormat.Read(filepath.Join(folder.Dir(), LostServersFile), &d); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return d.Servers, nil
}

// IsLostAddress reports whether a server in that database and tenant was given up. If the list is unreadable it
// returns false, so that the caller asks the server.
func IsLostAddress(folder *manifest.Folder, url, tenant string) bool {
	servers, _ := ListLostServers(folder)
	return slices.ContainsFunc(servers, func(s LostServer) bool { return s.IsAt(url, tenant) })
}

// MayBeLostAddress reports whether a server at url's address was given up under any role. Behind a provider's pooler,
// another role may name another database.
func MayBeLostAddress(folder *manifest.Folder, url string) bool {
	servers, _ := ListLostServers(folder)
	isAtAddress := func(known string) bool { return pgurl.SameAddress(pgurl.Effective(known), pgurl.Effective(url)) }
	return slices.ContainsFunc(servers, func(s LostServer) bool { return slices.ContainsFunc(s.URLs, isAtAddress) })
}

// IsLostIdentity is like IsLostAddress, but identifies the server by its store identity instead of its URL.
func IsLostIdentity(folder *manifest.Folder, identity authority.Identity, tenant string) bool {
	servers, _ := ListLostServers(folder)
	return slices.ContainsFunc(servers, func(s LostServer) bool { return s.Identity == identity && s.Tenant == tenant })
}

// AddLostServer puts a server on the list, in place of an earlier entry for it.
func AddLostServer(folder *manifest.Folder, lost LostServer) error {
	servers, err := ListLostServers(folder)
	if err != nil {
		return err
	}
	servers = slices.DeleteFunc(servers, func(s LostServer) bool { return s.Identity == lost.Identity && s.Tenant == lost.Tenant })
	return saveLostServers(folder, append(servers, lost))
}

// RemoveLostServers takes the matching servers off the list.
func RemoveLostServers(folder *manifest.Folder, match func(LostServer) bool) error {
	servers, err := ListLostServers(folder)
	if err != nil {
		return err
	}
	kept := slices.DeleteFunc(slices.Clone(servers), match)
	if len(kept) == len(servers) {
		return nil
	}
	return saveLostServers(folder, kept)
}

func saveLostServers(folder *manifest.Folder, servers []LostServer) error {
	path := filepath.Join(folder.Dir(), LostServersFile)
	if len(servers) == 0 {
		return lostServersFormat.Remove(path)
	}
	return lostServersFormat.Write(path, lostServersDocument{lostServersFormat.Schema, servers})
}
