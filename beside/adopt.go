package beside

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/storename"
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
				err = cutover.Held(a.plan) // an agent may have committed since the plan was checked
			}
			result := cutover.Result{Facts: map[string]string{}}
			if err == nil {
				a.doing = authority.Operation{Principal: op.Principal, ID: op.OperationID, Command: op.Kind, Fingerprint: op.Fingerprint}
				if err = a.perform(ctx, op); err != nil {
					result.Effect = "the adoption did not finish, and may have changed something"
				}
			}
			if a.host.Place != nil {
				result.Facts["leads"] = a.host.Place.Name
			}
			if a.heads == reconciles {
				result.Facts["authority"] = string(a.chosen.Ref.Kind)
			}
			if a.takes {
				result.Facts[manifest.FactPreviousOwner] = a.standing.Lead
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
	takes bool // from another root
	// suspect says that the heads of the Goal's copies do not fit together, and conflict that root and server do not.
	suspect, conflict bool
	damaged           bool // one of the migration's stores
	resumes           bool // an adoption that was interrupted
	// named is the identity by which this root knows the database, and renamed its present one.
	named, renamed authority.Identity
	seen           manifest.Seen    // the newest commit that this host saw
	forget         bool             // seen no longer applies
	lost           []string         // operations that the authority may lack
	reserved       int              // of these
	epochs         map[string]int64 // of the leases that lost commits gave out

	heads    heading
	standing authority.Glance // of the Goal in the server
	copies   []reconcile.Copy
	chosen   reconcile.Copy
	repair   reconcile.Repair // the zero value unless a copy is damaged
	closes   bool             // the manifest
}

// findAdoption looks at the Goal in the server that this root uses, or that its record names.
func findAdoption(ctx context.Context, f *cutover.Flow, r cutover.Request) (a adoption, err error) {
	now, err := f.Look(ctx)
	if err != nil {
		return a, err
	}
	a = adoption{f: f, r: r, now: now, snap: now.Snapshot, epochs: map[string]int64{}}
	if a.host, err = f.Folder.LoadHost(); err != nil {
		return a, err
	}
	bound := side.InServer(f.Goal(), a.snap.Manifest)
	if bound.Tenant == "" {
		bound = now.Authority()
	}
	a.ref, a.named = f.Goal().Live(bound, side.AccessUntouched), bound.Identity
	a.ref.Identity = "" // any is an answer
	a.plan = cutover.Plan{SchemaVersion: cutover.PlanSchema, Command: r.Command, GoalID: f.Place.GoalID(), OperationID: r.OperationID,
		Phase: now.Snapshot.Phase(), Manifest: now.Snapshot.Digest,
		Source: cutover.PlanSide{Kind: bound.Kind, Identity: bound.Identity, Tenant: bound.Tenant,
			Place: cutover.Target{Path: f.Place.Root()}.Place()}} // a copy of the root would take the lead as well
	look := a.examine
	if r.To.Tenant != "" {
		look = a.join
	}
	if err := look(ctx); err != nil {
		return a, err
	}
	if len(a.plan.Holds) == 0 && a.heads != joins {
		return a, a.nothing()
	}
	a.plan.Accepted, err = hold.Accept(a.plan.Holds, r.Accept)
	return a, err
}

// nothing refuses an adoption without findings, and says what was not checked.
func (a *adoption) nothing() error {
	if a.standing.Identity == "" && !a.r.Detach {
		return hold.Refuse(hold.KindRefused, "nothing_to_adopt", "this runtime root shows no sign of a restore. PostgreSQL was not checked: "+
			"if the Goal was ever there, give --postgres and --tenant")
	}
	return hold.Refuse(hold.KindRefused, "nothing_to_adopt", "there is nothing to adopt for this Goal")
}

// examine finds what differs from the expectations of this runtime root.
func (a *adoption) examine(ctx context.Context) error {
	here, err := a.f.Folder.Here(a.host)
	if err != nil {
		return err
	}
	if a.r.Detach && !here {
		a.detach()
		return nil
	}
	status, err := a.f.Status(reconcile.Thoroughly(ctx))
	if err != nil {
		return err
	}
	p := status.Position
	a.conflict = p.Refusal(a.r) != nil
	a.suspect = p.Refusal(cutover.Request{Command: cutover.CommandCutover}) != nil ||
		slices.ContainsFunc(status.Next, func(w cutover.Way) bool { return w.Do.Command == a.r.Command && !w.Do.Detach && w.Ends == "" })
	a.resumes = p.Row().ID == "adopt_interrupted"
	a.damaged = p.A.Damaged || p.B.Damaged
	if a.r.Detach {
		if a.conflict || a.cloned(ctx) {
			a.detach()
		}
		return nil
	}
	if err := a.loadSeen(); err != nil {
		return err
	}
	if a.forget { // a damaged seen.json alone says nothing against a store
		a.suspect = a.conflict || a.suspect && a.damaged
	}
	if a.ref.Tenant != "" && (a.named != "" || a.conflict && !a.resumes || a.r.TakeLead || a.host.Place != nil && a.suspect) {
		return a.examineServer(ctx, here)
	}
	return a.examineLocal(ctx)
}

