package side

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/legacy"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/parity"
)

// Deprecated: Use the names on the right.
//
//go:fix inline
type (
	End         = Role
	FileProof   = FileCheck
	Led         = OwnedStore
	LiveProof   = LiveVerification
	Moves       = ServerMove
	Place       = Location
	RecordProof = ManifestCheck
	Room        = Headroom
	Rows        = CopyRequest
	Sealed      = ChecksummedStore
	SideProof   = StoreCheck
	Stand       = StoreStatus
	Standing    = ServerStore
	Stores      = Drivers
	Trail       = CommandLog
	Trip        = Violation
)

// Deprecated: Use the names on the right.
//
//go:fix inline
const (
	AccessUntouched = AccessReadOnly
	Enters          = IntoServer
	Leaves          = OutOfServer
	OwnPlace        = DefaultLocation
	Stays           = NoServerMove
)

// Deprecated: Use [BlockAbandonedOperations].
//
//go:fix inline
func ReserveRest(ctx context.Context, g *Goal, m *manifest.Manifest) (int, error) {
	return BlockAbandonedOperations(ctx, g, m)
}

// Deprecated: Use [BlockOperations].
//
//go:fix inline
func Reserve(ctx context.Context, g *Goal, survivor Ref, operations []string) (int, error) {
	return BlockOperations(ctx, g, survivor, operations)
}

// Deprecated: Use [CheckOwner].
//
//go:fix inline
func Leads(ctx context.Context, g *Goal, moves ServerMove) error { return CheckOwner(ctx, g, moves) }

// Deprecated: Use [CheckParityPassed].
//
//go:fix inline
func Unqualified(report *parity.Report) error { return CheckParityPassed(report) }

// Deprecated: Use [CheckSameHistory].
//
//go:fix inline
func SameEnd(pinned manifest.Binding, found authority.Lineage) error {
	return CheckSameHistory(pinned, found)
}

// Deprecated: Use [CheckSameProject].
//
//go:fix inline
func OtherProject(g *Goal, m *manifest.Manifest) error { return CheckSameProject(g, m) }

// Deprecated: Use [ComparisonFacts].
//
//go:fix inline
func Found(m *manifest.Manifest, report parity.Report) (map[string]string, error) {
	return ComparisonFacts(m, report)
}

// Deprecated: Use [CompleteRestoredManifest].
//
//go:fix inline
func BindAgain(ctx context.Context, g *Goal, record manifest.Snapshot) (bool, error) {
	return CompleteRestoredManifest(ctx, g, record)
}

// Deprecated: Use [CountMissingCommits].
//
//go:fix inline
func Missing(ctx context.Context, g *Goal, ref Ref, glance authority.Glance,
	seen manifest.Seen) (authority.Cursor, []string, error) {
	return CountMissingCommits(ctx, g, ref, glance, seen)
}

// Deprecated: Use [DescribeLostAccess].
//
//go:fix inline
func Left(ctx context.Context, g *Goal, server manifest.Binding) (string, error) {
	return DescribeLostAccess(ctx, g, server)
}

// Deprecated: Use [DescribeOtherUsers].
//
//go:fix inline
func Bystanders(ctx context.Context, g *Goal, from, to manifest.Binding) ([]string, error) {
	return DescribeOtherUsers(ctx, g, from, to)
}

// Deprecated: Use [EstimateHeadroom].
//
//go:fix inline
func BackRoom(ctx context.Context, g *Goal, m *manifest.Manifest) (Headroom, error) {
	return EstimateHeadroom(ctx, g, m)
}

// Deprecated: Use [FileCheck.Describe].
//
//go:fix inline
func (f FileCheck) Called() string { return f.Describe() }

// Deprecated: Use [FindRenderedCursor].
//
//go:fix inline
func Displayed(g *Goal, m *manifest.Manifest, head authority.Head) (authority.Cursor, bool) {
	return FindRenderedCursor(g, m, head)
}

// Deprecated: Use [Goal.CheckCopyTarget].
//
//go:fix inline
func (g *Goal) SuitsCopy(to Ref) error { return g.CheckCopyTarget(to) }

// Deprecated: Use [Goal.CheckLastCommit].
//
//go:fix inline
func (g *Goal) EndsAsBound(ctx context.Context, ref Ref, pinned manifest.Binding) error {
	return g.CheckLastCommit(ctx, ref, pinned)
}

