package beside

import (
	"context"
	"errors"
	"strconv"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/lockfile"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// Adopt previews or executes that this runtime root goes on from what stands in the server, although
// its record expects something else. Each difference is a hold that is accepted by name.
func Adopt(ctx context.Context, f *cutover.Flow, r cutover.Request) (cutover.Result, error) {
	return f.Once(ctx, r, cutover.Deed{
		Plan: func(ctx context.Context) (cutover.Plan, error) {
			a, err := findAdoption(ctx, f, r)
			return a.plan, err
		},
		Do: func(ctx context.Context, op cutover.Operation) (cutover.Result, error) {
			a, err := findAdoption(ctx, f, r)
			if err == nil {
				a.doing = authority.Operation{Principal: op.Principal, ID: op.OperationID, Command: op.Kind, Fingerprint: op.Fingerprint}
				err = a.perform(ctx, op)
			}
			result := cutover.Result{Facts: map[string]string{}}
			if a.host.Place != nil {
				result.Facts["leads"] = a.host.Place.Name
			}
			if a.reserved > 0 {
				result.Facts["reserved_operations"] = strconv.Itoa(a.reserved)
			}
			return result, err
		},
	})
}

// adoption is what was found of a Goal in a server, and what becomes of it.
type adoption struct {
	f    *cutover.Flow
	r    cutover.Request
	now  cutover.Seen
	snap manifest.Snapshot
	host manifest.Host
	ref  side.Ref
	plan cutover.Plan
	// doing is the adoption as the server keeps it.
	doing authority.Operation
	rows  bool // some have no seal
	// leads says that this root is to lead the Goal from now on.
	leads bool
	// named is the identity by which this root knows the database, and renamed its present one.
	named, renamed authority.Identity
	seen           manifest.Seen    // the newest commit there is, where newer ones were seen
	lost           []string         // operations that were seen there, in a server that lacks some of them
	reserved       int              // of these
	epochs         map[string]int64 // of the leases that were seen there, where the server takes writes without those commits

	heads    heading
	standing authority.Glance // of the Goal in the server
	aside    string           // id of its rows there, where they were set aside
}

// findAdoption looks at the Goal in the server that this root uses, or that its record names.
func findAdoption(ctx context.Context, f *cutover.Flow, r cutover.Request) (a adoption, err error) {
	now, err := f.Look(ctx)
	if err != nil {
		return a, err
	}
	a = adoption{f: f, r: r, now: now, snap: now.Snapshot}
	if a.host, err = f.Folder.LoadHost(); err != nil {
		return a, err
	}
	bound := manifest.Binding{}
	if m := now.Snapshot.Manifest; m.Served() {
		if bound = m.Source; m.Target.Tenant != "" {
			bound = m.Target
		}
	}
	if s := now.Observation.Selector.Selection; s != nil && s.TenantID != "" {
		bound = manifest.Binding{Kind: s.Provider, Identity: s.StoreIdentity, Tenant: s.TenantID}
	}
	if bound.Tenant == "" {
		bound = now.Authority()
	}
	a.ref, a.named = f.Goal().Live(bound, side.AccessUntouched), bound.Identity
	a.ref.Identity = "" // any is an answer
	a.plan = cutover.Plan{SchemaVersion: cutover.PlanSchema, Command: r.Command, GoalID: f.Place.GoalID(), OperationID: r.OperationID,
		Phase: now.Snapshot.Phase(), Manifest: now.Snapshot.Digest,
		Source: cutover.PlanSide{Kind: bound.Kind, Identity: bound.Identity, Tenant: bound.Tenant,
			Place: cutover.Target{Path: f.Place.Root()}.Place()}} // a copy of the root would take the lead as well
	look := a.look
	switch {
	case r.To.Tenant != "":
		look = a.join
	case bound.Tenant == "":
		look = a.local
	}
	if err := look(ctx); err != nil {
		return a, err
	}
	if len(a.plan.Holds) == 0 && a.heads != joins {
		return a, hold.Refuse(hold.KindRefused, "nothing_to_adopt", "the server and the record agree on the goal; nothing was changed")
	}
	a.plan.Accepted, err = hold.Accept(a.plan.Holds, r.Accept)
	return a, err
}

// local looks at a Goal that is in no server: at the database that stands at LoopX's place.
func (a *adoption) local(ctx context.Context) error {
	known, err := a.f.Folder.Seen()
	if err != nil || known.Mark == "" || a.r.Detach || a.r.TakeLead {
		return err
	}
	a.ref.Marked = known.Cursor
	seen, err := a.f.Stores.Glance(ctx, a.ref)
	if err != nil || seen.Identity != known.Identity || seen.End.Cursor >= known.Cursor && seen.Marked == known.Mark {
		return err
	}
	a.seen = manifest.Seen{Identity: seen.Identity, Cursor: seen.End.Cursor, Mark: seen.Mark}
	a.found(hold.OtherCommits, seen.End.Cursor.String(), "the database that is there does not have the commit "+known.Cursor.String()+" that this host saw: "+
		"it is older, or a copy, and later commits are in the database that it replaced", "this host continues with the database that is there")
	return nil
}

// look holds what the server says against the record.
func (a *adoption) look(ctx context.Context) error {
	here, err := a.f.Folder.Here(a.host)
	if err != nil {
		return err
	}
	if a.r.Detach {
		if here && !a.cloned(ctx) {
			return nil
		}
		a.found(hold.LedElsewhere, a.host.Place.ID, a.host.Place.Name+" leads the goal, and this copy can never move it in the server",
			"give this runtime root a name of its own; the server is not contacted, and nothing changes there")
		return nil
	}
	seen, err := a.f.Stores.Glance(ctx, a.ref)
	if err != nil {
		return err
	}
	if left, err := a.leave(seen); left || err != nil {
		return err
	}
	if err := a.rotated(ctx, seen.Identity); err != nil {
		return err
	}
	if err := a.missing(seen); err != nil {
		return err
	}
	own := here && a.host.Place != nil && seen.Lead == a.host.Place.ID
	switch {
	case seen.Lead == "":
		a.leads = true
		a.found(hold.NotLed, a.ref.Tenant, "nobody leads the goal in the server: it was put there by LoopX, or by an earlier release of this program",
			"this runtime root leads the goal from now on; no other one can move it")
	case own && !a.snap.Lead().Knows(seen.LeadEpoch, seen.LeadStep):
		a.leads = true
		a.found(hold.Outdated, a.ref.Tenant, "the record, or the whole runtime root, was restored from before the last change in the "+
			"server; if it is a clone of a machine that still runs, use --detach",
			"continue with the store that has all commits")
		if err := a.restored(ctx, seen); err != nil {
			return err
		}
	case !own && a.r.TakeLead:
		a.leads = true
		a.found(hold.LedElsewhere, seen.Lead, seen.LeadName+" leads the goal, and can never move it again",
			"take the lead from it: this needs the owner of the tables, and no step may be open there")
	case !own && len(a.plan.Holds) == 0:
		return hold.Refuse(hold.KindRefused, hold.LedElsewhere, "the goal is led by %s; nothing was changed", seen.LeadName)
	}
	return a.unsealed(ctx)
}

// rotated compares the identity that this root knows with the database's, which may have had it.
func (a *adoption) rotated(ctx context.Context, now authority.Identity) error {
	if a.named == "" || a.named == now {
		return nil
	}
	had := false
	err := a.f.Goal().With(ctx, a.ref, func(store side.History) (err error) {
		if led, able := store.(side.Led); able {
			had, err = led.Had(ctx, a.named)
		}
		return err
	})
	if err == nil && !had {
		err = hold.Refuse(hold.KindUnproved, "selected_store_mismatch",
			"the selector names %s, and the database is %s and never was that one; nothing was changed", a.named, now)
	}
	if err != nil {
		return err
	}
	a.renamed = now
	a.found(hold.IdentityRotated, string(a.named), "the database was given the identity "+string(now)+"; revisions that agents hold conflict once",
		"selector and record name the database by its present identity")
	return nil
}

// missing compares the end of the Goal with the newest commit that was seen there. Behind a fence over an empty
// place nothing is missing: the rows were set aside.
func (a *adoption) missing(now authority.Glance) error {
	seen, err := a.f.Folder.Seen()
	if err != nil || seen.Identity != now.Identity || seen.Cursor <= now.End.Cursor || now.End.Cursor == 0 && now.Fence != "" {
		return err
	}
	missing := seen.Cursor - now.End.Cursor
	known := min(missing, authority.Cursor(len(seen.Operations)))
	a.seen, a.lost = manifest.Seen{Identity: now.Identity, Cursor: now.End.Cursor}, seen.Operations[:known]
	if now.Fence == "" && now.Candidate == "" {
		a.epochs = seen.Epochs
	}
	a.found(hold.CommitsMissing, now.End.Cursor.String(), "at least "+missing.String()+" commits came after this cursor and are gone; "+
		"agents may hold receipts for them, and a retry would run as if it were new", "this host no longer expects them; the server refuses a retry "+
		"of the "+known.String()+" whose operation ids this host saw")
	return nil
}

// choose has the selector name the database by its present identity.
func (a *adoption) choose(ctx context.Context) error {
	selected := fence.ReadSelector(a.f.Place).Selection
	if a.renamed == "" || selected == nil || selected.StoreIdentity != a.named {
		return nil
	}
	lock, err := lockfile.AcquireMarker(ctx, a.f.Place.MaintenanceLock(), a.f.LockWait)
	if err != nil {
		return err
	}
	selected.StoreIdentity = a.renamed
	return errors.Join(fence.Select(a.f.Place, *selected), lock.Release())
}

// unsealed audits the Goal: rows that LoopX wrote where no trigger of this tool stood have no seal.
func (a *adoption) unsealed(ctx context.Context) error {
	_, err := side.Ask(ctx, a.f.Stores, a.ref, func(store side.History, ctx context.Context) (authority.Lineage, error) {
		return a.f.Goal().Audit(ctx, store, nil, nil)
	})
	var defect *authority.Error
	if !errors.As(err, &defect) || defect.Reason != hold.Unsealed {
		return err
	}
	a.rows = true
	a.found(hold.Unsealed, defect.Cursor.String(), "from this cursor on rows have no seal: nothing proves that they are what was committed",
		"seal these rows as they are, marked as adopted")
	return nil
}

func (a *adoption) found(code, record, detail, effect string) {
	a.plan.Holds = append(a.plan.Holds, hold.Hold{Code: code, Record: record, Detail: detail, Acceptable: true})
	a.plan.Effects = append(a.plan.Effects, effect)
}

// perform binds this root, and has the server know it. What was accepted lands in the record.
func (a *adoption) perform(ctx context.Context, op cutover.Operation) error {
	if a.ref.Tenant == "" {
		return a.recorded(ctx)
	}
	if a.r.Detach {
		a.host.Place = nil // a clone of the machine has all that the place is known by
	}
	a.host.RuntimeRoot = a.f.Place.Root()
	if a.f.Server != "" {
		a.host.Postgres = a.f.Server
	}
	if err := a.f.Folder.Bind(&a.host, a.f.Now()); err != nil {
		return err
	}
	if err := a.f.Folder.SaveHost(a.host); err != nil {
		return err
	}
	switch a.heads {
	case joins:
		return a.joined(ctx, op)
	case leaves:
		return a.left(ctx)
	}
	steps := []func(context.Context) error{a.claim, a.reserve, a.recorded}
	if a.heads != stays { // once the lead is claimed any record will do, and a run that died has to be told
		steps = []func(context.Context) error{a.reserve, func(ctx context.Context) error { return a.enter(ctx, op) }, a.recorded, a.claim}
	}
	for _, do := range steps {
		if err := do(ctx); err != nil {
			return err
		}
	}
	return a.choose(ctx) // last: a run that died is told by the old identity in the selector
}

// reserve has the server refuse a retry of what it lacks, and give out no lease epoch a second time.
func (a *adoption) reserve(ctx context.Context) (err error) {
	a.reserved, err = side.Reserve(ctx, a.f.Goal(), a.ref, a.lost)
	if err != nil || a.heads != stays || len(a.epochs) == 0 {
		return err
	}
	return side.PassOver(ctx, a.f.Goal(), a.ref, a.r.OperationID, a.epochs)
}

// recorded remembers what there is now, and puts what was accepted on record.
func (a *adoption) recorded(context.Context) error {
	if a.seen.Cursor != 0 {
		if err := a.f.Folder.Forget(a.seen); err != nil {
			return err
		}
	}
	m := a.snap.Manifest
	if m == nil {
		return nil // what was accepted stands in the outcome
	}
	if a.renamed != "" {
		renamed, err := m.Renamed(a.named, a.renamed)
		if err != nil {
			return err
		}
		m = renamed
	}
	for _, accepted := range a.r.Accept {
		accepted.OperationID = a.r.OperationID
		m.Accepted = append(m.Accepted, accepted)
	}
	saved, err := a.f.Folder.Save(a.snap, m)
	if err != nil || a.heads == stays {
		return err
	}
	return a.f.Folder.Close(saved)
}

func (a *adoption) claim(ctx context.Context) error {
	if !a.leads && !a.rows {
		return nil
	}
	ref := a.ref
	ref.Access, ref.Lead = side.AccessWrite, authority.Lead{Root: a.host.Place.ID, Name: a.host.Place.Name, Doing: a.doing}
	if m := a.snap.Manifest; m != nil {
		ref.Lead.Step = "loopx-migrate:" + m.MigrationID // a step that died under this fence is its own
	}
	return a.led(ctx, ref, func(led side.Led) (err error) {
		if a.leads {
			err = led.Claim(ctx, a.r.TakeLead)
		}
		if err == nil && a.rows {
			err = led.AdoptRows(ctx)
		}
		return err
	})
}
