package cutover

import (
	"context"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/position"
	"github.com/loopx-project/loopx-migrate/side"
)

// mending is how each thing that resume mends is done. Each can be done again without harm.
var mending = map[position.Mend]func(*walk, context.Context) error{
	position.MendFence: (*walk).unfence, position.MendRecord: (*walk).closeRecord, position.MendPromotion: (*walk).catchUp,
	position.MendFrozen: (*walk).thaw, position.MendSelector: (*walk).republish,
}

// mend does what there is to mend under LoopX's locks, and nothing without them.
func (w *walk) mend(ctx context.Context) error {
	if err := w.lock(ctx); err != nil {
		return err
	}
	here, err := w.f.locate(ctx)
	if err != nil {
		return err
	}
	do := mending[here.Mends()]
	if do == nil {
		return nothingToResume()
	}
	return do(w, ctx)
}

func nothingToResume() error {
	return hold.Refuse(hold.KindRefused, "nothing_to_resume", "no step of this goal is unfinished")
}

// closeRecord closes a record that was restored from before a rollback.
func (w *walk) closeRecord(ctx context.Context) error {
	if err := w.holds(ctx, side.Source, w.m.Source); err != nil {
		return err
	}
	if w.m.Promotion == nil {
		w.m.Phase = manifest.PhaseAborted
		return w.save()
	}
	at := w.f.Now()
	w.m.Rollback = &manifest.Rollback{OperationID: w.request.OperationID, FenceID: w.leg().fenceID, FrozenAt: at, RestoredAt: at,
		RolledBackFrom: w.m.Target}
	w.m.Phase, w.m.Tripwires = manifest.PhaseRolledBack, nil
	return w.save()
}

// catchUp puts a promotion on record that an older record does not know.
func (w *walk) catchUp(ctx context.Context) error {
	if bound, err := side.BindAgain(ctx, w.g, w.snap); !bound {
		return err
	}
	w.takeFrozen(fence.ReadSelector(w.f.Place))
	if err := w.holds(ctx, side.Target, w.m.Target); err != nil {
		return err
	}
	if err := w.leg().promoted(); err != nil {
		return err
	}
	if err := w.leg().settle(ctx); err != nil {
		return err
	}
	return w.save()
}

// thaw gives a Goal back that is frozen further than the record says.
func (w *walk) thaw(ctx context.Context) error {
	w.takeFrozen(fence.ReadSelector(w.f.Place))
	if err := w.turn(ctx, side.Staged); err != nil {
		return err
	}
	w.forget("record_outdated")
	return w.save()
}

// takeFrozen takes from a frozen selector what the record lacks: which way the line was being
// walked, since when nobody writes, and what stood at the selector's place before.
func (w *walk) takeFrozen(v fence.SelectorView) {
	back := v.State == fence.SelectorFrozen && strings.HasSuffix(v.Frozen.FenceID, ":rollback")
	switch at := w.f.Now(); {
	case back && w.m.Rollback == nil:
		if w.m.Promotion == nil {
			w.m.Promotion = &manifest.Promotion{OperationID: w.request.OperationID, PublishedAt: at}
		}
		w.m.Promotion.FullReread, w.m.Phase = true, manifest.PhasePromoted
		w.m.Rollback = &manifest.Rollback{OperationID: w.request.OperationID, FenceID: v.Frozen.FenceID, FrozenAt: at,
			RolledBackFrom: w.m.Target} // its end was never bound in this record
	case !back && w.m.Fence == nil:
		w.m.Fence = &manifest.Fence{ID: w.leg().fenceID, FrozenAt: at}
		if v.State == fence.SelectorFrozen {
			w.m.Selector = v.Frozen.Original
		}
		if writers, standing := fence.StandingImport(w.f.Place); standing && w.leg().from.Traits().Files {
			w.m.Fence.Import = &manifest.Import{OperationID: writers.OperationID, PlanDigest: writers.Plan}
		}
	}
}

// republish puts the selector back that names the store which the record says to be the
// authority. It is proved first.
func (w *walk) republish(ctx context.Context) error {
	end, bound := side.Source, w.m.Source
	if w.m.Phase == manifest.PhasePromoted {
		end, bound = side.Target, w.m.Target
	}
	if err := w.g.Store(w.m, end).Return(ctx); err != nil {
		return err
	}
	if err := w.holds(ctx, end, bound); err != nil {
		return err
	}
	if end == side.Target {
		return fence.Select(w.f.Place, selection(w.m))
	}
	return fence.Restore(w.f.Place, w.m.Selector)
}

// holds proves that a store at LoopX's place has what was bound of it.
func (w *walk) holds(ctx context.Context, end side.End, bound manifest.Binding) error {
	inPlace, err := w.g.Store(w.m, end).Ref(side.OwnPlace, side.AccessUntouched)
	if err != nil || bound.Cursor == 0 || w.g.Store(w.m, end).Traits().Files {
		return err
	}
	return w.g.Holds(ctx, inPlace, bound)
}

