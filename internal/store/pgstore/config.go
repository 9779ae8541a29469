package pgstore

import (
	"cmp"
	"context"
	"maps"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgdial"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/store/login"
)

// sessionSettings override the defaults of server, database and role: the driver reads values in these forms only.
// PgBouncer accepts all three as startup parameters.
var sessionSettings = map[string]string{"client_encoding": "UTF8", "datestyle": "ISO", "standard_conforming_strings": "on"}

// buildPoolConfig parses the connection string into the driver's configuration. Statements are unnamed,
// so that a pooler in transaction mode works.
func buildPoolConfig(server Server) (*pgxpool.Config, error) {
	invalid := func(why string) error {
		if source := login.SourceOf(server.DSN); source != "" {
			why = string(source) + ": " + why
		}
		return refuse(authority.ClassFailed, ReasonDSN, why).Field("dsn")
	}
	dsn := cmp.Or(server.DSN, "postgres://")
	at, err := pgurl.Parse(dsn)
	if err != nil {
		return nil, invalid(err.Error())
	}
	config, err := pgxpool.ParseConfig(at.Reveal())
	if err != nil {
		return nil, invalid(pgurl.Explain(err))
	}
	config.MaxConns, config.MinConns = int32(server.Connections), 0
	config.ShouldPing = func(context.Context, pgxpool.ShouldPingParams) bool { return false } // txRunner.run retries instead
	c := config.ConnConfig
	c.DefaultQueryExecMode = pgx.QueryExecModeExec
	c.StatementCacheCapacity, c.DescriptionCacheCapacity = 0, 0
	c.ConnectTimeout = cmp.Or(c.ConnectTimeout, server.ConnectWait)
	if server.ConnectWait != DefaultConnectWait {
		c.ConnectTimeout = min(c.ConnectTimeout, server.ConnectWait)
	}
	finder := new(pgdial.PrimaryFinder)
	config.BeforeConnect = func(ctx context.Context, next *pgx.ConnConfig) error {
		if err := prepareLogin(ctx, server, next); err != nil {
			return err
		}
		if err := finder.ChooseHost(ctx, &next.Config, pgurl.TargetSessionAttrs(dsn)); err != nil {
			return err
		}
		pgdial.InstallCancelGuard(&next.Config)
		return nil
	}
	if err := pgurl.KeepSettings(c.RuntimeParams); err != nil {
		return nil, invalid(err.Error())
	}
	maps.DeleteFunc(c.RuntimeParams, func(name, _ string) bool { return sessionSettings[strings.ToLower(name)] != "" })
	maps.Copy(c.RuntimeParams, sessionSettings)
	c.RuntimeParams["application_name"] = cmp.Or(c.RuntimeParams["application_name"], "loopx-migrate")
	return config, nil
}

// prepareLogin gives the next connection the login that the command may use at its address. It reads the password and
// certificate files again, since they may have changed.
func prepareLogin(ctx context.Context, server Server, next *pgx.ConnConfig) error {
	allowed := login.Restrict(ctx, server.DSN)
	restricted := server
	restricted.DSN = allowed.URL
	now, err := buildPoolConfig(restricted)
	switch {
	case err == nil:
		*next = *now.ConnConfig
	case allowed.ProtectedBy != "":
		// That URL has added the file, and its own error names the setting to correct.
		_, ofSetting := buildPoolConfig(Server{DSN: allowed.ProtectedBy})
		return cmp.Or(ofSetting, err)
	case restricted.DSN != server.DSN:
		return err
	}
	return nil // if a file is unreadable just now, its previous content is tried
}
