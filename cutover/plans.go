package cutover

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

func (a asked) freeze(ctx context.Context) (Plan, error) {
	if err := a.sameTarget(); err != nil {
		return Plan{}, err
	}
	p, err := a.liveForLoopX(ctx)
	p.Effects = slices.Concat(a.effects(p.Source.Kind, p.Target.Kind), p.Effects, hold.ModeMeans(p.Mode))
	return p, err
}

func (a asked) imports(ctx context.Context) (p Plan, err error) {
	if m := a.now.Snapshot.Manifest; m == nil || opens(a.r.Command, m.Phase) || m.Phase == manifest.PhasePlanned {
		if err := a.sameTarget(); err != nil {
			return Plan{}, err
		}
		p, err = a.liveForCopy(ctx)
	} else {
		p, err = a.newPlan(), errors.Join(side.CannotFollow(a.r.Follow), frozenAs(a.now, m))
	}
	p.Effects = a.effects(p.Source.Kind, p.Target.Kind)
	if a.r.Follow {
		p.Effects = append(p.Effects, "keep copying and comparing new commits until the command is stopped")
	}
	return p, err
}

func (a asked) promote(ctx context.Context) (Plan, error) {
	p, m, g := a.newPlan(), a.now.Snapshot.Manifest, a.f.Goal()
	if m.Target.Elsewhere {
		return p, notPromotable()
	}
	if err := frozenAs(a.now, m); err != nil {
		return p, err
	}
	if state := a.now.Observation.WriterFence.State; state != fence.WriterFenceEngaged {
		return p, hold.Refuse(hold.KindUnproved, "fence_lost", "LoopX's writer fence is %s, so it would not use the promoted store", state)
	}
	p.Holds = a.addDestinationHolds(p.Holds, m)
	source, target := g.Store(m, side.Source), g.Store(m, side.Target)
	taken, err := target.Taken(ctx)
	if err != nil {
		return p, err
	}
	if taken != "" {
		p.Holds = append(p.Holds, hold.Hold{Code: "target_in_the_way", Record: taken, Detail: "there is already a store at the target's place"})
	}
	trips, err := g.Tripped(ctx, m, false)
	if err != nil {
		return p, err
	}
	for _, t := range trips {
		p.Holds = append(p.Holds, hold.Hold{Code: "source_written", Record: t.Where, Cursor: t.Cursor,
			Detail: t.Detail + " (operation " + t.OperationID + "); abort keeps it, then migrate again"})
	}
	if !slices.ContainsFunc(m.Fence.Probes, func(p manifest.Probe) bool { return p.Refused }) {
		p.Holds = append(p.Holds, hold.Hold{Code: "fence_not_probed", Record: m.Fence.ID, Detail: "no writer was seen to be refused behind this fence"})
	}
	p.Effects = a.effects(m.Source.Kind, m.Target.Kind)
	if m.Previous != "" {
		p.Effects = append(p.Effects, lastWayBack(m.Previous, m.Source.Kind))
	}
	kept, err := source.Ref(side.OwnPlace, side.AccessUntouched)
	if err != nil {
		return p, err
	}
	rehearsal, err := a.rehearsalHolds(ctx, p, kept)
	if err != nil {
		return p, err
	}
	p.Holds, p.Limits = append(p.Holds, rehearsal...), a.r.Demand.Limits(p.Limits)
	err = a.promotionForLoopX(ctx, &p, kept)
	return p, err
}

// planCutover plans freeze, tail, compare and promote as one command.
func (a asked) cutover(ctx context.Context) (Plan, error) {
	if err := a.sameTarget(); err != nil {
		return Plan{}, err
	}
	begun := time.Now()
	p, err := a.liveForLoopX(ctx)
	if p.stall = a.r.MaxStall; p.stall == 0 {
		if p.proved == nil { // legacy files have no tail: behind the fence they are read as a whole, and more than once
			p.stall = (10 * time.Since(begun)).Truncate(time.Second)
		}
		p.Summary.Flushes = a.f.flushCost()
		p.stall += defaultStall(p.Summary.Flushes)
	}
	p.Limits = a.r.Demand.Limits(map[string]string{"max_stall_ms": strconv.FormatInt(p.stall.Milliseconds(), 10)})
	p.Effects = slices.Concat(a.effects(p.Source.Kind, p.Target.Kind), p.Effects, hold.ModeMeans(p.Mode))
	if previous := previousPromotion(a.now.Snapshot); previous != "" {
		p.Effects = append(p.Effects, lastWayBack(previous, a.now.Verdict.Kind))
	}
	return p, err
}

