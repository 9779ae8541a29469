package transfer

import (
	"context"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/copyrecord"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// A folder may also hold the files of a test copy or of another Goal with the same id, and copies with work that was
// given up. Nobody has looked at the file that a restore takes from it, so this host's records have to vouch for it.

// memory is what seen.json says about a commit.
type memory int

const (
	neverSeen  memory = iota
	remembered        // accepting a loss would have erased it
	tooOld            // only the latest operations are recorded
)

func recallCommit(seen manifest.Seen, cursor authority.Cursor, operation string) memory {
	switch {
	case slices.Contains(seen.Operations, operation):
		return remembered
	case cursor+authority.Cursor(len(seen.Operations)) <= seen.Cursor:
		return tooOld
	}
	return neverSeen
}

// recallLastCommit is recallCommit for the backup. The state file also counts as a sign of later commits.
func (x *restore) recallLastCommit() memory {
	end := x.history.End.Cursor
	isOnlyShown := x.here.seen.Cursor < end && end <= reconcile.ShownCursor(x.here.state)
	if isOnlyShown || len(x.history.operations) == 0 { // the host then has no record of any commit
		return tooOld
	}
	return recallCommit(x.here.seen, end, x.history.operations[end-1])
}

type folderKey struct{}

// WithFileFromFolder returns a context for restores whose files were not named, but found in a folder.
func WithFileFromFolder(ctx context.Context) context.Context {
	return context.WithValue(ctx, folderKey{}, true)
}

// isFromFolder is also true for the command that the preview of a folder prints, which names the file and the hold.
func (x *restore) isFromFolder(ctx context.Context) bool {
	return ctx.Value(folderKey{}) != nil || reconcile.Accepts(x.r.Accept, reason.CommitsUnseen)
}

// holdUnseenCommits raises a hold if a file from a folder would bring commits that may not be the Goal's.
func (x *restore) holdUnseenCommits(ctx context.Context) error {
	if !x.isFromFolder(ctx) || x.history.imported != nil || x.importIsHeld() {
		return nil
	}
	var isInDoubt bool
	switch last := x.recallLastCommit(); {
	case x.catchesUp, x.here.lostServer != nil:
		copies, _ := copyrecord.Read(x.f.Folder.Dir()) // an unreadable record vouches for no file
		isUnknownCopy := x.file.FromDatabase && !copies.Has(x.file.Path)
		isInDoubt = last == neverSeen || (last == tooOld && isUnknownCopy) || x.findAcceptedLoss() != ""
	case x.file.FromDatabase && !x.keepsStore: // the Goal has left its server, perhaps without these commits
		isInDoubt = len(x.here.copies) > 0 || wasUsedOnThisHost(x.f)
	}
	if isInDoubt {
		x.addHold(reason.CommitsUnseen, x.history.End.Cursor.String(), "this host does not know the last commits of "+
			x.file.Path+"; they may be from a test copy or another Goal, or have been given up")
	}
	return nil
}

// reportDoubtfulCommits says so if a backup that replaces a lost server has commits that this host has not kept.
func (x *restore) reportDoubtfulCommits() {
	switch kept := x.findAcceptedLoss(); {
	case kept != "":
		reconcile.AddToHoldForLoss(x.plan.Holds,
			"the file's commits after cursor "+kept+" may be work that was given up, and would return")
		if known, _ := x.f.Folder.Known(); known.LocalCopy != "" && !pathname.Same(known.LocalCopy, x.file.Path) {
			x.warnings = append(x.warnings, "the local copy "+known.LocalCopy+" may have the commits that were kept")
		}
	case x.file.FromDatabase && x.recallLastCommit() == neverSeen:
		x.warnings = append(x.warnings, "this host has not seen the file's last commits; "+
			"make sure that they are not from a test copy, and that no other host has given them up")
	}
}

// findAcceptedLoss returns the cursor after which commits of a lost server were given up, if the backup may have
// those, and otherwise "". A backup that is too old to tell counts as kept, unless it is a copy, which may have been
// stopped at the loss.
func (x *restore) findAcceptedLoss() string {
	last := x.recallLastCommit()
	if x.here.lostServer == nil || x.history.imported != nil || (last == tooOld && !x.isFromLocalCopy()) {
		return ""
	}
	accepted := x.listAcceptedHolds()
	if i := slices.IndexFunc(accepted, x.namesMissingCommits); i >= 0 {
		return accepted[i].Record
	}
	return ""
}
