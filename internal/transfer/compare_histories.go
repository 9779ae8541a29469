package transfer

import (
	"fmt"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/gateway"
	"github.com/loopx-project/loopx-migrate/internal/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/screen"
	"github.com/loopx-project/loopx-migrate/internal/transfer/record"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// compareHistories compares the backup with every copy on this host, and with every commit that this host has
// seen.
func (x *restore) compareHistories() error {
	d, end := &x.here, x.history.End.Cursor
	if d.server != nil {
		return x.compareWithServer()
	}
	defer func() { d.hasLaterCommits = d.highestCursor > end && !x.hasHold(hold.OtherCommits) }()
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
	x.addHoldIfHandedOver()
	return nil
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
		x.givesUp = "this host's store has " + screen.Count(d.laterCommits, "commit") + " after cursor " + shared.String() + " that the backup lacks"
		x.givesUpAfter = shared
	case stays && diverged:
		x.keepsStore = true
		x.unrestorable = "the backup has " + screen.Count(end-shared, "other commit") + " after cursor " + shared.String() + ", which cannot be merged"
	case stays:
		x.keepsStore = true
	case d.unrelatedStore && d.isStoreUnused():
		x.addNote("Replaces", "a store that has only the commit of its creation")
		d.copies = slices.DeleteFunc(d.copies, func(c reconcile.Copy) bool { return c.End() == 1 })
		if d.recordedHead.Cursor == 1 {
			d.recordedHead = manifest.Binding{}
		}
	case !diverged:
		x.addNote("Replaces", "a store that lacks the backup's last "+screen.Count(end-shared, "commit"))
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

// compareWithOtherCopies refuses a backup that a copy on this host continues, and adds a hold for each copy that has
// other work.
func (x *restore) compareWithOtherCopies() error {
	live, end := x.here.liveStore(), x.history.End.Cursor
	for _, c := range x.here.copies {
		shared, where := c.Shared(x.history.digests), x.f.Goal().Where(c.Ref)
		switch later := len(c.WorkAfter(shared)); {
		case later == 0:
		case x.givesUp != "" && (live == nil || c.Shared(live.History) == c.End()): // commits_missing covers its commits
		case x.givesUp == "" && shared == end:
			return hold.Refuse(hold.KindRefused, "backup_outdated", "%s has every commit of the backup and %d more", where, later)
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
		x.plan.Holds = append(x.plan.Holds, d.lostServer.Hold(end))
		x.addNote("Server", d.lostServer.Describe())
	case x.givesUp != "":
	case d.highestCursor > end:
		served := gateway.LossAfter(x.f.Place, end)
		d.noteCursorAndEpochs(0, served.Epochs(x.history.head))
		x.addHold(hold.CommitsMissing, end.String(), fmt.Sprintf("the backup ends at cursor %s, and this host saw cursor %s; agents may hold receipts for the commits between%s", end, d.highestCursor, served.Hosts()))
	case !x.hasHold(hold.OtherCommits) && !file.Has(d.recordedHead.Cursor, d.recordedHead.LogicalDigest):
		x.addHold(hold.CommitsMissing, end.String(), fmt.Sprintf("the backup has other commits up to cursor %s than this host recorded", d.recordedHead.Cursor))
	case d.damaged:
		x.addNote("Warning", "commits that only the damaged store has cannot be counted")
	}
	if d.damagedVerifiedTo > end {
		x.addNote("Warning", "adopt can save more commits from the damaged store than the backup has")
	}
}

func (x *restore) addHoldIfHandedOver() {
	if away := x.here.handedOver; away != nil {
		at := away.Store.Cursor.String()
		switch {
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
func (x *restore) findEarlierRestore() *record.Record {
	for _, earlier := range record.History(x.f.Folder) {
		if earlier.State == record.Restored && (earlier.SHA256 == x.file.SHA256 || earlier.FileID != "" && earlier.FileID == x.fileID()) {
			return earlier
		}
	}
	return nil
}