// unfence lifts a fence of this tool from the store that the selector names: the record, or what
// is left of it, speaks of no leg that needs it.
func (w *walk) unfence(ctx context.Context) error {
	for _, end := range []side.End{side.Source, side.Target} {
		if end == side.Target && w.m.Target.Kind == "" {
			continue // there is no record, and the authority stands for the source
		}
		stand, store := w.g.Stands(ctx, w.m, end), w.g.Store(w.m, end)
		if !strings.HasPrefix(stand.Fence, "loopx-migrate:") || !slices.Contains(stand.At, side.OwnPlace) {
			continue
		}
		if stand.End.Cursor == 0 { // what was set aside comes back first: an empty place must not take writes
			if err := store.Return(ctx); err != nil {
				return err
			}
		}
		if err := store.Open(ctx, stand.Fence); err != nil {
			return err
		}
	}
	return nil
}

// verifyFrozenSource finds the store that a frozen selector replaced, without the manifest, and verifies it
// at its default location. It touches no server.
func (f *Flow) verifyFrozenSource(ctx context.Context) (*fence.Frozen, manifest.Binding, error) {
	g := f.Goal()
	o, err := g.Observe(ctx)
	if err != nil {
		return nil, manifest.Binding{}, err
	}
	source, _ := position.Record{}.Stores(o)
	refusal := hold.Refuse(hold.KindRefused, "record_missing", "--without-record gives a frozen goal back to the store "+
		"from before the freeze, and that store is not at its default location, or is in PostgreSQL")
	if o.Selector.State != fence.SelectorFrozen || source.Kind == "" || source.Tenant != "" {
		return nil, source, refusal
	}
	if !g.Store(&manifest.Manifest{Source: source}, side.Source).Traits().Follows {
		return o.Selector.Frozen, source, nil
	}
	found, err := g.Prove(ctx, g.Live(manifest.Binding{Kind: source.Kind}, side.AccessUntouched), nil, authority.Bookmark{})
	// A missing store verifies as an empty one.
	if err == nil && (found.End.Cursor == 0 || source.Identity != "" && found.Identity != source.Identity) {
		err = refusal
	}
	return o.Selector.Frozen, source, err
}

// withoutRecord unfreezes a Goal whose manifest is missing or damaged: the frozen selector holds the one
// that it replaced.
func (f *Flow) withoutRecord(ctx context.Context) (authority.Kind, error) {
	frozen, source, err := f.verifyFrozenSource(ctx)
	if err != nil {
		return "", err
	}
	if err := fence.Restore(f.Place, frozen.Original); err != nil {
		return "", err
	}
	store := f.Goal().Store(&manifest.Manifest{Source: manifest.Binding{Kind: source.Kind}}, side.Source)
	if writers, standing := fence.StandingImport(f.Place); standing && store.Traits().Files {
		return source.Kind, writers.Lift(f.Place)
	}
	return source.Kind, store.Open(ctx, frozen.FenceID)
}

// besideRecord is an abort that no record speaks of: of a Goal that is frozen without one, or of
// a fence that was left in the store which takes writes. Nil for every other command.
func (f *Flow) besideRecord(ctx context.Context, r Request) (*Deed, error) {
	if r.Command != CommandAbort {
		return nil, nil
	}
	p, err := f.locate(ctx)
	if err != nil {
		return nil, err
	}
	plan := Plan{SchemaVersion: PlanSchema, Command: r.Command, GoalID: f.Place.GoalID(), OperationID: r.OperationID,
		Source: PlanSide{Place: Target{Path: f.Place.Root()}.Place()}} // there is no record that names one Goal
	d := &Deed{Plan: func(context.Context) (Plan, error) { return plan, nil }}
	switch {
	case r.WithoutRecord:
		plan.Effects = []string{"prove the store that took writes before the freeze", "put back the selector that the frozen one holds",
			"lift this tool's fence from it", "no other store is touched, and what the record knew stays unknown"}
		d.Plan = func(ctx context.Context) (Plan, error) {
			_, _, err := f.verifyFrozenSource(ctx)
			return plan, err
		}
		d.Do = func(ctx context.Context, _ Operation) (Result, error) {
			kind, err := f.withoutRecord(ctx)
			return Result{Facts: map[string]string{"authority": string(kind)}}, err
		}
	case p.Mends() == position.MendFence:
		plan.Effects = []string{"lift the fence that was left in the " + string(p.Leading().Kind) + " store"}
		d.Do = func(ctx context.Context, _ Operation) (Result, error) {
			w := f.walk(manifest.Snapshot{Manifest: &manifest.Manifest{Source: p.Leading()}}, r)
			return Result{Facts: map[string]string{"authority": string(p.Leading().Kind)}}, w.unfence(ctx)
		}
	default:
		return nil, nil
	}
	return d, nil
}
