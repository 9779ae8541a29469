package demo

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/faultio"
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
func Unpack() (dir string, err error) {
	if dir, err = os.MkdirTemp("", "loopx-migrate-demo-"); err != nil {
		return "", err
	}
	if dir, err = filepath.EvalSymlinks(dir); err != nil {
		return "", err
	}
	return dir, unpack(fixtures.Promoted, dir)
}

// UnpackTo copies a Goal with the same id and a history of 231 commits into a folder that exists.
func UnpackTo(dir string) error { return unpack(fixtures.GoalFileV0, dir) }

func unpack(open func() (fs.FS, error), dir string) error {
	places := strings.NewReplacer("@GOAL@", filepath.ToSlash(dir), "@RUNTIME_SHA256@", authority.DigestOf([]byte(filepath.Join(dir, "runtime"))).String())
	goal, err := open()
	if err != nil {
		return err
	}
	return fs.WalkDir(goal, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		to := filepath.Join(dir, filepath.FromSlash(path))
		if entry.IsDir() {
			return faultio.MkdirAll(to, 0o700)
		}
		text, err := fs.ReadFile(goal, path)
		if err != nil {
			return err
		}
		return atomicfile.Create(to, 0o600, []byte(places.Replace(string(text))))
	})
}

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
