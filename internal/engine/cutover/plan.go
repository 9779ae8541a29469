package cutover

import (
	"fmt"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/fenceid"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/internal/store/footprint"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/parity"
)

// PlanSchema is the schema version of a [Plan].
const PlanSchema = "loopx_migrate_plan_v1"

// Plan describes what a command will do. A preview shows the plan and its digest, and the execution requires
// the same digest. For a live store, a plan pins (records) one commit and the history up to it, so later
// commits do not invalidate the plan. For a frozen Goal, it pins the manifest's digest.
type Plan struct {
	SchemaVersion string              `json:"schema_version"`
	Command       string              `json:"command"`
	GoalID        string              `json:"goal_id"`
	OperationID   string              `json:"operation_id"`
	MigrationID   string              `json:"migration_id"`
	Phase         manifest.Phase      `json:"phase"`
	Manifest      authority.Digest    `json:"manifest"` // zero if the plan pins a live store instead
	Source        PlanSide            `json:"source"`
	Target        PlanSide            `json:"target"`
	Limits        map[string]string   `json:"limits,omitempty"`
	Holds         []hold.Hold         `json:"holds,omitempty"`
	Accepted      []manifest.Accepted `json:"accepted,omitempty"`
	Mode          *manifest.Mode      `json:"handoff_mode,omitempty"`
	// Principal is the user whose grant the plan changes, and Grants is the digest of the grants
	// before the change.
	Principal string           `json:"principal,omitempty"`
	Grants    authority.Digest `json:"grants,omitzero"`
	Effects   []string         `json:"effects"`

	// Notes and Summary are for people. They are outside the digest, so their wording may change.
	Notes   []Note  `json:"-"`
	Summary Summary `json:"-"`

	export        *manifest.Manifest     // the manifest with which an export to Markdown files begins
	verifiedFiles *storeops.Verification // the result of reading the Markdown files while planning
	retained      *manifest.Archive      // the history that an earlier rollback to Markdown files archived
	sizes         *footprint.History     // of the verified history; nil unless the move has a server
	verifiedStore *storeops.Verification // the result of verifying the live store while planning
	pinned        authority.Bookmark     // the commit pinned in the live store's history; zero for Markdown files
	stallLimit    time.Duration          // the longest downtime that a cutover may cause
	fittingLimit  time.Duration          // a stall limit with room for the estimated downtime
	// clearsTarget says that an earlier attempt left a copy at the target's location, which the command sets aside.
	clearsTarget bool
	leasesEnd    time.Time      // the latest expiry among the leases that block the plan
	report       *parity.Report // the comparison's result, in a plan of compare
	damageToCopy error          // why such a plan has no report
}

// PlanSide identifies the source or the target in a plan.
type PlanSide struct {
	Kind      authority.Kind     `json:"kind"`
	Identity  authority.Identity `json:"store_identity"`
	Tenant    string             `json:"tenant_id,omitempty"`
	Elsewhere bool               `json:"elsewhere,omitempty"`
	Place     string             `json:"place_sha256,omitempty"` // digest of a path or URL, to keep that private
	Cursor    authority.Cursor   `json:"cursor,omitempty"`
	Revision  authority.Revision `json:"revision,omitempty"`
	Copied    authority.Cursor   `json:"copied,omitempty"` // the cursor that import --follow had reached at the preview
	// Logical is the digest of a live store's history through Cursor. After import --follow, it covers the
	// history as far as that command has copied it. Revision alone cannot identify the content, because a
	// database's revision only counts commits.
	Logical authority.Digest `json:"logical_digest,omitzero"`
}

// pinCommit records in s, the plan's source or target, the commit that a live history must contain.
func (p *Plan) pinCommit(s *PlanSide, at authority.Bookmark) {
	s.Cursor = at.Cursor
	s.Revision = at.Revision
	p.pinned = at
	if rows, err := authority.ResumeLogicalHash(at.Logical); err == nil && at.Cursor != 0 {
		s.Logical = rows.Digest()
	}
}

// liveStore returns the side whose store takes writes before the command: the target in a rollback,
// otherwise the source.
func (p Plan) liveStore() PlanSide {
	if p.Command == request.CommandRollback {
		return p.Target
	}
	return p.Source
}

// Digest returns the plan's digest: "sha256:" followed by 64 hexadecimal digits.
func (p Plan) Digest() (string, error) {
	if p.Command == CommandProject {
		p = stripVolatilePlanFields(p)
	}
	const varies = reason.GoalIDUnchecked // a search may end in time in a preview, and not in its execution
	p.Holds = slices.DeleteFunc(slices.Clone(p.Holds), func(h hold.Hold) bool { return h.Code == varies })
	p.Accepted = slices.DeleteFunc(slices.Clone(p.Accepted), func(a manifest.Accepted) bool { return a.Hold == varies })
	d, err := manifest.DigestOf(p)
	return "sha256:" + d.String(), err
}