// Deprecated: Use [Goal.DigestThrough].
//
//go:fix inline
func (g *Goal) Through(ctx context.Context, ref Ref,
	cursor authority.Cursor) (authority.Digest, authority.Lineage, error) {
	return g.DigestThrough(ctx, ref, cursor)
}

// Deprecated: Use [Goal.FindViolationsAt].
//
//go:fix inline
func (g *Goal) TripAt(ctx context.Context, m *manifest.Manifest, ref Ref, readAll bool) ([]Violation, error) {
	return g.FindViolationsAt(ctx, m, ref, readAll)
}

// Deprecated: Use [Goal.FindViolations].
//
//go:fix inline
func (g *Goal) Tripped(ctx context.Context, m *manifest.Manifest, readAll bool) ([]Violation, error) {
	return g.FindViolations(ctx, m, readAll)
}

// Deprecated: Use [Goal.InheritedIdentity].
//
//go:fix inline
func (g *Goal) GivenIdentity(ctx context.Context, b manifest.Binding, path string) (authority.Identity, error) {
	return g.InheritedIdentity(ctx, b, path)
}

// Deprecated: Use [Goal.IsStagedMarkdownStale].
//
//go:fix inline
func (g *Goal) Stale(m *manifest.Manifest) (bool, error) { return g.IsStagedMarkdownStale(m) }

// Deprecated: Use [Goal.JournalSizeHolds].
//
//go:fix inline
func (g *Goal) TooLong(ctx context.Context, from Ref, onto manifest.Binding, sizeBound int64) ([]hold.Hold, error) {
	return g.JournalSizeHolds(ctx, from, onto, sizeBound)
}

// Deprecated: Use [Goal.LocateStore].
//
//go:fix inline
func (g *Goal) Stands(ctx context.Context, m *manifest.Manifest, role Role) StoreStatus {
	return g.LocateStore(ctx, m, role)
}

// Deprecated: Use [Goal.ReportProgress].
//
//go:fix inline
func (g *Goal) Tell(p Progress) { g.ReportProgress(p) }

// Deprecated: Use [Goal.RollbackHolds].
//
//go:fix inline
func (g *Goal) HoldsBack(ctx context.Context, m *manifest.Manifest, head authority.Head) ([]hold.Hold, error) {
	return g.RollbackHolds(ctx, m, head)
}

// Deprecated: Use [Goal.TargetHolds].
//
//go:fix inline
func (g *Goal) Room(target manifest.Binding, source authority.Lineage) ([]hold.Hold, error) {
	return g.TargetHolds(target, source)
}

// Deprecated: Use [Goal.VerifyCandidate].
//
//go:fix inline
func (g *Goal) ProveCandidate(ctx context.Context, staged Ref, earlier *Verification) (Verification, error) {
	return g.VerifyCandidate(ctx, staged, earlier)
}

// Deprecated: Use [Goal.VerifyContains].
//
//go:fix inline
func (g *Goal) Holds(ctx context.Context, ref Ref, pinned manifest.Binding) error {
	return g.VerifyContains(ctx, ref, pinned)
}

// Deprecated: Use [Goal.VerifyManifest].
//
//go:fix inline
func (g *Goal) ProveRecord(ctx context.Context) (ManifestCheck, error) { return g.VerifyManifest(ctx) }

// Deprecated: Use [Goal.VerifyOpened].
//
//go:fix inline
func (g *Goal) ProveOpen(ctx context.Context, store History,
	earlier *Verification, through authority.Bookmark) (Verification, error) {
	return g.VerifyOpened(ctx, store, earlier, through)
}

// Deprecated: Use [Goal.VerifyRebuiltSource].
//
//go:fix inline
func (g *Goal) Carries(ctx context.Context, ref Ref, source manifest.Binding,
	cursor authority.Cursor, logical authority.Digest) (Verification, error) {
	return g.VerifyRebuiltSource(ctx, ref, source, cursor, logical)
}

// Deprecated: Use [Goal.Verify].
//
//go:fix inline
func (g *Goal) Prove(ctx context.Context, ref Ref,
	earlier *Verification, through authority.Bookmark) (Verification, error) {
	return g.Verify(ctx, ref, earlier, through)
}

