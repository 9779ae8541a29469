package servertarget

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx/hook"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/login"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// AddressChange is a plan to record a database's new address on this host.
type AddressChange struct {
	Goals []GoalAddress
	// Hook is the new URL in the hook's settings. It is empty if they stay as they are.
	Hook string
	// KeepHook names the Goals for whose sake the hook stays at the old address.
	KeepHook []string

	hookChange GoalAddress // the hook's change, with one of the Goals that depend on it
}

// GoalAddress is the change of one Goal's recorded URL.
type GoalAddress struct {
	Goal *storeops.Goal
	// From and To are URLs without a password.
	From, To string
	// StillAnswers is set unless the database is known to have left From.
	StillAnswers bool
	// IsStandby is set if what answers there is a standby, as after a switchover.
	IsStandby bool

	record       record
	atOldAddress oldAddressPolicy
}

// IsEmpty reports whether there is nothing to record.
func (c AddressChange) IsEmpty() bool { return len(c.Goals) == 0 && c.Hook == "" }

// Digest identifies the plan.
func (c AddressChange) Digest() authority.Digest {
	text := c.Hook
	for _, one := range c.Goals {
		text += "\n" + one.Goal.Folder.Dir() + "\n" + one.From + "\n" + one.To
	}
	return authority.DigestOf([]byte(text))
}

// record is what a host knows of a Goal's database.
type record struct {
	goal   *storeops.Goal
	url    string
	store  manifest.Binding
	isLive bool // the Goal is in the database, and has not just left rows there
}

func readRecord(g *storeops.Goal) (r record, found bool) {
	host, errHost := g.Folder.LoadHost()
	snap, _ := g.Folder.Load() // the selector may still name the database
	if errHost != nil || host.Postgres == "" {
		return r, false
	}
	r = record{goal: g, url: host.Postgres, store: storeops.LocateInServer(g, snap.Manifest)}
	if left := reconcile.ListFormerServers(g, snap.Manifest); r.store.Identity == "" && len(left) > 0 {
		r.store = manifest.Binding{Identity: left[0].Identity, Tenant: left[0].Tenant}
	}
	selected := fence.ReadSelector(g.Place).Selection
	r.isLive = selected != nil && selected.TenantID != ""
	return r, r.store.Identity != "" && r.store.Tenant != storename.ServiceTenant
}

// PlanAddressChange plans to record url for those of the Goals whose database has the identity that answers there.
// Each keeps its role, and so does the hook. It asks no server if every record has that URL already.
func PlanAddressChange(ctx context.Context, goals []*storeops.Goal, hook hook.User, url string) (AddressChange, error) {
	// PGPASSWORD may be the only way to see that the original still answers, and no hold would warn of that.
	return planAddresses(ctx, goals, hook, url, login.AllowOldAddress)
}

// PlanWithOwnPasswords is like PlanAddressChange, but sends PGPASSWORD to no other server than url's.
func PlanWithOwnPasswords(ctx context.Context, goals []*storeops.Goal, hook hook.User, url string) (AddressChange, error) {
	return planAddresses(ctx, goals, hook, url, func(ctx context.Context, _ string) context.Context { return ctx })
}

// oldAddressPolicy returns the context for a login at a recorded URL, which decides whether it gets PGPASSWORD.
type oldAddressPolicy func(ctx context.Context, recorded string) context.Context

