package demo

import (
	"context"
	"errors"

	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/demogoal"
	"github.com/loopx-project/loopx-migrate/internal/pgserver"
	"github.com/loopx-project/loopx-migrate/store/pgstore"
	"github.com/loopx-project/loopx-migrate/testdata/fixtures"
)

// Goal is the id of the Goal that Unpack copies, Tenant where it lives on a server.
const (
	Goal   = "harbour-crane"
	Tenant = "harbour"
)

// Unpack copies a Goal that LoopX 1.2.0 made and promoted to a new temporary
// folder: its runtime root is runtime, its project is project. The caller removes the
// folder, also when there is an error.
func Unpack() (dir string, err error) { return demogoal.Temporary(fixtures.Promoted) }

// UnpackTo copies a Goal with the same id and a history of 231 commits into a folder that exists.
func UnpackTo(dir string) error { return demogoal.Unpack(fixtures.GoalFileV0, dir) }

// Server starts a private PostgreSQL server with LoopX's schema in it, for who removes it.
func Server(ctx context.Context) (*pgserver.Cluster, error) {
	programs := pgserver.Programs()
	if programs == "" {
		return nil, hold.Refuse(hold.KindUnreachable, "server_programs_missing",
			"no PostgreSQL server programs were found (Debian: apt-get install postgresql); sqlite needs none")
	}
	cluster, err := pgserver.New(programs)
	if err != nil {
		return nil, err
	}
	_, err = pgstore.Install(ctx, pgstore.Server{DSN: cluster.URL("postgres", pgserver.Admin)},
		pgstore.InstallOptions{Identity: pgstore.NewIdentity()})
	if err != nil {
		return nil, errors.Join(err, cluster.Remove())
	}
	return cluster, nil
}
