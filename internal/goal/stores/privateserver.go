package stores

import (
	"context"
	"errors"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgserver"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
)

// StartServer starts a private PostgreSQL server and installs LoopX's schema in it. The caller removes the server.
func StartServer(ctx context.Context) (*pgserver.Cluster, error) { return StartServerIn(ctx, "", "") }

// StartServerIn is Start with the data below the folder parent, and with tables of the given format. Either may be empty for
// the default.
func StartServerIn(ctx context.Context, parent string, format authority.Format) (*pgserver.Cluster, error) {
	programs := pgserver.Programs()
	if programs == "" {
		return nil, failure.Refuse(failure.KindUnreachable, "server_programs_missing",
			"no PostgreSQL server programs were found (Debian: apt-get install postgresql); sqlite needs none")
	}
	cluster, err := pgserver.NewIn(programs, parent)
	if err != nil {
		return nil, explainFailedStart(err)
	}
	_, err = pgstore.Install(ctx, pgstore.Server{DSN: cluster.IsolatedURL("postgres", pgserver.Admin)},
		pgstore.InstallOptions{Identity: pgstore.NewIdentity(), Format: format})
	if err != nil {
		return nil, errors.Join(err, cluster.Remove())
	}
	return cluster, nil
}

// StartServerAtURL is Start for a caller that needs only the superuser's URL. Calling remove stops and deletes the server.
func StartServerAtURL(ctx context.Context) (url string, remove func() error, err error) {
	cluster, err := StartServer(ctx)
	if err != nil {
		return "", nil, err
	}
	return cluster.IsolatedURL("postgres", pgserver.Admin), cluster.Remove, nil
}

// explainFailedStart gives the output of initdb or postgres as the cause, unless the error has a code of its own.
func explainFailedStart(err error) error {
	if failure.AsRefusal(err).Kind != failure.KindOther {
		return err
	}
	refusal := failure.Refuse(failure.KindUnreachable, "private_server_failed", "a private PostgreSQL server cannot start")
	if strings.Contains(err.Error(), "could not look up effective user ID") {
		refusal.Sentence += ", because this user has no name in /etc/passwd"
	}
	refusal.Err = err
	return refusal
}
