package reconcile

import (
	"context"
	"errors"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Contradicts reports whether an undamaged copy's history differs from what the manifest recorded. m may be nil.
func (c Copy) Contradicts(m *manifest.Manifest) bool {
	return !c.Damaged && slices.ContainsFunc(recordedHeads(m), c.contradicts)
}

func (c Copy) contradicts(b manifest.Binding) bool {
	return !c.Unfenced && b.Cursor <= c.End() && !c.Has(b.Cursor, b.LogicalDigest)
}

func recordedHeads(m *manifest.Manifest) []manifest.Binding {
	if m == nil {
		return nil
	}
	var heads []manifest.Binding
	if m.Phase != manifest.PhasePlanned { // before the freeze, the source may be Markdown files that have changed since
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

// Separate splits copies into sound and damaged ones. A copy is damaged if it does not verify, or if it was
// rewritten: it has the same operation ids as a copy that matches the manifest, but other content. Other
// differences are left to Decide.
func Separate(m *manifest.Manifest, copies []Copy) (sound, damaged []Copy) {
	for _, c := range copies {
		c.rewritten = !c.Damaged && slices.ContainsFunc(recordedHeads(m), func(b manifest.Binding) bool {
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
	Copy                     // the repaired history; Ref is the sound copy's, and has no kind if there is none
	Store   Copy             // the main damaged copy: preferably one in use, then the longest
	Missing authority.Cursor // how many commits of the damaged copies the history lacks
	// Rebuilds is set if the history has to be written into a new store, and false if the sound copy can be used.
	Rebuilds bool
	// AsIs is set if Store is a database that LoopX can still use, and that has commits which the history lacks.
	// Keeping it loses less than rebuilding it.
	AsIs bool

	g       *storeops.Goal
	baseEnd authority.Cursor // where the sound copy ended when it was read
	tails   []*tail
}

// tail is a damaged copy whose rows continue a history. Agents may still commit to it, so the first read
// determines the last row that is used.
type tail struct {
	Copy
	through authority.Cursor
	fixed   bool
}

// Plan finds what can be saved of damaged copies. base is the sound copy that Decide chose, or the zero value.
func Plan(ctx context.Context, g *storeops.Goal, base Copy, damaged []Copy) (Repair, error) {
	r := Repair{Copy: base, g: g, baseEnd: base.End()}
	for pending := damaged; len(pending) > 0; {
		var err error
		if pending, err = r.salvageRowsFromCopies(ctx, damaged, pending); err != nil {
			return r, err
		}
	}
	used := func(c Copy) bool { return InPlace(g, c.Ref) || c.Ref.Tenant != "" && c.Ref.Quarantine == "" }
	for i, c := range damaged {
		r.Missing = max(r.Missing, r.countMissingCommits(c))
		if i == 0 || used(c) && !used(r.Store) || used(c) == used(r.Store) && c.Claimed > r.Store.Claimed {
			r.Store = c
		}
	}
	serves := base.Selected || InPlace(g, base.Ref) && base.Ref.Path != "" && !Traits(g, base.Ref.Kind).IsMarkdown
	r.Rebuilds = len(r.tails) > 0 || r.End() > 0 && InPlace(g, r.Store.Ref) && !serves
	r.AsIs = r.countMissingCommits(r.Store) > 0 && used(r.Store) && !base.Selected && r.Store.Loads
	return r, nil
}

// salvageRowsFromCopies extends the history with rows of the pending copies, reading each once. It returns the damaged
// copies that are worth reading again, because a different copy has since filled the gap at which they stopped.
func (r *Repair) salvageRowsFromCopies(ctx context.Context, damaged, pending []Copy) (again []Copy, err error) {
	longer, end := *r, r.End()
	longer.Copy, longer.tails = Copy{Ref: r.Ref, Format: r.Format}, slices.Clone(r.tails)
	for _, c := range pending {
		longer.tails = append(longer.tails, &tail{Copy: c})
	}
	if err := longer.Copy.readHistory(ctx, longer); err != nil || longer.End() <= end {
		return nil, err
	}
	r.Copy = longer.Copy
	for _, t := range longer.tails[len(r.tails):] {
		if t.through > end {
			r.tails, end = append(r.tails, t), t.through
		}
	}
	newest := r.tails[len(r.tails)-1]
	return slices.DeleteFunc(slices.Clone(damaged), func(c Copy) bool {
		return r.g.Where(c.Ref) == r.g.Where(newest.Ref) || !c.Endless && c.Claimed <= end
	}), nil
}

// countMissingCommits returns how many commits of a damaged copy the history lacks.
func (r Repair) countMissingCommits(c Copy) authority.Cursor {
	kept := r.End()
	if shared := c.Shared(r.History); !c.rewritten && shared < min(c.End(), r.End()) {
		kept = shared // the copy diverged before it was damaged
	}
	return c.Claimed - min(c.Claimed, kept)
}

// Audit reads the repaired history again, always from the first row. It reads each contributing copy once.
func (r Repair) Audit(ctx context.Context, _ *authority.Bookmark, visit func(authority.Row) error) (authority.Lineage, error) {
	trail, err := authority.NewTrail(nil, visit)
	switch last := len(r.tails) - 1; {
	case err != nil:
	case last >= 0:
		before := r
		before.tails = r.tails[:last]
		err = r.tails[last].appendToTrail(ctx, before, &trail)
	case r.Ref.Kind != "":
		_, err = r.g.Reread(ctx, r.Ref, nil, func(row authority.Row) error {
			if row.Cursor > r.baseEnd {
				return nil
			}
			return trail.Show(row)
		})
	}
	if visitors, is := errors.AsType[*authority.VisitError](err); is {
		err = visitors.Err
	}
	trail.Finish("")
	return trail.Lineage, err
}

var errOtherState = errors.New("the rewritten copy went on from another state")

// forwardedHistory is a history that passes its rows to a trail while a salvager reads it, so that it is read only
// once.
type forwardedHistory struct {
	history Repair
	trail   *authority.Trail
	read    bool
	lineage authority.Lineage
	err     error
}

// Audit reads the history at the first call, and repeats that result at later ones.
func (p *forwardedHistory) Audit(ctx context.Context, _ *authority.Bookmark, visit func(authority.Row) error) (authority.Lineage, error) {
	if !p.read {
		p.read = true
		p.lineage, p.err = p.history.Audit(ctx, nil, func(row authority.Row) error {
			if err := p.trail.Show(row); err != nil || visit == nil {
				return err
			}
			return visit(row)
		})
	}
	return p.lineage, p.err
}

// appendToTrail passes the rows of the history before to the trail, and then the later rows of the damaged copy.
func (t *tail) appendToTrail(ctx context.Context, before Repair, trail *authority.Trail) error {
	prefix := &forwardedHistory{history: before, trail: trail}
	var visitors error
	show := func(row authority.Row) error {
		switch joint := prefix.lineage.End; {
		case row.Cursor == joint.Cursor && row.StateDigest != joint.StateDigest:
			return errOtherState
		case row.Cursor > trail.Last.Cursor && (!t.fixed || row.Cursor <= t.through):
			visitors = trail.Show(row)
		}
		return visitors
	}
	err := before.g.With(ctx, t.Ref, func(store authority.History) error {
		if able, is := store.(driver.Salvager); is && !t.rewritten {
			return able.Salvage(ctx, prefix, show)
		}
		if _, err := prefix.Audit(ctx, nil, nil); err != nil {
			return err
		}
		_, err := store.Audit(ctx, nil, show)
		return err
	})
	if _, failed := prefix.Audit(ctx, nil, nil); failed != nil { // reads the history here if the copy could not be opened
		return failed
	}
	if !t.fixed {
		t.through, t.fixed = trail.Last.Cursor, true
	}
	if visitors == nil && (diagnosis.IsDamagedWhileFrozen(err) || errors.Is(err, errOtherState)) {
		return nil // the rows that verify end here
	}
	return err
}
