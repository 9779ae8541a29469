package cutover

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/history"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/manifest"
)

func (pl planner) planFreeze(ctx context.Context) (Plan, error) {
	if err := pl.checkSameTarget(); err != nil {
		return Plan{}, err
	}
	if err := checkSchemaOfLocalCopy(ctx, pl.f.Goal(), pl.seen.Snapshot.Manifest); err != nil {
		return Plan{}, err
	}
	p, err := pl.planWithLoopXCheck(ctx)
	if err == nil {
		pl.addStepwiseDowntime(ctx, &p)
	}
	p.Effects = slices.Concat(pl.describeEffects(p.Source.Kind, p.Target.Kind), p.Effects, hold.ModeMeans(p.Mode))
	return p, err
}

func (pl planner) planImport(ctx context.Context) (p Plan, err error) {
	m := pl.seen.Snapshot.Manifest
	if m == nil || startsMigration(pl.r.Command, m.Phase) || m.Phase == manifest.PhasePlanned {
		if err := pl.checkSameTarget(); err != nil {
			return Plan{}, err
		}
		p, err = pl.planFromLiveSource(ctx) // no agent uses the copy yet, so LoopX is not checked
	} else {
		p = pl.newPlan()
		err = errors.Join(storeops.RefuseToFollowFrozen(pl.r.Follow), checkStillFrozen(pl.seen, m), pl.checkSameTarget())
		if err == nil {
			err = pl.logInToServer(ctx, m)
		}
		if err == nil {
			err = pl.checkTargetServerTakesCopy(ctx, manifest.Binding{Kind: m.Target.Kind, Tenant: m.Target.Tenant})
		}
	}
	p.Effects = append(pl.describeEffects(p.Source.Kind, p.Target.Kind), p.Effects...)
	if pl.r.Follow {
		p.Effects = append(p.Effects, "keep copying and comparing new commits until the command is stopped")
	}
	return p, err
}

// logInToServer fails if a move's server cannot be used. Otherwise the command would record its intent first, and
// leave it unfinished.
func (pl planner) logInToServer(ctx context.Context, m *manifest.Manifest) error {
	server := records.ServerOf(m)
	if server.Tenant == "" {
		return nil
	}
	g := pl.f.Goal()
	_, err := g.Stores.Glance(ctx, g.Live(server, driver.AccessReadOnly))
	if err != nil && failure.AsRefusal(err).Kind == failure.KindUnreachable {
		return err
	}
	return nil // the steps judge what the server holds
}

func (pl planner) planPromote(ctx context.Context) (Plan, error) {
	p := pl.newPlan()
	m := pl.seen.Snapshot.Manifest
	if m.Target.Elsewhere {
		return p, notPromotableError()
	}
	if err := checkStillFrozen(pl.seen, m); err != nil {
		return p, err
	}
	if state := pl.seen.Observation.WriterFence.State; state != fence.WriterFenceEngaged {
		return p, failure.Refuse(failure.KindUnproved, "fence_lost",
			"LoopX's writer fence is %s, so it would not use the promoted store", state)
	}
	p.Holds = pl.addFolderAndLockHolds(p.Holds, m)
	if err := pl.addCandidateHolds(ctx, &p, m); err != nil {
		return p, err
	}
	if err := pl.addFrozenSourceHolds(ctx, &p, m); err != nil {
		return p, err
	}
	p.Effects = pl.describeEffects(m.Source.Kind, m.Target.Kind)
	if m.Previous != "" {
		p.Effects = append(p.Effects, describeRollbackGivenUp(m.Previous, m.Source.Kind))
	}
	kept, err := pl.f.Goal().Endpoint(m, storeops.Source).Ref(storeops.DefaultLocation, driver.AccessReadOnly)
	if err != nil {
		return p, err
	}
	rehearsal, err := pl.rehearsalHolds(ctx, p, kept)
	if err != nil {
		return p, err
	}
	p.Holds = append(p.Holds, rehearsal...)
	p.Limits = pl.r.Demand.AddDigests(p.Limits)
	err = pl.addPromotionLoopXHolds(ctx, &p, kept)
	return p, err
}

