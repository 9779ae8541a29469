package position

import "github.com/loopx-project/loopx-migrate/manifest"

// Deprecated: Use the names on the right.
//
//go:fix inline
type (
	End        = Role
	Glance     = StoreStatus
	How        = Condition
	Lead       = Owner
	Leg        = Direction
	LegacyGate = WriterFence
	Mend       = Fix
	Reached    = Stage
	Record     = LoadedManifest
	Recorded   = ManifestState
	Sight      = Facts
	Spot       = StoreState
	Walk       = Interruption
	Way        = NextStep
)

// Deprecated: Use the names on the right.
//
//go:fix inline
const (
	EndA             = RoleSource
	EndB             = RoleTarget
	EndNone          = RoleNone
	EndOther         = RoleOther
	GateAbsent       = WriterFenceAbsent
	GateLoopX        = WriterFenceLoopX
	GateOurs         = WriterFenceOurs
	GateUnreadable   = WriterFenceUnreadable
	HowAnother       = StoreReplaced
	HowAway          = StoreUnreachable
	HowBound         = StoreMatches
	HowDamaged       = StoreDamaged
	HowLonger        = StoreLonger
	HowShorter       = StoreShorter
	HowUnasked       = StoreNotQueried
	LeadAnother      = OwnerAnother
	LeadCopy         = OwnerOriginal
	LeadHere         = OwnerHere
	LeadNobody       = OwnerNobody
	LeadUnknown      = OwnerUnknown
	LegBack          = Backward
	LegForward       = Forward
	LegNone          = NoDirection
	MendFence        = FixFence
	MendFrozen       = FixFrozen
	MendNothing      = FixNothing
	MendPromotion    = FixPromotion
	MendRecord       = FixManifest
	MendSelector     = FixSelector
	ReachedAhead     = StagePreCopied
	ReachedClosed    = StageFrozen
	ReachedExchanged = StageInstalled
	ReachedLive      = StageLive
	ReachedLoaded    = StageCopied
	ReachedOpened    = StagePublished
	ReachedProved    = StageCompared
	ReachedSettled   = StageFinished
	RecordBehind     = ManifestBehind
	RecordGood       = ManifestGood
	RecordMissing    = ManifestMissing
	RecordNone       = ManifestNone
	RecordUnreadable = ManifestUnreadable
	SelectsA         = SelectsSource
	SelectsB         = SelectsTarget
	WalkOnward       = InterruptedInSteps
	WalkStanding     = NotInterrupted
	WalkTurning      = InterruptedInUndo
)

// Deprecated: Use [NextStep.IsShownWhenIdle].
//
//go:fix inline
func (w NextStep) Wanted() bool { return w.IsShownWhenIdle() }

// Deprecated: Use [Position.AuthorityBinding].
//
//go:fix inline
func (p Position) Leading() manifest.Binding { return p.AuthorityBinding() }

// Deprecated: Use [Position.Describe].
//
//go:fix inline
func (p Position) Means() string { return p.Describe() }

// Deprecated: Use [Position.NeededFix].
//
//go:fix inline
func (p Position) Mends() Fix { return p.NeededFix() }

// Deprecated: Use [Position.NextSteps].
//
//go:fix inline
func (p Position) Ways() []NextStep { return p.NextSteps() }

// Deprecated: Use [Target.LocationDigest].
//
//go:fix inline
func (t Target) Place() string { return t.LocationDigest() }
