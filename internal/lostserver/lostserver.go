// Package lostserver keeps the list of PostgreSQL servers that a Goal's owner has given up as lost. Such a server
// could not be fenced, so it stays on the list until it comes back and adopt closes the Goal there.
package lostserver

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/versioned"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// FileName is the name of the list in the migration folder.
const FileName = "lost-servers.json"

// Server is a database that was given up while it had the Goal.
type Server struct {
	Identity authority.Identity `json:"store_identity"`
	Tenant   string             `json:"tenant_id"`
	URLs     []string           `json:"urls"`   // the URLs that were tried, without passwords
	Cursor   authority.Cursor   `json:"cursor"` // the newest commit that this host knew the server to have
	Owner    string             `json:"owner"`
	Reason   string             `json:"reason"`
	At       time.Time          `json:"at"`
}

// IsAt reports whether the entry has this tenant, and a URL that is equivalent to url.
func (s Server) IsAt(url, tenant string) bool {
	return s.Tenant == tenant && slices.ContainsFunc(s.URLs, func(known string) bool {
		return pgurl.Equivalent(pgurl.Effective(known), pgurl.Effective(url))
	})
}

type document struct {
	SchemaVersion string   `json:"schema_version"`
	Servers       []Server `json:"servers"`
}

var format = versioned.Format{Schema: "loopx_migrate_lost_servers_v1", Encoding: versioned.Sealed}

// List returns the servers that were given up, oldest first.
func List(folder *manifest.Folder) ([]Server, error) {
	var d document
	if err := format.Read(filepath.Join(folder.Dir(), FileName), &d); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return d.Servers, nil
}

// IsListed reports whether a server in that database and tenant was given up. If the list is unreadable it
// returns false, so that the caller asks the server.
func IsListed(folder *manifest.Folder, url, tenant string) bool {
	servers, _ := List(folder)
	return slices.ContainsFunc(servers, func(s Server) bool { return s.IsAt(url, tenant) })
}

// HasIdentity is like IsListed, but identifies the server by its store identity instead of its URL.
func HasIdentity(folder *manifest.Folder, identity authority.Identity, tenant string) bool {
	servers, _ := List(folder)
	return slices.ContainsFunc(servers, func(s Server) bool { return s.Identity == identity && s.Tenant == tenant })
}

// Add puts a server on the list, in place of an earlier entry for it.
func Add(folder *manifest.Folder, lost Server) error {
	servers, err := List(folder)
	if err != nil {
		return err
	}
	servers = slices.DeleteFunc(servers, func(s Server) bool { return s.Identity == lost.Identity && s.Tenant == lost.Tenant })
	return save(folder, append(servers, lost))
}

// Remove takes the matching servers off the list.
func Remove(folder *manifest.Folder, match func(Server) bool) error {
	servers, err := List(folder)
	if err != nil {
		return err
	}
	kept := slices.DeleteFunc(slices.Clone(servers), match)
	if len(kept) == len(servers) {
		return nil
	}
	return save(folder, kept)
}

func save(folder *manifest.Folder, servers []Server) error {
	path := filepath.Join(folder.Dir(), FileName)
	if len(servers) == 0 {
		return format.Remove(path)
	}
	return format.Write(path, document{format.Schema, servers})
}
