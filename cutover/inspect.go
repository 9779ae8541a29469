package cutover

import (
	"context"
	"path/filepath"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/legacy"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/position"
	"github.com/loopx-project/loopx-migrate/side"
)

// Inspection is everything that can be learnt of a Goal without changing a byte.
type Inspection struct {
	Observation fence.Observation
	Verdict     fence.Verdict
	// Position is where the Goal stands, and Next the ways on from there.
	Position Position
	Next     []Way
	// Nothing is set where no file of such a Goal was found: its id may be mistyped.
	Nothing bool
	Stores  []StoreInspection
	// Legacy are the legacy files, where they are the authority and could be found.
	Legacy *legacy.Goal
	Holds  []hold.Hold

	record position.Record
	sight  position.Sight
}

// StoreInspection is one store at LoopX's own place, audited in full.
type StoreInspection struct {
	Kind      authority.Kind
	Where     string // relative to the runtime root
	Authority bool
	Lineage   authority.Lineage
	Head      authority.Head
	NoKV      authority.NoKVDocument // that the history would be
	// Defect is why the audit ended early, nil for a history that verifies.
	Defect error
}

// Inspect says who the authority is and why, audits every store that stands at
// LoopX's places, and names what would hold a migration.
func (f *Flow) Inspect(ctx context.Context) (Inspection, error) {
	seen, err := f.Look(ctx)
	if err != nil {
		return Inspection{}, err
	}
	record, sight, err := f.observeConsistently(ctx)
	if err != nil {
		return Inspection{}, err
	}
	inspection := Inspection{Observation: seen.Observation, Verdict: seen.Verdict}
	for _, kind := range seen.Observation.Stores() {
		store, err := f.inspectStore(ctx, kind)
		if err != nil {
			return inspection, err
		}
		store.Authority = !seen.Verdict.Blocked && seen.Verdict.Kind == kind
		inspection.Stores = append(inspection.Stores, store)
		// What would hold a migration stands in the head of the authority. No store may be it: a
		// fence blocks it, or the files before any store are it. Then it stands in the journal's,
		// which was frozen or is here to be imported.
		if store.Defect == nil && (store.Authority || !f.InStore(seen) && hasNoFence(f.Goal(), kind)) {
			inspection.Holds = append(inspection.Holds, hold.Head(store.Head.Projection, f.Place.GoalID(), store.Lineage.Identity)...)
		}
	}
	if inspection.Nothing, err = f.isUnknownGoal(seen.Observation); err != nil {
		return inspection, err
	}
	if err := f.inspectFiles(seen, &inspection); err != nil {
		return inspection, err
	}
	around, err := hold.Around(f.Place, f.Registration)
	inspection.Holds = append(inspection.Holds, around...)
	hold.Sort(inspection.Holds)
	inspection.record, inspection.sight = record, sight
	inspection.locateWithHolds(append(planner{f: f, seen: seen}.strayFileHolds(), inspection.Holds...))
	return inspection, err
}

// locateWithHolds says where the Goal stands with these holds.
func (i *Inspection) locateWithHolds(holds []hold.Hold) {
	i.sight.Holds, i.sight.HoldsAsked = holds, true
	i.Position = position.Locate(i.record, i.sight)
	i.Next = i.Position.Ways()
}

