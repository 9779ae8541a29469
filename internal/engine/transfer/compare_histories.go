package transfer

import (
	"context"
	"fmt"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// compareHistories compares the backup with every copy on this host, and with every commit that this host has
// seen.
func (x *restore) compareHistories(ctx context.Context) error {
	d, end := &x.here, x.history.End.Cursor
	if d.server != nil {
		return x.compareWithServer(ctx)
	}
	defer func() {
		d.hasLaterCommits = d.highestCursor > end && !x.hasHold(hold.OtherCommits) && !x.handsGoalBack()
	}()
	x.recognizeEarlierImport()
	if err := x.countRevivedCommits(ctx); err != nil {
		return err
	}
	if live := d.liveStore(); live != nil {
		x.compareWithLiveStore(*live)
	}
	if x.keepsStore {
		return nil
	}
	if err := x.compareWithOtherCopies(); err != nil {
		return err
	}
	x.addHoldForMissingCommits()
	if err := x.compareWithFormerServers(ctx); err != nil {
		return err
	}
	x.addHoldIfHandedOver()
	if x.revived > 0 {
		x.plan.Holds = reconcile.HoldForGivenUpWork(x.plan.Holds, end.String(), "the backup brings back work that was given up: "+human.Count(x.revived, "commit"))
	}
	return nil
}

// recognizeEarlierImport gives the import of a backup's Markdown files the digest that this host's last import had, if
// that was of the same files. The two would otherwise differ, since each has its own time and operation id.
func (x *restore) recognizeEarlierImport() {
	h, recorded := &x.history, x.here.recordedHead
	if h.imported == nil || len(h.digests) == 0 {
		return
	}
	last := &h.digests[len(h.digests)-1]
	for _, r := range transferlog.History(x.f.Folder) {
		if r.SHA256 == x.file.SHA256 && r.Store.Cursor == h.End.Cursor && r.Store.LogicalDigest == recorded.LogicalDigest {
			*last = recorded.LogicalDigest
			return
		}
	}
	for _, m := range records.Manifests(x.f.Folder, x.here.status.Manifest) {
		if m.Kept == nil || m.Promotion == nil {
			continue
		}
		sameFiles := m.Kept.Files == h.imported.Kept.Files || m.Source.HeadDigest == h.imported.Source.HeadDigest
		sameStart := m.Retained == nil || h.digests.Has(m.Retained.Cursor, m.Retained.Logical)
		if sameFiles && sameStart && m.Source.Cursor == h.End.Cursor {
			*last = m.Source.LogicalDigest
		}
		return
	}
}

// countRevivedCommits sets x.revived if the backup is of a store that the owner has given up. It counts the work that
// the Goal's present history lacks. A hand-over that brings the Goal back is a later decision.
func (x *restore) countRevivedCommits(ctx context.Context) error {
	h, kept := &x.history, x.here.recordedHead.Cursor
	live := x.here.liveStore()
	if live != nil {
		kept = live.Shared(h.digests)
	}
	if kept >= h.workEnd || kept == 0 && live == nil || x.handsGoalBack() {
		return nil
	}
	givenUp, err := reconcile.GivenUpStores(ctx, x.f.Goal())
	for _, c := range givenUp {
		x.here.noteCursorAndEpochs(0, c.Epochs)
		if c.Shared(h.digests) >= h.workEnd {
			x.revived = len(reconcile.Copy{Operations: h.operations}.WorkAfter(kept))
		}
	}
	return err
}

// handsGoalBack reports whether this host has handed the Goal over, and the file is a hand-over that it has neither
// written nor restored before.
func (x *restore) handsGoalBack() bool {
	away := x.here.handedOver
	return away != nil && x.file.HandOver && x.earlierRestore == nil && !slices.ContainsFunc(append(transferlog.History(x.f.Folder), away), func(r *transferlog.Record) bool {
		return r.Command == CommandExport && r.HandOverID() == x.file.HandOverID
	})
}

// compareWithLiveStore decides whether the live store stays.
func (x *restore) compareWithLiveStore(live reconcile.Copy) {
	d, end := &x.here, x.history.End.Cursor
	shared := live.Shared(x.history.digests)
	d.laterCommits = len(live.WorkAfter(shared))
	hasBackup := shared == end || shared >= x.history.workEnd && d.laterCommits > 0
	diverged := !hasBackup && d.laterCommits > 0
	// An import of Markdown files shares no commit with any store, even that of the same Goal.
	d.unrelatedStore = shared == 0 && (x.contents.Kind != authority.KindLegacy || d.isStoreUnused())
	stays := hasBackup || diverged && !d.unrelatedStore && !x.file.HandOver
	switch {
	case stays && x.choices.history && d.laterCommits > 0:
		x.givesUp = "this host's store has " + human.Count(d.laterCommits, "commit") + " after cursor " + shared.String() + " that the backup lacks"
		x.givesUpAfter = shared
	case stays && diverged:
		x.keepsStore = true
		x.unrestorable = "the backup has " + human.Count(end-shared, "other commit") + " after cursor " + shared.String() + ", which cannot be merged"
	case stays:
		x.keepsStore = true
	case x.revived > 0 && !x.choices.history:
		x.keepsStore = true
		x.unrestorable = "the backup has work that was given up (" + human.Count(x.revived, "commit") + "), which only --take " + TakeHistory + " brings back"
	case d.unrelatedStore && d.isStoreUnused():
		x.addNote("Replaces", "a store that has only the commit of its creation")
		d.copies = slices.DeleteFunc(d.copies, func(c reconcile.Copy) bool { return c.End() == 1 })
		if d.recordedHead.Cursor == 1 {
			d.recordedHead = manifest.Binding{}
		}
	case !diverged:
		x.addNote("Replaces", "a store that lacks the backup's last "+human.Count(end-shared, "commit"))
		d.discountEpochCommits(live, shared)
	}
}

// discountEpochCommits forgets the evidence of the live store's commits after cursor shared, which only skip lease
// epochs, so that they are not reported as missing.
func (d *destination) discountEpochCommits(live reconcile.Copy, shared authority.Cursor) {
	if d.highestCursor == live.End() {
		d.highestCursor = shared
	}
	if d.recordedHead.Cursor > shared && live.Has(d.recordedHead.Cursor, d.recordedHead.LogicalDigest) {
		d.recordedHead = manifest.Binding{}
	}
}

// compareWithOtherCopies refuses a backup that a copy on this host continues, unless the owner has chosen the
// backup's history. It adds a hold for each copy that has other work.
func (x *restore) compareWithOtherCopies() error {
	live, end := x.here.liveStore(), x.history.End.Cursor
	for _, c := range x.here.copies {
		shared, where := c.Shared(x.history.digests), x.f.Goal().Where(c.Ref)
		switch later := len(c.WorkAfter(shared)); {
		case later == 0:
		case x.givesUp != "" && (live == nil || c.Shared(live.History) == c.End()): // commits_missing covers its commits
		case shared == end && c.Ref.Kind == authority.KindLegacy: // so it does for saved originals, which are no store to select
		case shared == end && !x.choices.history && !x.handsGoalBack():
			return failure.Refuse(failure.KindRefused, "backup_outdated", "%s has every commit of the backup and %d more; to give those up, add --take %s", where, later, TakeHistory)
		default:
			x.addHold(hold.OtherCommits, c.End().String(),
				fmt.Sprintf("%s has %d commit(s) after cursor %s that are not in the backup; agents may hold receipts for them", where, later, shared))
		}
	}
	x.plan.Holds = hold.OncePerRecord(x.plan.Holds)
	return nil
}

func (x *restore) addHoldForMissingCommits() {
	d, file, end := &x.here, x.history.digests, x.history.End.Cursor
	if x.givesUp != "" {
		served := gateway.LossAfter(x.f.Place, x.givesUpAfter)
		d.noteCursorAndEpochs(0, served.Epochs(x.history.head))
		x.addHold(hold.CommitsMissing, end.String(), x.givesUp+"; agents may hold receipts for that work"+served.Hosts())
		x.addNote("Undo", `what is replaced stays in the quarantine; see "Return to an earlier backup" in docs/backup.md`)
	}
	switch {
	case d.lostServer != nil:
		d.noteCursorAndEpochs(0, gateway.LossAfter(x.f.Place, end).Epochs(x.history.head))
		d.lostServer.Cursor = max(d.lostServer.Cursor, d.highestCursor)
		if x.history.imported == nil { // an import's operation id is new
			d.lostServer.CompareWith(x.history.operations)
		}
		x.plan.Holds = append(x.plan.Holds, d.lostServer.Hold(end))
		x.addNote("Server", d.lostServer.Describe())
		x.reportDoubtfulCommits()
	case x.givesUp != "":
	case d.highestCursor > end:
		served := gateway.LossAfter(x.f.Place, end)
		d.noteCursorAndEpochs(0, served.Epochs(x.history.head))
		x.addHold(hold.CommitsMissing, end.String(), fmt.Sprintf("the backup ends at cursor %s, and this host saw cursor %s; agents may hold receipts for the commits between%s", end, d.highestCursor, served.Hosts()))
	case !x.hasHold(hold.OtherCommits) && !file.Has(d.recordedHead.Cursor, d.recordedHead.LogicalDigest):
		x.addHold(hold.CommitsMissing, end.String(), fmt.Sprintf("the backup has other commits up to cursor %s than this host recorded", d.recordedHead.Cursor))
	case !x.hasHold(hold.OtherCommits) && x.mayLackSeenCommit():
		x.addHold(hold.CommitsMissing, end.String(), fmt.Sprintf("the backup is of another store than the lost one, and may lack its commits up to cursor %s; "+
			"agents may hold receipts for them", d.seen.Cursor))
	case !x.hasHold(hold.OtherCommits) && x.lacksSeenCommit():
		x.addHold(hold.CommitsMissing, end.String(), fmt.Sprintf("the backup has another commit at cursor %s than this host saw; "+
			"agents may hold receipts for the commits that it lacks", d.seen.Cursor))
	case d.damaged:
		x.addNote("Warning", "commits that only the damaged store has cannot be counted")
	}
	if d.damagedVerifiedTo > end && !d.hasDamagedServer() {
		x.addNote("Warning", "adopt can save more commits from the damaged store than the backup has")
	}
}

// mayLackSeenCommit reports whether only its cursor suggests that the backup has the last commit that this host saw.
func (x *restore) mayLackSeenCommit() bool {
	d := &x.here
	compared := d.seen.Cursor <= d.recordedHead.Cursor || d.liveStore() != nil ||
		slices.ContainsFunc(d.copies, func(c reconcile.Copy) bool { return c.Ref.Identity == d.seen.Identity && c.End() >= d.seen.Cursor })
	return !compared && x.history.Identity != d.seen.Identity && !gateway.Joined(x.f.Place)
}

// lacksSeenCommit reports whether the backup is of the lost store, but of another history than this host last saw in it.
func (x *restore) lacksSeenCommit() bool {
	d := &x.here
	return x.history.differsFromSeen && x.history.Identity == d.seen.Identity && d.liveStore() == nil && !gateway.Joined(x.f.Place)
}

func (x *restore) addHoldIfHandedOver() {
	if away := x.here.handedOver; away != nil {
		at := away.Store.Cursor.String()
		switch {
		case away.Store.Tenant != "" && x.file.HandOverID != "" && x.handsGoalBack(): // a database has the same identity for each owner
		case x.history.Identity == away.Store.Identity:
			x.addHold("handed_over", at, "this backup was written here, and the Goal may be live where it was handed over to")
		case !x.file.HandOver:
			x.addHold("handed_over", at, "this backup is no hand-over, so the Goal may still be live on the machine that wrote it")
		case x.earlierRestore != nil:
			x.addHold("handed_over", at, "this file ended an earlier hand-over, and the Goal may be live where it went since")
		}
	}
}

// fileID identifies the hand-over or export that wrote the file, or is "". Unlike the file's digest, it survives
// repacking.
func (x *restore) fileID() string {
	if x.file.HandOverID != "" {
		return x.file.HandOverID
	}
	if x.file.OperationID == "" {
		return ""
	}
	return x.file.OperationID + " " + x.file.Created
}

// findEarlierRestore returns the record of an earlier restore of the same file on this host, or nil.
func (x *restore) findEarlierRestore() *transferlog.Record {
	for _, earlier := range transferlog.History(x.f.Folder) {
		if earlier.State == transferlog.Restored && (earlier.SHA256 == x.file.SHA256 || earlier.FileID != "" && earlier.FileID == x.fileID()) {
			return earlier
		}
	}
	return nil
}