// addCandidateHolds adds what keeps the compared copy from being installed.
func (pl planner) addCandidateHolds(ctx context.Context, p *Plan, m *manifest.Manifest) error {
	g := pl.f.Goal()
	if at := g.LocateStore(ctx, m, storeops.Target); at.Err == nil && (len(at.At) == 0 || at.At[0] == storeops.Quarantine) {
		return failure.Refuse(failure.KindUnproved, "candidate_missing", "the copy that was compared is gone")
	}
	taken, err := g.Endpoint(m, storeops.Target).FindOccupant(ctx)
	if err != nil {
		return err
	}
	if taken != "" {
		p.Holds = append(p.Holds, hold.Hold{
			Code:   "target_in_the_way",
			Record: taken,
			Detail: "there is already a store at the target's location",
		})
	}
	altered, err := pl.targetSchemaHolds(ctx)
	if err != nil {
		return err
	}
	p.Holds = append(p.Holds, altered...)
	return nil
}

// addFrozenSourceHolds adds a hold for each write behind the fence, and one if the fence was never tested.
func (pl planner) addFrozenSourceHolds(ctx context.Context, p *Plan, m *manifest.Manifest) error {
	g := pl.f.Goal()
	violations, err := g.FindViolations(ctx, m, false)
	if err != nil {
		return err
	}
	for _, t := range violations {
		p.Holds = append(p.Holds, pl.writtenSourceHold(t, g.Endpoint(m, storeops.Source)))
	}
	if !slices.ContainsFunc(m.Fence.Probes, func(p manifest.Probe) bool { return p.Refused }) {
		p.Holds = append(p.Holds, hold.Hold{
			Code:   "fence_not_probed",
			Record: m.Fence.ID,
			Detail: "the manifest records no test write that this fence refused",
		})
	}
	return nil
}

// writtenSourceHold returns the hold for a source that has changed since it was frozen.
func (pl planner) writtenSourceHold(t storeops.Violation, source storeops.Endpoint) hold.Hold {
	remedy := "stop that writer; then abort, which keeps the change, and migrate again"
	if path := pl.f.Registration.StateFile; source.Traits().IsMarkdown && path != "" && !pathname.Exists(path) {
		remedy = "put the file back, and repeat the command"
	}
	return hold.Hold{
		Code:   "source_written",
		Record: t.Where,
		Cursor: t.Cursor,
		Detail: describeViolation(t),
		Remedy: remedy,
	}
}

// describeViolation says what has changed in a fenced or retired store, and by which operation if that is known.
func describeViolation(t storeops.Violation) string {
	if t.OperationID == "" {
		return t.Detail
	}
	return t.Detail + " (operation " + t.OperationID + ")"
}

// planCutover plans freeze, import, compare and promote as one command, and chooses the stall limit
// if none was given.
func (pl planner) planCutover(ctx context.Context) (Plan, error) {
	if err := pl.checkSameTarget(); err != nil {
		return Plan{}, err
	}
	if isExport(pl.r) {
		return pl.planExport(ctx)
	}
	if err := checkSchemaOfLocalCopy(ctx, pl.f.Goal(), pl.seen.Snapshot.Manifest); err != nil {
		return Plan{}, err
	}
	begun := time.Now()
	p, err := pl.planWithLoopXCheck(ctx)
	if err != nil {
		return p, err
	}
	p.stallLimit = pl.chooseStallLimit(ctx, &p, time.Since(begun))
	maxStall := strconv.FormatInt(p.stallLimit.Milliseconds(), 10)
	p.Limits = pl.r.Demand.AddDigests(map[string]string{"max_stall_ms": maxStall})
	p.Effects = slices.Concat(pl.describeEffects(p.Source.Kind, p.Target.Kind), p.Effects, hold.ModeMeans(p.Mode))
	if previous := lastPromotedMigrationID(pl.seen.Snapshot); previous != "" {
		p.Effects = append(p.Effects, describeRollbackGivenUp(previous, pl.seen.Verdict.Kind))
	}
	return p, nil
}

