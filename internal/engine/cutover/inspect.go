package cutover

import (
	"context"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/goal/discovery"
	"github.com/loopx-project/loopx-migrate/internal/goal/moment"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
)

// Inspection is the result of inspect: everything that can be learned about a Goal without changing
// it.
type Inspection struct {
	Observation fence.Observation
	Verdict     fence.Verdict
	// Position is the Goal's state, and Next lists the possible next commands.
	Position states.Position
	Next     []states.NextStep
	// Nothing is set if no file of the Goal was found: its id may be mistyped.
	Nothing bool
	Stores  []StoreInspection
	// Legacy describes the Markdown files if they are the authority and were found.
	Legacy *markdown.Goal
	Holds  []hold.Hold

	record states.LoadedManifest
	facts  states.Facts
}

// StoreInspection describes a store at its default location after its whole history was verified.
type StoreInspection struct {
	Kind      authority.Kind
	Where     string // relative to the runtime root
	Authority bool
	Lineage   authority.Lineage
	Head      authority.Head
	NoKV      authority.NoKVDocument // the history, measured as one document in LoopX's NoKV store
	// Defect is the error that ended the verification; nil for a sound history.
	Defect error
}

// Inspect finds out which store is the authority and why, verifies every store at its default
// location, and lists the holds that would block a migration.
func (f *Flow) Inspect(ctx context.Context) (Inspection, error) {
	return moment.Read(ctx, f.Place, f.LockWait, f.inspectOnce)
}

func (f *Flow) inspectOnce(ctx context.Context) (Inspection, error) {
	seen, err := f.ReadState(ctx)
	if err != nil {
		return Inspection{}, err
	}
	record, gathered, err := f.env().Observe(ctx)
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
		// Holds come from the authority's head. If the Goal is frozen or in Markdown files, they
		// come from the journal's head instead: that journal is the frozen source, or is there to
		// be imported.
		isSource := store.Authority || !f.InStore(seen) && reconcile.Traits(f.Goal(), kind).HasNoFence
		if store.Defect == nil && isSource {
			holds := hold.Head(store.Head.Projection, f.Place.GoalID(), store.Lineage.Identity)
			inspection.Holds = append(inspection.Holds, holds...)
		}
	}
	if inspection.Nothing, err = f.env().IsUnknownGoal(seen.Observation); err != nil {
		return inspection, err
	}
	if err := f.inspectMarkdownFiles(seen, &inspection); err != nil {
		return inspection, err
	}
	strays, err := planner{f: f, seen: seen}.planStrayFiles(ctx, &Plan{})
	if err != nil {
		return inspection, err
	}
	around, err := discovery.OtherActivity(f.Place, f.Registration)
	inspection.Holds = append(inspection.Holds, around...)
	hold.Sort(inspection.Holds)
	inspection.record = record
	inspection.facts = gathered
	inspection.updateStateAndNextSteps(append(strays, inspection.Holds...))
	return inspection, err
}

// updateStateAndNextSteps recomputes the inspection's state and next commands, given these holds.
func (i *Inspection) updateStateAndNextSteps(holds []hold.Hold) {
	i.facts.Holds = holds
	i.facts.HoldsAsked = true
	i.Position = states.Locate(i.record, i.facts)
	i.Next = i.Position.NextSteps()
}

// PreviewNextStep previews the command that an inspection suggests first, so that inspect reports the same obstacles
// as that command would. It adds the preview's holds to the inspection, and returns any other refusal.
func (f *Flow) PreviewNextStep(ctx context.Context, inspection *Inspection) error {
	if len(inspection.Next) == 0 || migrationCommands()[inspection.Next[0].Do.Command].plan == nil {
		return nil
	}
	next := inspection.Next[0].Do
	next.Accept = nil // so that acceptable holds are listed too
	result, err := f.withoutForecastInFleet().Run(ctx, next)
	if err == nil {
		return nil
	}
	refusal := failure.AsRefusal(err)
	if len(refusal.Holds) == 0 || refusal.Reason == hold.Denied {
		inspection.Next = result.Next
		if refusal.Reason == hold.Denied || refusal.Reason == "state_file_required" { // neither prevents an inspection
			return nil
		}
		return err
	}
	against := slices.Clone(refusal.Holds)
	inspection.updateStateAndNextSteps(hold.OncePerRecord(append(against, inspection.Holds...)))
	if next.Command == request.CommandRollback { // a rollback is optional, and the suggested command accepts these holds
		against = slices.DeleteFunc(against, func(h hold.Hold) bool { return h.Acceptable })
	}
	inspection.Holds = hold.OncePerRecord(append(against, inspection.Holds...))
	hold.Sort(inspection.Holds)
	return nil
}

// inspectMarkdownFiles reads the Markdown files if they are the authority and their location is
// known, and adds the holds that they would cause.
func (f *Flow) inspectMarkdownFiles(seen observe.State, found *Inspection) error {
	if seen.Verdict.Blocked || f.InStore(seen) || f.Registration.StateFile == "" {
		return nil
	}
	files, err := f.Goal().AdmitFiles()
	if err != nil {
		return err
	}
	files.Mode = f.env().SuggestedMigration(seen.Authority()).HandoffMode
	found.Legacy = markdown.Inspect(files, f.Now())
	holds, err := planner{f: f, seen: seen}.markdownHolds(found.Legacy)
	if err != nil {
		return err
	}
	planner{f: f, seen: seen}.renewAcceptances(found.Legacy, holds)
	found.Holds = append(found.Holds, hold.Blocking(holds)...)
	if head, err := found.Legacy.Projection(); err == nil {
		found.Holds = hold.OncePerRecord(append(found.Holds, hold.Head(head, f.Place.GoalID(), "")...))
	}
	return nil
}

func (f *Flow) inspectStore(ctx context.Context, kind authority.Kind) (s StoreInspection, err error) {
	ref := f.Goal().Ref(kind, driver.AccessReadOnly)
	s = StoreInspection{
		Kind:  kind,
		Where: f.Place.Rel(ref.Path),
		NoKV:  authority.NoKVDocument{Tenant: f.Tenant, Goal: f.Place.GoalID()},
	}
	store, err := f.Stores.Open(ctx, ref)
	if err != nil {
		return s, err
	}
	defer storeops.Closing(store, &err)
	var last []byte // the state in the last row, which is the head once the history is verified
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
