package side

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/atomicfile"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Goal is where one Goal's stores and its record lie, and what opens them.
type Goal struct {
	Place  authority.Place
	Folder *manifest.Folder
	Stores Stores
	// Registration is what the registry says of the Goal; empty without a registry.
	Registration fence.Registration
	// Server is the URL of a database server as it was given now, without a password.
	Server string
	// Tenant is the one that was given now, for a Goal that nothing here places in a server.
	Tenant string
	Clock  func() time.Time
	Watch  func(Progress)
}

func (g *Goal) now() time.Time { return g.Clock().UTC().Truncate(time.Millisecond) }

// Tell passes a sign of life on.
func (g *Goal) Tell(p Progress) {
	if g.Watch != nil {
		g.Watch(p)
	}
}

// Ref names the store of a kind at LoopX's own place.
func (g *Goal) Ref(kind authority.Kind, access Access) Ref {
	r := Ref{Kind: kind, Goal: g.Place.GoalID(), Access: access}
	switch kind {
	case authority.KindFile:
		r.Path, r.IdentityFile = g.Place.Journal(), g.Place.StoreIdentity()
	case authority.KindSQLite:
		r.Path = g.Place.Database()
	}
	return r
}

// serverURL is the URL of the database server, without a password: as it was given, or
// as a migration remembered it for this host.
func (g *Goal) serverURL() (string, error) {
	if g.Server != "" {
		return g.Server, nil
	}
	host, err := g.Folder.LoadHost()
	return host.Postgres, err
}

// Observe reads fence, selector and places, fresh.
func (g *Goal) Observe(ctx context.Context) (fence.Observation, error) {
	o, err := fence.Observe(ctx, g.Place, func(ctx context.Context, s fence.Selection) (authority.Identity, error) {
		ref := g.Ref(s.Provider, AccessUntouched)
		if s.Provider == authority.KindPostgreSQL {
			ref.Tenant = s.TenantID
			var err error
			if ref.Server, err = g.serverURL(); err != nil {
				return "", err
			}
		}
		glance, err := g.Stores.Glance(ctx, ref)
		return glance.Identity, err
	})
	// These say nothing against the store, and must not be reported as a damaged one.
	if refused, is := errors.AsType[*authority.Error](o.SelectedErr); is &&
		(refused.Reason == "postgres_objects_newer" || refused.Reason == "invalid_connection_string") {
		return o, hold.Refuse(hold.KindRefused, string(refused.Reason), "%s", refused.Detail)
	}
	return o, err
}

// Ask opens a store for one question. The store comes first, so that History.Load is one.
func Ask[T any](ctx context.Context, stores Stores, ref Ref,
	question func(History, context.Context) (T, error)) (answer T, err error) {
	store, err := stores.Open(ctx, ref)
	if err != nil {
		return answer, err
	}
	defer Closing(store, &err)
	return question(store, ctx)
}

// With opens a store for as long as do runs.
func (g *Goal) With(ctx context.Context, ref Ref, do func(History) error) error {
	_, err := Ask(ctx, g.Stores, ref, func(store History, _ context.Context) (struct{}, error) {
		return struct{}{}, do(store)
	})
	return err
}

// Reread is AuditAgain of a store that is opened for it.
func (g *Goal) Reread(ctx context.Context, ref Ref, from *authority.Bookmark,
	visit func(authority.Row) error) (authority.Lineage, error) {
	return Ask(ctx, g.Stores, ref, func(store History, ctx context.Context) (authority.Lineage, error) {
		return g.AuditAgain(ctx, store, from, visit)
	})
}

// Closing joins the error of a Close to the one that a function returns.
func Closing(c io.Closer, err *error) { *err = errors.Join(*err, c.Close()) }

// firstTryWait is how long the first try waits for a database that another connection has locked.
const firstTryWait = time.Second

// Patiently repeats a read of an untouched database as a live one if it was unavailable. A single call of a
// store does that by itself; a view that was written meanwhile cannot.
func Patiently[T any](ctx context.Context, ref Ref, read func(Ref) (T, error)) (T, error) {
	firstTry := ref
	if ref.Kind == authority.KindSQLite && ref.Access == AccessUntouched {
		firstTry.Wait = firstTryWait
	}
	found, err := read(firstTry)
	_, reason := authority.ReasonOf(err)
	refused, _ := errors.AsType[*authority.Error](err)
	busy := reason == authority.ReasonReadUnavailable && refused.Kind == ref.Kind && ref.Kind == authority.KindSQLite && ref.Access == AccessUntouched
	if busy && ctx.Err() == nil {
		ref.Access = AccessLive
		return read(ref)
	}
	return found, err
}

// Where names a store as it may be shared: relative to the runtime root, or its kind.
func (g *Goal) Where(ref Ref) string {
	if ref.Quarantine != "" {
		return string(ref.Kind) + ":" + ref.Quarantine
	}
	if ref.Path == "" {
		return string(ref.Kind)
	}
	return g.Place.Rel(ref.Path)
}

// Exists reports whether anything stands at a path.
func Exists(path string) (bool, error) {
	_, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// Nearest is the closest folder above a path that exists already.
func Nearest(dir string) string {
	for {
		if there, err := Exists(dir); err != nil || there || dir == filepath.Dir(dir) {
			return dir
		}
		dir = filepath.Dir(dir)
	}
}

// copyFile copies a file to a place that may have no folder yet, durably.
func copyFile(from, to string) error {
	if err := atomicfile.MkdirAll(filepath.Dir(to), 0o700); err != nil {
		return err
	}
	return atomicfile.Copy(from, to)
}
