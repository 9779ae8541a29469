package hook

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/login"
)

// refusalLifetime is how long a refused login is not tried again. Servers log each attempt, and some ban the client.
const refusalLifetime = time.Minute

// WithFallback returns stores that read PostgreSQL with the hook's login if they have no URL or the server refuses
// it, as far as the purpose allows. Without a hook it returns stores itself.
func (u User) WithFallback(stores driver.Drivers, purpose login.Purpose) driver.Drivers {
	if earlier, is := stores.(*fallbackStores); is && earlier.purpose == purpose || u.Home == "" || !u.Consented() {
		return stores
	}
	return &fallbackStores{Drivers: stores, user: u, purpose: purpose}
}

// HasFallenBack reports whether stores have read with the hook's login in place of url.
func HasFallenBack(stores driver.Drivers, url string) bool {
	if cache, is := stores.(interface{ Unwrap() driver.Drivers }); is {
		stores = cache.Unwrap()
	}
	f, is := stores.(*fallbackStores)
	if !is {
		return false
	}
	_, isReplaced := f.replaced.Load(url)
	return isReplaced
}

type fallbackStores struct {
	driver.Drivers
	user    User
	purpose login.Purpose

	admitted sync.Map // the URLs whose own login has worked
	refusals sync.Map // a refusal for each URL whose login has not
	replaced sync.Map // for each URL, the identity of the store that the hook's login has read in its place
}

type refusal struct {
	err error
	at  time.Time
}

// expectedIdentity returns ref's identity, or else the one that an earlier read of its URL has required, or "".
func (f *fallbackStores) expectedIdentity(ref driver.Ref) authority.Identity {
	stored, _ := f.replaced.Load(ref.Server)
	earlier, _ := stored.(authority.Identity)
	return cmp.Or(ref.Identity, earlier)
}

// chooseFallback returns the URL to try after ref's own, or "".
func (f *fallbackStores) chooseFallback(ref driver.Ref) string {
	isRead := ref.Access == driver.AccessReadOnly || ref.Access == driver.AccessLive
	isOpenToAgents := ref.Kind == authority.KindPostgreSQL && ref.Quarantine == ""
	if !isRead || !isOpenToAgents || f.expectedIdentity(ref) == "" {
		return ""
	}
	known := login.Known{Given: ref.Server, Hook: f.user.Server(""), Home: f.user.Home}
	if ref.Server == "" || login.SourceOf(ref.Server) == login.Recorded {
		known = login.Known{Recorded: ref.Server, Hook: f.user.Server(ref.Server), Home: f.user.Home}
	}
	return known.Choose(f.purpose).Fallback
}

// Glance queries the store with the first login that the server admits.
func (f *fallbackStores) Glance(ctx context.Context, ref driver.Ref) (authority.Glance, error) {
	if f.chooseFallback(ref) == "" {
		return f.Drivers.Glance(ctx, ref)
	}
	_, found, err := f.findLogin(ctx, ref)
	return found, err
}

// Open opens the store with the first login that the server admits.
func (f *fallbackStores) Open(ctx context.Context, ref driver.Ref) (authority.History, error) {
	if _, isAdmitted := f.admitted.Load(ref.Server); !isAdmitted && f.chooseFallback(ref) != "" {
		ref.Server, _, _ = f.findLogin(ctx, ref) // the store's first read reports a failure
	}
	return f.Drivers.Open(ctx, ref)
}

// findLogin returns the URL to read ref with, and the result of a query with that URL.
func (f *fallbackStores) findLogin(ctx context.Context, ref driver.Ref) (string, authority.Glance, error) {
	own, err := f.glanceUnlessRefused(ctx, ref)
	if ref.Server != "" && !diagnosis.Of(err).Condition.RefusesClient() {
		return ref.Server, own, err
	}
	hooks := ref
	hooks.Server = f.chooseFallback(ref)
	found, errHook := f.Drivers.Glance(ctx, hooks)
	_, hasReplaced := f.replaced.Load(ref.Server)
	isSameStore := errHook == nil && found.Identity == f.expectedIdentity(ref)
	switch {
	case isSameStore && (SeesGoal(found) || f.wouldSeeGoal(ctx, hooks, ref.Server)):
		f.replaced.Store(ref.Server, found.Identity)
		return hooks.Server, found, nil
	case hasReplaced && (errHook != nil || found.Identity != f.expectedIdentity(ref)):
		return hooks.Server, found, errHook // this is what has changed; the other login was refused all along
	case errHook != nil && pgurl.SameAddress(hooks.Server, ref.Server):
		// This is what stops the agents. A pooler refuses the other login by itself, even while its server is down.
		return hooks.Server, found, errHook
	}
	return ref.Server, own, err
}

// SeesGoal is false for a role that is bound to other tenants, to which the Goal's commits seem lost.
func SeesGoal(found authority.Glance) bool { return found.End.Cursor > 0 || !found.Open }

// wouldSeeGoal reports whether a Goal that the hook's login does not find is missing at url too, as after a failover
// that has lost its whole move. A role that is bound to other tenants gets neither of these answers.
func (f *fallbackStores) wouldSeeGoal(ctx context.Context, hooks driver.Ref, url string) bool {
	if !pgurl.SameAddress(hooks.Server, url) {
		return false
	}
	isOfTenant, _ := storeops.Query(ctx, f.Drivers, hooks, func(store authority.History, ctx context.Context) (bool, error) {
		server, is := store.(driver.RoleLister)
		if !is {
			return false, nil
		}
		able, obstacles, err := server.CheckWriters(ctx, 0)
		return len(able) > 0 || cmp.Or(obstacles...).Kind == driver.Standby, err
	})
	return isOfTenant
}

func (f *fallbackStores) glanceUnlessRefused(ctx context.Context, ref driver.Ref) (authority.Glance, error) {
	stored, _ := f.refusals.Load(ref.Server)
	if last, _ := stored.(refusal); time.Since(last.at) < refusalLifetime {
		return authority.Glance{}, last.err
	}
	found, err := f.Drivers.Glance(ctx, ref)
	switch cause := diagnosis.Of(err); {
	case err == nil:
		f.admitted.Store(ref.Server, true)
	case cause.Condition.RefusesClient():
		f.admitted.Delete(ref.Server)
		f.refusals.Store(ref.Server, refusal{err, time.Now()})
	}
	return found, err
}
