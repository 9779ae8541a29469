package cutover

import (
	"fmt"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/screen"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// PlanSchema of a plan.
const PlanSchema = "loopx_migrate_plan_v1"

// Plan is what a command would do. The preview shows it, the execution does it, and
// its digest is its name. Over a live source it binds a cursor, its revision and the digest
// of the history up to it; over a frozen one, the exact manifest.
type Plan struct {
	SchemaVersion string              `json:"schema_version"`
	Command       string              `json:"command"`
	GoalID        string              `json:"goal_id"`
	OperationID   string              `json:"operation_id"`
	MigrationID   string              `json:"migration_id"`
	Phase         manifest.Phase      `json:"phase"`
	Manifest      authority.Digest    `json:"manifest"` // zero while the source is live
	Source        PlanSide            `json:"source"`
	Target        PlanSide            `json:"target"`
	Limits        map[string]string   `json:"limits,omitempty"`
	Holds         []hold.Hold         `json:"holds,omitempty"`
	Accepted      []manifest.Accepted `json:"accepted,omitempty"`
	Mode          *manifest.Mode      `json:"handoff_mode,omitempty"`
	// Principal is whose grant a plan changes, and Grants what is granted before it.
	Principal string           `json:"principal,omitempty"`
	Grants    authority.Digest `json:"grants,omitzero"`
	Effects   []string         `json:"effects"`

	// Notes and Summary are for people. They are outside the digest, so their wording may change.
	Notes   []Note  `json:"-"`
	Summary Summary `json:"-"`

	verifiedFiles *side.Proof        // what was read of legacy files
	retained      *manifest.Archive  // what the history of legacy files begins with
	verifiedStore *side.Proof        // what was proved of the live store while the plan was made
	pinned        authority.Bookmark // the place that is bound in a live history; none in legacy files
	stallLimit    time.Duration      // the longest write stall that a cutover may cause
	report        *Report            // the comparison, where the plan is one
}

// PlanSide is one side as a plan binds it.
type PlanSide struct {
	Kind      authority.Kind     `json:"kind"`
	Identity  authority.Identity `json:"store_identity"`
	Tenant    string             `json:"tenant_id,omitempty"`
	Elsewhere bool               `json:"elsewhere,omitempty"`
	Place     string             `json:"place_sha256,omitempty"` // of a path or URL that is not said
	Cursor    authority.Cursor   `json:"cursor,omitempty"`
	Revision  authority.Revision `json:"revision,omitempty"`
	Copied    authority.Cursor   `json:"copied,omitempty"` // how far a copy that follows had come at the preview
	// Logical is the digest of a live history through Cursor, or as far as a copy has followed it. A database's
	// revision only counts commits.
	Logical authority.Digest `json:"logical_digest,omitzero"`
}

// pinCommit makes one side of the plan name a place in a live history.
func (p *Plan) pinCommit(s *PlanSide, at authority.Bookmark) {
	s.Cursor, s.Revision, p.pinned = at.Cursor, at.Revision, at
	if rows, err := authority.ResumeLogicalHash(at.Logical); err == nil && at.Cursor != 0 {
		s.Logical = rows.Digest()
	}
}

// liveSide is the side of a plan whose store takes writes.
func (p Plan) liveSide() PlanSide {
	if p.Command == CommandRollback {
		return p.Target
	}
	return p.Source
}

// Digest names the plan: sha256: and 64 hexadecimal digits.
func (p Plan) Digest() (string, error) {
	d, err := manifest.DigestOf(p)
	return "sha256:" + d.String(), err
}

// Held refuses a plan with standing holds.
func Held(p Plan) error {
	left := hold.Standing(p.Holds)
	if len(left) == 0 {
		return nil
	}
	sentence := "the plan needs an answer to %s"
	if slices.ContainsFunc(left, func(h hold.Hold) bool {
		return !h.Acceptable && h.Code != hold.WritersRunning && h.Code != hold.ModeUnsaid
	}) {
		sentence = "the plan is blocked by %s"
	}
	r := hold.Refuse(hold.KindRefused, left[0].Code, sentence, screen.Count(len(left), "hold"))
	r.Holds = left
	return r
}

// newPlan begins a plan from what was seen.
func (pl planner) newPlan() Plan {
	p := Plan{SchemaVersion: PlanSchema, Command: pl.r.Command, GoalID: pl.f.Place.GoalID(), OperationID: pl.r.OperationID,
		Phase: pl.seen.Snapshot.Phase()}
	if m := pl.seen.Snapshot.Manifest; m != nil && !startsMigration(pl.r.Command, m.Phase) {
		bound := pl.seen.Snapshot.Bound()
		p.MigrationID, p.Manifest = m.MigrationID, bound.Digest
		p.Source, p.Target = planSide(m.Source), planSide(bound.Manifest.Target)
		p.Source.Place = Target{Path: pl.f.Place.Root()}.Place() // a copy of the folder has the same record
		return p
	}
	p.Phase, p.MigrationID = manifest.PhaseNone, pl.newMigrationID(pl.r.OperationID)
	p.Source = PlanSide{Kind: pl.seen.Verdict.Kind}
	p.Target = PlanSide{Kind: pl.r.To.Kind, Identity: side.MintIdentity(pl.r.To.Kind, p.GoalID, p.MigrationID), Tenant: pl.r.To.Tenant,
		Elsewhere: pl.r.To.Elsewhere(), Place: pl.r.To.Place()}
	return p
}

func planSide(b manifest.Binding) PlanSide {
	return PlanSide{Kind: b.Kind, Identity: b.Identity, Tenant: b.Tenant, Elsewhere: b.Elsewhere, Cursor: b.Cursor, Revision: b.Revision}
}

// newMigrationID mints the id of a migration that begins, from the operation that opens it: the same
// command means the same migration. An operation id that opened one under another principal is
// another operation here, and gets an id of its own.
func (pl planner) newMigrationID(operationID string) string {
	mint := func(operation string) string {
		goal := pl.f.Place.GoalID()
		sum := authority.DigestOf(fmt.Appendf(nil, "loopx-migrate migration\n%d:%s\n%s", len(goal), goal, operation))
		return "mig-" + sum.String()[:16]
	}
	id := mint(operationID)
	if m := pl.seen.Snapshot.Manifest; slices.Contains(pl.seen.closedIDs, id) || m != nil && m.MigrationID == id {
		return mint(operationID + "\n" + pl.f.Principal)
	}
	return id
}

// previousPromotion is the migration whose target is the authority while another begins.
func previousPromotion(before manifest.Snapshot) string {
	switch m := before.Manifest; {
	case m == nil:
	case m.Phase == manifest.PhasePromoted:
		return m.MigrationID
	case m.Phase == manifest.PhaseAborted, m.Phase == manifest.PhasePlanned: // or a copy was begun while the source is live
		return m.Previous
	}
	return ""
}

// rollbackLimitEffect is what a promotion costs a Goal that an earlier migration promoted: there is a
// way back through the newest migration only.
func rollbackLimitEffect(previous string, source authority.Kind) string {
	return "from then on a rollback leads to " + source.Called() + " and no further: migration " + previous + " can never be rolled back again"
}

// planner is a request over what was seen when it came: what every plan is made of.
type planner struct {
	f    *Flow
	seen Seen
	r    Request
}
