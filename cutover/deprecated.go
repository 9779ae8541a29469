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
const (
	AccessCreate    = side.AccessCreate
	AccessLive      = side.AccessLive
	AccessUntouched = side.AccessReadOnly
	AccessWrite     = side.AccessWrite
)

// Deprecated: Use the names of package hold.
type (
	Hold            = hold.Hold
	Kind            = hold.Kind
	Refusal         = hold.Refusal
	RehearsalDemand = hold.Demand
	Rehearsed       = hold.Rehearsed
)

// Deprecated: Use the names of package hold.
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
func AsRefusal(err error) *hold.Refusal {
	return hold.AsRefusal(err)
}

// Deprecated: Use manifest.ParsePrincipal.
func ParsePrincipal(text string) (string, error) {
	return manifest.ParsePrincipal(text)
}

// Deprecated: Use manifest.Principal.
func Principal() (string, error) {
	return manifest.Principal(), nil
}

// Deprecated: Use manifest.RolePrincipal.
func RolePrincipal(role string) string {
	return manifest.RolePrincipal(role)
}

// Deprecated: Use f.Goal().VerifyManifest.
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
	seen, err := f.Look(ctx)
	if err != nil || f.LoopX == nil {
		return nil, ctx.Err() // a damaged manifest is left for Status to report
	}
	return health.LookUpLoopXCompatibility(ctx, f.env(), seen, nil), ctx.Err()
}