func (a asked) abort(ctx context.Context) (Plan, error) {
	p, m := a.newPlan(), a.now.Snapshot.Manifest
	if accepted(m, hold.TargetRewound) {
		return p, hold.Refuse(hold.KindRefused, "already_given_up", "the migration is already being aborted; resume finishes that")
	}
	ends, err := a.f.committedSince(ctx, m)
	if err != nil {
		return p, err
	}
	if ends != "" {
		if err := a.keepsCommits(ctx, ends); err != nil {
			return p, err
		}
		p.Holds = []hold.Hold{{Code: hold.CommitsLost, Record: ends, Acceptable: true,
			Detail: "only the store that is given up has the commits after the publication; it is kept in the quarantine"}}
	}
	source, v := a.f.Goal().Store(m, side.Source).Traits(), a.now.Verdict
	if m.Promotion != nil && !a.f.refrozen(m) {
		p.Effects = []string{"put the target back and lift the fence inside it", "set the export aside in quarantine (it is kept)",
			"publish the target's selector again", "the target stays the authority, with every commit it had"}
		// Of a rollback to the legacy files only the writer fence may be left to lift.
		lifting := source.Files && m.Phase == manifest.PhaseExported && original(a.now.Observation.Selector, m) && v.Reason == "authority_missing"
		return p, published(!v.Blocked && v.Kind == m.Source.Kind || lifting, "already_restored", "the source is already the authority again")
	}
	restore, back := "leave the selector as it is", "put the journal back if a promotion had moved it"
	if m.Fence != nil {
		restore = restoring(m.Selector)
	}
	if source.Files {
		back = "lift the writer fence that this migration engaged, last of all"
	}
	p.Effects = []string{back, "move the unfinished copy to quarantine", restore, "keep the source as the authority"}
	// A target that is gone does not change that the selector names it.
	named := m.Fence != nil && selects(a.now.Observation.Selector, m) || !v.Blocked && v.Identity == m.Target.Identity
	return p, published(named, "already_published", "the target is already the authority")
}

// published refuses to undo what was published: LoopX may be working on it.
func published(is bool, reason, sentence string) error {
	if !is {
		return nil
	}
	return hold.Refuse(hold.KindRefused, reason, "%s", sentence)
}

func restoring(s manifest.Selector) string {
	if s.Present {
		return "restore the previous selector"
	}
	return "remove the frozen selector"
}

func (a asked) rollback(ctx context.Context) (Plan, error) {
	p, m, g := a.newPlan(), a.now.Snapshot.Manifest, a.f.Goal()
	if !selects(a.now.Observation.Selector, m) {
		return p, hold.Refuse(hold.KindUnproved, "target_not_authority", "the target of this migration is not the authority: %s", a.now.Verdict.Row)
	}
	installed, err := a.f.checker(ctx)
	if err != nil {
		return p, err
	}
	if stand := g.Stands(ctx, m, side.Target); stand.Err == nil && stand.End.Cursor < m.Target.Cursor || errors.Is(stand.Err, authority.ErrMissing) {
		p = a.rewound(p, stand.End.Cursor)
		err = a.rollbackForLoopX(ctx, installed, &p, m.Source, nil)
		return p, err
	}
	if a.now.Verdict.Identity != m.Target.Identity {
		return p, hold.Refuse(hold.KindUnproved, "target_not_authority", "the target of this migration is not the authority: %s",
			cmp.Or(a.now.Verdict.Detail, a.now.Verdict.Row))
	}
	onto, err := returning(m, a.r, installed.Release)
	if err != nil {
		return p, err
	}
	found, err := side.ProveLive(ctx, g, g.Live(m.Target, side.AccessUntouched), onto, a.r.Through)
	if err != nil {
		return p, err
	}
	p.Manifest, p.proved = authority.Digest{}, &found.Proof
	p.bind(&p.Target, found.At)
	if p.Holds, err = a.rollbackHolds(ctx, m, found, onto); err != nil {
		return p, err
	}
	if err := a.rollbackForLoopX(ctx, installed, &p, onto, found.Head); err != nil {
		return p, err
	}
	p.Effects = a.effects(m.Target.Kind, m.Source.Kind)
	if onto.Format != m.Source.Format {
		format := strings.TrimPrefix(string(onto.Format), "file-")
		p.Effects = append(p.Effects, "rewrite the whole journal in format "+format)
		p.Notes = append(p.Notes, Note{Label: "Journal", Text: "rewritten in format " + format + ", with the same commits and revisions"})
	}
	if a.r.MaxStall != 0 {
		p.Limits = map[string]string{"max_stall_ms": strconv.FormatInt(a.r.MaxStall.Milliseconds(), 10)}
	}
	return p, nil
}

