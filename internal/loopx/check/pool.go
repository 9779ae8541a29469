package check

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
)

// poolSize is how many background processes are kept, at about 100 MB each.
const poolSize = 4

// pool holds the background processes of one command.
type pool struct {
	mu      sync.Mutex
	listers []*pooledLister // the one that was used last comes last
	failed  error           // errors from closing listers

	forecasts sync.Map // TurnForecast by forecastKey
}

type pooledLister struct {
	*lister
	key    string
	users  int              // listings that are running
	uses   int              // listings that were begun
	passed []authority.Kind // the kinds of store in which a listing has passed
}

type poolKey struct{}

func poolFromContext(ctx context.Context) *pool {
	p, _ := ctx.Value(poolKey{}).(*pool)
	return p
}

// Share makes the checks under a context share LoopX's background processes. Call end when they have
// returned. Within another Share it changes nothing.
func Share(ctx context.Context) (_ context.Context, end func() error) {
	if poolFromContext(ctx) != nil {
		return ctx, func() error { return nil }
	}
	p := &pool{}
	return context.WithValue(ctx, poolKey{}, p), func() error {
		p.mu.Lock()
		defer p.mu.Unlock()
		for len(p.listers) > 0 {
			p.drop(p.listers[0])
		}
		return p.failed
	}
}

// Prepare starts, without waiting for it, the background process that will list the Goal in that kind
// of store. It does nothing outside a Share, and leaves errors to List.
func (c Checker) Prepare(ctx context.Context, kind authority.Kind) {
	p := poolFromContext(ctx)
	if p == nil || c.Release == "" || c.Installation.SkipCheck || c.Goal.Registration.Path == "" || c.Wrapped() {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if r, err := p.findOrOpen(ctx, c, kind); err == nil && r.uses == 0 {
		r.start(ctx, c.Program)
	}
}

// findOrOpen returns the lister that serves the Goal, and opens it if there is none.
func (p *pool) findOrOpen(ctx context.Context, c Checker, kind authority.Kind) (*pooledLister, error) {
	key := c.Installation.RuntimeKey(ctx, c.Program, loopx.Owner(c.Goal.Place.Root()))
	if kind == authority.KindPostgreSQL { // the process is tied to its gateway
		key += fmt.Sprintf("%q %q", c.Goal.Place.Root(), c.Goal.Server)
	}
	if i := slices.IndexFunc(p.listers, func(r *pooledLister) bool { return r.key == key }); i >= 0 {
		r := p.listers[i]
		p.listers = append(slices.Delete(p.listers, i, i+1), r)
		return r, nil
	}
	if idle := slices.IndexFunc(p.listers, func(r *pooledLister) bool { return r.users == 0 }); idle >= 0 && len(p.listers) >= poolSize {
		p.drop(p.listers[idle])
	}
	opened, err := c.openLister(ctx, kind)
	if err != nil {
		return nil, err
	}
	r := &pooledLister{lister: opened, key: key}
	p.listers = append(p.listers, r)
	return r, nil
}

func (p *pool) drop(r *pooledLister) {
	p.listers = slices.DeleteFunc(p.listers, func(other *pooledLister) bool { return other == r })
	p.failed = errors.Join(p.failed, r.close())
}

// acquire returns the lister for a listing, and whether it has already passed a listing in that kind of store.
func (p *pool) acquire(ctx context.Context, c Checker, kind authority.Kind) (_ *pooledLister, passed bool, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	r, err := p.findOrOpen(ctx, c, kind)
	if err != nil {
		return nil, false, err
	}
	r.users, r.uses = r.users+1, r.uses+1
	r.stores.Store(c.Goal.Place.GoalID(), c.Goal.Stores)
	return r, slices.Contains(r.passed, kind), nil
}

// borrow returns the lister for commands on a copy, which do not count as a listing.
func (p *pool) borrow(ctx context.Context, c Checker, kind authority.Kind) (_ *lister, giveBack func(), err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	r, err := p.findOrOpen(ctx, c, kind)
	if err != nil {
		return nil, nil, err
	}
	r.users++
	return r.lister, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		r.users--
	}, nil
}

// release ends a listing; report is nil if it failed. It reports whether this was the lister's only listing.
func (p *pool) release(r *pooledLister, kind authority.Kind, report *loopx.Report) (alone bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case report == nil || r.unusableReason != "":
		r.key = "" // it may hang, so later listings get a new one
	case report.Status == loopx.Checked && !slices.Contains(r.passed, kind):
		r.passed = append(r.passed, kind)
	}
	if r.users--; r.users == 0 && r.key == "" {
		p.drop(r)
	}
	return r.uses == 1
}
