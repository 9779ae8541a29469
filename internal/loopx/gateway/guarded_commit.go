package gateway

import (
	"context"
	"errors"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/writable"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/manifest"
)

var (
	errCommitsMissing = failedCallError(hold.CommitsMissing,
		"the serving host's store lacks commits that were acknowledged; see loopx-migrate status --all there")
	errServerLacksCommits = failedCallError(hold.CommitsMissing,
		"PostgreSQL lacks commits that this host has seen, as after a failover; see loopx-migrate status --all")
)

// admitCommit returns the guard for one commit. Otherwise it saves the state file, and returns
// storeops.ErrCommitsMissing.
func (s *server) admitCommit(ctx context.Context, place authority.Place, ref driver.Ref) (storeops.CommitGuard, error) {
	g := &storeops.Goal{Place: place, Folder: manifest.Open(place), Stores: s.Stores, Server: ref.Server}
	guard, err := storeops.AdmitCommit(ctx, g, ref, s.identifyDatabase(ctx, g))
	if err != nil {
		s.saveStateFile(place)
	}
	return guard, err
}

// loadGuarded reads the head, from which a state file may be rewritten. If it is older than the seen commit, the guard
// looks for a loss. A standby's is refused: that file would lose what a promotion is about to lose too.
func (s *server) loadGuarded(
	ctx context.Context,
	place authority.Place,
	ref driver.Ref,
	store authority.Store,
) (authority.Head, error) {
	head, err := store.Load(ctx)
	if seen, _ := manifest.Open(place).Seen(); err == nil && head.Cursor < seen.Cursor {
		guard, _ := s.admitCommit(ctx, place, ref) // after a loss, agents may still read
		if err := guard.RefuseReadAtLaggingStandby(); err != nil {
			return authority.Head{}, err
		}
	}
	return head, err
}

// commitAndRecord applies a commit that guard has admitted.
func (s *server) commitAndRecord(
	ctx context.Context,
	guard storeops.CommitGuard,
	store authority.Store,
	commit authority.CommitRequest,
) (authority.Applied, error) {
	if err := guard.RefuseLaggingStandby(); err != nil {
		return authority.Applied{}, err
	}
	applied, err := store.Commit(ctx, commit)
	if errors.Is(err, authority.ErrAmbiguous) {
		applied = authority.Applied{}
	} else if err != nil {
		return applied, err
	}
	// The runtime root may be a read-only copy, and then every commit fails here.
	if err := guard.Record(ctx, commit, applied); err != nil && !s.throttleLog() {
		s.Log.Error("cannot record the commit in seen.json", "goal", store.GoalID(), "error", err)
	}
	return applied, err
}

// commitDirectly applies the commit of an agent of this host to PostgreSQL.
func (s *server) commitDirectly(
	ctx context.Context,
	place authority.Place,
	ref driver.Ref,
	store authority.Store,
	commit authority.CommitRequest,
) (authority.Applied, error) {
	guard, err := s.admitCommit(ctx, place, ref)
	if err != nil {
		return authority.Applied{}, errServerLacksCommits
	}
	return s.commitAndRecord(ctx, guard, store, commit)
}

// checkDirectCommit tests whether commitDirectly would succeed.
func (s *server) checkDirectCommit(ctx context.Context, place authority.Place, ref driver.Ref) (writable.Report, error) {
	if _, err := s.admitCommit(ctx, place, ref); err != nil {
		return writable.Report{Obstacle: &writable.Finding{
			Code:   hold.CommitsMissing,
			Cause:  "PostgreSQL lacks commits that the gateway has seen",
			Remedy: "run " + cmdline.PortableGoalCommand(place.GoalID(), "status") + " in its runtime root, and follow it",
		}}, nil
	}
	return s.checkCanCommit(ctx, place, ref, authority.Head{})
}

type identifiedDatabase struct {
	database storeops.SeenDatabase
	until    time.Time
}

// identifyDatabase reuses the answer of Config.IdentifyDatabase for a while, because that may open connections.
func (s *server) identifyDatabase(ctx context.Context, g *storeops.Goal) storeops.SeenDatabase {
	const validity = time.Minute
	if s.IdentifyDatabase == nil {
		return storeops.OwnDatabase
	}
	host, err := g.Folder.LoadHost()
	if err != nil || host.Postgres == "" || pgurl.SameProject(pgurl.Effective(g.Server), host.Postgres) {
		return storeops.OwnDatabase
	}
	cached, _ := s.databases.Load(g.Folder.Dir())
	if known, _ := cached.(identifiedDatabase); s.Now().Before(known.until) {
		return known.database
	}
	asking, cancel := context.WithTimeout(ctx, s.Timeout/3) // the commit needs the rest
	defer cancel()
	database := s.IdentifyDatabase(asking, g)
	s.databases.Store(g.Folder.Dir(), identifiedDatabase{database, s.Now().Add(validity)})
	return database
}