// examineLocal is for a Goal whose server, if there is one, is not this root's to change.
func (a *adoption) examineLocal(ctx context.Context) error {
	a.ref, a.standing = side.Ref{}, authority.Glance{}
	if !a.suspect {
		return nil
	}
	return a.reconcile(ctx)
}

func (a *adoption) detach() {
	owner := manifest.Place{ID: a.ref.Tenant, Name: "another runtime root"}
	if a.host.Place != nil {
		owner = *a.host.Place
	}
	a.found(hold.LedElsewhere, owner.ID, owner.Name+" owns the Goal, and this copy can never move it in the server",
		"give this runtime root a name of its own; the server is not contacted, and nothing changes there")
}

// cloned reports whether the server knows a later step of this root than its record does, as it does of a
// clone of a machine whose original went on.
func (a *adoption) cloned(ctx context.Context) bool {
	seen, err := a.f.Stores.Glance(ctx, a.ref)
	return err == nil && a.host.Place != nil && seen.Lead == a.host.Place.ID && !a.snap.Lead().Knows(seen.LeadEpoch, seen.LeadStep)
}

// examineServer settles who owns the Goal. Only its owner reconciles it.
func (a *adoption) examineServer(ctx context.Context, here bool) (err error) {
	if a.standing, err = a.f.Stores.Glance(ctx, a.ref); err != nil {
		return err
	}
	seen := a.standing
	if left, err := a.leave(seen); left || err != nil {
		return err
	}
	if err := a.rotated(ctx, seen.Identity); err != nil {
		return err
	}
	own := here && a.host.Place != nil && seen.Lead == a.host.Place.ID
	switch {
	case seen.Lead == "" && seen.Open && seen.End.Cursor == 0:
		if !here {
			a.found(hold.NotLed, a.ref.Tenant, "this runtime root is a copy, and the server has nothing of the Goal; "+unknowable,
				"this runtime root replaces the original")
		}
	case seen.Lead == "":
		a.leads = true
		a.found(hold.NotLed, a.ref.Tenant, "no host owns the Goal in the server: it was put there by LoopX, or by an earlier release of this program",
			"this runtime root owns the Goal from now on; no other one can move it")
	case own && (a.conflict || !a.snap.Lead().Knows(seen.LeadEpoch, seen.LeadStep)):
		a.leads, a.suspect = true, true
		a.found(hold.Outdated, a.ref.Tenant, "this runtime root or the server was restored; "+unknowable+
			". In a clone of a machine that still runs, use --detach", "compare every copy of the Goal")
	case own:
	case a.r.TakeLead:
		if err := a.take(ctx); err != nil {
			return err
		}
	case a.suspect && (!a.conflict || a.resumes) && !a.selectsServer():
		return a.examineLocal(ctx)
	default:
		return a.examineShared(ctx)
	}
	if a.suspect {
		err = a.reconcile(ctx)
	} else if a.selectsServer() {
		err = a.missing(ctx, a.ref)
	}
	if err != nil {
		return err
	}
	return a.unsealed(ctx)
}

// examineShared is for a host that uses a Goal which another one owns.
func (a *adoption) examineShared(ctx context.Context) error {
	if err := a.missing(ctx, a.ref); err != nil {
		return err
	}
	if len(a.plan.Holds) == 0 {
		return hold.Refuse(hold.KindRefused, hold.LedElsewhere, "the Goal is owned by %s", a.standing.LeadName)
	}
	return a.unsealed(ctx)
}

// take plans to take ownership. The manifest is trusted only if it has the server's last step.
func (a *adoption) take(ctx context.Context) error {
	seen, known := a.standing, a.snap.Lead()
	a.leads, a.takes = true, true
	a.found(hold.LedElsewhere, seen.Lead, seen.LeadName+" owns the Goal, and can never move it again",
		"take ownership from it, which requires connecting as the owner of the tables")
	if a.host.Place == nil || a.host.Place.ID != seen.Lead || known == nil || known.Epoch != seen.LeadEpoch {
		a.suspect = true
	}
	m, id := a.snap.Manifest, a.fenceID()
	if id != "" && (seen.End.Cursor > 0 || seen.Candidate != "") && (m == nil || id != "loopx-migrate:"+m.MigrationID) {
		a.found("owner_step_unfinished", id, seen.LeadName+" closed the Goal in the server for a migration that this runtime root does not know; "+
			unknowable, "end that migration")
	}
	if a.suspect || seen.Candidate == "" || a.selectsServer() || !a.f.InStore(a.now) {
		return nil
	}
	// An import adds rows without a step, and may have copied commits that came after the backup.
	contained, err := side.Begins(ctx, a.f.Goal(), a.ref, a.f.Goal().Live(a.now.Authority(), side.AccessUntouched))
	a.suspect = !contained
	return err
}

