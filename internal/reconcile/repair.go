package reconcile

import (
	"context"
	"errors"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/damage"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// Contradicts reports whether a copy that verifies has another history than the manifest, which may be nil, recorded.
func (c Copy) Contradicts(m *manifest.Manifest) bool {
	return !c.Damaged && slices.ContainsFunc(recorded(m), c.contradicts)
}

func (c Copy) contradicts(b manifest.Binding) bool {
	return !c.Unfenced && b.Cursor <= c.End() && !c.Has(b.Cursor, b.LogicalDigest)
}

func recorded(m *manifest.Manifest) []manifest.Binding {
	if m == nil {
		return nil
	}
	var heads []manifest.Binding
	if m.Phase != manifest.PhasePlanned { // else it may be that of legacy files that have changed since
		heads = append(heads, m.Source)
	}
	if m.Copied != nil {
		heads = append(heads, m.Target)
	}
	if m.Rollback != nil {
		heads = append(heads, m.Rollback.RolledBackFrom)
	}
	return heads
}

// Separate sorts out the copies that do not verify, and those that were rewritten: they have the operations of
// a copy that the manifest vouches for, with other content. Other differences are for Decide.
func Separate(m *manifest.Manifest, copies []Copy) (sound, damaged []Copy) {
	for _, c := range copies {
		c.rewritten = !c.Damaged && slices.ContainsFunc(recorded(m), func(b manifest.Binding) bool {
			return c.contradicts(b) && slices.ContainsFunc(copies, func(other Copy) bool {
				return !other.Unfenced && other.Has(b.Cursor, b.LogicalDigest) && slices.Equal(other.Operations[:b.Cursor], c.Operations[:b.Cursor])
			})
		})
		if c.Damaged || c.rewritten {
			damaged = append(damaged, c)
		} else {
			sound = append(sound, c)
		}
	}
	return sound, damaged
}

// Repair is the longest history that verifies: a sound copy, followed by later rows of damaged ones.
type Repair struct {
	Copy                     // that history; Ref is the sound copy's, and has no kind if there is none
	Store   Copy             // the damaged copy that matters most
	Missing authority.Cursor // how many commits the history lacks, of those that damaged copies had
	// Rebuilds is set if the history has to be written into a new store, and false if the sound copy serves.
	Rebuilds bool
	// AsIs is set if Store is a database that LoopX can go on with, and that has commits which the history
	// lacks. Keeping it loses less than rebuilding it.
	AsIs bool

	g     *side.Goal
	tails []Copy
}

// Plan finds what can be saved of damaged copies. base is the sound copy that Decide chose, or the zero value.
func Plan(ctx context.Context, g *side.Goal, base Copy, damaged []Copy) (Repair, error) {
	r := Repair{Copy: base, g: g}
	for grown := true; grown; { // two damaged copies can fill each other's gaps
		grown = false
		for _, c := range damaged {
			longer := r
			longer.Copy, longer.tails = Copy{Ref: base.Ref, Format: base.Format}, append(slices.Clone(r.tails), c)
			if err := longer.Copy.audit(ctx, longer); err != nil {
				return r, err
			}
			if longer.End() > r.End() {
				r, grown = longer, true
			}
		}
	}
	used := func(c Copy) bool { return InPlace(g, c.Ref) || c.Ref.Tenant != "" && c.Ref.Quarantine == "" }
	for i, c := range damaged {
		r.Missing = max(r.Missing, r.lacks(c))
		if i == 0 || used(c) && !used(r.Store) || used(c) == used(r.Store) && c.Claimed > r.Store.Claimed {
			r.Store = c
		}
	}
	serves := base.Selected || InPlace(g, base.Ref) && base.Ref.Path != "" && !Traits(g, base.Ref.Kind).Files
	r.Rebuilds = len(r.tails) > 0 || r.End() > 0 && InPlace(g, r.Store.Ref) && !serves
	r.AsIs = r.lacks(r.Store) > 0 && used(r.Store) && !base.Selected && r.Store.Loads
	return r, nil
}

// lacks is how many commits of a damaged copy the history does not have.
func (r Repair) lacks(c Copy) authority.Cursor {
	kept := r.End()
	if shared := c.Shared(r.History); !c.rewritten && shared < min(c.End(), r.End()) {
		kept = shared // it went another way before it was damaged
	}
	return c.Claimed - min(c.Claimed, kept)
}

// Audit reads the history from its copies again, always from the first row.
func (r Repair) Audit(ctx context.Context, _ *authority.Bookmark, visit func(authority.Row) error) (authority.Lineage, error) {
	trail, err := authority.NewTrail(nil, visit)
	switch last := len(r.tails) - 1; {
	case err != nil:
	case last >= 0:
		before := r
		before.tails = r.tails[:last]
		err = r.extend(ctx, before, r.tails[last], &trail)
	case r.Ref.Kind != "":
		_, err = side.Patiently(ctx, r.Ref, func(ref side.Ref) (authority.Lineage, error) {
			return r.g.Reread(ctx, ref, nil, unseen(&trail))
		})
	}
	if visitors, is := errors.AsType[*authority.VisitError](err); is {
		err = visitors.Err
	}
	trail.Finish("")
	return trail.Lineage, err
}

// unseen passes on each row once, also where a busy database is read a second time.
func unseen(trail *authority.Trail) func(authority.Row) error {
	return func(row authority.Row) error {
		if row.Cursor <= trail.Last.Cursor {
			return nil
		}
		return trail.Show(row)
	}
}

// salvager is a store that can read rows behind damaged ones.
type salvager interface {
	Salvage(ctx context.Context, known authority.Auditor, visit func(authority.Row) error) error
}

var errOtherState = errors.New("the rewritten copy went on from another state")

// extend shows a history and then the rows of a damaged copy that follow it.
func (r Repair) extend(ctx context.Context, before Repair, c Copy, trail *authority.Trail) error {
	joint, err := before.Audit(ctx, nil, trail.Show)
	if err != nil {
		return err
	}
	var visitors error
	show := func(row authority.Row) error {
		if row.Cursor == joint.End.Cursor && row.StateDigest != joint.End.StateDigest {
			return errOtherState
		}
		visitors = unseen(trail)(row)
		return visitors
	}
	_, err = side.Patiently(ctx, c.Ref, func(ref side.Ref) (any, error) {
		return nil, r.g.With(ctx, ref, func(store side.History) error {
			if able, is := store.(salvager); is && !c.rewritten {
				return able.Salvage(ctx, before, show)
			}
			_, err := store.Audit(ctx, nil, show)
			return err
		})
	})
	if visitors == nil && (damage.Frozen(err) || errors.Is(err, errOtherState)) {
		return nil // the rows that verify end here
	}
	return err
}
