package main

import (
	"context"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/demo"
	"github.com/loopx-project/loopx-migrate/goals"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/pgserver"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/rehearsal"
	"github.com/loopx-project/loopx-migrate/store"
	"github.com/loopx-project/loopx-migrate/store/pgstore"
)

// postgresServers lets a rehearsal identify a PostgreSQL server, and start a private one.
var postgresServers = rehearsal.Servers{
	Locate: func(ctx context.Context, url string) (rehearsal.Whereabouts, error) {
		at, err := pgstore.Locate(ctx, pgstore.Server{DSN: url})
		return rehearsal.Whereabouts(at), err
	},
	Start: func(ctx context.Context) (string, func() error, error) {
		cluster, err := demo.Server(ctx)
		if err != nil {
			return "", nil, err
		}
		return cluster.IsolatedURL("postgres", pgserver.Admin), cluster.Remove, nil
	},
}

// addProductionLocations tells the guard which locations no copy may use: the Goal's registry, those that
// --production names, the server of --postgres, and the server that an earlier migration of this Goal
// recorded.
func addProductionLocations(ctx context.Context, c *cli.Context, g globals, h goals.Home, guard *rehearsal.Guard) error {
	if h.Registration.Path != "" {
		guard.Paths = append(guard.Paths, h.Registration.Path)
	}
	named := []string{g.postgres}
	for _, place := range c.StringSlice("production") {
		if !strings.Contains(place, ":") || strings.HasPrefix(place, "/") {
			guard.Paths = append(guard.Paths, place)
			continue
		}
		at, err := store.Parse(place)
		if err != nil {
			return err
		}
		if at.Server == "" {
			guard.Paths = append(guard.Paths, at.Path)
			continue
		}
		named = append(named, at.Server)
	}
	host, err := manifest.Open(h.Place).LoadHost()
	if err != nil || c.String("server") == "" { // a private server cannot be a production server
		return err
	}
	return postgresServers.Forbid(ctx, guard, append(named, host.Postgres))
}

// chooseRehearsalServer sets the server for the PostgreSQL arm: the given one, or else a new private server.
func chooseRehearsalServer(ctx context.Context, given string, config *rehearsal.Config) (stop func() error, err error) {
	stop = func() error { return nil }
	wanted := slices.Contains(config.Arms, authority.KindPostgreSQL)
	switch {
	case !wanted && given != "":
		return stop, usageError("flag_without_effect", "--server goes with --arms postgresql only")
	case !wanted:
		return stop, nil
	}
	if given != "" {
		if at, err := store.Parse(given); err != nil {
			return stop, err
		} else if at.Server == "" {
			return stop, usageError("flag_value", "--server names a server: postgres://HOST/DATABASE")
		}
	}
	config.Server, stop, err = postgresServers.Choose(ctx, given, config.ID)
	if given == "" {
		return stop, err
	}
	if err == nil {
		_, err = pgstore.InstalledIdentity(ctx, pgstore.Server{DSN: given})
	}
	return stop, explainRehearsalServer(given, err)
}

// explainRehearsalServer gives an error of the server in --server its own remedy. The usual ones concern the
// configured server, which is production.
func explainRehearsalServer(url string, err error) error {
	cause := diagnosis.Of(err)
	if cause.Condition == "" {
		return err
	}
	refusal := *hold.AsRefusal(err)
	refusal.Sentence = "--server cannot be used: " + cause.What
	switch {
	case cause.Condition == diagnosis.NoSchema:
		refusal.Kind = hold.KindRefused
		refusal.Reason = reasonNotInstalled
		refusal.Remedy = "prepare that database with `" + installCommand(url, "") + "`"
	case cause == diagnosis.WrongPassword:
		refusal.Remedy = "give its password in PGPASSWORD or ~/.pgpass"
	}
	return &refusal
}
