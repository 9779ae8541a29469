package demo

import (
	"context"

	"github.com/loopx-project/loopx-migrate/internal/cli/demogoal"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgserver"
	"github.com/loopx-project/loopx-migrate/internal/postgres/privateserver"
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
func Server(ctx context.Context) (*pgserver.Cluster, error) { return privateserver.Start(ctx) }
