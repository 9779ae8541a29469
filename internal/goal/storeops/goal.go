package storeops

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/export"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/login"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Goal holds the locations of one Goal's stores and migration folder, and the drivers that open the
// stores.
type Goal struct {
	Place  authority.Place
	Folder *manifest.Folder
	Stores driver.Drivers
	// Registration is the Goal's entry in the registry. It is empty without a registry.
	Registration fence.Registration
	// Server is the PostgreSQL URL given for this command, without a password.
	Server string
	// Tenant is the tenant given for this command. It is used when neither the selector nor the
	// manifest names one.
	Tenant string
	Clock  func() time.Time
	Watch  func(progress.Report)

	// stagedArchive is the seal of the archive that this run has staged for a rollback, or nil. No other run uses
	// that file.
	stagedArchive *export.Seal
	// archiveBytes is the expected size of that archive, once VerifyLive has read the history.
	archiveBytes int
}

func (g *Goal) now() time.Time { return g.Clock().UTC().Truncate(time.Millisecond) }

// ReportProgress reports progress to Watch, if that is set.
func (g *Goal) ReportProgress(p progress.Report) {
	if g.Watch != nil {
		g.Watch(p)
	}
}

// Ref returns a reference to the store of the given kind at its default location.
func (g *Goal) Ref(kind authority.Kind, access driver.Access) driver.Ref {
	r := driver.Ref{Kind: kind, Goal: g.Place.GoalID(), Access: access}
	switch kind {
	case authority.KindFile:
		r.Path, r.IdentityFile = g.Place.Journal(), g.Place.StoreIdentity()
	case authority.KindSQLite:
		r.Path = g.Place.Database()
	}
	return r
}

// serverURL returns the PostgreSQL URL without a password: the one given for this command, or else
// the one that a migration saved for this host.
func (g *Goal) serverURL() (url string, err error) {
	var host manifest.Host
	if g.Server == "" {
		host, err = g.Folder.LoadHost()
	}
	return login.Known{Given: g.Server, Recorded: host.Postgres}.Choose(login.Write).URL, err
}

// Observe reads the writer fence, the selector and the store locations afresh, to determine which
// store is the authority.
func (g *Goal) Observe(ctx context.Context) (fence.Observation, error) {
	o, err := fence.Observe(ctx, g.Place, func(ctx context.Context, s fence.Selection) (authority.Identity, error) {
		ref := g.Ref(s.Provider, driver.AccessReadOnly)
		if s.Provider == authority.KindPostgreSQL {
			ref.Tenant = s.TenantID
			ref.Identity = s.StoreIdentity // a fallback to another login must find this store
			var err error
			if ref.Server, err = g.serverURL(); err != nil {
				return "", err
			}
			if g.Folder != nil && s.TenantID != storename.ServiceTenant { // one round trip then serves LocateStore too
				known, _ := g.Folder.Seen() // damage to this file is reported separately
				ref.Marked = known.Cursor
			}
		}
		glance, err := g.Stores.Glance(ctx, ref)
		return glance.Identity, err
	})
	// These errors are not the store's fault, and must not be reported as damage.
	if refused, is := errors.AsType[*authority.Error](o.SelectedErr); is &&
		(refused.Reason == "postgres_objects_newer" || refused.Reason == "invalid_connection_string") {
		return o, failure.Refuse(failure.KindRefused, string(refused.Reason), "%s", refused.Detail)
	}
	return o, err
}

// Query opens a store, passes it to the given function, and closes it. The function takes the store as
// its first parameter, so that a method expression such as History.Load can be used.
func Query[T any](ctx context.Context, stores driver.Drivers, ref driver.Ref,
	question func(authority.History, context.Context) (T, error)) (answer T, err error) {
	store, err := stores.Open(ctx, ref)
	if err != nil {
		return answer, err
	}
	defer Closing(store, &err)
	return question(store, ctx)
}

// With opens a store, passes it to the given function, and closes it.
func (g *Goal) With(ctx context.Context, ref driver.Ref, do func(authority.History) error) error {
	_, err := Query(ctx, g.Stores, ref, func(store authority.History, _ context.Context) (struct{}, error) {
		return struct{}{}, do(store)
	})
	return err
}

// Reread opens a store and verifies it with [Goal.AuditAgain].
func (g *Goal) Reread(ctx context.Context, ref driver.Ref, from *authority.Bookmark,
	visit func(authority.Row) error) (authority.Lineage, error) {
	return Query(ctx, g.Stores, ref, func(store authority.History, ctx context.Context) (authority.Lineage, error) {
		return g.AuditAgain(ctx, store, from, visit)
	})
}

// Closing closes c and joins any error to *err. It is meant to be deferred.
func Closing(c io.Closer, err *error) { *err = errors.Join(*err, c.Close()) }

// firstTryWait is how long the first attempt of ReadWithFallback waits for a database that another
// connection has locked.
const firstTryWait = time.Second

// ReadWithFallback runs a read of a store, and repeats it with AccessLive if a SQLite database was too busy
// for AccessReadOnly. The driver has the same fallback for single calls. It cannot apply the
// fallback to a snapshot whose database is written while the snapshot is in use.
func ReadWithFallback[T any](ctx context.Context, ref driver.Ref, read func(driver.Ref) (T, error)) (T, error) {
	firstTry := ref
	if ref.Kind == authority.KindSQLite && ref.Access == driver.AccessReadOnly {
		firstTry.Wait = firstTryWait
	}
	found, err := read(firstTry)
	_, reason := authority.ReasonOf(err)
	refused, _ := errors.AsType[*authority.Error](err)
	busy := reason == authority.ReasonReadUnavailable && refused.Kind == ref.Kind &&
		ref.Kind == authority.KindSQLite && ref.Access == driver.AccessReadOnly
	if busy && ctx.Err() == nil {
		ref.Access = driver.AccessLive
		return read(ref)
	}
	return found, err
}

// Where describes a store's location without an absolute path, so that it can be shared: the path
// relative to the runtime root, or the kind of a store in a server.
func (g *Goal) Where(ref driver.Ref) string {
	if ref.Quarantine != "" {
		return string(ref.Kind) + ":" + ref.Quarantine
	}
	if ref.Path == "" {
		return string(ref.Kind)
	}
	return g.Place.Rel(ref.Path)
}

// Exists reports whether path exists. It does not follow a final symbolic link.
func Exists(path string) (bool, error) {
	_, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// NearestExistingDir returns dir if it exists, or else its closest existing ancestor.
func NearestExistingDir(dir string) string {
	for {
		if exists, err := Exists(dir); err != nil || exists || dir == filepath.Dir(dir) {
			return dir
		}
		dir = filepath.Dir(dir)
	}
}

// copyFile copies a file durably, and creates the destination's folder if needed.
func copyFile(from, to string) error {
	if err := atomicfile.MkdirAll(filepath.Dir(to), 0o700); err != nil {
		return err
	}
	return atomicfile.Copy(from, to)
}
