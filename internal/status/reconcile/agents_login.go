package reconcile

import (
	"context"
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx/hook"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/login"
)

const (
	// loginTrialTimeout limits the trial of one login. An agent's call waits for two at most, and needs time itself.
	loginTrialTimeout = 3 * time.Second
	// loginChoiceLifetime is how long a login that has worked is used without another trial.
	loginChoiceLifetime = time.Minute
)

// WithAgentsLogin returns the stores for a gateway that was given no URL. In place of a Goal's recorded URL, which is
// an operator's, they use the hook's, if that reaches the same database. They keep the recorded one if only that works.
func WithAgentsLogin(stores driver.Drivers) driver.Drivers { return &agentsStores{Drivers: stores} }

type agentsStores struct {
	driver.Drivers
	choices sync.Map // a loginChoice for each loginCandidates
}

type loginCandidates struct{ hook, recorded, tenant, goal string }

type loginChoice struct {
	url     string
	triedAt time.Time
}

// Open opens the store with the agents' login.
func (s *agentsStores) Open(ctx context.Context, ref driver.Ref) (authority.History, error) {
	ref.Server = s.chooseLogin(ctx, ref)
	return s.Drivers.Open(ctx, ref)
}

// Glance queries the store with the agents' login.
func (s *agentsStores) Glance(ctx context.Context, ref driver.Ref) (authority.Glance, error) {
	ref.Server = s.chooseLogin(ctx, ref)
	return s.Drivers.Glance(ctx, ref)
}

// chooseLogin reads the hook's settings each time, because the hook may be installed while a service runs.
func (s *agentsStores) chooseLogin(ctx context.Context, ref driver.Ref) string {
	if ref.Kind != authority.KindPostgreSQL {
		return ref.Server
	}
	recorded, hook := ref.Server, findOwnLoginOfHook()
	login.SetSource(recorded, login.AgentsDefault)
	if hook == "" {
		return recorded
	}
	if recorded == "" { // the migration folder is lost, and the hook has the only record
		return hook
	}
	key := loginCandidates{hook: hook, recorded: recorded, tenant: ref.Tenant, goal: ref.Goal}
	stored, _ := s.choices.Load(key)
	last, _ := stored.(loginChoice)
	isSettled := last.url == hook && pgurl.SameRoute(hook, recorded)
	if isSettled || time.Since(last.triedAt) < loginChoiceLifetime {
		return last.url
	}
	url, works := s.tryLogins(ctx, ref, hook, last.url == hook)
	if works {
		s.choices.Store(key, loginChoice{url: url, triedAt: time.Now()})
	}
	return url
}

// tryLogins returns the first login that works, or else the one to correct. wasSame says that the hook's has reached
// the recorded database before. That stands while the two cannot be compared.
func (s *agentsStores) tryLogins(ctx context.Context, ref driver.Ref, hook string, wasSame bool) (string, bool) {
	comparing, cancel := context.WithTimeout(ctx, loginTrialTimeout)
	defer cancel()
	isSame, err := isAtRecordedDatabase(comparing, s.Drivers, ref, hook)
	if err != nil {
		isSame = wasSame
	}
	switch {
	case isSame && s.findsGoal(ctx, ref, hook):
		return hook, true
	case s.findsGoal(ctx, ref, ref.Server):
		return ref.Server, true
	case isSame:
		return hook, false
	}
	return ref.Server, false
}

func (s *agentsStores) findsGoal(ctx context.Context, ref driver.Ref, url string) bool {
	ctx, cancel := context.WithTimeout(ctx, loginTrialTimeout)
	defer cancel()
	ref.Server = url
	now, err := s.Drivers.Glance(ctx, ref)
	return err == nil && hook.SeesGoal(now)
}

// findOwnLoginOfHook returns the URL in the hook's settings, which takes no password from this process, or "".
func findOwnLoginOfHook() string {
	user := hook.CurrentUser()
	return login.Known{Hook: user.Server(""), Home: user.Home}.Choose(login.Guard).Fallback
}

// MayHaveReadCopyAsHook reports whether the Goal's stores have fallen back to the hook's login, and that is not known
// to reach the recorded database. The fallback compares only identities, which a copy shares.
func MayHaveReadCopyAsHook(ctx context.Context, g *storeops.Goal) bool {
	ref := g.Live(storeops.LocateInServer(g, nil), driver.AccessReadOnly)
	if !hook.HasFallenBack(g.Stores, ref.Server) || hook.CurrentUser().Server("") == "" {
		return false
	}
	isSame, _ := isAtRecordedDatabase(ctx, hook.WithoutFallback(g.Stores), ref, findOwnLoginOfHook())
	return !isSame
}

// isAtRecordedDatabase reports whether the hook's login reaches the database at ref's URL. It asks that address as the
// hook's role, if ~/.pgpass has a password for that, and otherwise with the recorded login.
func isAtRecordedDatabase(ctx context.Context, stores driver.Drivers, ref driver.Ref, installed string) (bool, error) {
	recorded := ref.Server
	if pgurl.SameRoute(installed, recorded) {
		return true, nil
	}
	locate := func(url string) (database, error) {
		at := driver.Ref{Kind: ref.Kind, Goal: ref.Goal, Tenant: ref.Tenant, Server: url, Access: driver.AccessReadOnly}
		return locateDatabase(ctx, stores, at)
	}
	hooks, err := locate(installed)
	if err != nil {
		return false, err
	}
	_, asHook := pgurl.Strengthen(pgurl.WithRoleOf(recorded, installed), installed)
	if saved := pgurl.WithSavedPassword(asHook, hook.CurrentUser().Home); saved != "" {
		if own, err := locate(saved); err == nil {
			return own.isSameAs(hooks), nil
		}
	}
	own, err := locate(recorded)
	return err == nil && own.isSameAs(hooks), err
}

// FindLoginOfHookAt returns the hook's own login if that takes the route of a recorded URL, or "". It can ask an old
// address, to which the password of an operator's new URL does not go.
func FindLoginOfHookAt(recorded string) string {
	if hook := findOwnLoginOfHook(); pgurl.SameRoute(hook, recorded) {
		return hook
	}
	return ""
}