// fenceID is the forward fence of the migration that closed the Goal in the server.
func (a *adoption) fenceID() string {
	return strings.TrimSuffix(cmp.Or(a.standing.Fence, a.standing.Candidate), ":rollback")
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
			"the selector names %s, and the database is %s and never was that one", a.named, now)
	}
	if err != nil {
		return err
	}
	a.renamed = now
	if a.seen.Identity == a.named {
		a.seen.Identity = now
	}
	a.found(hold.IdentityRotated, string(a.named), "the database was given the identity "+string(now)+"; each agent's next write may report a conflict once",
		"write the new identity to the selector and the manifest")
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
	if a.heads == reconciles || a.standing.End.Cursor == 0 || a.ref.Tenant == storename.ServiceTenant {
		return nil // it was audited, has no row, or is the serving host's to audit
	}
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

// perform does what was planned. What was accepted lands in the manifest.
func (a *adoption) perform(ctx context.Context, op cutover.Operation) error {
	if err := a.bind(); err != nil {
		return err
	}
	// The order lets an interrupted run be repeated: a copy stays a copy until the server has accepted its claim,
	// and the selector keeps a rotated identity until the end.
	end := func(context.Context) error { return a.f.Folder.EndAdoption() }
	steps := []func(context.Context) error{a.claim, a.reserve, a.passOver, a.recorded, a.saveHost, a.choose}
	switch a.heads {
	case joins:
		steps = []func(context.Context) error{a.saveHost, func(ctx context.Context) error { return a.joined(ctx, op) }}
	case leaves:
		steps = []func(context.Context) error{a.saveHost, a.left}
	case reconciles:
		steps = []func(context.Context) error{a.claim, a.begin, a.saveHost, a.reserve, a.rebuild,
			func(ctx context.Context) error { return a.switchOver(ctx, op) },
			a.passOver, a.recorded, a.claim, a.choose}
		if !a.takes && a.standing.Lead != "" {
			steps = steps[1:]
		}
	}
	if a.leads && a.standing.Lead == "" { // an operator's role could not take back a claim whose id was never saved
		steps = append([]func(context.Context) error{a.saveHost}, steps...)
	}
	for _, do := range append(steps, end) {
		if err := do(ctx); err != nil {
			return err
		}
	}
	return nil
}

// bind gives this root an id for the server. A copy that only accepts a loss or a new identity stays a copy.
func (a *adoption) bind() error {
	if a.r.Detach {
		a.host.Place = nil // a clone of the machine has all that the place is known by
	} else if a.ref.Tenant == "" || a.heads == stays && !a.leads && a.standing.Lead != "" && a.host.Place != nil {
		return nil
	}
	return a.f.Folder.Bind(&a.host, a.f.Now())
}

func (a *adoption) saveHost(context.Context) error {
	if a.host.Place == nil {
		return nil
	}
	a.host.RuntimeRoot = a.f.Place.Root()
	// A takeover connects as the owner of the tables, which agents must not inherit.
	if !a.r.TakeLead || !pgurl.SameDatabase(a.f.Server, a.host.Postgres) {
		a.host.Postgres = cmp.Or(a.f.Server, a.host.Postgres)
	}
	return a.f.Folder.SaveHost(a.host)
}

// survivor is the store that agents use afterwards.
func (a *adoption) survivor() side.Ref {
	if a.heads == reconciles && a.chosen.Ref.Tenant == "" {
		return a.f.Goal().Ref(a.chosen.Ref.Kind, side.AccessWrite)
	}
	return a.ref
}

// reserve has a server refuse a retry of what it lacks.
func (a *adoption) reserve(ctx context.Context) (err error) {
	// The server does not see the operations of a quarantined copy that is about to come back.
	a.lost = slices.DeleteFunc(a.lost, func(id string) bool { return slices.Contains(a.chosen.Operations, id) })
	a.reserved, err = side.Reserve(ctx, a.f.Goal(), a.survivor(), a.lost)
	return err
}

// passOver keeps the authority from issuing a lease epoch a second time.
func (a *adoption) passOver(ctx context.Context) error {
	closed := a.heads == stays && (!a.standing.Open || a.standing.End.Cursor == 0)
	if len(a.epochs) == 0 || closed || a.traits(a.survivor().Kind).Files {
		return nil
	}
	return side.PassOver(ctx, a.f.Goal(), a.survivor(), a.r.OperationID, a.epochs)
}

// recorded puts what was accepted into the manifest. The new head is remembered when the command ends.
func (a *adoption) recorded(context.Context) error {
	if a.forget {
		if err := a.f.Folder.Forget(manifest.Seen{}); err != nil {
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
	if a.leads && a.serverIsOlder() {
		m.Lead = manifest.NewLead() // its epoch is from a history that the server no longer has
	}
	saved, err := a.f.Folder.Save(a.snap, m)
	if err != nil || !a.closes && a.heads != leaves {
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
	ref.Lead.Step = a.fenceID() // this root ends the step that is open under it
	return a.led(ctx, ref, func(led side.Led) (err error) {
		if a.leads {
			err = led.Claim(ctx, a.takes)
		}
		if err == nil && a.rows {
			err = led.AdoptRows(ctx)
		}
		return err
	})
}
