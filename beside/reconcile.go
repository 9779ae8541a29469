package beside

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/reconcile"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// reconcile compares every copy of the Goal and plans to continue with the one that has all commits.
// Whatever that copy lacks becomes a hold.
func (a *adoption) reconcile(ctx context.Context) (err error) {
	if a.resumes {
		a.lose(nil, a.seen.Epochs)
	}
	if a.settledInServer() && !a.damaged {
		return a.missing(ctx, a.ref)
	}
	copies, err := a.gather(ctx)
	if err != nil {
		return err
	}
	if len(copies) == 0 {
		return hold.Refuse(hold.KindUnproved, "store_missing", "no readable copy of the Goal is left; restore its store from a backup")
	}
	var damaged []reconcile.Copy
	a.copies, damaged = reconcile.Separate(a.snap.Manifest, copies)
	diverged := a.decide()
	if len(damaged) > 0 {
		if err := a.planRepair(ctx, damaged); err != nil {
			return err
		}
	}
	a.heads, a.forget = reconciles, true
	a.effect("continue with " + a.name(a.chosen) + "; every other copy is closed to writes and kept")
	for _, i := range diverged {
		a.abandon(a.copies[i])
	}
	if a.closes = a.snap.Manifest != nil && !a.manifestFits(); a.closes {
		a.effect("close the manifest: that migration can no longer be rolled back; use cutover to move the Goal")
	}
	if err := a.unaccounted(ctx); err != nil {
		return err
	}
	if len(a.plan.Holds) == 0 {
		a.found(hold.Outdated, string(a.chosen.Ref.Kind), "the selected store was restored or lost; "+unknowable, "record the new head")
	}
	return nil
}

// decide chooses among the sound copies, and returns those that have commits which the chosen one lacks.
func (a *adoption) decide() (diverged []int) {
	if len(a.copies) == 0 {
		return nil
	}
	var histories []reconcile.History
	trusted := 0
	for i, c := range a.copies {
		histories = append(histories, c.History)
		if c.Ref.Tenant != "" && a.rootIsOlder() {
			trusted = i
		}
	}
	chosen, diverged := reconcile.Decide(histories, trusted)
	a.chosen = a.copies[chosen]
	return diverged
}

const unknowable = "commits that only a lost store had cannot be detected unless this host saw them"

// settledInServer is the usual failover: the server is the authority and nothing else can be ahead of it.
func (a *adoption) settledInServer() bool {
	m := a.snap.Manifest
	return a.selectsServer() && a.standing.Open && a.standing.End.Cursor > 0 && (m == nil ||
		m.Phase == manifest.PhasePromoted && m.Intent == nil && m.Target.Tenant != "" && m.Target.Cursor <= a.standing.End.Cursor && !a.serverIsOlder())
}

func (a *adoption) selectsServer() bool {
	s := a.now.Observation.Selector.Selection
	return s != nil && s.TenantID != "" && !a.traits(a.now.Verdict.Kind).Files
}

func (a *adoption) serverIsOlder() bool {
	return a.snap.Lead() != nil && a.standing.LeadEpoch < a.snap.Lead().Epoch
}

func (a *adoption) rootIsOlder() bool { return a.leads && !a.serverIsOlder() }

// gather reads the copies. Of two that are equal the earlier one disturbs fewer agents.
func (a *adoption) gather(ctx context.Context) ([]reconcile.Copy, error) {
	g := a.f.Goal()
	copies, err := reconcile.Local(ctx, g, a.snap.Manifest, a.now.Observation)
	there := a.ref
	if err == nil && a.standing.End.Cursor == 0 && a.standing.Fence != "" {
		err = a.led(ctx, a.ref, func(store side.Led) (err error) {
			there.Quarantine, err = store.Aside(ctx)
			return err
		})
	}
	if err == nil && (a.standing.End.Cursor > 0 || there.Quarantine != "") {
		var served reconcile.Copy
		served, err = reconcile.Examine(ctx, g, there)
		if served.Selected = a.selectsServer(); served.End() > 0 || served.Damaged {
			copies = append(copies, served)
		}
	}
	rank := func(c reconcile.Copy) int {
		served := c.Ref.Tenant != ""
		return slices.Index([]bool{served && a.standing.Open && a.rootIsOlder(), c.Selected, reconcile.InPlace(g, c.Ref), served, true}, true)
	}
	slices.SortStableFunc(copies, func(x, y reconcile.Copy) int { return cmp.Compare(rank(x), rank(y)) })
	return copies, err
}

func (a *adoption) name(c reconcile.Copy) string {
	switch {
	case c.Ref.Quarantine != "":
		return "the quarantined copy in PostgreSQL"
	case c.Ref.Tenant != "", reconcile.InPlace(a.f.Goal(), c.Ref):
		return c.Ref.Kind.Called()
	}
	return "the copy at " + a.f.Goal().Where(c.Ref)
}

