package adopt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// planWhichCopyContinues compares every copy of the Goal and plans to continue with the one that
// has all commits. Commits that the chosen copy lacks become holds.
func (a *adoption) planWhichCopyContinues(ctx context.Context) (err error) {
	if a.resuming {
		a.noteLostOperationsAndEpochs(nil, a.lastSeen.Epochs)
	}
	if a.isSimpleFailover() && !a.damaged && a.outdatedBecause == "" {
		return a.addHoldIfSeenCommitsLost(ctx, a.serverRef)
	}
	copies, err := a.readCopies(ctx)
	if err != nil {
		return err
	}
	a.findUnreadServers(copies)
	copies = a.setAsideClosedServerCopies(copies)
	if len(copies) == 0 {
		return a.noCopyLeftError()
	}
	var damaged []reconcile.Copy
	a.copies, damaged = reconcile.Separate(a.snap.Manifest, copies)
	diverged := a.chooseCopy()
	if len(damaged) > 0 {
		if err := a.planRepair(ctx, damaged); err != nil {
			return err
		}
	}
	a.action, a.resetSeen = actionReconcile, true
	a.addPlanEffect("continue with " + a.describeCopy(a.chosen) + "; every other copy is taken out of use and kept")
	for _, i := range diverged {
		a.addDivergenceHold(a.copies[i])
	}
	if a.closesManifest = a.snap.Manifest != nil && !a.manifestStaysValid(); a.closesManifest {
		a.addPlanEffect(records.DescribeClosing(a.snap.Manifest) + "; use cutover to move the Goal")
	}
	if err := a.addHoldIfRecordedCommitsLost(ctx); err != nil {
		return err
	}
	if err := a.addHoldIfMarkdownHasLaterWork(ctx); err != nil {
		return err
	}
	a.reportClosedServerCopies()
	a.reportReturnToFormerServer()
	if len(a.plan.Holds) == 0 {
		cause := cmp.Or(a.outdatedBecause, "the selected store was restored or lost")
		if a.observed.Verdict.Reason == "selector_missing" {
			cause = "no selector names the Goal's store, and " + a.describeCopy(a.chosen) + " has every commit that was found"
		}
		a.addHold(hold.Outdated, string(a.chosen.Ref.Kind), cause+"; "+undetectableLossDetail, "record the store's newest commit")
		a.plan.Holds[0].Remedy = "if a backup is newer than " + a.describeCopy(a.chosen) + ", restore it instead"
	}
	return nil
}

// chooseCopy picks the undamaged copy to continue with, and returns the indexes of the copies that
// have commits which it lacks.
func (a *adoption) chooseCopy() (diverged []int) {
	if len(a.copies) == 0 {
		return nil
	}
	trusted := 0
	for i, c := range a.copies {
		if c.Ref.Tenant != "" && a.trustsServerCopy() {
			trusted = i
			break // the newest
		}
	}
	a.chosen = reconcile.Choose(a.copies, trusted)
	for i, c := range a.copies {
		if c.Shared(a.chosen.History) < c.End() {
			diverged = append(diverged, i)
		}
	}
	return diverged
}

const undetectableLossDetail = "lost commits can be detected only if this host saw them or another copy has them"

// isSimpleFailover reports whether the server is the authority and no other copy can have newer
// commits, as after an ordinary failover. The copies then need no comparison.
func (a *adoption) isSimpleFailover() bool {
	m := a.snap.Manifest
	return a.selectorNamesServer() && a.serverState.Open && a.serverState.End.Cursor > 0 && (m == nil ||
		m.Phase == manifest.PhasePromoted && m.Intent == nil && m.Target.Tenant != "" && m.Target.Cursor <= a.serverState.End.Cursor && !a.serverIsOlderThanManifest())
}

func (a *adoption) selectorNamesServer() bool {
	s := a.observed.Observation.Selector.Selection
	return s != nil && s.TenantID != "" && !a.storeTraits(a.observed.Verdict.Kind).IsMarkdown
}

// serverIsOlderThanManifest reports whether the server lacks changes of the fence or owner that the
// manifest records, as after a restore of the database.
func (a *adoption) serverIsOlderThanManifest() bool {
	recorded := a.recordedLead(a.serverState)
	return recorded != nil && a.serverState.LeadEpoch < recorded.Epoch
}

// trustsServerCopy reports whether the server's copy is trusted over the local ones: this runtime
// root has to claim the Goal, and the server shows no sign of a restore.
func (a *adoption) trustsServerCopy() bool { return a.mustClaim && !a.serverIsOlderThanManifest() }