// CheckHolds returns a refusal if the plan has holds that were not accepted, and nil otherwise.
func CheckHolds(p Plan) error {
	left := hold.Blocking(p.Holds)
	if len(left) == 0 {
		return nil
	}
	named := left
	blocking := slices.DeleteFunc(slices.Clone(left), func(h hold.Hold) bool {
		return h.Acceptable || reason.Of(h.Code).Question
	})
	if len(blocking) > 0 {
		named = blocking
	}
	groups := hold.ByKind(left)
	sentence := groups[0].Means()
	if n := len(hold.ByKind(blocking)); n > 0 && n < len(groups) {
		sentence = fmt.Sprintf("the plan has %d holds, of which %d must be resolved", len(groups), n)
	} else if n > 1 {
		sentence = "the plan is blocked by " + human.Count(n, "hold")
	} else if len(groups) > 1 {
		sentence = "the plan needs an answer to " + human.Count(len(groups), "hold")
	}
	r := failure.Refuse(failure.KindRefused, named[0].Code, "%s", sentence)
	r.Holds = left
	return r
}

// newBarePlan returns a plan that names only the Goal and the operation.
func (f *Flow) newBarePlan(r request.Request) Plan {
	return Plan{SchemaVersion: PlanSchema, Command: r.Command, GoalID: f.Place.GoalID(), OperationID: r.OperationID}
}

// newPlan returns a plan with the ids and both stores filled in, from the current manifest or, for
// a new migration, from the request.
func (pl planner) newPlan() Plan {
	p := pl.f.newBarePlan(pl.r)
	p.Phase = pl.seen.Snapshot.Phase()
	if m := pl.seen.Snapshot.Manifest; m != nil && !startsMigration(pl.r.Command, m.Phase) {
		recorded := pl.seen.Snapshot.ForPlanDigest()
		p.MigrationID = m.MigrationID
		p.Manifest = recorded.Digest
		p.Source, p.Target = newPlanSide(m.Source), newPlanSide(recorded.Manifest.Target)
		// Distinguishes a copied runtime root, which has the same manifest.
		p.Source.Place = request.Target{Path: pl.f.Place.Root()}.LocationDigest()
		return p
	}
	p.Phase = manifest.PhaseNone
	p.MigrationID = pl.newMigrationID(pl.r.OperationID)
	p.Source = PlanSide{Kind: pl.seen.Verdict.Kind}
	p.Target = PlanSide{
		Kind:      pl.r.To.Kind,
		Identity:  storeops.MintIdentity(pl.r.To.Kind, p.GoalID, p.MigrationID),
		Tenant:    pl.r.To.Tenant,
		Elsewhere: pl.r.To.Elsewhere(),
		Place:     pl.r.To.LocationDigest(),
	}
	return p
}

func newPlanSide(b manifest.Binding) PlanSide {
	return PlanSide{
		Kind:      b.Kind,
		Identity:  b.Identity,
		Tenant:    b.Tenant,
		Elsewhere: b.Elsewhere,
		Cursor:    b.Cursor,
		Revision:  b.Revision,
	}
}

// newMigrationID derives a new migration's id from the operation id, so that a repeated command
// gets the same migration. If that id is taken because another user chose the same operation id,
// the user's name is hashed in too.
func (pl planner) newMigrationID(operationID string) string {
	mint := func(operation string) string {
		goal := pl.f.Place.GoalID()
		sum := authority.DigestOf(fmt.Appendf(nil, "loopx-migrate migration\n%d:%s\n%s", len(goal), goal, operation))
		return fenceid.Migration + "-" + sum.String()[:16]
	}
	id := mint(operationID)
	if m := pl.seen.Snapshot.Manifest; slices.Contains(observe.ClosedMigrationIDs(pl.seen), id) || m != nil &&
		m.MigrationID == id {
		return mint(operationID + "\n" + pl.f.Principal)
	}
	return id
}

// lastPromotedMigrationID returns the id of the migration whose target is the authority when a new
// migration begins, or "" if there is none.
func lastPromotedMigrationID(before manifest.Snapshot) string {
	switch m := before.Manifest; {
	case m == nil:
	case m.Phase == manifest.PhasePromoted:
		return m.MigrationID
	case m.Phase == manifest.PhaseAborted, m.Phase == manifest.PhasePlanned: // neither has changed the authority
		return m.Previous
	}
	return ""
}

// describeRollbackGivenUp is the plan's warning that an earlier migration can no longer be rolled
// back, because only the newest one can.
func describeRollbackGivenUp(previous string, source authority.Kind) string {
	return "from then on a rollback leads to " + source.Called() +
		" and no further: migration " + previous + " can never be rolled back again"
}

// planner makes the plan for a request, from the Goal's state when the request arrived.
type planner struct {
	f    *Flow
	seen observe.State
	r    request.Request
}