// abandon raises the hold for a copy with commits that the chosen one lacks.
func (a *adoption) abandon(c reconcile.Copy) {
	if c.Unfenced {
		a.found(hold.OtherCommits, string(c.Ref.Kind), "the Markdown files accept writes and keep no history: "+
			"whatever was written to them since the restore is not in "+a.name(a.chosen), "fence the Markdown files; copy out any new Todos first")
		return
	}
	shared := c.Shared(a.chosen.History)
	a.lose(c.Operations[shared:], c.Epochs)
	a.found(hold.OtherCommits, c.End().String(), fmt.Sprintf("%s has %s commit(s) after cursor %s that are not in %s; agents may hold receipts for them",
		a.name(c), c.End()-shared, shared, a.name(a.chosen)), "leave those commits in the closed copy; nothing is merged")
}

// lose notes operations that must not run again, and lease epochs that must not be issued again.
func (a *adoption) lose(operations []string, epochs map[string]int64) {
	a.lost = append(a.lost, operations...)
	for todo, epoch := range epochs {
		a.epochs[todo] = max(a.epochs[todo], epoch)
	}
}

// lastRecorded is the newest head that the manifest has.
func (a *adoption) lastRecorded() manifest.Binding {
	switch m := a.snap.Manifest; {
	case m == nil:
		return manifest.Binding{}
	case m.Rollback != nil && m.Rollback.RolledBackFrom.Cursor != 0:
		return m.Rollback.RolledBackFrom
	default:
		return m.Source
	}
}

// manifestFits reports whether the manifest describes the Goal as it will be.
func (a *adoption) manifestFits() bool {
	m, last := a.snap.Manifest, a.lastRecorded()
	switch {
	case m.Intent != nil, !a.chosen.Selected, !a.chosen.Unfenced && !a.chosen.Has(last.Cursor, last.LogicalDigest):
		return false
	case m.Phase == manifest.PhasePromoted: // a rollback needs the source as it was retired
		return a.chosen.Ref.Kind == m.Target.Kind && (m.Source.Tenant == "" || !a.leads)
	}
	return m.Phase.Closed() && a.chosen.Ref.Kind == m.Source.Kind
}

// unaccounted raises the hold for commits that the manifest or seen.json knows and the chosen copy lacks.
func (a *adoption) unaccounted(ctx context.Context) error {
	if a.chosen.Unfenced {
		return nil
	}
	end, last, before := a.chosen.End(), a.lastRecorded(), len(a.plan.Holds)
	for _, c := range a.copies {
		inUse := c.Ref.Tenant != "" && c.Ref.Quarantine == "" || reconcile.InPlace(a.f.Goal(), c.Ref)
		recovered := c.End() < a.seen.Cursor && c.End() < end
		if inUse && !recovered && c.Ref.Identity == a.seen.Identity && a.seen.Cursor >= max(1, last.Cursor) {
			if err := a.missing(ctx, c.Ref); err != nil {
				return err
			}
		}
	}
	switch known := max(a.seen.Cursor, last.Cursor); {
	case len(a.plan.Holds) > before, known <= a.repairedThrough():
	case known > end:
		a.lose(a.seen.Operations, a.seen.Epochs)
		a.found(hold.CommitsMissing, end.String(), gone(known-end, known)+a.loseServed(ctx, a.chosen.Ref, end), withoutThem)
	case !a.chosen.Has(last.Cursor, last.LogicalDigest):
		a.lose(a.seen.Operations, a.seen.Epochs)
		a.found(hold.CommitsMissing, last.Cursor.String(), gone(1, last.Cursor), withoutThem)
	}
	return nil
}

// missing raises the hold for commits that this host saw in a store and that it no longer has.
func (a *adoption) missing(ctx context.Context, ref side.Ref) error {
	ref.Marked = a.seen.Cursor
	now, err := a.f.Stores.Glance(ctx, ref)
	if err != nil {
		return err
	}
	n, operations, err := side.Missing(ctx, a.f.Goal(), ref, now, a.seen)
	if err != nil || n == 0 {
		return err
	}
	a.lose(operations, a.seen.Epochs)
	detail := gone(n, a.seen.Cursor) + a.loseServed(ctx, ref, a.seen.Cursor-min(n, a.seen.Cursor))
	a.forget = true
	record := min(now.End.Cursor, a.seen.Cursor).String() // it stays valid while agents commit
	if ref.Path != "" && !a.traits(ref.Kind).Bare {       // for SQLite, scripts accept it by this name
		a.found(hold.OtherCommits, record, detail, withoutThem)
	} else {
		a.found(hold.CommitsMissing, record, detail, withoutThem)
	}
	return nil
}

const withoutThem = "continue without the missing commits; an agent that repeats one may have it applied again"

func gone(n, through authority.Cursor) string {
	return fmt.Sprintf("at least %s commit(s) up to cursor %s are missing; agents may hold receipts for them", n, through)
}

func (a *adoption) traits(kind authority.Kind) side.Traits { return reconcile.Traits(a.f.Goal(), kind) }

// loadSeen reads seen.json. A damaged one is a hold.
func (a *adoption) loadSeen() (err error) {
	a.seen, err = a.f.Folder.Seen()
	if _, damaged := errors.AsType[*manifest.TamperedError](err); !damaged {
		return err
	}
	a.forget = true
	a.found("seen_unreadable", "seen.json", "the file is damaged, so commits that went missing since it was written cannot be detected",
		"replace seen.json with the current head")
	return nil
}
