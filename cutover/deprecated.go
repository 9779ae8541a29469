package cutover

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/health"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// Deprecated: Use the names of package side.
//
//go:fix inline
type (
	Access      = side.Access
	Appender    = side.Appender
	Fencer      = side.Fencer
	History     = side.History
	LegacyFiles = side.LegacyFiles
	Measure     = side.Measure
	Progress    = side.Progress
	RecordProof = side.ManifestCheck
	Ref         = side.Ref
	Sealed      = side.ChecksummedStore
	SideProof   = side.StoreCheck
	Standing    = side.ServerStore
	Stores      = side.Drivers
	Trip        = side.Violation
)

// Deprecated: Use the names of package side.
//
//go:fix inline
const (
	AccessCreate    = side.AccessCreate
	AccessLive      = side.AccessLive
	AccessUntouched = side.AccessReadOnly
	AccessWrite     = side.AccessWrite
)

// Deprecated: Use the names of package hold.
//
//go:fix inline
type (
	Hold            = hold.Hold
	Kind            = hold.Kind
	Refusal         = hold.Refusal
	RehearsalDemand = hold.Prerequisites
	Rehearsed       = hold.Rehearsed
)

// Deprecated: Use the names of package hold.
//
//go:fix inline
const (
	HoldRehearsalMissing  = hold.RehearsalMissing
	HoldRehearsalOutdated = hold.RehearsalOutdated
	RehearsalMaxAge       = hold.RehearsalMaxAge
	KindConflict          = hold.KindConflict
	KindDiffers           = hold.KindDiffers
	KindDone              = hold.KindDone
	KindInterrupted       = hold.KindInterrupted
	KindOther             = hold.KindOther
	KindRefused           = hold.KindRefused
	KindUnproved          = hold.KindUnproved
	KindUnreachable       = hold.KindUnreachable
	KindUsage             = hold.KindUsage
)

// Deprecated: Use hold.AsRefusal.
//
//go:fix inline
func AsRefusal(err error) *hold.Refusal {
	return hold.AsRefusal(err)
}

// Deprecated: Use manifest.ParsePrincipal.
//
//go:fix inline
func ParsePrincipal(text string) (string, error) {
	return manifest.ParsePrincipal(text)
}

// Deprecated: Use manifest.Principal.
func Principal() (string, error) {
	return manifest.Principal(), nil
}

// Deprecated: Use manifest.RolePrincipal.
//
//go:fix inline
func RolePrincipal(role string) string {
	return manifest.RolePrincipal(role)
}

// Deprecated: Use f.Goal().VerifyManifest.
//
//go:fix inline
func (f *Flow) ProveRecord(ctx context.Context) (side.ManifestCheck, error) {
	return f.Goal().VerifyManifest(ctx)
}

// Deprecated: Use side.CheckParityPassed.
func Unqualified(report Report) *hold.Refusal {
	if err := side.CheckParityPassed(&report); err != nil {
		return hold.AsRefusal(err)
	}
	return nil
}

// Deprecated: Use Status.Next.
func NextFreeze(source authority.Kind) []string {
	flags := map[authority.Kind][]string{
		authority.KindSQLite: {"--to", "file:"},
		authority.KindLegacy: {"--to", "sqlite:", "--writers-stopped"},
	}[source]
	if flags == nil {
		flags = []string{"--to", "sqlite:"}
	}
	return append([]string{CommandFreeze}, flags...)
}

// LoopXStatus says whether the installed LoopX can work on the Goal, from the table of releases and
// the latest recorded check. It returns nil while the Goal has no authority.
//
// Deprecated: use Health.LoopX of [Flow.Status].
func (f *Flow) LoopXStatus(ctx context.Context) (*loopx.Report, error) {
	seen, err := f.ReadState(ctx)
	if err != nil || f.LoopX == nil {
		return nil, ctx.Err() // a damaged manifest is left for Status to report
	}
	return health.LookUpLoopXCompatibility(ctx, f.env(), seen, nil), ctx.Err()
}

// Deprecated: Use the names on the right.
//
//go:fix inline
type (
	Deed = Action
	Seen = State
	Way  = NextStep
)

// Deprecated: Use the names on the right.
//
//go:fix inline
const (
	StepBound    = StepRecordLastCommit
	StepEntered  = StepInstallNewStore
	StepFenced   = StepFenceOldStore
	StepFrozen   = StepFreezeSelector
	StepLeft     = StepRetireOldStore
	StepLoaded   = StepCopyRemainder
	StepOpened   = StepUnfenceNewStore
	StepProved   = StepCompareStores
	StepRecorded = StepRecordStart
	StepSelected = StepPublishSelector
	StepSettled  = StepVerifyAndFinish
)

// Deprecated: Use [CheckFinished].
//
//go:fix inline
func Unfinished(m *manifest.Manifest) error { return CheckFinished(m) }

// Deprecated: Use [CheckHolds].
//
//go:fix inline
func Held(p Plan) error { return CheckHolds(p) }

// Deprecated: Use [CheckSamePlan].
//
//go:fix inline
func SamePlan(p Plan, r Request) error { return CheckSamePlan(p, r) }

// Deprecated: Use [Flow.PreviewNextStep].
//
//go:fix inline
func (f *Flow) Foresee(ctx context.Context, inspection *Inspection) error {
	return f.PreviewNextStep(ctx, inspection)
}

// Deprecated: Use [Flow.ReadState].
//
//go:fix inline
func (f *Flow) Look(ctx context.Context) (State, error) { return f.ReadState(ctx) }

// Deprecated: Use [Flow.RequireManifest].
//
//go:fix inline
func (f *Flow) Recordless(m *manifest.Manifest) error { return f.RequireManifest(m) }

// Deprecated: Use [Steps].
//
//go:fix inline
func Line() []Step { return Steps() }