func planAddresses(
	ctx context.Context,
	goals []*storeops.Goal,
	hook hook.User,
	url string,
	atOldAddress oldAddressPolicy,
) (change AddressChange, err error) {
	ctx = login.WithURLs(ctx, url)
	url = pgurl.Effective(url)
	var records []record
	for _, g := range goals {
		if r, found := readRecord(g); found {
			records = append(records, r)
		}
	}
	hooks := hook.Server("")
	differs := slices.ContainsFunc(records, func(r record) bool {
		return !pgurl.Equivalent(r.url, url) || !choosesHostAsIn(r.url, url)
	})
	isHookCurrent := hooks == "" || (pgurl.SameProject(hooks, url) && choosesHostAsIn(hooks, url))
	if len(records) == 0 || (!differs && isHookCurrent) {
		return change, nil
	}
	identity, err := pgstore.InstalledIdentity(ctx, pgstore.Server{DSN: url})
	if err != nil {
		return change, err
	}
	planned := map[string]GoalAddress{} // by recorded URL, so that a silent one is waited for once
	for _, r := range records {
		if r.store.Identity != identity {
			continue
		}
		one, known := planned[r.url]
		if !known {
			one = r.planChange(ctx, url, atOldAddress)
			planned[r.url] = one
		}
		one.Goal = r.goal
		one.record = r
		if one.To != one.From {
			change.Goals = append(change.Goals, one)
		}
	}
	if isHookCurrent {
		return change, nil
	}
	records = slices.DeleteFunc(records, func(r record) bool { return r.isDetachedCopy(ctx, url, hooks) })
	i := slices.IndexFunc(records, func(r record) bool { return r.isLive && r.store.Identity == identity })
	if i < 0 || !isHookOutdated(ctx, hook, records, identity) {
		return change, nil
	}
	if moved, _ := moveLogin(ctx, hooks, url); moved != hooks {
		change.Hook = moved
		change.hookChange = GoalAddress{From: hooks, To: moved, StillAnswers: true, record: records[i]}
	}
	return change, nil
}

// KeepHookForOthers leaves the hook as it is if one of the host's live Goals stays at its address, because the hook has
// one URL for all of them.
func (c AddressChange) KeepHookForOthers(goalsOfHost []*storeops.Goal, hook hook.User) AddressChange {
	if c.Hook == "" {
		return c
	}
	for _, g := range goalsOfHost {
		r, found := readRecord(g)
		moves := slices.ContainsFunc(c.Goals, func(a GoalAddress) bool { return a.Goal.Folder.Dir() == g.Folder.Dir() })
		isLeftBehind := pgurl.SameAddress(r.url, hook.Server("")) && !pgurl.SameProject(r.url, c.Hook)
		if found && r.isLive && !moves && isLeftBehind {
			c.KeepHook = append(c.KeepHook, g.Place.GoalID())
		}
	}
	if len(c.KeepHook) > 0 {
		c.Hook = ""
	}
	return c
}

// isDetachedCopy reports whether the record is a test copy's. Such a copy may own the Goal in its own database, so a
// detached root counts as the real one only if it also uses the hook's address.
func (r record) isDetachedCopy(ctx context.Context, url, hooks string) bool {
	if !pgurl.SameProject(r.url, hooks) {
		return records.WasDetached(r.goal.Folder)
	}
	ref := r.goal.Live(manifest.Binding{Kind: authority.KindPostgreSQL, Tenant: r.store.Tenant}, driver.AccessReadOnly)
	ref.Server = url
	now, err := r.goal.Stores.Glance(ctx, ref)
	return err == nil && reconcile.IsDetachedCopy(r.goal, r.store, now)
}

func (r record) planChange(ctx context.Context, url string, atOldAddress oldAddressPolicy) GoalAddress {
	change := GoalAddress{From: r.url, To: r.chooseURL(ctx, url), StillAnswers: true, atOldAddress: atOldAddress}
	if change.To == change.From {
		return change
	}
	now, err := reconcile.GlanceAt(atOldAddress(ctx, r.url), r.goal, r.store.Tenant, r.url)
	if hook := reconcile.FindLoginOfHookAt(r.url); hook != "" && diagnosis.Of(err).Condition.RefusesClient() {
		now, err = reconcile.GlanceAt(ctx, r.goal, r.store.Tenant, hook)
	}
	found := diagnosis.Of(err).Condition
	change.StillAnswers = !found.Gone() && (err != nil || now.Identity == r.store.Identity)
	change.IsStandby = now.Standby
	return change
}

// chooseURL returns url with the recorded role, unless the database does not have that role.
func (r record) chooseURL(ctx context.Context, url string) string {
	kept, isRoleGone := moveLogin(ctx, r.url, url)
	isSame, err := reconcile.IsSameDatabase(ctx, r.goal, r.store.Tenant, kept, url)
	switch found := diagnosis.Of(err).Condition; {
	case err == nil && !isSame, found.Gone(): // the role selects another database
		return url
	case found.RefusesClient() && isRoleGone: // otherwise this process only lacks its password
		return url
	}
	return kept
}