func (pl planner) planAbort(ctx context.Context) (Plan, error) {
	p := pl.newPlan()
	m := pl.seen.Snapshot.Manifest
	if intentGivesUpTarget(m) {
		return p, failure.Refuse(failure.KindRefused, "already_given_up", "the migration is already being aborted")
	}
	ends, err := pl.f.lastCursorLostByAbort(ctx, m)
	if err != nil {
		return p, err
	}
	if ends != "" {
		if err := pl.refuseAvoidableCommitLoss(ctx, ends); err != nil {
			return p, err
		}
		p.Holds = []hold.Hold{{
			Code:       hold.CommitsLost,
			Record:     ends,
			Acceptable: true,
			Detail:     "only the abandoned store has the commits made after its publication; it is kept in quarantine",
		}}
	}
	if ends == unknownCursor {
		p.Holds[0].Local = "that store cannot be read, so it is unknown whether it has any"
	}
	source := pl.f.Goal().Endpoint(m, storeops.Source).Traits()
	v := pl.seen.Verdict
	if m.Promotion != nil && !pl.f.isRefrozenAfterPromotion(m) {
		p.Effects = []string{
			"move the target back and lift its fence",
			"move the rollback's copy to quarantine, where it is kept",
			"publish the target's selector again",
			"the target stays the authority, with every commit it had",
		}
		// A rollback to Markdown files counts as published once it has restored the selector, even if it has
		// not yet lifted the writer fence.
		lifting := source.IsMarkdown && m.Phase == manifest.PhaseExported &&
			observe.IsOriginalSelector(pl.seen.Observation.Selector, m) && pl.hasRemovedTarget(m)
		restored := !v.Blocked && v.Kind == m.Source.Kind || lifting
		move := "rollback"
		if m.Export != nil {
			move = "export"
			p.Effects = []string{
				"put back the Markdown files as they were before the export",
				"unfreeze the Goal in " + m.Target.Kind.Called() + ", with every commit",
			}
		}
		return p, refuseIfPublished(restored, "already_restored",
			"the "+move+" has already returned it to "+m.Source.Kind.Called())
	}
	restore := "leave the selector as it is"
	back := "put " + m.Source.Kind.Called() + " back if a promotion had moved it"
	if m.Fence != nil {
		restore = describeSelectorRestore(m.Selector)
	}
	if source.IsMarkdown {
		back = "lift this migration's writer fence, as the last step"
	}
	p.Effects = []string{back, "move the unfinished copy to quarantine", restore, "keep the source as the authority"}
	// The selector can name the target even if the target is missing.
	named := m.Fence != nil && selectorNamesTarget(pl.seen.Observation.Selector, m) ||
		!v.Blocked && v.Identity == m.Target.Identity
	return p, refuseIfPublished(named, "already_published", "it has already moved to "+m.Target.Kind.Called()+
		", and only a rollback can undo that once the move is finished")
}

// hasRemovedTarget reports whether LoopX finds neither a selector nor the target of m behind its writer fence.
func (pl planner) hasRemovedTarget(m *manifest.Manifest) bool {
	if pl.seen.Verdict.Reason == "selector_missing" { // there is a database, which may be a leftover
		target := pl.f.Goal().Endpoint(m, storeops.Target).Traits()
		isLeftover := target.InServer || target.HasNoFence
		return isLeftover && !pl.seen.Observation.Journal
	}
	return pl.seen.Verdict.Reason == "authority_missing"
}

// refuseIfPublished refuses an abort once the new store is published, because LoopX may be writing
// to it.
func refuseIfPublished(published bool, reason, sentence string) error {
	if !published {
		return nil
	}
	return failure.Refuse(failure.KindRefused, reason, "%s", sentence)
}

func describeSelectorRestore(s manifest.Selector) string {
	if s.Present {
		return "unfreeze the Goal, and select its previous store again"
	}
	return "unfreeze the Goal"
}

func (pl planner) planRollback(ctx context.Context) (Plan, error) {
	p := pl.newPlan()
	m := pl.seen.Snapshot.Manifest
	g := pl.f.Goal()
	if !selectorNamesTarget(pl.seen.Observation.Selector, m) {
		return p, pl.targetNotAuthorityError()
	}
	p.Notes = append(p.Notes, pl.noteFailedLastMove()...)
	if m.Promotion != nil {
		p.Notes = append(p.Notes, Note{Label: human.UndoesLabel, Text: "the migration of " + formatMigrationDate(m)})
	}
	installed, err := pl.f.env().FindLoopX(ctx)
	if err != nil {
		return p, err
	}
	if err := pl.checkServerOfSource(ctx, m.Source); err != nil {
		return p, err
	}
	target := g.LocateStore(ctx, m, storeops.Target)
	isRewound := target.Err == nil && target.End.Cursor < m.Target.Cursor
	if isRewound || errors.Is(target.Err, authority.ErrMissing) {
		if err := pl.checkServerIsUsableTarget(ctx, target); err != nil {
			return p, err
		}
		p = pl.planRollbackWithLostCommits(p, target.End.Cursor)
		err = pl.addRollbackLoopXHolds(ctx, installed, &p, m.Source, nil)
		return p, err
	}
	if pl.seen.Verdict.Identity != m.Target.Identity {
		return p, pl.targetNotAuthorityError()
	}
	return pl.planReturnToSource(ctx, p, installed)
}

