package rehearsal

import (
	"context"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/login"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

var servers = serverChooser{
	Locate: func(ctx context.Context, url string) (DatabaseIdentity, error) {
		at, err := pgstore.Locate(ctx, pgstore.Server{DSN: url})
		return DatabaseIdentity(at), err
	},
}

// guardProduction returns the guard of the locations that no copy may use: the paths and stores in production, the
// source's configured server, and the server that an earlier migration of the Goal recorded. It connects to those
// servers only if a server was given for the copies, since a private one cannot be production.
func guardProduction(ctx context.Context, source *cutover.Flow, production []string, given string) (*Guard, error) {
	guard := &Guard{}
	urls := []string{source.Server}
	for _, place := range production {
		if !strings.Contains(place, ":") || strings.HasPrefix(place, "/") {
			guard.Paths = append(guard.Paths, place)
			continue
		}
		if pgurl.Is(place) {
			place = pgurl.Conceal(place)
		}
		at, err := stores.Parse(place)
		if err != nil {
			return nil, err
		}
		if at.Server == "" {
			guard.Paths = append(guard.Paths, at.Path)
			continue
		}
		urls = append(urls, at.Server)
	}
	host, err := manifest.Open(source.Place).LoadHost()
	if err != nil || given == "" {
		return guard, err
	}
	if !slices.Contains(urls, host.Postgres) {
		login.SetSource(host.Postgres, login.Recorded)
	}
	return guard, servers.Forbid(ctx, guard, append(urls, host.Postgres))
}

// ServerError is a fault of the server that was given for the copies, as opposed to a production server.
type ServerError struct{ *failure.Refusal }

// Unwrap returns the refusal.
func (e ServerError) Unwrap() error { return e.Refusal }

// setServer sets the server for the PostgreSQL arm, if there is one: the given server, or else a new private one. The
// caller calls stop, also after an error.
func setServer(
	ctx context.Context,
	source *cutover.Flow,
	config *settings,
	given string,
) (_ serverDeviations, stop func() error, err error) {
	stop = func() error { return nil }
	names := reason.Options(ctx)
	isWanted := slices.Contains(config.Arms, authority.KindPostgreSQL)
	switch {
	case !isWanted && given != "":
		return serverDeviations{}, stop, failure.Refuse(failure.KindUsage, "flag_without_effect",
			"%s goes with %s postgresql only", names.Server, names.Arms)
	case !isWanted:
		return serverDeviations{}, stop, nil
	}
	private := &privateServer{source: source, config: config}
	available := serverChooser{Locate: servers.Locate, Start: private.start}
	config.Server, stop, err = available.Choose(ctx, given, config.ID)
	if given == "" {
		return private.serverDeviations, stop, err
	}
	if err == nil {
		_, err = pgstore.InstalledIdentity(ctx, pgstore.Server{DSN: given})
	}
	return serverDeviations{}, stop, blameGivenServer(err, names)
}

func blameGivenServer(err error, names reason.OptionNames) error {
	cause := diagnosis.Of(err)
	if cause.Condition == "" {
		return err
	}
	refusal := *failure.AsRefusal(err)
	refusal.Sentence = names.Server + " cannot be used: " + cause.What
	return ServerError{&refusal}
}
