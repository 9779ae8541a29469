package ledger

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/loopx-project/loopx-migrate/internal/failure"
)

// Person is a database role that may view the fleet.
type Person struct {
	Name     string
	Operator bool // may also change plans
}

var errWrongPassword = failure.Refuse(failure.KindRefused, "sign_in_refused", "the database does not know this name with this password")

// SignIn checks a name and password by connecting with them. It refuses everybody if the server asks for no
// password, as many do on a Unix socket, because that would authenticate nobody.
func (l *Ledger) SignIn(ctx context.Context, name, password string) (Person, error) {
	// Some directory services that a server may use accept an empty password without checking it. A zero byte
	// would end the name in the startup message and inject a setting.
	if name == "" || password == "" || strings.ContainsRune(name+password, 0) {
		return Person{}, errWrongPassword
	}
	config, err := l.prepareConnection(ctx)
	if err != nil {
		return Person{}, err
	}
	setCredentials(config, name, password)
	conn, err := pgx.ConnectConfig(ctx, config)
	var server *pgconn.PgError
	switch {
	case errors.As(err, &server) && (server.Code[:2] == "28" || server.Code == "08P01"): // wrong password or unknown role; PgBouncer answers 08P01
		return Person{}, errWrongPassword
	case err != nil && strings.Contains(err.Error(), "require_auth"):
		return Person{}, failure.Refuse(failure.KindRefused, "sign_in_impossible",
			"the database asks this server for no password, so that nobody can prove who they are; give --database an address with a host name")
	case err != nil:
		return Person{}, unreachableError(err)
	}
	if err := conn.Close(ctx); err != nil {
		return Person{}, unreachableError(err)
	}
	return l.Person(ctx, name)
}

func setCredentials(config *pgx.ConnConfig, name, password string) {
	config.Database = cmp.Or(config.Database, config.User)
	config.User, config.Password, config.RequireAuth = name, password, "scram-sha-256,md5,password"
}

// Me returns the session's own role and its privileges.
func (l *Ledger) Me(ctx context.Context) (Person, error) {
	var name string
	if err := l.Pool.QueryRow(ctx, "SELECT session_user").Scan(&name); err != nil {
		return Person{}, toRefusal(err)
	}
	return l.Person(ctx, name)
}

// Person returns the current privileges of a role.
func (l *Ledger) Person(ctx context.Context, name string) (Person, error) {
	p := Person{Name: name}
	var viewer bool
	err := l.Pool.QueryRow(ctx, `SELECT pg_has_role(oid, 'loopx_fleet_operator', 'USAGE'), pg_has_role(oid, 'loopx_fleet_viewer', 'USAGE')
		FROM pg_roles WHERE rolname = $1`, name).Scan(&p.Operator, &viewer)
	switch {
	case errors.Is(err, pgx.ErrNoRows) || err == nil && !p.Operator && !viewer:
		return Person{}, failure.Refuse(failure.KindRefused, "permission_denied", "%s has no privileges in the fleet; grant it loopx_fleet_viewer or loopx_fleet_operator", name)
	case err != nil:
		return Person{}, toRefusal(err)
	}
	return p, nil
}