// noteFailedLastMove tells whoever previews a rollback after a failed move that it undoes the migration before that.
func (pl planner) noteFailedLastMove() []Note {
	if pl.r.Execute {
		return nil
	}
	recorded, _ := history.Read(pl.f.Folder) // a note does not stop a rollback
	isOtherAction := func(a history.Attempt) bool { return a.Action != history.Migration }
	moves := slices.DeleteFunc(recorded.Attempts(pl.f.Now()), isOtherAction)
	if len(moves) == 0 {
		return nil
	}
	last := moves[len(moves)-1]
	if !slices.Contains([]string{history.Aborted, history.Undone, history.Refused}, last.Result) {
		return nil
	}
	text := "was already " + last.Result + ", and needs no rollback; this command undoes the migration before it"
	return []Note{{Label: human.LastMoveLabel, Text: text}}
}

// planReturnToSource completes the plan of a rollback or an export whose target is the authority.
func (pl planner) planReturnToSource(ctx context.Context, p Plan, installed check.Checker) (Plan, error) {
	m := pl.seen.Snapshot.Manifest
	g := pl.f.Goal()
	onto, err := sourceAfterRollback(m, pl.r, installed.Release)
	if err != nil {
		return p, err
	}
	measured := p.measureSizes(ctx, m.Target, m.Source)
	found, err := storeops.VerifyLive(measured, g, g.Live(m.Target, driver.AccessReadOnly), onto, pl.r.Through)
	if err != nil {
		return p, err
	}
	p.Manifest = authority.Digest{}
	p.verifiedStore = &found.Verification
	p.pinCommit(&p.Target, found.At)
	if p.Holds, err = pl.rollbackHolds(ctx, g, m, found, onto); err != nil {
		return p, err
	}
	pl.describeRunningLeases(&p, p.Holds, leasesOfHead(found.Head))
	if !p.leasesEnd.IsZero() && !storename.KeepsHistory(p.destinationKind()) {
		const text = "release a lease with the LoopX that took it; an older one may be unable to open the store"
		p.Notes = append(p.Notes, Note{human.WarningLabel, text})
	}
	pl.addValueRepairs(ctx, &p, authority.Head{Cursor: found.End.Cursor, Projection: found.Head})
	if err := pl.addRollbackLoopXHolds(ctx, installed, &p, onto, found.Head); err != nil {
		return p, err
	}
	pl.addRollbackEffects(&p, m, onto, found.Head)
	pl.warnOfSlowJournal(ctx, &p, onto, found.Longest)
	if pl.r.MaxStall != 0 {
		p.Limits = map[string]string{"max_stall_ms": strconv.FormatInt(pl.r.MaxStall.Milliseconds(), 10)}
	}
	return p, nil
}

// addRollbackEffects describes a rollback after which onto is the authority, with that head.
func (pl planner) addRollbackEffects(p *Plan, m *manifest.Manifest, onto manifest.Binding, head authority.Canonical) {
	p.Effects = pl.describeEffects(m.Target.Kind, m.Source.Kind)
	if onto.Format != m.Source.Format {
		format := strings.TrimPrefix(string(onto.Format), "file-")
		p.Effects = append(p.Effects, "rewrite the whole journal in format "+format)
		p.Notes = append(p.Notes, Note{
			Label: "Journal",
			Text: "rewritten in format " + format + ", with the same commits and revisions; " +
				check.DescribeExcludedReleases(pl.layoutAfterRollback(onto), head),
		})
	}
}

func (pl planner) targetNotAuthorityError() error {
	unusable := pl.seen.Observation.SelectedErr
	if diagnosis.IsDamaged(unusable) && !diagnosis.IsUnread(unusable) {
		return failure.Refuse(failure.KindUnproved, "target_not_authority", "%s", diagnosis.Describe(unusable))
	}
	return observe.PreferReadError(pl.seen.Observation, failure.Refuse(failure.KindUnproved, "target_not_authority",
		"LoopX does not use the store that the Goal was migrated to: %s",
		cmp.Or(pl.seen.Verdict.Detail, "the Goal is in "+pl.seen.Verdict.Kind.Called()+" now")))
}

