package pgstore

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/pgurl"
)

// sessionSettings override the defaults of server, database and role: the driver reads values in these forms only.
// PgBouncer accepts all three as startup parameters.
var sessionSettings = map[string]string{"client_encoding": "UTF8", "datestyle": "ISO", "standard_conforming_strings": "on"}

// foreignParameters tune other clients (libpq, Prisma, node-postgres). Providers put them into their URLs, and the
// driver would send them to the server as settings.
var foreignParameters = []string{"keepalives", "keepalives_idle", "keepalives_interval", "keepalives_count", "tcp_user_timeout",
	"gssencmode", "sslcompression", "fallback_application_name", "pgbouncer", "connection_limit", "pool_timeout", "schema",
	"supa", "uselibpqcompat"}

// configure reads a connection string. Statements are unnamed, so that a pooler in transaction mode works.
func configure(server Server) (*pgxpool.Config, error) {
	config, err := pgxpool.ParseConfig(pgurl.Reveal(server.DSN))
	if err != nil {
		return nil, refuse(authority.ClassFailed, ReasonDSN, kindOf(err)).Field("dsn")
	}
	config.MaxConns, config.MinConns = int32(server.Connections), 0
	config.ShouldPing = func(context.Context, pgxpool.ShouldPingParams) bool { return false } // link.run retries instead
	c := config.ConnConfig
	c.DefaultQueryExecMode = pgx.QueryExecModeExec
	c.StatementCacheCapacity, c.DescriptionCacheCapacity = 0, 0
	c.ConnectTimeout = min(cmp.Or(c.ConnectTimeout, server.ConnectWait), server.ConnectWait)
	if c.RuntimeParams["gssencmode"] == "require" {
		return nil, refuse(authority.ClassFailed, ReasonDSN, "gssencmode=require is not supported; use sslmode=verify-full").Field("dsn")
	}
	maps.DeleteFunc(c.RuntimeParams, func(name, _ string) bool {
		return slices.Contains(foreignParameters, name) || sessionSettings[strings.ToLower(name)] != ""
	})
	maps.Copy(c.RuntimeParams, sessionSettings)
	c.RuntimeParams["application_name"] = cmp.Or(c.RuntimeParams["application_name"], "loopx-migrate")
	return config, nil
}
