package reconcile

import (
	"cmp"
	"context"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx/hook"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/login"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// IsSameDatabase reports whether two URLs name one database. Unless they are equivalent, it asks both servers, in
// this order, and returns an error if one does not answer. A restored dump has its original's identity, but is
// elsewhere. A provider's projects that were cloned from one image are in the same place, but have other identities.
// A promoted physical copy has both in common with its original, but is another running server.
func IsSameDatabase(ctx context.Context, g *storeops.Goal, tenant, first, second string) (bool, error) {
	if pgurl.Equivalent(pgurl.Effective(first), pgurl.Effective(second)) {
		return true, nil
	}
	one, err := identifyDatabase(ctx, g, tenant, first)
	if err != nil {
		return false, err
	}
	other, err := identifyDatabase(ctx, g, tenant, second)
	return err == nil && one.isSameAs(other), err
}

type database struct {
	identity authority.Identity
	place    string
	primary  string // empty on a standby
}

// isSameAs takes a standby for its primary, but two primaries for two databases.
func (d database) isSameAs(other database) bool {
	hasOnePrimary := d.primary == other.primary || d.primary == "" || other.primary == ""
	return d.identity == other.identity && d.place == other.place && hasOnePrimary
}

// AreTwoDatabases reports whether two of the hook's logins are known to have reached different databases.
func AreTwoDatabases(first, second hook.Login) bool {
	return first.Place != "" && second.Place != "" && !databaseOf(first).isSameAs(databaseOf(second))
}

func databaseOf(reached hook.Login) database {
	return database{identity: reached.Identity, place: reached.Place, primary: reached.Primary}
}

func identifyDatabase(ctx context.Context, g *storeops.Goal, tenant, url string) (database, error) {
	return locateDatabase(ctx, g.Stores, refAt(ctx, g, tenant, url))
}

func locateDatabase(ctx context.Context, stores driver.Drivers, ref driver.Ref) (database, error) {
	now, err := stores.Glance(ctx, ref)
	if err != nil {
		return database{}, err
	}
	return storeops.Query(ctx, stores, ref, func(store authority.History, ctx context.Context) (found database, err error) {
		found.identity = now.Identity
		if server, able := store.(driver.Locator); able {
			found.place, found.primary, err = server.Locate(ctx)
		}
		return found, err
	})
}

// loginAt returns the login at another URL than the command's. A program that builds its own Flow has declared no
// URLs, so the Goal's stands in.
func loginAt(ctx context.Context, g *storeops.Goal, url string) login.Restricted {
	return login.Restrict(login.WithURLs(ctx, g.Server), url)
}

// withGoalsURL declares that PGPASSWORD is meant for the Goal's recorded server, unless the user has named another.
func withGoalsURL(ctx context.Context, g *storeops.Goal) context.Context {
	host, _ := g.Folder.LoadHost() // status reports an unreadable record
	return login.WithURLs(ctx, cmp.Or(g.Server, host.Postgres))
}

// refAt returns the Goal's store at another URL than the command's.
func refAt(ctx context.Context, g *storeops.Goal, tenant, url string) driver.Ref {
	ref := g.Ref(authority.KindPostgreSQL, driver.AccessReadOnly)
	ref.Server = loginAt(ctx, g, url).URL
	ref.Tenant = tenant
	return ref
}

// GlanceAt queries the Goal in the database at url.
func GlanceAt(ctx context.Context, g *storeops.Goal, tenant, url string) (authority.Glance, error) {
	return g.Stores.Glance(ctx, refAt(ctx, g, tenant, url))
}

// ReadIdentityAt returns the store identity of the database at url.
func ReadIdentityAt(ctx context.Context, g *storeops.Goal, tenant, url string) (authority.Identity, error) {
	now, err := GlanceAt(ctx, g, tenant, url)
	return now.Identity, err
}

// FindAtKnownAddress returns another URL of this host at which a store answers, or "". It tries the hook's, and those
// of the runtime root's other Goals in that database. silent has the URLs that have not answered, and is not tried again.
func FindAtKnownAddress(ctx context.Context, g *storeops.Goal, store manifest.Binding, silent ...string) string {
	for _, url := range listKnownURLs(g, store.Identity) {
		if slices.ContainsFunc(silent, func(tried string) bool { return pgurl.SameAddress(pgurl.Effective(tried), url) }) {
			continue
		}
		identity, err := readIdentityAtKnownURL(ctx, g, store.Tenant, url)
		if identity == store.Identity {
			return url
		}
		if diagnosis.Of(err).Condition == diagnosis.NoAnswer {
			silent = append(silent, url)
		}
	}
	return ""
}

func readIdentityAtKnownURL(ctx context.Context, g *storeops.Goal, tenant, url string) (authority.Identity, error) {
	if url == hook.CurrentUser().Server("") {
		return ReadIdentityAsHook(ctx, g, tenant)
	}
	return ReadIdentityAt(withGoalsURL(ctx, g), g, tenant, url)
}

// ReadIdentityAsHook returns the store identity at the hook's own URL. It sends none of this process's passwords.
func ReadIdentityAsHook(ctx context.Context, g *storeops.Goal, tenant string) (authority.Identity, error) {
	url := findOwnLoginOfHook()
	if url == "" { // this process's variables would lead elsewhere
		return hook.CurrentUser().ReadIdentity(ctx), nil
	}
	return ReadIdentityAt(ctx, g, tenant, url)
}

func listKnownURLs(g *storeops.Goal, database authority.Identity) (urls []string) {
	own, _ := g.Folder.LoadHost() // the caller has read it
	add := func(url string) {
		if url != "" && url != own.Postgres && !slices.Contains(urls, url) {
			urls = append(urls, url)
		}
	}
	add(hook.CurrentUser().Server(""))
	ids, _ := fence.GoalsUnder(g.Place.Root()) // what cannot be read is no known address
	for _, id := range ids {
		place, err := authority.NewPlace(g.Place.Root(), id)
		if err != nil {
			continue
		}
		if selected := fence.ReadSelector(place).Selection; selected != nil && selected.StoreIdentity == database {
			host, _ := manifest.Open(place).LoadHost()
			add(host.Postgres)
		}
	}
	return urls
}

// AdviseRecordingAddress returns the clause that tells an operator to record url as the database's new address.
func AdviseRecordingAddress(url string) string {
	return "record its new address with `" + cmdline.Shell([]string{"loopx-migrate", "adopt", "--all", "--postgres", url, "--confirm"}) + "`"
}
