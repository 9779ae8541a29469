package demo

import (
	"context"
	"errors"
	"strings"

	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/cli/demogoal"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgserver"
	"github.com/loopx-project/loopx-migrate/store/pgstore"
	"github.com/loopx-project/loopx-migrate/testdata/fixtures"
)

// Goal is the id of the Goal that Unpack copies, and Tenant is its tenant in PostgreSQL.
const (
	Goal   = "harbour-crane"
	Tenant = "harbour"
)

// Unpack copies a sample Goal, which LoopX 1.2.0 created and promoted, to a new temporary folder. The subfolders
// runtime and project are its runtime root and its project. The caller removes the folder, also after an error.
func Unpack() (dir string, err error) { return demogoal.Temporary(fixtures.Promoted) }

// UnpackTo copies a sample Goal with the same id and a history of 231 commits into an existing folder.
func UnpackTo(dir string) error { return demogoal.Unpack(fixtures.GoalFileV0, dir) }

// Server starts a private PostgreSQL server and installs LoopX's schema in it. The caller removes the server.
func Server(ctx context.Context) (*pgserver.Cluster, error) {
	programs := pgserver.Programs()
	if programs == "" {
		return nil, hold.Refuse(hold.KindUnreachable, "server_programs_missing",
			"no PostgreSQL server programs were found (Debian: apt-get install postgresql); sqlite needs none")
	}
	cluster, err := pgserver.New(programs)
	if err != nil {
		return nil, explainFailedStart(err)
	}
	_, err = pgstore.Install(ctx, pgstore.Server{DSN: cluster.IsolatedURL("postgres", pgserver.Admin)},
		pgstore.InstallOptions{Identity: pgstore.NewIdentity()})
	if err != nil {
		return nil, errors.Join(err, cluster.Remove())
	}
	return cluster, nil
}

// explainFailedStart gives the output of initdb or postgres as the cause, unless the error has a code of its own.
func explainFailedStart(err error) error {
	if hold.AsRefusal(err).Kind != hold.KindOther {
		return err
	}
	refusal := hold.Refuse(hold.KindUnreachable, "private_server_failed", "a private PostgreSQL server cannot start")
	if strings.Contains(err.Error(), "could not look up effective user ID") {
		refusal.Sentence += ", because this user has no name in /etc/passwd"
	}
	refusal.Err = err
	return refusal
}