// readCopies reads and verifies every copy of the Goal. It sorts them so that the copy whose choice
// would disturb the fewest agents comes first, because chooseCopy takes the first of several equal
// copies.
func (a *adoption) readCopies(ctx context.Context) ([]reconcile.Copy, error) {
	g := a.flow.Goal()
	copies, err := reconcile.Local(ctx, g, a.snap.Manifest, a.observed.Observation)
	if err == nil && len(copies) == 0 && a.lost != nil { // the Goal had returned to this server, so no store was retired
		a.revivesCopy = true
		return reconcile.LastKeptByAdoption(ctx, g)
	}
	if err != nil {
		return nil, err
	}
	served, err := reconcile.ReadServerCopies(ctx, g, a.snap.Manifest, a.serverRef, a.serverState)
	for _, c := range served {
		c.Selected = a.selectorNamesServer()
		copies = append(copies, c)
	}
	rank := func(c reconcile.Copy) int {
		inServer := c.Ref.Tenant != ""
		return slices.Index([]bool{inServer && a.serverState.Open && a.trustsServerCopy(), c.Selected, reconcile.InPlace(g, c.Ref), inServer, true}, true)
	}
	slices.SortStableFunc(copies, func(x, y reconcile.Copy) int { return cmp.Compare(rank(x), rank(y)) })
	return copies, err
}

func (a *adoption) describeCopy(c reconcile.Copy) string {
	switch {
	case c.Ref.Quarantine != "":
		return "the quarantined copy in PostgreSQL"
	case c.Ref.Tenant != "", reconcile.InPlace(a.flow.Goal(), c.Ref):
		return c.Ref.Kind.Called()
	}
	return "the copy at " + a.flow.Goal().Where(c.Ref)
}

// addDivergenceHold adds the hold for a copy that has, or may have, commits which the chosen copy
// lacks.
func (a *adoption) addDivergenceHold(c reconcile.Copy) {
	if c.Unfenced {
		a.noteLostOperationsAndEpochs(nil, reconcile.EpochsInLeaseFiles(a.flow.Place, a.flow.Registration.StateFile))
		a.addHold(hold.OtherCommits, string(c.Ref.Kind), "the Markdown files accept writes and keep no history: "+
			"anything written to them is missing from "+a.describeCopy(a.chosen), "fence the Markdown files; copy out any new Todos first")
		return
	}
	shared := c.Shared(a.chosen.History)
	work := c.WorkAfter(shared)
	a.noteLostOperationsAndEpochs(work, c.Epochs)
	if len(work) == 0 {
		return
	}
	if c.Ref.Tenant != "" {
		a.giveUpServerCopy(c)
	}
	a.addHold(hold.OtherCommits, c.End().String(), fmt.Sprintf("%s has %d commit(s) after cursor %s that are not in %s; agents may hold receipts for them",
		a.describeCopy(c), len(work), shared, a.describeCopy(a.chosen)), "leave those commits in the unused copy; nothing is merged")
}

// addHoldIfMarkdownHasLaterWork applies if the Goal had returned to its Markdown files, and a backup has brought their
// writer fence back. Fenced files are not among the copies, because they normally only show a store.
func (a *adoption) addHoldIfMarkdownHasLaterWork(ctx context.Context) error {
	g := a.flow.Goal()
	m := a.snap.Manifest
	if !reconcile.PredatesRollback(g, m) || !a.storeTraits(m.Source.Kind).IsMarkdown {
		return nil
	}
	isFenced := a.observed.Observation.WriterFence.State == fence.WriterFenceEngaged
	if !isFenced || a.damaged {
		return nil // the files are among the copies, or the damage has its own hold
	}
	head, err := storeops.Query(ctx, g.Stores, a.chosen.Ref, authority.History.Load)
	if err != nil {
		return err
	}
	files, err := g.LoadFiles()
	if err != nil {
		return err
	}
	if markdown.StrayWork(files, a.flow.Now(), head.Projection).None() {
		return nil
	}
	a.noteLostOperationsAndEpochs(nil, reconcile.EpochsInLeaseFiles(a.flow.Place, a.flow.Registration.StateFile))
	a.addHold(hold.OtherCommits, string(authority.KindLegacy),
		"the Markdown files have work from after the rollback, which is missing from "+a.describeCopy(a.chosen),
		"leave the Markdown files fenced; copy out any new Todos first")
	return nil
}

// noteLostOperationsAndEpochs collects operations that must not run again, and lease epochs that
// must not be issued again.
func (a *adoption) noteLostOperationsAndEpochs(operations []string, epochs map[string]int64) {
	a.lostOperations = append(a.lostOperations, operations...)
	for todo, epoch := range epochs {
		a.lostEpochs[todo] = max(a.lostEpochs[todo], epoch)
	}
}

// lastHeadInManifest returns the newest commit that the manifest records, or the zero value without a
// manifest.
func (a *adoption) lastHeadInManifest() manifest.Binding {
	switch m := a.snap.Manifest; {
	case m == nil:
		return manifest.Binding{}
	case m.Rollback != nil && m.Rollback.RolledBackFrom.Cursor != 0:
		return m.Rollback.RolledBackFrom
	default:
		return m.Source
	}
}