// rollbackHolds collects the holds against a rollback, such as open work, writes to the retired
// source, and data that the source cannot store. g has verified the target, with the result found.
func (pl planner) rollbackHolds(
	ctx context.Context,
	g *storeops.Goal,
	m *manifest.Manifest,
	found storeops.LiveVerification,
	onto manifest.Binding,
) ([]hold.Hold, error) {
	holds, err := g.RollbackHolds(ctx, m, authority.Head{Cursor: found.End.Cursor, Projection: found.Head})
	if err != nil {
		return nil, err
	}
	violations, err := g.FindViolations(ctx, m, g.Endpoint(m, storeops.Source).Traits().CanPreCopy)
	if err != nil {
		return nil, err
	}
	for _, t := range violations {
		holds = append(holds, retiredStoreHold(t, m))
	}
	long, err := g.JournalSizeHolds(ctx, g.Live(m.Target, driver.AccessReadOnly), onto, found.Longest)
	if err != nil {
		return nil, err
	}
	inServer, err := pl.serverHolds(ctx, m.Target, m.Source)
	if err != nil {
		return nil, err
	}
	if len(violations) == 0 && found.End.Cursor > m.Source.Cursor {
		holds = append(holds, pl.retiredDatabaseHolds(ctx, m)...)
	}
	around, err := hold.OtherActivity(pl.f.Place, pl.f.Registration)
	holds = pl.addFolderAndLockHolds(holds, m)
	holds = hold.OncePerRecord(slices.Concat(holds, long, inServer, around, found.Oversized))
	hold.Sort(holds)
	return holds, err
}

// retiredStoreHold returns the hold for a retired source that was written to, changed or removed.
func retiredStoreHold(t storeops.Violation, m *manifest.Manifest) hold.Hold {
	h := hold.Hold{Code: hold.RetiredWritten, Record: t.Where, Cursor: t.Cursor, Acceptable: true}
	h.Detail = describeViolation(t) + "; if you accept this, the rollback rebuilds it from " +
		m.Target.Kind.Called() + ", and deletes nothing"
	if t.OperationID == "" { // no writer is known
		h.Remedy = "find out whether that store had work of its own"
	}
	return h
}

// checkSameTarget refuses a --to that differs from the target of the migration that is already
// open.
func (pl planner) checkSameTarget() error {
	m := pl.seen.Snapshot.Manifest
	if m == nil || startsMigration(pl.r.Command, m.Phase) || pl.r.To.Kind == "" {
		return nil
	}
	host, err := pl.f.Folder.LoadHost()
	if err != nil {
		return err
	}
	isSameTenant := pl.r.To.Tenant == "" || pl.r.To.Tenant == m.Target.Tenant
	if m.Target.Kind == pl.r.To.Kind && isSameTenant && host.Targets[m.MigrationID] == pl.r.To.Path {
		return nil
	}
	return failure.Refuse(failure.KindRefused, "target_differs",
		"an earlier move to %s is unfinished, and --to names another target", m.Target.Kind.Called())
}

// isFrozenByMigration reports whether the selector is frozen by migration m.
func isFrozenByMigration(v fence.SelectorView, m *manifest.Manifest) bool {
	return v.State == fence.SelectorFrozen && v.Frozen.MigrationID == m.MigrationID
}

// selectorFor returns the selector content that names the migration's source or target.
func selectorFor(m *manifest.Manifest, store manifest.Binding) fence.Selection {
	return fence.Selection{
		Provider:      store.Kind,
		GoalID:        m.GoalID,
		StoreIdentity: store.Identity,
		TenantID:      store.Tenant,
	}
}

// selectorNamesTarget reports whether the selector, or its absence, leads to a migration's target.
func selectorNamesTarget(v fence.SelectorView, m *manifest.Manifest) bool {
	if v.State == fence.SelectorAbsent {
		return records.ExportsUnselectedJournal(m)
	}
	return v.State == fence.SelectorSelection && v.Selection.StoreIdentity == m.Target.Identity
}

// selectorChangedError is the refusal to overwrite a selector that another program has changed:
// LoopX may be writing to the store that it names.
func selectorChangedError(v fence.SelectorView) error {
	return failure.Refuse(failure.KindUnproved, "selector_changed",
		"the selector is neither this migration's nor what it was before (%s): another program changed it", v.State)
}

// checkStillFrozen refuses a command that needs a frozen Goal if migration m's freeze is gone.
func checkStillFrozen(seen observe.State, m *manifest.Manifest) error {
	if isFrozenByMigration(seen.Observation.Selector, m) {
		return nil
	}
	return failure.Refuse(failure.KindUnproved, "fence_lost",
		"the Goal is no longer frozen by migration %s (%s)", m.MigrationID, seen.Verdict.Row)
}
