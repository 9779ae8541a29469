package observe

import (
	"context"
	"fmt"
	"slices"

	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// One rule keeps commands from opening an outdated store: the store that agents use, or that resume or abort would
// give them, must have the work of every other store that LoopX could use. Each observation of a Goal applies it. While
// it is broken, status fails, checkOwnedAndConsistent refuses, and adopt chooses among the copies.

// storeComparison applies that rule to one observation.
type storeComparison struct {
	g     *storeops.Goal
	m     *manifest.Manifest // may be nil
	ends  *manifest.Manifest // its source and target are the stores A and B of the observation
	seen  states.Facts
	state states.Position
}

// findOutdatedStore returns the zero value if the rule holds.
func (c storeComparison) findOutdatedStore(ctx context.Context) (states.Outdated, error) {
	role := c.state.Continues()
	if role == states.RoleNone {
		return states.Outdated{}, nil
	}
	later, err := c.findWorkMissingFrom(ctx, role)
	if later != nil && role == states.RoleSource && c.resumeSelectsTarget() {
		role = states.RoleTarget
		later, err = c.findWorkMissingFrom(ctx, role)
	}
	if later != nil {
		return c.describeLaterWork(*later, role), nil
	}
	return states.Outdated{Cause: c.describeMoveThatManifestLacks()}, err
}

// resumeSelectsTarget reports whether the source is back only because an interrupted promotion has lost its selector.
func (c storeComparison) resumeSelectsTarget() bool {
	if c.m == nil || c.m.Intent == nil || !records.PromotionAwaitsVerification(c.m) {
		return false
	}
	return IsSelectorLostOrReverted(c.seen.Selector, c.m) && !reconcile.Traits(c.g, c.m.Source.Kind).IsMarkdown
}

// describeMoveThatManifestLacks names a move that resume or abort would repeat or undo. It returns "" if agents
// use that move's new store, and resume has only the manifest to bring up to date.
func (c storeComparison) describeMoveThatManifestLacks() string {
	if c.m == nil {
		return ""
	}
	// These signs cost nothing, so a healthy Goal's outcomes are not read.
	isRollingBack := records.IsRollingBack(c.m)
	hasTargetAside := c.seen.B.Where == states.WhereAside || c.seen.B.Where == states.WhereTwo
	hasSourceTwice := c.seen.A.Where == states.WhereTwo

	source, target := c.m.Source.Kind.Called(), c.m.Target.Kind.Called()
	isBackInSource := c.state.Leads == states.RoleSource && (!isRollingBack || c.m.Phase == manifest.PhaseExported)
	switch {
	case (isRollingBack || hasTargetAside) && !isBackInSource && reconcile.PredatesRollback(c.g, c.m):
		return "the rollback to " + source + " was finished, and older files were put back"
	case hasSourceTwice && c.state.Leads != states.RoleTarget && reconcile.PredatesPromotion(c.g, c.m):
		return "the move to " + target + " was finished, and older files were put back"
	case hasSourceTwice && c.state.Leads == states.RoleSource && c.m.Phase == manifest.PhaseVerified:
		return "the unfinished move to " + target + " had retired " + source +
			", and the Goal is there again: LoopX moved it, or older files were put back"
	}
	return ""
}

func (c storeComparison) selectEnd(role states.Role) (storeops.Endpoint, states.StoreStatus) {
	if role == states.RoleTarget {
		return c.g.Endpoint(c.ends, storeops.Target), c.seen.B
	}
	return c.g.Endpoint(c.ends, storeops.Source), c.seen.A
}

func (c storeComparison) findWorkMissingFrom(ctx context.Context, role states.Role) (*reconcile.LaterWork, error) {
	store, now := c.selectEnd(role)
	others := slices.Concat(reconcile.ListLocalStores(c.g, c.m), c.listOpenServers())
	switch {
	case store.Traits().IsMarkdown:
		return c.findWorkMissingFromMarkdown(ctx, others), nil
	case !now.Asked || now.Err != nil:
		return nil, nil // the store's own fault is reported, and no command opens it
	case now.End.Cursor == 0 && c.state.NeededFix() == states.FixFence: // its rows are in the server's quarantine
		return reconcile.FindWorkAfter(ctx, c.g, 0, "", others), nil
	case now.End.Cursor == 0:
		return nil, nil
	}
	base, err := c.locate(store, now)
	if err != nil {
		return nil, err
	}
	return reconcile.FindLaterWork(ctx, c.g, base, others)
}

// locate prefers the default location if agents use it, since a backup may have left the store in two places.
func (c storeComparison) locate(store storeops.Endpoint, now states.StoreStatus) (driver.Ref, error) {
	ref, err := store.Ref(storeops.DefaultLocation, driver.AccessReadOnly)
	if err != nil {
		return ref, err
	}
	if now.Where != states.WhereHome && c.state.Authority.Kind != ref.Kind {
		return store.CurrentRef(driver.AccessReadOnly)
	}
	ref = storeops.QuickReadRef(c.g, manifest.Binding{Kind: ref.Kind, Tenant: ref.Tenant})
	ref.Proved = now.End.Cursor
	return ref, nil
}

// findWorkMissingFromMarkdown relies on the cursor at which the files were imported or written back. Without a
// migration, a store beside them is unrelated.
func (c storeComparison) findWorkMissingFromMarkdown(ctx context.Context, others []driver.Ref) *reconcile.LaterWork {
	const imported = 1
	switch {
	case c.state.Selector == states.SelectorForeign:
		return reconcile.FindWorkAfter(ctx, c.g, imported, "", others)
	case c.m != c.ends || c.m.Phase.Closed() || c.m.Fence == nil:
		return nil
	case c.state.Leads == states.RoleSource && reconcile.PredatesRollback(c.g, c.m):
		return nil // that rollback wrote the target's work into the files
	}
	return reconcile.FindWorkAfter(ctx, c.g, max(imported, c.seen.A.End.Cursor), c.m.Target.Identity, others)
}

// listOpenServers returns the server if it takes writes and no other runtime root owns the Goal there. It has already
// been asked, so a healthy Goal needs no further connection.
func (c storeComparison) listOpenServers() (servers []driver.Ref) {
	add := func(b manifest.Binding, now states.StoreStatus) {
		isOwn := now.Lead != "" && now.Lead == c.seen.Root.ID || now.Lead == "" && now.Identity == b.Identity
		if b.Tenant != "" && isOwn && now.Err == nil && now.Fence == "" && now.End.Cursor > 0 {
			servers = append(servers, c.g.Live(b, driver.AccessReadOnly))
		}
	}
	add(c.ends.Source, c.seen.A)
	add(c.ends.Target, c.seen.B)
	add(manifest.Binding{Kind: c.seen.Join.Kind, Tenant: c.seen.Join.Tenant}, c.seen.Server)
	return servers
}

func (c storeComparison) describeLaterWork(later reconcile.LaterWork, role states.Role) states.Outdated {
	var found states.Outdated
	name := later.Ref.Kind.Called()
	if reconcile.InPlace(c.g, later.Ref) {
		found.Kind = later.Ref.Kind
		found.Where = c.g.Where(later.Ref)
	} else if later.Ref.Path != "" {
		name = "the quarantined copy"
	}
	outdated := c.ends.Source.Kind
	if role == states.RoleTarget {
		outdated = c.ends.Target.Kind
	}
	found.Cause = fmt.Sprintf("%s has work that is not in %s: %s after cursor %s",
		name, outdated.Called(), human.Count(later.Commits, "commit"), later.After)
	return found
}

// Between an interruption and its resume, the selector may be lost, or replaced by LoopX's own migration. It then
// no longer shows how far the steps have come.

// IsSelectorLost reports whether the selector is missing or unreadable.
func IsSelectorLost(v fence.SelectorView) bool {
	return v.State != fence.SelectorSelection && v.State != fence.SelectorFrozen
}

// IsSelectorLostOrReverted also counts the selector from before the migration, which a backup may bring back.
func IsSelectorLostOrReverted(v fence.SelectorView, m *manifest.Manifest) bool {
	return IsSelectorLost(v) || IsOriginalSelector(v, m)
}

// IsOriginalSelector reports whether the selector is what it was before the migration.
func IsOriginalSelector(v fence.SelectorView, m *manifest.Manifest) bool {
	if m.Selector.Present {
		return string(v.Text) == m.Selector.Text
	}
	return v.State == fence.SelectorAbsent
}
