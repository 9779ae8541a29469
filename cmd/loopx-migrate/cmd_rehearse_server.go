package main

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/goals"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/cli/serversetup"
	"github.com/loopx-project/loopx-migrate/internal/failure/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/postgres/privateserver"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/rehearsal"
	"github.com/loopx-project/loopx-migrate/store"
	"github.com/loopx-project/loopx-migrate/store/pgstore"
)

const privateServerFailed = "private_server_failed"

// postgresServers lets a rehearsal identify a PostgreSQL server, and start a private one.
var postgresServers = rehearsal.Servers{
	Locate: func(ctx context.Context, url string) (rehearsal.Whereabouts, error) {
		at, err := pgstore.Locate(ctx, pgstore.Server{DSN: url})
		return rehearsal.Whereabouts(at), err
	},
	Start: privateserver.StartAtURL,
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
		if err := checkRehearsalServerURL(given); err != nil {
			return stop, err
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

// checkRehearsalServerURL refuses a value of --server that is no server's URL, or has a password.
func checkRehearsalServerURL(url string) error {
	at, err := store.Parse(url)
	switch {
	case err == nil && at.Server == "":
		return usageError("flag_value", "--server names a server: postgres://HOST/DATABASE")
	case err != nil && hold.AsRefusal(err).Reason == "password_on_command_line":
		// The usual advice would make this server the configured one, which counts as production.
		return usageError("password_on_command_line",
			"--server holds a password, and a command line is no place for one: move the password to PGPASSWORD or ~/.pgpass")
	}
	return err
}

// explainRehearsalServer names --server in one of its errors.
func explainRehearsalServer(url string, err error) error {
	cause := diagnosis.Of(err)
	if cause.Condition == "" {
		return err
	}
	refusal := *hold.AsRefusal(err)
	refusal.Sentence = "--server cannot be used: " + cause.What
	refusal.Remedy = cmp.Or(remedyForRehearsalServer(url, cause), refusal.Remedy)
	return &refusal
}

// remedyForRehearsalServer returns the remedy for a fault of the server in --server, or "". Two of the usual remedies
// concern the configured server, which is production.
func remedyForRehearsalServer(url string, cause diagnosis.Cause) string {
	switch {
	case cause.Condition == diagnosis.NoSchema:
		return "prepare that database with `" + serversetup.InstallCommand(url, "") + "`"
	case cause.IsWrongPassword():
		return "give its password in PGPASSWORD or ~/.pgpass"
	}
	return cause.Remedy
}