// Foresee previews the first way of an inspection, so that the inspection says what the printed line
// would say. The holds of that preview join those of the inspection; any other refusal is returned.
func (f *Flow) Foresee(ctx context.Context, inspection *Inspection) error {
	if err := f.tryAddedFields(ctx, inspection); err != nil {
		return err
	}
	if len(inspection.Next) == 0 || stepCommands()[inspection.Next[0].Do.Command].plan == nil {
		return nil
	}
	next := inspection.Next[0].Do
	next.Accept = nil // what may be accepted is to be named
	result, err := f.Run(ctx, next)
	if err == nil {
		return nil
	}
	refusal := hold.AsRefusal(err)
	if len(refusal.Holds) == 0 || refusal.Reason == hold.Denied {
		inspection.Next = result.Next
		if refusal.Reason == hold.Denied || refusal.Reason == "state_file_required" { // it can be looked at
			return nil
		}
		return err
	}
	against := slices.Clone(refusal.Holds)
	inspection.locateWithHolds(hold.OncePerRecord(append(against, inspection.Holds...)))
	if next.Command == CommandRollback { // nothing has to be done: what may be accepted is in the line, and no trouble
		against = slices.DeleteFunc(against, func(h hold.Hold) bool { return h.Acceptable })
	}
	inspection.Holds = hold.OncePerRecord(append(against, inspection.Holds...))
	hold.Sort(inspection.Holds)
	return nil
}

// isUnknownGoal reports whether the Goal is known by its id alone: no registry and no flag names
// it, and neither LoopX nor this tool has a file of it below the runtime root. Such a Goal
// looks like one in the legacy files, whose place nobody said.
func (f *Flow) isUnknownGoal(o fence.Observation) (bool, error) {
	if f.Registration.Path != "" || f.Registration.StateFile != "" || o.Journal || o.Database ||
		o.Selector.State != fence.SelectorAbsent || o.WriterFence.State != fence.WriterFenceAbsent {
		return false, nil
	}
	for _, path := range []string{filepath.Dir(f.Place.LeaseDir()), f.Place.ShadowOutbox(), f.Folder.Dir()} {
		if there, err := side.Exists(path); there || err != nil {
			return false, err
		}
	}
	return true, nil
}

// inspectFiles reads the legacy files where they are the authority, and says what of
// them would hold a migration. Without a registry nobody knows where they are.
func (f *Flow) inspectFiles(seen Seen, found *Inspection) error {
	if seen.Verdict.Blocked || f.InStore(seen) || f.Registration.StateFile == "" {
		return nil
	}
	files, err := f.Goal().AdmitFiles()
	if err != nil {
		return err
	}
	files.Mode = f.suggestedMigration(seen.Authority()).HandoffMode
	found.Legacy = legacy.Inspect(files, f.Now())
	holds, err := planner{f: f, seen: seen}.markdownHolds(found.Legacy)
	if err != nil {
		return err
	}
	planner{f: f, seen: seen}.renewAcceptances(found.Legacy, holds)
	found.Holds = append(found.Holds, hold.Standing(holds)...)
	if head, err := found.Legacy.Projection(); err == nil {
		found.Holds = hold.OncePerRecord(append(found.Holds, hold.Head(head, f.Place.GoalID(), "")...))
	}
	return nil
}

func (f *Flow) inspectStore(ctx context.Context, kind authority.Kind) (s StoreInspection, err error) {
	ref := f.Goal().Ref(kind, side.AccessUntouched)
	s = StoreInspection{Kind: kind, Where: f.Place.Rel(ref.Path), NoKV: authority.NoKVDocument{Tenant: f.Tenant, Goal: f.Place.GoalID()}}
	store, err := f.Stores.Open(ctx, ref)
	if err != nil {
		return s, err
	}
	defer side.Closing(store, &err)
	var last []byte // the head of a history that verifies is its last row
	s.Lineage, s.Defect = f.Goal().Audit(ctx, store, nil, func(row authority.Row) error {
		last = append(last[:0], row.Projection...)
		s.NoKV.Add(row.Transaction)
		return nil
	})
	if s.Defect != nil {
		return s, ctx.Err()
	}
	s.Head = authority.Head{Cursor: s.Lineage.End.Cursor, Revision: s.Lineage.End.Revision, Projection: last}
	return s, nil
}

// hasNoFence reports whether a kind of store has no fence inside: that is the journal.
func hasNoFence(g *side.Goal, kind authority.Kind) bool {
	return g.Store(&manifest.Manifest{Source: manifest.Binding{Kind: kind}}, side.Source).Traits().Bare
}
