package migrate

import (
	"context"
	"crypto/rand"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/hiddenstore"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/login"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// OpenStore opens a store of the Goal for reading, for the packages bootstrap, parity and export. The store is named as
// on the command line: "journal", "sqlite" or "postgres" for the one that LoopX would use, or a URL such as
// "sqlite:copy.db". It refuses commits. The caller closes it.
func (g *Goal) OpenStore(ctx context.Context, store string) (authority.History, error) {
	ref, err := g.locateSource(ctx, store)
	if err != nil {
		return nil, failure.Ensure(err)
	}
	history, err := g.Flow.Stores.Open(ctx, ref)
	return history, failure.Ensure(err)
}

// CreateCandidate creates an empty store for bootstrap.Copy, at a URL such as "sqlite:copy.db" or "journal:copy.json".
// It replaces no file. It refuses PostgreSQL and the folders in which LoopX looks for stores, because only a migration
// may put a Goal there. The caller closes the candidate.
func (g *Goal) CreateCandidate(ctx context.Context, url string) (authority.Candidate, error) {
	ref, err := g.locateCopy(url)
	if err == nil && pathname.Exists(ref.Path) {
		err = failure.Refuse(failure.KindRefused, "place_taken", "%s exists already", ref.Path).
			WithRemedy("name a new file")
	}
	if err == nil {
		err = g.Flow.Permitted(ctx, Request{Command: Import})
	}
	if err == nil {
		ref.Identity, err = g.Flow.Goal().CopyIdentity(ctx, ref, rand.Text())
	}
	if err != nil {
		return nil, failure.Ensure(err)
	}
	ref.IsExport = true
	candidate, err := g.Flow.Stores.Candidate(ctx, ref)
	return candidate, failure.Ensure(err)
}

// CopyAlone previews a verified copy of one store into another, outside any migration, or executes it if the request
// has Execute set. The request to execute is Next[0].Do of the preview. from is as for [Goal.OpenStore], and to as for
// [Goal.CreateCandidate].
func (g *Goal) CopyAlone(ctx context.Context, r Request, from, to string) (Result, error) {
	target, err := g.locateCopy(to)
	if err != nil {
		return Result{}, failure.Ensure(err)
	}
	r.Command, r.To = Import, Target{Kind: target.Kind, Path: target.Path}
	return g.copyHistory(ctx, r, from, func(flow *Flow, r Request, source driver.Ref) (Result, error) {
		return flow.CopyAlone(ctx, r, source, target)
	})
}

// ExportArchive is like [Goal.CopyAlone], but writes LoopX's portable archive to a path.
func (g *Goal) ExportArchive(ctx context.Context, r Request, from, path string) (Result, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return Result{}, failure.Ensure(err)
	}
	r.Command = Export
	return g.copyHistory(ctx, r, from, func(flow *Flow, r Request, source driver.Ref) (Result, error) {
		return flow.ExportArchive(ctx, r, source, path)
	})
}

func (g *Goal) copyHistory(
	ctx context.Context,
	r Request,
	from string,
	run func(*Flow, Request, driver.Ref) (Result, error),
) (Result, error) {
	source, err := g.locateSource(ctx, from)
	if err != nil {
		return Result{}, failure.Ensure(err)
	}
	flow, release := g.flowWithConnectionPool()
	defer release()
	r = withOperationID(r)
	if err := flow.Permitted(login.WithURLs(ctx, flow.Server), r); err != nil {
		return Result{}, failure.Ensure(err)
	}
	result, err := run(flow, r, source)
	return result, failure.Ensure(err)
}

// locateSource resolves the name or the URL of a store that is to be read.
func (g *Goal) locateSource(ctx context.Context, store string) (driver.Ref, error) {
	place := g.Flow.Place
	var given string
	if _, isName := storename.Parse(store); !isName && pgurl.Is(store) {
		store = pgurl.Conceal(store)
		given = store
	}
	server, tenant := g.Found.Served(g.Flow.Server, g.Flow.Tenant)
	url, isKnown := storename.URL(store, server)
	if !isKnown {
		return driver.Ref{}, failure.Refuse(failure.KindUsage, "store_url_invalid",
			"no PostgreSQL server is known for this Goal: set Options.Postgres, or give its URL")
	}
	at, err := stores.Parse(url)
	if err != nil {
		return driver.Ref{}, err
	}
	ref, err := at.Ref(place.GoalID(), &place)
	switch {
	case err != nil:
	case at.Own():
		ref.Access = driver.AccessLive
		err = hiddenstore.Check(g.Flow.Goal())
	case at.Server != "":
		// The store connects later, with contexts that do not say where a password may go.
		ref.Server = login.Restrict(login.WithURLs(ctx, g.Flow.Server, given), at.Server).URL
		ref.Tenant = tenant
	}
	return ref, err
}

// locateCopy resolves the URL of a store that is to be made outside any migration.
func (g *Goal) locateCopy(url string) (driver.Ref, error) {
	place := g.Flow.Place
	url, isLocal := storename.URL(url, "")
	if !isLocal || pgurl.Is(url) {
		return driver.Ref{}, g.Flow.Goal().CheckCopyTarget(driver.Ref{Kind: PostgreSQL})
	}
	at, err := stores.Parse(url)
	if err != nil {
		return driver.Ref{}, err
	}
	ref, err := at.Ref(place.GoalID(), &place)
	if err != nil {
		return ref, err
	}
	switch filepath.Dir(pathname.Resolve(ref.Path, "")) {
	case pathname.Resolve(place.SQLiteDir(), ""), pathname.Resolve(place.FileDir(), ""):
		return ref, failure.Refuse(failure.KindRefused, "target_not_standalone",
			"a copy without a migration does not go to LoopX's default location").
			WithRemedy("give a path in another folder, such as sqlite:copy.sqlite")
	}
	return ref, g.Flow.Goal().CheckCopyTarget(ref)
}