// Deprecated: Use [Goal.WriteSavedCopy].
//
//go:fix inline
func (g *Goal) WriteKept(path string, saved legacy.Kept) (*manifest.SavedCopy, error) {
	return g.WriteSavedCopy(path, saved)
}

// Deprecated: Use [IsPrefix].
//
//go:fix inline
func Begins(ctx context.Context, g *Goal, prefix, full Ref) (bool, error) {
	return IsPrefix(ctx, g, prefix, full)
}

// Deprecated: Use [LiveStoreHolds].
//
//go:fix inline
func Leaving(ctx context.Context, g *Goal, m *manifest.Manifest, live Role, head authority.Head) []hold.Hold {
	return LiveStoreHolds(ctx, g, m, live, head)
}

// Deprecated: Use [LocateInServer].
//
//go:fix inline
func InServer(g *Goal, m *manifest.Manifest) manifest.Binding { return LocateInServer(g, m) }

// Deprecated: Use [MaxEncodedSize].
//
//go:fix inline
func LongestPrint(row authority.Row) int64 { return MaxEncodedSize(row) }

// Deprecated: Use [MountHolds].
//
//go:fix inline
func OtherMount(g *Goal, m *manifest.Manifest) []hold.Hold { return MountHolds(g, m) }

// Deprecated: Use [MustRebuildSource].
//
//go:fix inline
func Rebuilds(m *manifest.Manifest) bool { return MustRebuildSource(m) }

// Deprecated: Use [NameOtherTenants].
//
//go:fix inline
func Misnamed(ctx context.Context, g *Goal, to manifest.Binding) string {
	return NameOtherTenants(ctx, g, to)
}

// Deprecated: Use [NearestExistingDir].
//
//go:fix inline
func Nearest(dir string) string { return NearestExistingDir(dir) }

// Deprecated: Use [OpenDatabaseHolds].
//
//go:fix inline
func KeptOpen(ctx context.Context, g *Goal, m *manifest.Manifest, live Role) []hold.Hold {
	return OpenDatabaseHolds(ctx, g, m, live)
}

// Deprecated: Use [Outcomes.Find].
//
//go:fix inline
func (g Outcomes) Of(ctx context.Context, c manifest.Command, content authority.Digest) (*manifest.Outcome, error) {
	return g.Find(ctx, c, content)
}

// Deprecated: Use [Outcomes.Save].
//
//go:fix inline
func (g Outcomes) Keep(ctx context.Context, c manifest.Command, o manifest.Outcome) error {
	return g.Save(ctx, c, o)
}

// Deprecated: Use [PermissionHolds].
//
//go:fix inline
func Denied(g *Goal, principal string) ([]hold.Hold, error) { return PermissionHolds(g, principal) }

// Deprecated: Use [Query].
func Ask[T any](ctx context.Context, stores Drivers, ref Ref,
	question func(History, context.Context) (T, error)) (T, error) {
	return Query(ctx, stores, ref, question)
}

// Deprecated: Use [QuickReadRef].
//
//go:fix inline
func Beside(g *Goal, live manifest.Binding) Ref { return QuickReadRef(g, live) }

// Deprecated: Use [RaiseLeaseEpochs].
//
//go:fix inline
func PassOver(ctx context.Context, g *Goal, live Ref, operation string, epochs map[string]int64) error {
	return RaiseLeaseEpochs(ctx, g, live, operation, epochs)
}

// Deprecated: Use [ReadChangeToken].
//
//go:fix inline
func Changed(ctx context.Context, g *Goal, m *manifest.Manifest) string {
	return ReadChangeToken(ctx, g, m)
}

// Deprecated: Use [ReadWithFallback].
func Patiently[T any](ctx context.Context, ref Ref, read func(Ref) (T, error)) (T, error) {
	return ReadWithFallback(ctx, ref, read)
}

// Deprecated: Use [RecheckMarkdown].
//
//go:fix inline
func FilesStill(g *Goal, m *manifest.Manifest) (legacy.Files, error) { return RecheckMarkdown(g, m) }

// Deprecated: Use [RecordedCandidateVerification].
//
//go:fix inline
func FollowedCandidate(ctx context.Context, g *Goal, m *manifest.Manifest) *Verification {
	return RecordedCandidateVerification(ctx, g, m)
}

// Deprecated: Use [RecordedVerifications].
//
//go:fix inline
func Followed(m *manifest.Manifest) (*Verification, *Verification) { return RecordedVerifications(m) }

