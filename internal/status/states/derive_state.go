package states

import (
	"cmp"
	"encoding/json"
	"errors"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/fenceid"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// LoadedManifest is the result of loading the manifest. At most one field is set; both are nil for a Goal
// that was never migrated.
type LoadedManifest struct {
	Manifest *manifest.Manifest
	Err      error // why the manifest is unreadable or cannot be trusted
}

// Facts holds the facts about a Goal that the caller gathers for [Locate]. [LoadedManifest.Stores] says which
// two stores to query for the fields A and B, normally the source and the target.
//
// Only the Observation is required. Anything left out counts as not checked. Each command can thus
// gather only the facts that it needs, and the status command only those that are cheap to get.
type Facts struct {
	fence.Observation
	manifest.Known
	A, B StoreStatus
	// Server describes the Goal in PostgreSQL if a server is known although neither source nor
	// target is in one.
	Server StoreStatus
	Join   request.Target // the address and tenant of that server, for adopt --to
	// Begin holds the suggested arguments for a new migration. To is a target that suits the live
	// store, and WritersStopped is set if only the operator can stop that store's writers.
	Begin request.Request
	// Holds block the next command of the migration. An empty list means "no holds" only if
	// HoldsAsked is set.
	Holds      []manifest.Hold
	HoldsAsked bool
	// Transfer is the state of an unfinished restore or hand-over, "handed_over" after a finished
	// hand-over, and otherwise empty.
	Transfer string
	Repair   Repair
	// AdoptedServer is set if there is no manifest, and this runtime root's records show that adopt made
	// it the owner of the Goal in the selected server.
	AdoptedServer bool
	// FormerServer is the last cursor of a copy that the Goal has left in PostgreSQL, and that was not given up. It is
	// zero if there is none, and matters only if the authority is lost or damaged.
	FormerServer authority.Cursor
	// Archive is the path of the history that an unfinished move to Markdown files has written, or empty.
	Archive string
	// Outdated is the result of comparing the store that [Position.Continues] names with the others.
	Outdated Outdated
}

// StoreStatus is the result of a quick query of one store, which does not verify its history.
//
// During a rollback the source exists twice, as the retired store and as the copy that will replace
// it. The StoreStatus describes the copy once the manifest's phase is "exported".
//
// Markdown files have no cursor. While they match the copy saved at the freeze, End is the commit
// that the manifest records. If they have changed, End is one cursor higher.
type StoreStatus struct {
	Where Where
	Name  string // the store's location as holds name it, relative to the runtime root
	Asked bool   // the store was queried; false for one that was not found
	// Err is why the query failed. authority.ErrUnavailable means that the store is unreachable,
	// authority.ErrMissing that it has no commits, and an error about its content that it is damaged.
	Err        error
	Identity   authority.Identity
	End        authority.Applied
	Fence      string           // the id of the fence inside the store, if any
	Lacks      string           // a privilege that PostgreSQL denied, in the form in which it is granted
	Mark       string           // the digest of the newest commit, if the store keeps one
	Other      bool             // a commit that this host saw in the store was replaced by another
	Lead       string           // the id of the runtime root that owns the Goal in PostgreSQL, if any
	LeadName   string           // the display name of that owner
	Went       authority.Kind   // the kind of store to which the owner moved the Goal, if known
	Ahead      bool             // PostgreSQL and the manifest disagree about this root's last migration step
	Missing    authority.Cursor // at least this many commits that this host saw are gone from the store
	Rewound    bool             // PostgreSQL has an older state than the manifest; implies Ahead
	Superseded bool             // this runtime root took ownership from the root that Lead names
	// Verified or Damaged is set if the caller also read the store in full.
	Verified, Damaged bool
	Defect            error // the error of that read, if it has found damage
}

// Locate determines the state of a Goal. It is a pure function and never fails.
func Locate(record LoadedManifest, seen Facts) Position {
	a, b := record.Stores(seen.Observation)
	m := record.Manifest
	p := Position{
		Record: ManifestGood, Lead: OwnerHere, Leg: NoDirection, Walk: NotInterrupted, Phase: manifest.PhaseNone,
		Authority: seen.Authority(), Leads: identifyAuthority(m, seen.Observation), A: newStoreStatus(a, seen.A), B: newStoreStatus(b, seen.B),
		Selector: record.classifySelector(seen.Observation), Writers: record.classifyWriterFence(seen.WriterFence), Fence: FenceUnasked,
		Holds: worstHoldSeverity(seen), holds: seen.Holds, newMigration: seen.Begin, repair: seen.Repair,
	}
	switch p.Leads {
	case RoleSource, RoleOther:
		p.Fence = seen.A.classifyFence()
	case RoleTarget:
		p.Fence = seen.B.classifyFence()
	}
	p.unreachable = leavesContentUnknown(seen.SelectedErr) && !p.selectedStore().Damaged ||
		p.authorityStore().How == StoreUnreachable
	p.cause = cmp.Or(explainUnreadStore(seen.SelectedErr), p.authorityStore().cause)
	if m != nil {
		p.Phase, p.freezeRecorded, p.hadNoSelector, p.rollbackPruned = m.Phase, m.Fence != nil, !m.Selector.Present, m.Final()
		p.setProgressFromManifest(m)
		if p.Selector == SelectorFrozen && isUnrecordedRollback(m, seen.Selector) {
			p.Leg, p.Reached = Backward, StageLive
		}
		p.lossAccepted = p.hasAcceptedLoss(m, hold.CommitsLost)
		p.Incident = p.Selector == SelectorFrozen && isPublishedButUnverified(m)
	}
	switch {
	case record.Err != nil:
		p.Record, p.Lead = ManifestUnreadable, OwnerUnknown
	case p.Selector == SelectorForeign:
		p.Record, p.Lead = ManifestMissing, OwnerUnknown
	case m == nil:
		p.Record, p.Lead = ManifestNone, OwnerUnknown
	case p.manifestOutdated(m, seen.Selector):
		p.Record = ManifestBehind
	}
	p.includeStepsNotYetInManifest()
	p.conflict, p.joinTarget = p.findConflict(seen), seen.Join
	p.Lead, p.root = p.classifyOwner(seen), seen.Root
	if p.Lead == OwnerAnother {
		p.root.Name, p.movedTo = cmp.Or(seen.B.LeadName, seen.A.LeadName), cmp.Or(seen.B.Went, seen.A.Went)
	}
	p.leftServer, p.missingCommits = seen.Left, p.countLostCommits(seen.Seen)
	p.seenCursor, p.seenDamaged = seen.Seen.Cursor, seen.SeenDamaged
	p.hasJournal = seen.Journal
	p.transfer = seen.Transfer
	p.adoptedServer = seen.AdoptedServer
	p.formerServer = seen.FormerServer
	p.archive = seen.Archive
	p.localCopy = seen.LocalCopy
	p.outdated = seen.Outdated
	p.conflict = cmp.Or(p.conflict, storeOutdated.onlyIf(p.outdated.Cause != ""))
	return p
}

// Stores returns the two stores to query, with the identity and last commit that each should have.
//
// Normally they are the manifest's source and target. If a third store is the authority, or there is
// no manifest, the first result is the authority and the second is empty. If the selector was frozen
// by a migration whose manifest is not here, the first result is the store that was the authority
// before the freeze.
func (r LoadedManifest) Stores(o fence.Observation) (a, b manifest.Binding) {
	v, m, from := o.Authority(), r.Manifest, authority.Kind("")
	if r.classifySelector(o) == SelectorForeign {
		from = o.Selector.Frozen.From
		o.Selector = selectorBeforeFreeze(o.Selector)
		if s := o.Selector.Selection; s != nil {
			o.Selected, o.SelectedErr = s.StoreIdentity, nil // assume the selected identity; the query of the store checks it
		}
		v, m = o.Authority(), nil
	}
	if m != nil && identifyAuthority(m, o) != RoleOther {
		return expectedLastCommits(m)
	}
	a = manifest.Binding{Kind: v.Kind, Identity: v.Identity}
	if s := o.Selector.Selection; s != nil && (v.Blocked || v.Identity != "") {
		a = manifest.Binding{Kind: s.Provider, Identity: s.StoreIdentity, Tenant: s.TenantID}
	}
	if a.Kind == "" {
		a.Kind = from // the kind that the frozen selector records; the store may have been moved
	}
	return a, manifest.Binding{}
}

// selectorBeforeFreeze returns the selector that a frozen selector replaced.
func selectorBeforeFreeze(frozen fence.SelectorView) fence.SelectorView {
	original := frozen.Original()
	if !original.Present {
		return fence.SelectorView{State: fence.SelectorAbsent}
	}
	var s fence.Selection
	if err := json.Unmarshal([]byte(original.Text), &s); err != nil {
		return fence.SelectorView{State: fence.SelectorUnreadable, Problem: err.Error()}
	}
	return fence.SelectorView{State: fence.SelectorSelection, Selection: &s, Text: []byte(original.Text)}
}

// expectedLastCommits returns the source and the target with the last commit that each must have in the
// manifest's current phase. After a rollback has copied the target's commits, the source must reach
// the target's cursor. Its revision is not checked, because the source assigns its own revisions to
// those commits.
func expectedLastCommits(m *manifest.Manifest) (a, b manifest.Binding) {
	a, b = m.Source, m.Target
	if m.Rollback == nil || m.Rollback.RolledBackFrom.Cursor == 0 {
		return a, b
	}
	b = m.Rollback.RolledBackFrom
	if m.Phase == manifest.PhaseExported || m.Phase == manifest.PhaseRolledBack {
		a.Cursor, a.Revision = b.Cursor, ""
	}
	return a, b
}

// identifyAuthority says whether the authority is the manifest's source, its target or a third
// store. Source and target always differ in kind, so the kind is enough if no selector names an
// identity.
func identifyAuthority(m *manifest.Manifest, o fence.Observation) Role {
	v := o.Authority()
	is := func(b manifest.Binding) bool {
		return b.Kind == v.Kind && (v.Identity == "" || b.Identity == "" || selectsStore(o.Selector.Selection, b))
	}
	switch {
	case v.Blocked:
		return RoleNone
	case m == nil || is(m.Source):
		return RoleSource
	case is(m.Target):
		return RoleTarget
	}
	return RoleOther
}

func selectsStore(s *fence.Selection, b manifest.Binding) bool {
	return s != nil && s.Provider == b.Kind && s.StoreIdentity == b.Identity && s.TenantID == b.Tenant
}

// classifySelector says which store the selector names, or why it names none.
func (r LoadedManifest) classifySelector(o fence.Observation) Selected {
	m, view := r.Manifest, o.Selector
	switch {
	case view.State == fence.SelectorUnreadable:
		return SelectorUnreadable
	case view.State == fence.SelectorFrozen && m != nil && m.MigrationID == view.Frozen.MigrationID:
		return SelectorFrozen
	case view.State == fence.SelectorFrozen:
		return SelectorForeign
	case m != nil && selectsStore(view.Selection, m.Target):
		return SelectsTarget
	case view.State == fence.SelectorAbsent && o.Journal && records.ExportsUnselectedJournal(m):
		return SelectsTarget
	case m == nil || m.Fence == nil: // no migration has changed the selector
		if view.State == fence.SelectorAbsent && o.Authority().Blocked {
			return SelectorGone
		}
	case view.State == fence.SelectorAbsent && m.Selector.Present:
		return SelectorGone
	case view.State == fence.SelectorSelection && string(view.Text) != m.Selector.Text:
		if !selectsStore(view.Selection, m.Source) {
			return SelectsThird
		}
	}
	return SelectsSource
}

// classifyWriterFence says whether the writer fence is engaged, and whether this migration or LoopX
// engaged it.
func (r LoadedManifest) classifyWriterFence(f fence.WriterFence) WriterFence {
	switch f.State {
	case fence.WriterFenceAbsent:
		return WriterFenceAbsent
	case fence.WriterFenceUnreadable:
		return WriterFenceUnreadable
	}
	if m := r.Manifest; m != nil && m.Fence != nil && m.Fence.Import != nil {
		if f.ID == (fence.ColdImport{OperationID: m.Fence.Import.OperationID}).FenceID() {
			return WriterFenceOurs
		}
	}
	return WriterFenceLoopX
}

func worstHoldSeverity(seen Facts) Held {
	final := func(h manifest.Hold) bool { return !h.Acceptable }
	switch {
	case slices.ContainsFunc(seen.Holds, final):
		return HeldFinal
	case len(seen.Holds) > 0:
		return HeldAcceptable
	case seen.HoldsAsked:
		return HeldNone
	}
	return HeldUnasked
}

func newStoreStatus(b manifest.Binding, g StoreStatus) StoreState {
	s := StoreState{Kind: b.Kind, Where: g.Where, How: g.compareWithManifest(b), Damaged: g.Damaged, verified: g.Verified,
		location: g.Name, missingPrivilege: g.Lacks, inServer: b.Tenant != "", tenant: b.Tenant, viaService: b.Tenant == storename.ServiceTenant,
		otherIdentity: g.Asked && g.Err == nil && b.Identity != "" && g.Identity != b.Identity, writable: g.classifyFence() == FenceNone && g.End.Cursor > 0, expectedID: b.Identity, pinned: b.Cursor != 0, lastCursor: g.End.Cursor,
		lastDigest: g.Mark, diverged: g.Other, actualID: g.Identity, missingCommits: g.Missing}
	s.hasOwner = g.Lead != ""
	if s.How == StoreUnreachable {
		s.cause = explainUnreadStore(g.Err)
	}
	s.mayBeIndexDamage = diagnosis.Of(cmp.Or(g.Defect, g.Err)).MayBeIndexDamage()
	if s.Where == "" {
		s.Where = WhereUnasked
	}
	return s
}

// compareWithManifest compares the store with its expected identity and last commit.
func (g StoreStatus) compareWithManifest(expected manifest.Binding) Condition {
	switch {
	case leavesContentUnknown(g.Err) && !g.Damaged:
		return StoreUnreachable
	case errors.Is(g.Err, authority.ErrMissing):
		return StoreShorter
	case g.Err != nil:
		return StoreDamaged
	case !g.Asked:
		return StoreNotQueried
	case g.Other, expected.Identity != "" && g.Identity != expected.Identity:
		return StoreReplaced
	case g.End.Cursor < expected.Cursor:
		return StoreShorter
	case expected.Cursor == 0: // no last commit is recorded yet
		return StoreMatches
	case g.End.Cursor > expected.Cursor:
		return StoreLonger
	case expected.Revision != "" && g.End.Revision != expected.Revision:
		return StoreReplaced
	}
	return StoreMatches
}

// classifyFence says whether the store is fenced, and by which program. The id of every fence of
// loopx-migrate begins with the program's name.
func (g StoreStatus) classifyFence() OwnFence {
	switch {
	case !g.Asked || g.Err != nil:
		return FenceUnasked
	case g.Fence == "":
		return FenceNone
	case fenceid.IsOurs(g.Fence):
		return FenceOurs
	}
	return FenceForeign
}

// setProgressFromManifest sets the direction, the stage and the interrupted command from the
// manifest.
func (p *Position) setProgressFromManifest(m *manifest.Manifest) {
	stages := map[manifest.Phase]Stage{
		manifest.PhaseFrozen: StageFrozen, manifest.PhaseImported: StageCopied,
		manifest.PhaseVerified: StageCompared, manifest.PhasePromoted: StagePublished,
		manifest.PhaseTargetFenced: StageFrozen, manifest.PhaseExported: StageCompared,
		manifest.PhaseRolledBack: StageFinished,
	}
	p.Leg, p.Reached = Forward, stages[m.Phase]
	if m.Phase == manifest.PhasePlanned && m.Copied != nil {
		p.Reached = StagePreCopied
	}
	if i := m.Intent; i != nil {
		p.interrupted, p.Walk = i.Command, InterruptedInSteps

		if i.Command == request.CommandAbort {
			p.Walk = InterruptedInUndo
		}
	}
	p.isExport = records.IsExport(m)
	if records.IsRollingBack(m) { // an export passes through the states of a rollback
		p.interrupted = request.CommandRollback
	}
	verified := manifest.IsPromotionFinished(m)
	switch {
	case m.Phase == manifest.PhaseAborted:
		p.Leg = NoDirection
	case p.interrupted == request.CommandRollback && p.hasAcceptedLoss(m, hold.TargetRewound): // this rollback only undoes the promotion, and copies no commits
		p.Reached, p.Walk = StagePublished, InterruptedInUndo
	case m.Phase == manifest.PhasePromoted && verified && p.interrupted == "":
		p.Reached = StageFinished
	case m.Phase == manifest.PhasePromoted && verified: // only a rollback can begin after a finished migration
		p.Leg, p.Reached = Backward, StageLive
	case m.Rollback != nil:
		p.Leg = Backward
	}
}

// hasAcceptedLoss reports whether the operator accepted the given hold for the interrupted command.
// The hold is one that allows the command to lose the commits of the store that it takes out of use.
// An acceptance of commits_lost names a cursor, and no longer counts if that store has taken a later
// commit.
func (p Position) hasAcceptedLoss(m *manifest.Manifest, code string) bool {
	_, newStore := p.oldAndNewStore()
	return m.Intent != nil && slices.ContainsFunc(m.Accepted, func(a manifest.Accepted) bool {
		return a.Hold == code && a.OperationID == m.Intent.OperationID && (code != hold.CommitsLost || a.Record == newStore.lastCursorText())
	})
}

// isUnrecordedRollback reports whether the selector was frozen by a rollback that the manifest does
// not record. A rollback freezes with a different fence id than its migration.
func isUnrecordedRollback(m *manifest.Manifest, view fence.SelectorView) bool {
	return m.Rollback == nil && view.Frozen.FenceID == fenceid.OfRollback(m.MigrationID)
}

// isPublishedButUnverified reports whether the manifest records that the new store was published, but
// not that it passed the final verification. If the selector is frozen as well, that verification
// failed.
func isPublishedButUnverified(m *manifest.Manifest) bool {
	if rollback := m.Rollback; rollback != nil {
		return !rollback.RestoredAt.IsZero() && m.Phase != manifest.PhaseRolledBack
	}
	return records.PromotionAwaitsVerification(m)
}

// manifestOutdated reports whether the selector or a fence shows more progress than the manifest.
// Commands always write the manifest first, so such a manifest was restored from an older backup or
// belongs to a copy of the runtime root.
func (p Position) manifestOutdated(m *manifest.Manifest, view fence.SelectorView) bool {
	fenced := p.Fence == FenceOurs
	switch {
	case p.Selector == SelectorFrozen:
		return m.Fence == nil || isUnrecordedRollback(m, view)
	case p.Leg == Forward && p.Reached == StageFinished:
		return p.Leads == RoleSource && !fenced || p.Leads == RoleTarget && fenced
	case !p.inProgress():
		return p.Leads == RoleTarget && !fenced || p.Leads == RoleSource && fenced
	case p.Leg == Forward && p.Reached < StagePublished && p.Selector == SelectsTarget:
		return p.interrupted != request.CommandPromote && p.interrupted != request.CommandCutover && p.interrupted != request.CommandAbort
	}
	return false
}

// includeStepsNotYetInManifest accounts for steps that ran after the manifest was last saved: the
// new store may already be at its default location, or the selector may already name it.
func (p *Position) includeStepsNotYetInManifest() {
	newStore, published := p.B, p.Selector == SelectsTarget || p.Leads == RoleTarget
	if p.Leg == Backward {
		// An absent selector may be the source's original state, or may have been removed by hand.
		// In the second case the target is still at its default location.
		newStore = p.A
		published = p.Selector == SelectsSource && p.B.Where != WhereHome || p.Leads == RoleSource && !p.hasNoAuthority()
	}
	switch {
	case !p.inProgress() || p.Incident || p.Walk == InterruptedInUndo:
	case published:
		p.Reached = StagePublished
	case p.hasNoAuthority() && p.Reached == StageCompared && newStore.Where == WhereHome:
		p.Reached = StageInstalled
	case p.interrupted == request.CommandCutover && p.inDowntime() && p.Selector == SelectsSource:
		// The selector is restored: the cutover was undoing itself.
		p.Walk = InterruptedInUndo
	}
}
