package tour

import (
	"context"

	"github.com/loopx-project/loopx-migrate/internal/goal/demogoal"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgserver"
	"github.com/loopx-project/loopx-migrate/testdata/fixtures"
)

// Goal is the id of the Goal that Unpack copies, and Tenant is its tenant in PostgreSQL.
const (
	Goal   = "harbour-crane"
	Tenant = "harbour"
)

// UnpackTo copies a sample Goal with the same id and a history of 231 commits into an existing folder.
func UnpackTo(dir string) error { return demogoal.Unpack(fixtures.GoalFileV0, dir) }

// Server starts a private PostgreSQL server and installs LoopX's schema in it. The caller removes the server.
func Server(ctx context.Context) (*pgserver.Cluster, error) { return stores.StartServer(ctx) }
