package pgserver

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// privateService resets every connection parameter whose PG variable could keep a client from working on the
// socket. A service takes precedence over those variables, and replaces the one that PGSERVICE names.
const privateService = `[private]
options=
timezone=UTC
connect_timeout=0
target_session_attrs=any
require_auth=none
channel_binding=disable
sslmode=disable
sslcertmode=disable
sslnegotiation=postgres
min_protocol_version=3.0
max_protocol_version=3.0
`

func (c *Cluster) serviceFile() string { return filepath.Join(c.Dir, "pg_service.conf") }

// IsolatedURL is URL for connections that ignore the user's PG variables, which are meant for another server.
func (c *Cluster) IsolatedURL(database, role string) string {
	return c.URL(database, role) + "&service=private&servicefile=" + c.serviceFile()
}

// Environ returns the environment without PG variables, for the server and for processes that use only this server.
func Environ() []string {
	return slices.DeleteFunc(os.Environ(), func(entry string) bool { return strings.HasPrefix(entry, "PG") })
}