// manifestStaysValid reports whether the manifest will still describe the Goal once the chosen copy
// is the authority.
func (a *adoption) manifestStaysValid() bool {
	m, last := a.snap.Manifest, a.lastHeadInManifest()
	switch {
	case m.Intent != nil, !a.chosen.Selected, !a.chosen.Unfenced && !a.chosen.Has(last.Cursor, last.LogicalDigest):
		return false
	case reconcile.PredatesRollback(a.flow.Goal(), m):
		return false
	case m.Phase == manifest.PhasePromoted: // a rollback needs the source exactly as it was retired
		return a.chosen.Ref.Kind == m.Target.Kind && (m.Source.Tenant == "" || !a.mustClaim)
	}
	return m.Phase.Closed() && a.chosen.Ref.Kind == m.Source.Kind
}

// addHoldIfRecordedCommitsLost adds a hold if the manifest or seen.json records commits that the
// chosen copy lacks.
func (a *adoption) addHoldIfRecordedCommitsLost(ctx context.Context) error {
	if a.chosen.Unfenced {
		return nil
	}
	end, last, before := a.chosen.End(), a.lastHeadInManifest(), len(a.plan.Holds)
	for _, c := range a.copies {
		inUse := c.Ref.Tenant != "" && c.Ref.Quarantine == "" || reconcile.InPlace(a.flow.Goal(), c.Ref)
		recovered := c.End() < a.lastSeen.Cursor && c.End() < end
		if inUse && !recovered && c.Ref.Identity == a.lastSeen.Identity && a.lastSeen.Cursor >= max(1, last.Cursor) {
			if err := a.addHoldIfSeenCommitsLost(ctx, c.Ref); err != nil {
				return err
			}
		}
	}
	switch known := max(a.lastSeen.Cursor, last.Cursor); {
	case len(a.plan.Holds) > before, known <= a.lastCursorReportedLost():
	case known > end:
		a.noteLostOperationsAndEpochs(a.lastSeen.Operations, a.lastSeen.Epochs)
		a.addHold(hold.CommitsMissing, end.String(), describeMissingCommits(known-end, known)+a.noteLostEpochsOfJoinedHosts(ctx, a.chosen.Ref, end), skipMissingEffect)
	case !a.chosen.Has(last.Cursor, last.LogicalDigest):
		a.noteLostOperationsAndEpochs(a.lastSeen.Operations, a.lastSeen.Epochs)
		a.addHold(hold.CommitsMissing, last.Cursor.String(), describeMissingCommits(1, last.Cursor), skipMissingEffect)
	}
	return nil
}

// addHoldIfSeenCommitsLost adds a hold if a store no longer has commits that this host saw in it.
func (a *adoption) addHoldIfSeenCommitsLost(ctx context.Context, ref driver.Ref) error {
	ref.Marked = a.lastSeen.Cursor
	state, err := a.flow.Stores.Glance(ctx, ref)
	if err != nil {
		return err
	}
	n, operations, err := storeops.CountMissingCommits(ctx, a.flow.Goal(), ref, state, a.lastSeen)
	if err != nil || n == 0 {
		return err
	}
	a.noteLostOperationsAndEpochs(operations, a.lastSeen.Epochs)
	isCountExact := len(operations) < len(a.lastSeen.Operations) // only a server's operations are remembered
	a.isServerUnchanged = isCountExact && state.End.Cursor+n == a.lastSeen.Cursor
	detail := describeMissingCommits(n, a.lastSeen.Cursor) + a.noteLostEpochsOfJoinedHosts(ctx, ref, a.lastSeen.Cursor-min(n, a.lastSeen.Cursor))
	a.resetSeen = true
	// The cursor in the hold is capped at the last commit that this host saw, so that commits beyond
	// it do not invalidate the operator's --accept.
	record := min(state.End.Cursor, a.lastSeen.Cursor).String()
	// For SQLite the hold's code is other_commits instead of commits_missing, because operators'
	// existing scripts pass that code to --accept.
	if ref.Path != "" && !a.storeTraits(ref.Kind).HasNoFence {
		a.addHold(hold.OtherCommits, record, detail, skipMissingEffect)
	} else {
		a.addHold(hold.CommitsMissing, record, detail, skipMissingEffect)
	}
	return nil
}

const skipMissingEffect = "continue without the missing commits; an agent that repeats one may have it applied again"

func describeMissingCommits(n, through authority.Cursor) string {
	return fmt.Sprintf("at least %s commit(s) up to cursor %s are missing; agents may hold receipts for them", n, through)
}

func (a *adoption) storeTraits(kind authority.Kind) storeops.StoreTraits {
	return reconcile.Traits(a.flow.Goal(), kind)
}

// loadLastSeenCommit reads seen.json, which records the newest commit that this host saw. It adds a
// hold if the file is damaged.
func (a *adoption) loadLastSeenCommit() (err error) {
	a.lastSeen, err = a.flow.Folder.Seen()
	if _, damaged := errors.AsType[*manifest.TamperedError](err); !damaged {
		return err
	}
	a.resetSeen = true
	a.addHold("seen_unreadable", "seen.json", "the file is damaged, so commits that went missing since it was written cannot be detected",
		"write seen.json again with the newest commit")
	return nil
}
