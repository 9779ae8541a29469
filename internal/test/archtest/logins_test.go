package archtest

import (
	"slices"
	"testing"
)

const (
	pgx          = "github.com/jackc/pgx/v5"
	pgurlPackage = module + "/internal/postgres/pgurl"
)

// logins are the functions that hand a password to the driver, or decide where it may go.
var logins = []string{
	pgx + ".Connect", pgx + ".ConnectConfig", pgx + ".ConnectWithOptions",
	pgx + "/pgconn.Connect", pgx + "/pgconn.ConnectConfig", pgx + "/pgconn.ConnectWithOptions",
	pgx + "/pgxpool.New", pgx + "/pgxpool.NewWithConfig",
	pgx + "/stdlib.OpenDB", pgx + "/stdlib.GetConnector", "database/sql.Open",
	"(" + pgurlPackage + ".Address).Reveal",
	pgurlPackage + ".WithProtectionOf", pgurlPackage + ".WithoutEnvironmentPassword",
}

const (
	newContext = "context.Background"
	serveHTTP  = "(*net/http.Server).Serve"
)

// newContexts are the functions that begin a context without the user's URLs. An HTTP server does so for each request.
var newContexts = []string{
	newContext, "context.TODO", serveHTTP, serveHTTP + "TLS", "(*net/http.Server).ListenAndServe",
	"(*net/http.Server).ListenAndServeTLS",
}

var loginExceptions = []exception{
	{"internal/store/login", "restrict.go", pgurlPackage + ".*", "decides where a password may go"},
	{"internal/postgres/pgurl", "password_file.go", "(" + pgurlPackage + ".*", "writes a line, and does not connect"},
	{"internal/store/pgstore", "config.go", "(" + pgurlPackage + ".*", "prepareLogin restricts each connection"},
	{"internal/store/pgstore", "pool.go", pgx + "*", "connects through prepareLogin"},
	{"internal/postgres/pgdial", "", pgx + "*", "logs in as the connection that it is choosing a host for"},
	{"internal/store/pgstore", "server.go", pgx + "/stdlib.OpenDB", "connects through prepareLogin"},
	{"cmd/loopx-migrate", "settings.go", "(" + pgurlPackage + ".*", "gives a worker the restricted URL"},
	{"internal/fleet/ledger", "", pgx + "* (" + pgurlPackage + ".*", "the fleet's database is given, and never recorded"},
	{"internal/postgres/pgserver", "cluster.go", pgx + "*", "a private server with a password of its own"},
	{"internal/store/sqlitestore", "", "database/sql.Open", "SQLite"},

	{"cmd/loopx-migrate", "signal.go", newContext, "the root of all contexts"},
	{"internal/engine/cutover", "stall_limit.go", newContext, "only a deadline"},
	{"internal/goal/hiddenstore", "outdated.go", newContext, "local stores"},
	{"internal/loopx/gateway", "launch.go", newContext, "a local socket"},
	{"internal/loopx/gateway", "socket.go", newContext, "a local socket"},
	{"internal/loopx/storecheck", "relay.go", newContext, "closes a connection"},
	{"internal/loopx/gateway", "https.go", serveHTTP, "its BaseContext has the URLs"},
}

func TestEveryLoginIsRestricted(t *testing.T) {
	for _, p := range packages(t) {
		if matches(p.name, testSupport) {
			continue
		}
		for _, offence := range p.calls(logins) {
			t.Errorf("%s bypasses login.Restrict: connect through package pgstore", offence)
		}
	}
}

func TestConnectionsKnowTheGivenURLs(t *testing.T) {
	const openers = `internal/goal/storeops internal/goal/stores internal/store/pgstore internal/engine/cutover
		internal/status/reconcile`
	requireEachMatches(t, openers)
	opensStores := func(path string) bool { return matches(relative(path), openers) }
	for _, p := range packages(t) {
		if matches(p.name, testSupport) || !slices.ContainsFunc(p.imports, opensStores) {
			continue
		}
		for _, offence := range p.calls(newContexts) {
			t.Errorf("%s drops the URLs that login.Restrict needs: use context.WithoutCancel or login.Detach", offence)
		}
	}
}