// planRewound goes back from a target that is gone, or ends before the place where it was
// promoted: the source comes back as it was retired, and what only the target had is lost.
func (a asked) rewound(p Plan, ends authority.Cursor) Plan {
	m := a.now.Snapshot.Manifest
	p.Holds = []hold.Hold{{Code: hold.TargetRewound, Record: ends.String(), Acceptable: true,
		Detail: "the target ends there and was promoted at cursor " + m.Target.Cursor.String() + ": it was restored, or its rows are gone"}}
	p.Effects = []string{"freeze the selector", "bring the source back as it was retired, at cursor " + m.Source.Cursor.String(),
		"set aside what is left of the target (it is kept)", restoring(m.Selector),
		"commits that only the target had are lost; leases continue above the epochs that were seen there"}
	return p
}

// rollbackHolds: open work, a retired store that was written to, and what the source
// cannot hold.
func (a asked) rollbackHolds(ctx context.Context, m *manifest.Manifest, found side.LiveProof, onto manifest.Binding) ([]hold.Hold, error) {
	g := a.f.Goal()
	holds, err := g.HoldsBack(ctx, m, authority.Head{Cursor: found.End.Cursor, Projection: found.Head})
	if err != nil {
		return nil, err
	}
	trips, err := g.Tripped(ctx, m, g.Store(m, side.Source).Traits().Ahead)
	if err != nil {
		return nil, err
	}
	for _, t := range trips {
		holds = append(holds, hold.Hold{Code: hold.RetiredWritten, Record: t.Where, Cursor: t.Cursor, Acceptable: true,
			Detail: t.Detail + " (operation " + t.OperationID + "); accepted, it goes to quarantine and the source is rebuilt from the target"})
	}
	long, err := g.TooLong(ctx, g.Live(m.Target, side.AccessUntouched), onto, found.Longest)
	if err != nil {
		return nil, err
	}
	around, err := hold.Around(a.f.Place, a.f.Registration)
	holds = hold.OncePerRecord(slices.Concat(a.addDestinationHolds(holds, m), long, around, found.Oversized))
	hold.Sort(holds)
	return holds, err
}

// sameTarget refuses a --to that is not where the migration goes that was begun.
func (a asked) sameTarget() error {
	m := a.now.Snapshot.Manifest
	if m == nil || m.Phase != manifest.PhasePlanned || a.r.To.Kind == "" {
		return nil
	}
	host, err := a.f.Folder.LoadHost()
	if err != nil {
		return err
	}
	if m.Target.Kind == a.r.To.Kind && (a.r.To.Tenant == "" || a.r.To.Tenant == m.Target.Tenant) && host.Targets[m.MigrationID] == a.r.To.Path {
		return nil
	}
	return hold.Refuse(hold.KindRefused, "target_differs",
		"migration %s has another target than --to names; abort it first, or omit --to", m.MigrationID)
}

// ours reports whether the selector is frozen by this migration.
func ours(v fence.SelectorView, m *manifest.Manifest) bool {
	return v.State == fence.SelectorFrozen && v.Frozen.MigrationID == m.MigrationID
}

// selection is the target as LoopX's selector names it.
func selection(m *manifest.Manifest) fence.Selection {
	return fence.Selection{Provider: m.Target.Kind, GoalID: m.GoalID, StoreIdentity: m.Target.Identity, TenantID: m.Target.Tenant}
}

// selects reports whether the selector names a migration's target.
func selects(v fence.SelectorView, m *manifest.Manifest) bool {
	return v.State == fence.SelectorSelection && v.Selection.StoreIdentity == m.Target.Identity
}

// original reports whether the selector is what it was before the migration.
func original(v fence.SelectorView, m *manifest.Manifest) bool {
	return v.State == fence.SelectorAbsent && !m.Selector.Present || m.Selector.Present && string(v.Text) == m.Selector.Text
}

// selectorMoved refuses to touch a selector that somebody else has changed: LoopX may
// be working behind it.
func selectorMoved(v fence.SelectorView) error {
	return hold.Refuse(hold.KindUnproved, "selector_changed",
		"the selector is neither this migration's nor what it was before (%s): somebody changed it", v.State)
}

// frozenAs refuses a step behind the fence when the fence is not there.
func frozenAs(now Seen, m *manifest.Manifest) error {
	if ours(now.Observation.Selector, m) {
		return nil
	}
	return hold.Refuse(hold.KindUnproved, "fence_lost",
		"the goal is not frozen by migration %s any more (%s)", m.MigrationID, now.Verdict.Row)
}
