package cutover

import (
	"context"
	"os"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/damage"
	"github.com/loopx-project/loopx-migrate/internal/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/reconcile"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/position"
	"github.com/loopx-project/loopx-migrate/side"
)

// Up to this size a live journal and the stores of an open migration are verified unasked, which takes well under a second.
const (
	quickCommits = 5000
	quickBytes   = 16 << 20
)

// mismatchReasons are the refusals that a store which verifies by itself can cause by having other content.
var mismatchReasons = []string{"store_not_as_bound", "incident", "candidate_diverged", "parity_differs", "export_differs", "read_back_differs",
	"history_rewritten", "source_moved_while_frozen", "target_moved_while_frozen", hold.CommitsMissing}

// findDamageAfterCommand is verify after a command. One that was executed leaves word for status of the damage that stopped it,
// until the damage is gone or adopt has accepted it. A preview changes nothing, so it leaves no word.
func (f *Flow) findDamageAfterCommand(ctx context.Context, executed string, failure error, record position.Record, seen *position.Sight) {
	// The marker only spares status a reading, so failing to keep it fails no command.
	if failure == nil && executed == CommandAdopt {
		_ = reconcile.Remember(f.Goal(), false)
	}
	switch {
	case failure == nil && !reconcile.Suspect(ctx, f.Goal()):
		return
	case failure != nil && (damage.Is(failure) || slices.Contains(mismatchReasons, hold.AsRefusal(failure).Reason)):
		ctx = reconcile.Thoroughly(ctx)
	}
	if f.findDamage(ctx, record, seen) && executed != "" {
		_ = reconcile.Remember(f.Goal(), seen.A.Damaged || seen.B.Damaged)
	}
}

// worthVerifying reports whether to read the stores in full. A glance misses damage in an old row.
func (f *Flow) worthVerifying(ctx context.Context, record position.Record, seen position.Sight) bool {
	p, m := position.Locate(record, seen), record.Manifest
	switch running := lockfile.Running(f.Folder.OperatorLock()).PID; {
	case p.A.How == position.HowAway && !damage.Is(seen.A.Err), p.B.How == position.HowAway && !damage.Is(seen.B.Err):
		return false
	case damage.Is(seen.A.Err), damage.Is(seen.B.Err), p.Incident, reconcile.Suspect(ctx, f.Goal()):
		return true
	case running != 0 && running != os.Getpid(), max(seen.A.End.Cursor, seen.B.End.Cursor) > quickCommits:
		return false // a running command reads them itself
	case m != nil && p.Leg != position.LegNone && p.Reached < position.ReachedSettled && max(m.Source.Cursor, m.Target.Cursor) > 0:
		return max(m.Source.Bytes, m.Target.Bytes) <= quickBytes
	}
	return !p.Authority.Blocked && reconcile.Traits(f.Goal(), p.Authority.Kind).Bare && f.smallJournalFails(ctx)
}

// smallJournalFails looks at a live journal, because LoopX refuses all of it for one damaged row.
func (f *Flow) smallJournalFails(ctx context.Context) bool {
	journal := f.Goal().Ref(authority.KindFile, side.AccessUntouched)
	if info, err := os.Stat(journal.Path); err != nil || info.Size() > quickBytes {
		return false
	}
	_, err := side.Ask(ctx, f.Stores, journal, side.History.Load)
	return damage.Is(err)
}

// findDamage adds to a sight which store is damaged, and what adopt could do about it. It reports whether it read them.
func (f *Flow) findDamage(ctx context.Context, record position.Record, seen *position.Sight) bool {
	a, b := record.Stores(seen.Observation)
	seen.A.Verified = reconcile.Traits(f.Goal(), a.Kind).Files // a glance reads all of them
	if !f.worthVerifying(ctx, record, *seen) {
		return false
	}
	g, m := f.Goal(), record.Manifest
	g.Watch = nil
	copies, err := reconcile.Local(ctx, g, m, seen.Observation)
	stores := map[*position.Glance]manifest.Binding{&seen.A: a, &seen.B: b}
	for glance, bound := range stores {
		if err == nil && bound.Tenant != "" && glance.End.Cursor > 0 {
			bound.Identity = ""
			var served reconcile.Copy
			served, err = reconcile.Examine(ctx, g, g.Live(bound, side.AccessUntouched))
			served.Selected = seen.Authority().Kind == bound.Kind
			copies = append(copies, served)
		}
	}
	if err != nil {
		return false
	}
	for glance := range stores {
		for _, c := range copies {
			if g.Where(c.Ref) == glance.Name {
				glance.Damaged = c.Damaged || c.Contradicts(m)
				glance.Verified = !glance.Damaged
			}
		}
	}
	seen.Repair = possibleRepair(ctx, g, m, copies)
	return true
}

func possibleRepair(ctx context.Context, g *side.Goal, m *manifest.Manifest, copies []reconcile.Copy) position.Repair {
	sound, damaged := reconcile.Separate(m, copies)
	var base reconcile.Copy
	for _, c := range sound {
		if !c.Unfenced && (c.End() > base.End() || c.End() == base.End() && c.Selected) {
			base = c
		}
	}
	switch r, err := reconcile.Plan(ctx, g, base, damaged); {
	case err != nil:
	case r.AsIs:
		return position.RepairAsIs
	case r.End() > 0 && r.Missing > 0:
		return position.RepairPartial
	case r.End() > 0:
		return position.RepairWhole
	}
	return ""
}

// refuseAvoidableLoss refuses to abandon the commits that a store took after its publication while adopt can keep some.
func (pl planner) refuseAvoidableLoss(ctx context.Context, ends string) error {
	if slices.ContainsFunc(pl.r.Accept, func(one manifest.Accepted) bool { return one.Hold == hold.CommitsLost }) {
		return nil
	}
	record, seen, err := pl.f.observeConsistently(ctx)
	if err != nil {
		return err
	}
	pl.f.findDamage(ctx, record, &seen)
	if p := position.Locate(record, seen); !p.Incident || seen.Repair == "" {
		return nil
	}
	return hold.Refuse(hold.KindUnproved, "incident", "an abort would lose the commits since the publication, through cursor %s; adopt keeps them", ends)
}