// isHookOutdated reports whether the hook's URL, which applies to all Goals, was meant for the database with this identity.
func isHookOutdated(ctx context.Context, hook hook.User, records []record, identity authority.Identity) bool {
	hooks := hook.Server("")
	live := slices.DeleteFunc(slices.Clone(records), func(r record) bool { return !r.isLive })
	isOther := func(r record) bool { return r.store.Identity != identity }
	for _, isSame := range []func(a, b string) bool{pgurl.SameProject, pgurl.SameAddress} {
		if i := slices.IndexFunc(live, func(r record) bool { return isSame(r.url, hooks) }); i >= 0 {
			return !isOther(live[i])
		}
	}
	if len(live) == 0 || slices.ContainsFunc(live, isOther) {
		return false
	}
	_, err := reconcile.ReadIdentityAsHook(ctx, live[0].goal, live[0].store.Tenant)
	return diagnosis.Of(err).Condition.Gone()
}

// Check refuses the change if the database at url is a standby or a copy, if the original still takes writes, or
// if a new URL would stop agents.
func (c AddressChange) Check(ctx context.Context, url string) error {
	for _, one := range c.Goals {
		if err := one.record.checkReplacement(ctx, url, one); err != nil {
			return err
		}
	}
	if r := c.hookChange.record; c.Hook != "" && len(c.Goals) == 0 {
		now, _ := reconcile.GlanceAt(ctx, r.goal, r.store.Tenant, url) // checkLogins reports a failure
		if now.Standby {
			return diagnosis.StandbyError(now)
		}
	}
	return c.checkLogins(ctx, url)
}

func (r record) checkReplacement(ctx context.Context, url string, change GoalAddress) error {
	g := *r.goal
	g.Server = url
	there := manifest.Binding{Kind: authority.KindPostgreSQL, Tenant: r.store.Tenant}
	now, err := g.Stores.Glance(ctx, g.Live(there, driver.AccessReadOnly))
	if err != nil {
		return err
	}
	if now.Standby {
		return diagnosis.StandbyError(now)
	}
	isOriginal, err := isOriginalDatabase(ctx, &g, there.Tenant)
	if err != nil { // the agents' role cannot ask
		g.Server = change.To
		isOriginal, err = isOriginalDatabase(ctx, &g, there.Tenant)
	}
	switch {
	case err != nil:
		return err
	case !isOriginal:
		return failure.Refuse(failure.KindConflict, string(pgstore.ReasonCopy), "the database at the new address is a copy").
			WithRemedy("if it replaces the original, have the owner of the tables run pg install --same-database there")
	case !change.StillAnswers || !r.isLive || reconcile.IsDetachedCopy(&g, r.store, now):
		return nil
	}
	return reconcile.CheckOriginalIsGone(change.atOldAddress(ctx, change.From), &g, r.store, change.From, url)
}

// Apply records the new URLs. After an interruption, a new plan has what is left to do.
func (c AddressChange) Apply(ctx context.Context, hook hook.User, lockWait time.Duration) error {
	if c.Hook != "" { // first, because the Goals' old records show that the hook's URL is outdated
		if err := hook.SetServer(c.Hook); err != nil {
			return err
		}
	}
	for _, one := range c.Goals {
		lock, err := lockfile.AcquireKernel(ctx, one.Goal.Folder.OperatorLock(), lockWait, "loopx-migrate adopt")
		if err != nil {
			return err
		}
		if err := errors.Join(one.save(), lock.Release()); err != nil {
			return err
		}
	}
	return nil
}

func (a GoalAddress) save() error {
	host, err := a.Goal.Folder.LoadHost()
	if err != nil {
		return err
	}
	if host.Postgres != a.From {
		return failure.Refuse(failure.KindConflict, "plan_changed", "another command has recorded an address meanwhile")
	}
	host.Postgres = a.To
	return a.Goal.Folder.SaveHost(host)
}
