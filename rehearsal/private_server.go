package rehearsal

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/notchecked"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgserver"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// formatWait is how long the configured database may take to name its format.
const formatWait = 5 * time.Second

// serverDeviations say how a private server differs from what the user may expect.
type serverDeviations struct {
	NotChecked []evidence.NotChecked // for the result
	Warning    string                // may name paths
}

// privateServer starts a server like the configured one, beside a rehearsal's other copies.
type privateServer struct {
	serverDeviations
	source *cutover.Flow
	config *settings
}

func (s *privateServer) start(ctx context.Context) (url string, remove func() error, err error) {
	parent, err := filepath.Abs(cmp.Or(s.config.Parent, os.TempDir()))
	if err != nil {
		return "", nil, err
	}
	// The rehearsal checks this folder too, but only after the server has written there.
	production := slices.Concat(s.config.Guard.Paths, loopx.ListGoalPaths(s.config.Place, s.config.Registration))
	if err := (&Guard{Paths: production}).Folder(parent); err != nil {
		return "", nil, err
	}
	cluster, err := s.startPreferablyIn(ctx, parent, s.chooseFormat(ctx))
	if err != nil {
		return "", nil, err
	}
	return cluster.IsolatedURL("postgres", pgserver.Admin), cluster.Remove, nil
}

// startPreferablyIn falls back to the temporary folder, because PostgreSQL asks more of a folder than the copies do.
func (s *privateServer) startPreferablyIn(
	ctx context.Context,
	parent string,
	format authority.Format,
) (*pgserver.Cluster, error) {
	cluster, errInParent := stores.StartServerIn(ctx, parent, format)
	if errInParent == nil || ctx.Err() != nil {
		return cluster, errInParent
	}
	cluster, err := stores.StartServerIn(ctx, "", format)
	if err != nil {
		return nil, err
	}
	cause := failure.FirstLine(cmp.Or(failure.AsRefusal(errInParent).Err, errInParent))
	s.Warning = fmt.Sprintf("the private server kept its data in %s instead of %s: %s",
		filepath.Dir(cluster.Dir), parent, cause)
	return cluster, nil
}

// chooseFormat returns the format of the configured database, or of the one that the Goal is in. If that is not known,
// it returns the format that the manual installs.
func (s *privateServer) chooseFormat(ctx context.Context) authority.Format {
	database := manifest.Binding{Kind: authority.KindPostgreSQL, Tenant: cmp.Or(s.source.Tenant, "default")}
	selected := fence.ReadSelector(s.source.Place).Selection
	if selected != nil && selected.Provider == database.Kind {
		database.Tenant = selected.TenantID
		if s.source.Server == "" { // a given URL may name the next database
			database.Identity = selected.StoreIdentity
		}
	} else if s.source.Server == "" {
		return s.assumeFormat("no database is configured")
	}
	ctx, cancel := context.WithTimeout(ctx, formatWait)
	defer cancel()
	format, err := storeops.ReadServerFormat(ctx, s.source.Goal(), database)
	if err != nil || format == "" {
		return s.assumeFormat("the configured database could not be read, or has no tables yet")
	}
	return format
}

func (s *privateServer) assumeFormat(cause string) authority.Format {
	s.NotChecked = append(s.NotChecked, evidence.NotChecked{
		What: notchecked.TargetFormat,
		Why:  cause + ", so format v1 was assumed",
	})
	return pgstore.FormatV1
}
