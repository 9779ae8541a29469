package archtest

import (
	"slices"
	"testing"
)

const (
	driver       = "github.com/jackc/pgx/v5"
	pgurlPackage = module + "/internal/postgres/pgurl"
)

// logins are the functions that hand a password to the driver, or decide where it may go.
var logins = []string{
	driver + ".Connect", driver + ".ConnectConfig", driver + ".ConnectWithOptions",
	driver + "/pgconn.Connect", driver + "/pgconn.ConnectConfig", driver + "/pgconn.ConnectWithOptions",
	driver + "/pgxpool.New", driver + "/pgxpool.NewWithConfig",
	driver + "/stdlib.OpenDB", driver + "/stdlib.GetConnector", "database/sql.Open",
	"(" + pgurlPackage + ".Address).Reveal",
	pgurlPackage + ".WithProtectionOf", pgurlPackage + ".WithoutEnvironmentPassword",
}

const (
	newContext = "context.Background"
	serveHTTP  = "(*net/http.Server).Serve"
	harnesses  = "internal/test/... internal/pgtest"
)

// newContexts are the functions that begin a context without the user's URLs. An HTTP server does so for each request.
var newContexts = []string{
	newContext, "context.TODO", serveHTTP, serveHTTP + "TLS", "(*net/http.Server).ListenAndServe",
	"(*net/http.Server).ListenAndServeTLS",
}

var loginExceptions = []exception{
	{"internal/postgres/login", "restrict.go", pgurlPackage + ".*", "decides where a password may go"},
	{"internal/postgres/pgurl", "password_file.go", "(" + pgurlPackage + ".*", "writes a line, and does not connect"},
	{"store/pgstore", "config.go", "(" + pgurlPackage + ".*", "prepareLogin restricts each connection"},
	{"store/pgstore", "pool.go", driver + "*", "connects through prepareLogin"},
	{"internal/postgres/primary", "", driver + "*", "logs in as the connection that it is choosing a host for"},
	{"store/pgstore", "server.go", driver + "/stdlib.OpenDB", "connects through prepareLogin"},
	{"cmd/loopx-migrate", "settings.go", "(" + pgurlPackage + ".*", "gives a worker the restricted URL"},
	{"fleet/ledger", "", driver + "* (" + pgurlPackage + ".*", "the fleet's database is given, and never recorded"},
	{"internal/postgres/pgserver", "cluster.go", driver + "*", "a private server with a password of its own"},
	{"store/sqlitestore", "", "database/sql.Open", "SQLite"},

	{"cmd/loopx-migrate", "signal.go", newContext, "the root of all contexts"},
	{"cutover", "stall_limit.go", newContext, "only a deadline"},
	{"internal/stores/hiddenstore", "outdated.go", newContext, "local stores"},
	{"internal/sharing/gateway", "launch.go", newContext, "a local socket"},
	{"internal/sharing/gateway", "socket.go", newContext, "a local socket"},
	{"internal/loopx/storecheck", "relay.go", newContext, "closes a connection"},
	{"internal/sharing/gateway", "https.go", serveHTTP, "its BaseContext has the URLs"},
}

func TestEveryLoginIsRestricted(t *testing.T) {
	for _, p := range packages(t) {
		if matches(p.name, harnesses) {
			continue
		}
		for _, offence := range p.calls(logins) {
			t.Errorf("%s bypasses login.Restrict: connect through package pgstore", offence)
		}
	}
}

func TestConnectionsKnowTheGivenURLs(t *testing.T) {
	opensStores := func(path string) bool {
		return matches(relative(path), "side store store/pgstore cutover internal/recovery/reconcile")
	}
	for _, p := range packages(t) {
		if matches(p.name, harnesses) || !slices.ContainsFunc(p.imports, opensStores) {
			continue
		}
		for _, offence := range p.calls(newContexts) {
			t.Errorf("%s drops the URLs that login.Restrict needs: use context.WithoutCancel or login.Detach", offence)
		}
	}
}
