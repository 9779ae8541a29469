package cutover

import (
	"context"
	"path/filepath"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/export"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/goal/discovery"
	"github.com/loopx-project/loopx-migrate/internal/goal/history"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/git"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// planFromLiveSource plans a command whose source still takes writes. The source must be the
// authority, its history must verify, and it must still contain the commit that the preview pinned.
func (pl planner) planFromLiveSource(ctx context.Context) (Plan, error) {
	p := pl.newPlan()
	p.Manifest = authority.Digest{}
	if err := checkSupportedMove(pl.seen, p); err != nil {
		return p, err
	}
	g := pl.f.Goal()
	source := pl.seen.Authority()
	traits := g.Endpoint(&manifest.Manifest{Source: source}, storeops.Source).Traits()
	if err := hold.RefuseMarkdownFlags(pl.r.WritersStopped, pl.r.HandoffMode); err != nil && !traits.IsMarkdown {
		return p, err
	}
	if err := pl.resolveTargetIdentity(ctx, pl.r.To, &p); err != nil {
		return p, err
	}
	// The cursor is left out: the whole history must fit the target, even if part is copied already.
	target := manifest.Binding{Kind: p.Target.Kind, Tenant: p.Target.Tenant}
	if err := pl.checkTargetServerTakesCopy(ctx, target); err != nil {
		return p, err
	}
	pl.planQuarantineOfAbandonedCopy(ctx, &p, target)
	if err := pl.planQuarantineOfRetiredRows(ctx, &p, target); err != nil {
		return p, err
	}
	ctx = p.measureSizes(ctx, source, target)
	if traits.IsMarkdown {
		return pl.planFromMarkdownFiles(ctx, p)
	}
	live := g.Live(source, driver.AccessReadOnly)
	found, err := storeops.VerifyLiveSource(ctx, g, pl.seen.Snapshot.Manifest, live, target, pl.r.Through)
	if err != nil {
		return p, err
	}
	// import --follow may advance the candidate meanwhile.
	p.Target.Cursor = 0
	p.Target.Revision = ""
	p.Target.Copied = found.Copied
	p.verifiedStore = &found.Verification
	p.Source = PlanSide{
		Kind:     source.Kind,
		Identity: found.Identity,
		Tenant:   source.Tenant,
		// The path distinguishes a copied runtime root, whose store has the same identity.
		Place: request.Target{Path: pl.f.Place.Root()}.LocationDigest(),
	}
	p.pinCommit(&p.Source, found.At)
	if m := pl.seen.Snapshot.Manifest; found.Copied != 0 {
		p.Source.Cursor = m.Following.Since
		p.Source.Revision = m.Following.Revision
	}
	target.Identity = p.Target.Identity
	pl.warnOfSlowJournal(ctx, &p, target, found.Longest)
	p.Holds, err = pl.migrationHolds(ctx, p, found)
	return p, err
}

// planQuarantineOfAbandonedCopy adds that effect to the plan, if the target's location has such a copy.
func (pl planner) planQuarantineOfAbandonedCopy(ctx context.Context, p *Plan, target manifest.Binding) {
	old := pl.f.findAbandonedCopy(ctx, pl.seen.Snapshot.Manifest, target)
	if old == nil || p.Target.Elsewhere {
		return
	}
	p.clearsTarget = true
	if old.MigrationID != p.MigrationID {
		effect := "quarantine the copy that migration " + old.MigrationID + " left in " + target.Kind.Called() +
			"; it was never published"
		p.Effects = append(p.Effects, effect)
		text := "an earlier attempt left one in " + target.Kind.Called() + "; it goes to quarantine"
		p.Notes = append(p.Notes, Note{"Old copy", text})
	}
}

// checkSupportedMove refuses a plan whose source, target or Goal id rules out a migration.
func checkSupportedMove(seen observe.State, p Plan) error {
	switch {
	case seen.Verdict.Blocked:
		refusal := failure.Refuse(failure.KindUnproved, seen.Verdict.Reason,
			"LoopX has no store to use: %s", seen.Verdict.Detail)
		return observe.PreferReadError(seen.Observation, refusal)
	case !canonical.ValidID(p.GoalID):
		return failure.Refuse(failure.KindUsage, "goal_id_not_one_segment",
			"the Goal id %q begins or ends with white space, which no store accepts; correct it in the registry", p.GoalID)
	case p.Target.Kind == "":
		return failure.Refuse(failure.KindUsage, "target_required",
			"%s needs --to with the new store: sqlite, journal or postgres", p.Command)
	case seen.Verdict.Kind == p.Target.Kind:
		return failure.Refuse(failure.KindRefused, "already_authority", "it is already in %s", p.Target.Kind.Called())
	case p.Target.Elsewhere && p.Command != request.CommandImport:
		return notPromotableError()
	}
	return nil
}

func notPromotableError() error {
	return failure.Refuse(failure.KindRefused, "target_not_promotable",
		"LoopX can use a store only at its default location, so --to cannot have a path")
}

// resolveTargetIdentity sets the target's identity if its location dictates one, as a server and a
// folder of journals do. Otherwise the plan keeps the identity that it generated. It refuses if the
// location's identity has changed since the migration began.
func (pl planner) resolveTargetIdentity(ctx context.Context, to request.Target, p *Plan) error {
	if p.Target.Elsewhere && !to.Elsewhere() {
		return nil // the open migration's target is at another path, and keeps its identity
	}
	target := manifest.Binding{Kind: p.Target.Kind, Tenant: p.Target.Tenant}
	found, err := pl.f.Goal().InheritedIdentity(ctx, target, to.Path)
	if err != nil || found == "" {
		return explainTargetWithoutIdentity(err)
	}
	if m := pl.seen.Snapshot.Manifest; m != nil && m.MigrationID == p.MigrationID && m.Target.Identity != found {
		return failure.Refuse(failure.KindConflict, "target_identity_changed",
			"the store identity at the target's location has changed since this migration began")
	}
	p.Target.Identity = found
	return nil
}

// migrationHolds collects the holds against migrating a live source. For a cutover they include
// those about its rehearsal.
func (pl planner) migrationHolds(ctx context.Context, p Plan, found storeops.LiveVerification) ([]hold.Hold, error) {
	g := pl.f.Goal()
	holds := found.Oversized
	if len(found.Head) > 0 {
		holds = append(holds, hold.Head(found.Head, p.GoalID, found.Identity)...)
	}
	source := manifest.Binding{Kind: p.Source.Kind, Identity: p.Source.Identity, Tenant: p.Source.Tenant}
	target := manifest.Binding{Kind: p.Target.Kind, Tenant: p.Target.Tenant}
	if p.Phase == manifest.PhasePlanned { // rows that this migration imported into a server earlier are no obstacle
		target.Identity = p.Target.Identity
	}
	pair := &manifest.Manifest{MigrationID: p.MigrationID, Source: source, Target: target, Retained: p.retained}
	if movingCommands[p.Command] == storeops.OutOfServer {
		holds = append(holds, storeops.LiveStoreHolds(ctx, g, pair, storeops.Source, found.Newest())...)
		holds = pl.addFolderAndLockHolds(holds, pair)
	}
	occupied, err := pl.targetLocationHolds(ctx, p, pair)
	if err != nil {
		return nil, err
	}
	local := found.Lineage
	if source.Tenant != "" && p.sizes != nil {
		local.Bytes = p.sizes.LocalBytes() // the server may keep every state whole, and the target will not
	}
	room, err := g.TargetHolds(target, local)
	if err != nil {
		return nil, err
	}
	room = pl.dropHoldIfHookConnects(ctx, room, target)
	inPlace := g.Live(source, driver.AccessReadOnly)
	if len(found.Head) > 0 {
		target.Identity = p.Target.Identity
		long, err := g.JournalSizeHolds(ctx, inPlace, target, found.Longest)
		if err != nil {
			return nil, err
		}
		holds = append(holds, long...)
	}
	around, err := discovery.OtherActivity(pl.f.Place, pl.f.Registration)
	if err != nil {
		return nil, err
	}
	inServer, err := pl.serverHolds(ctx, source, target)
	if err != nil {
		return nil, err
	}
	holds = slices.Concat(holds, occupied, room, around, inServer)
	if p.Command == request.CommandCutover {
		inPlace.Access = driver.AccessLive
		rehearsal, err := pl.rehearsalHolds(ctx, p, inPlace)
		if err != nil {
			return nil, err
		}
		holds = append(holds, rehearsal...)
	}
	hold.Sort(holds)
	return holds, nil
}

// rehearsalHolds returns the holds for a required rehearsal that is missing or outdated. It checks only that
// the source contains the rehearsed commit, because this command or the freeze has already verified the
// history.
func (pl planner) rehearsalHolds(ctx context.Context, p Plan, source driver.Ref) ([]hold.Hold, error) {
	promotion := hold.Promotion{
		GoalID:   p.GoalID,
		From:     p.Source.Kind,
		To:       p.Target.Kind,
		Identity: p.Source.Identity,
		Cursor:   max(p.Source.Cursor, p.Target.Copied),
		Program:  pl.f.Program,
		At:       pl.f.Now(),
	}
	holds, err := pl.r.Demand.Holds(promotion, func(g *hold.Rehearsed) (passes bool, err error) {
		if !reconcile.Traits(pl.f.Goal(), source.Kind).CanReadLive {
			return true, nil
		}
		err = pl.f.Goal().With(ctx, source, func(store authority.History) error {
			head, err := store.Load(ctx)
			if err != nil || g.Cursor == 0 || head.Cursor < g.Cursor {
				return err
			}
			page, err := store.Scan(ctx, g.Cursor-1, 1)
			passes = err == nil && len(page.Transactions) == 1 && page.Transactions[0].Revision == g.Revision
			return err
		})
		return passes, err
	})
	for i, h := range holds {
		if h.Code == hold.RehearsalMissing || h.Code == hold.RehearsalOutdated {
			holds[i].Remedy = adviseRehearsal(p, h)
		}
	}
	return holds, err
}

// adviseRehearsal says how to get a rehearsal of a plan. The Goal of a promote is frozen, and cannot be rehearsed.
func adviseRehearsal(p Plan, h hold.Hold) string {
	rehearse := reason.QuoteRehearse(string(p.Target.Kind))
	if p.Command == request.CommandPromote && h.Record == "another_program" {
		return "promote with the build that has rehearsed; or run `abort --confirm` and " +
			rehearse + ", and freeze again"
	}
	if p.Command == request.CommandPromote {
		return "give `--rehearsal FILE` a result from before the freeze; without one, run `abort --confirm` and " +
			rehearse + ", and freeze again"
	}
	return "run " + rehearse + " with a new FILE, and give that as `--rehearsal FILE`"
}

// planFromMarkdownFiles plans a command whose source is the live Markdown files. The files have no commits,
// so the plan digest covers their holds instead of their content. The command migrates whatever the files
// contain when they are fenced. A write after the preview is therefore migrated too, unless it causes a new
// hold.
func (pl planner) planFromMarkdownFiles(ctx context.Context, p Plan) (Plan, error) {
	if pl.r.Command == request.CommandImport {
		return p, failure.Refuse(failure.KindRefused, "source_not_frozen",
			"Markdown files can be imported only while the Goal is frozen")
	}
	live, err := pl.f.Goal().AdmitFiles()
	if err != nil {
		return p, err
	}
	if p.retained, err = pl.verifyArchiveOfLastRollback(ctx, pl.seen.Snapshot.Manifest); err != nil {
		return p, err
	}
	if live.Mode = pl.r.HandoffMode; live.Mode == autoMode {
		live.Mode = hold.SuggestMode(live)
	}
	goal := markdown.Inspect(live, pl.f.Now())
	p.Mode = hold.ChangeOfMode(goal)
	p.Notes = append(p.Notes, previewNotesOnMarkdown(pl.f.Goal(), goal)...)
	p.Notes = append(p.Notes, pl.f.previewNotesOnStorageTarget()...)
	if !pl.r.Execute && git.Tracks(ctx, pl.f.Registration.StateFile) {
		p.Notes = append(p.Notes, clonesNote)
	}
	holds, err := pl.markdownHolds(goal)
	if err != nil {
		return p, err
	}
	p.Accepted = pl.renewAcceptances(goal, holds)
	strays, err := pl.planStrayFiles(ctx, &p)
	if err != nil {
		return p, err
	}
	holds = append(holds, strays...)
	pl.describeRunningLeases(&p, holds, leasesOfMarkdownFiles(goal))
	// Markdown files have no store identity, so their paths tell this Goal from another with the
	// same id.
	p.Source = PlanSide{
		Kind:  pl.seen.Verdict.Kind,
		Place: request.Target{Path: pl.f.Place.Root() + "\n" + pl.f.Registration.StateFile}.LocationDigest(),
	}
	var found storeops.LiveVerification
	if _, err := goal.Projection(); err == nil {
		if found, err = pl.verifyLiveFiles(ctx, p); err != nil {
			return p, err
		}
		p.Source.Identity = found.Identity
		p.Source.Cursor = found.At.Cursor
		p.verifiedFiles = &found.Verification
	}
	others, err := pl.migrationHolds(ctx, p, found)
	if err != nil {
		return p, err
	}
	attested := hold.Hold{
		Code:   hold.WritersRunning,
		Record: "operator",
		Detail: "you have not confirmed that old LoopX releases, editors and scripts are stopped; the move cannot lock them out",
	}
	pl.acceptIfWritersStopped(&p, &attested)
	p.Holds = append(hold.OncePerRecord(append(holds, others...)), attested)
	hold.Sort(p.Holds)
	pl.addRepairCommands(&p, goal)
	return p, nil
}

// verifyLiveFiles verifies the history that the planned move would make of the Markdown files.
func (pl planner) verifyLiveFiles(ctx context.Context, p Plan) (storeops.LiveVerification, error) {
	planned := &manifest.Manifest{
		Source:   pl.seen.Authority(),
		Retained: p.retained,
		Mode:     p.Mode,
	}
	source, err := pl.f.Goal().Endpoint(planned, storeops.Source).Ref(storeops.DefaultLocation, driver.AccessReadOnly)
	if err != nil {
		return storeops.LiveVerification{}, err
	}
	target := manifest.Binding{Kind: p.Target.Kind, Tenant: p.Target.Tenant}
	return storeops.VerifyLive(ctx, pl.f.Goal(), source, target, pl.r.Through)
}

// acceptIfWritersStopped accepts a hold about running writers, if the request attests that they are stopped.
func (pl planner) acceptIfWritersStopped(p *Plan, h *hold.Hold) {
	if !pl.r.WritersStopped {
		return
	}
	h.Accepted = true
	h.Detail = history.WritersStopped
	p.Accepted = append(p.Accepted, manifest.Accepted{
		Hold:   h.Code,
		Record: h.Record,
		Owner:  pl.f.Principal,
		Reason: h.Detail,
	})
}

// markdownHolds returns the holds that the Markdown files cause. One of them, hold.OldRelease, depends on
// what an old LoopX release wrote into the lock file. A migration overwrites that text when it takes the
// lock, and the operator's acceptance counts for that migration only. So if an earlier migration accepted the
// hold, it is raised again until LoopX rewrites the lock file.
func (pl planner) markdownHolds(goal *markdown.Goal) ([]hold.Hold, error) {
	id := pl.f.Place.GoalID()
	holds := hold.Files(goal, id, pl.f.Registration)
	pl.locateMarkdownHolds(holds, goal)
	if len(goal.Files.LockHolder) > 0 {
		return holds, nil
	}
	earlier := []*manifest.Manifest{pl.seen.Snapshot.Manifest}
	for _, closed := range observe.ClosedMigrationIDs(pl.seen) {
		snap, err := pl.f.Folder.LoadClosed(closed)
		if err != nil {
			return nil, err
		}
		earlier = append(earlier, snap.Manifest)
	}
	for _, m := range earlier {
		if m != nil && reconcile.Accepts(m.Accepted, hold.OldRelease) {
			holds = append(holds, hold.Hold{
				Code:       hold.OldRelease,
				Record:     id,
				Acceptable: true,
				Detail:     "LoopX 1.1.0 or earlier held the lock before an earlier migration, and releases before 1.0.4 can write to a frozen Goal",
			})
		}
	}
	return hold.OncePerRecord(holds), nil
}

// verifyArchiveOfLastRollback returns the archive of the history that the last rollback to Markdown files
// wrote, or nil if there is none. The next migration starts from that history, so the function refuses an
// archive that does not match its recorded digest.
func (pl planner) verifyArchiveOfLastRollback(ctx context.Context, m *manifest.Manifest) (*manifest.Archive, error) {
	archive := m.RetainedArchive()
	if archive == nil {
		return nil, nil
	}
	seal, err := export.VerifyFile(ctx, filepath.Join(pl.f.Place.Root(), filepath.FromSlash(archive.Where)))
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	if diagnosis.IsUnread(err) {
		return nil, err
	}
	if err != nil || seal.SHA256 != archive.SHA256 {
		return nil, &failure.Refusal{
			Kind:   failure.KindUnproved,
			Reason: "retained_history_damaged",
			Err:    err,
			Sentence: "the archive " + archive.Where +
				" from the last return to Markdown is missing or damaged; a migration would lose its receipts",
		}
	}
	return archive, nil
}

// useRecordedStateFile makes later commands of a migration from Markdown files use the state file
// that the migration began with, whatever their flags say.
func (f *Flow) useRecordedStateFile(seen observe.State, r request.Request) error {
	m := seen.Snapshot.Manifest
	if m == nil || startsMigration(r.Command, m.Phase) || !f.Goal().Endpoint(m, storeops.Source).Traits().IsMarkdown {
		return nil
	}
	path, err := storeops.StateFileOf(f.Goal(), m)
	if err == nil && path != f.Registration.StateFile {
		f.Registration.StateFile = path
	}
	return err
}