// Deprecated: Use [RefreshFromServer].
//
//go:fix inline
func TakeUp(ctx context.Context, g *Goal, m *manifest.Manifest) { RefreshFromServer(ctx, g, m) }

// Deprecated: Use [RefuseToFollowFrozen].
//
//go:fix inline
func CannotFollow(follow bool) error { return RefuseToFollowFrozen(follow) }

// Deprecated: Use [RollbackBinding].
//
//go:fix inline
func Returning(m *manifest.Manifest, upgrade bool) (manifest.Binding, error) {
	return RollbackBinding(m, upgrade)
}

// Deprecated: Use [SaveLastSeen].
//
//go:fix inline
func Remember(ctx context.Context, g *Goal, lastSeen manifest.Seen) error {
	return SaveLastSeen(ctx, g, lastSeen)
}

// Deprecated: Use [StateFileHolds].
//
//go:fix inline
func Irreplaceable(g *Goal) []hold.Hold { return StateFileHolds(g) }

// Deprecated: Use [SyncFolders].
//
//go:fix inline
func Harden(g *Goal, m *manifest.Manifest) error { return SyncFolders(g, m) }

// Deprecated: Use [Verification.Binding].
//
//go:fix inline
func (p Verification) Bound(entry manifest.Binding) manifest.Binding { return p.Binding(entry) }

// Deprecated: Use [VerifyAndCompare].
//
//go:fix inline
func ProveByParity(ctx context.Context, g *Goal, m *manifest.Manifest,
	options parity.Options) (Verification, parity.Report, error) {
	return VerifyAndCompare(ctx, g, m, options)
}

// Deprecated: Use [VerifyLiveSource].
//
//go:fix inline
func ProveOn(ctx context.Context, g *Goal, m *manifest.Manifest, inPlace Ref,
	onto manifest.Binding, through authority.Cursor) (LiveVerification, error) {
	return VerifyLiveSource(ctx, g, m, inPlace, onto, through)
}

// Deprecated: Use [VerifyLive].
//
//go:fix inline
func ProveLive(ctx context.Context, g *Goal, inPlace Ref,
	onto manifest.Binding, through authority.Cursor) (LiveVerification, error) {
	return VerifyLive(ctx, g, inPlace, onto, through)
}

// Proof has no go:fix directive, because that would rename the field that [LiveVerification] embeds.
//
// Deprecated: Use [Verification].
type Proof = Verification

// Deprecated: Use [Endpoint], whose methods are named on the right.
type Store interface {
	Traits() Traits
	Ref(Location, Access) (Ref, error)
	Now(Access) (Ref, error)                                                  // CurrentRef
	Taken(ctx context.Context) (string, error)                                // FindOccupant
	Load(ctx context.Context, request CopyRequest) (authority.Lineage, error) // CopyInto
	Close(ctx context.Context, fence string, save func() error) error         // Fence
	Enter(ctx context.Context) error                                          // Install
	Leave(ctx context.Context, to Location) error                             // Retire
	List(ctx context.Context, place Location) error                           // RecordSetAside
	Return(ctx context.Context) error                                         // MoveBack
	Open(ctx context.Context, fence string) error                             // Unfence
	Settle(ctx context.Context) error                                         // CleanUp
}

// Deprecated: Use [StoreTraits], whose fields are named on the right.
type Traits struct {
	Follows bool // CanReadLive
	Ahead   bool // CanPreCopy
	Files   bool // IsMarkdown
	Bare    bool // HasNoFence
	Fixed   bool // InServer
}

// Deprecated: Use [Goal.Endpoint].
func (g *Goal) Store(m *manifest.Manifest, role Role) Store {
	store := storeAdapter{g.Endpoint(m, role)}
	if files, ok := store.Endpoint.(markdownStore); ok {
		return markdownAdapter{store, files}
	}
	return store
}

// Deprecated: Use [AwaitTransactions].
func AwaitServer(ctx context.Context, store Store) error {
	return AwaitTransactions(ctx, asEndpoint(store))
}

// Deprecated: Use [MoveBack].
func Return(ctx context.Context, g *Goal, m *manifest.Manifest, from Store, pinned manifest.Binding) error {
	return MoveBack(ctx, g, m, asEndpoint(from), pinned)
}

