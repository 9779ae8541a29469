// Package ledgertest gives tests a fleet in a real PostgreSQL server. A package that uses it
// calls pgtest.Main in its TestMain.
package ledgertest

import (
	"errors"
	"sync"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// The users of a Site, besides its hosts.
const (
	Owner    = "owner"    // of the tables
	Operator = "operator" // plans and starts
	Second   = "second"   // another operator, who can approve what the first one planned
	Viewer   = "viewer"
)

// Site is the installed database of a fleet, with one role for each user and each host.
type Site struct {
	DB    *pgtest.Database
	roles map[string]string // role names by user or host
}

// installing keeps parallel tests from creating the server's roles at the same time.
var installing sync.Mutex

// New installs a fleet with these hosts in a new database.
func New(t testing.TB, hosts ...string) *Site {
	t.Helper()
	db := pgtest.New(t)
	s := &Site{db, map[string]string{Owner: pgtest.Admin}}
	installing.Lock()
	from, _, err := ledger.Install(t.Context(), s.URL(Owner))
	installing.Unlock()
	if err != nil || from != 0 {
		t.Fatal(from, err)
	}
	for who, group := range map[string]string{Operator: "loopx_fleet_operator", Second: "loopx_fleet_operator", Viewer: "loopx_fleet_viewer"} {
		role := db.Role(t, who)
		db.Exec(t, "GRANT "+group+" TO "+role)
		s.roles[who] = role
	}
	owner := s.As(t, Owner)
	for _, host := range hosts {
		role := db.Role(t, host)
		if err := owner.AddHost(t.Context(), host, role); err != nil {
			t.Fatal(err)
		}
		s.roles[host] = role
	}
	return s
}

// URL returns the database's address for who, which is one of the user constants or a host.
func (s *Site) URL(who string) string { return s.DB.DSN(s.roles[who]) }

// Role returns the role name of a user or a host. Its password is that of DB.
func (s *Site) Role(who string) string { return s.roles[who] }

// As opens the ledger as a user or a host, until the test ends.
func (s *Site) As(t testing.TB, who string) *ledger.Ledger {
	t.Helper()
	l, err := ledger.Open(t.Context(), s.URL(who))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.Close)
	return l
}

// Reason is the reason code of a refusal, "" for any other error and for none.
func Reason(err error) string {
	refusal, is := errors.AsType[*failure.Refusal](err)
	if !is {
		return ""
	}
	return refusal.Reason
}