// Deprecated: Use [PrepareReactivation].
func GoesOn(ctx context.Context, g *Goal, m *manifest.Manifest, s Store, fence string, pinned manifest.Binding) error {
	return PrepareReactivation(ctx, g, m, asEndpoint(s), fence, pinned)
}

// Deprecated: Use [RecordSetAside].
func List(ctx context.Context, g *Goal, m *manifest.Manifest, store Store, place Location) error {
	return RecordSetAside(ctx, g, m, asEndpoint(store), place)
}

// asEndpoint unwraps this package's own stores, because some functions depend on their concrete types.
func asEndpoint(store Store) Endpoint {
	switch own := store.(type) {
	case storeAdapter:
		return own.Endpoint
	case markdownAdapter:
		return own.Endpoint
	}
	return endpointAdapter{store}
}

// markdownAdapter keeps the further methods that a caller can reach by a type assertion.
type markdownAdapter struct {
	storeAdapter
	markdownMethods
}

type markdownMethods interface {
	KeepAhead() error
	StageArchive(context.Context, Ref) error
	CopyRetainedHistory(context.Context) (authority.Lineage, error)
	CompareCandidate(context.Context, parity.Options, *Verification) (Verification, parity.Report, error)
	CompareStaged(context.Context, parity.Options, []string, ...Ref) (parity.Report, error)
}

// storeAdapter presents an Endpoint as a Store.
type storeAdapter struct{ Endpoint }

func (a storeAdapter) Traits() Traits {
	t := a.Endpoint.Traits()
	return Traits{Follows: t.CanReadLive, Ahead: t.CanPreCopy, Files: t.IsMarkdown, Bare: t.HasNoFence, Fixed: t.InServer}
}

func (a storeAdapter) Load(ctx context.Context, request CopyRequest) (authority.Lineage, error) {
	return a.CopyInto(ctx, request)
}

func (a storeAdapter) Close(ctx context.Context, fence string, save func() error) error {
	return a.Fence(ctx, fence, save)
}

func (a storeAdapter) Now(access Access) (Ref, error)               { return a.CurrentRef(access) }
func (a storeAdapter) Taken(ctx context.Context) (string, error)    { return a.FindOccupant(ctx) }
func (a storeAdapter) Enter(ctx context.Context) error              { return a.Install(ctx) }
func (a storeAdapter) Leave(ctx context.Context, to Location) error { return a.Retire(ctx, to) }
func (a storeAdapter) List(ctx context.Context, at Location) error  { return a.RecordSetAside(ctx, at) }
func (a storeAdapter) Return(ctx context.Context) error             { return a.MoveBack(ctx) }
func (a storeAdapter) Open(ctx context.Context, fence string) error { return a.Unfence(ctx, fence) }
func (a storeAdapter) Settle(ctx context.Context) error             { return a.CleanUp(ctx) }

// endpointAdapter presents a caller's implementation of Store as an Endpoint.
type endpointAdapter struct{ Store }

func (a endpointAdapter) Traits() StoreTraits {
	t := a.Store.Traits()
	return StoreTraits{
		CanReadLive: t.Follows, CanPreCopy: t.Ahead, IsMarkdown: t.Files, HasNoFence: t.Bare, InServer: t.Fixed,
	}
}

func (a endpointAdapter) CopyInto(ctx context.Context, request CopyRequest) (authority.Lineage, error) {
	return a.Load(ctx, request)
}

func (a endpointAdapter) Fence(ctx context.Context, fence string, save func() error) error {
	return a.Close(ctx, fence, save)
}

func (a endpointAdapter) RecordSetAside(ctx context.Context, at Location) error {
	return a.List(ctx, at)
}

func (a endpointAdapter) CurrentRef(access Access) (Ref, error)            { return a.Now(access) }
func (a endpointAdapter) FindOccupant(ctx context.Context) (string, error) { return a.Taken(ctx) }
func (a endpointAdapter) Install(ctx context.Context) error                { return a.Enter(ctx) }
func (a endpointAdapter) Retire(ctx context.Context, to Location) error    { return a.Leave(ctx, to) }
func (a endpointAdapter) MoveBack(ctx context.Context) error               { return a.Return(ctx) }
func (a endpointAdapter) Unfence(ctx context.Context, fence string) error  { return a.Open(ctx, fence) }
func (a endpointAdapter) CleanUp(ctx context.Context) error                { return a.Settle(ctx) }
