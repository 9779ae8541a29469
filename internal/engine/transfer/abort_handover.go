package transfer

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/backup"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Abort previews or executes the undo of a hand-over, whether finished or not. It also undoes a restore that has
// not yet selected its store.
func Abort(ctx context.Context, f *cutover.Flow, r request.Request) (cutover.Result, error) {
	var open *transferlog.Record
	var accepted []manifest.Accepted
	result, err := f.Once(ctx, r, cutover.Action{
		Plan: func(ctx context.Context) (p cutover.Plan, err error) {
			if open, err = transferlog.Open(f.Folder); err != nil {
				return p, err
			}
			p, err = planAbort(ctx, f, r, open)
			accepted = p.Accepted
			return p, err
		},
		Do: func(ctx context.Context, _ cutover.Operation) (cutover.Result, error) {
			if open.State == transferlog.Restoring {
				return abandonRestore(ctx, f, open)
			}
			open.Accepted = append(open.Accepted, accepted...)
			return abortHandOver(ctx, f, open)
		},
	})
	result.Idle = r.Execute && err == nil
	return result, err
}

func planAbort(ctx context.Context, f *cutover.Flow, r request.Request, open *transferlog.Record) (p cutover.Plan, err error) {
	switch {
	case open == nil:
		return p, failure.Refuse(failure.KindRefused, "wrong_phase", "no hand-over of this Goal is open").
			WithRemedy(reason.NothingToDo)
	case open.State == transferlog.Restoring:
		return planAbandon(f, r, open)
	case open.State == transferlog.TakingBack:
		return planToFinish(f, r, open), nil
	}
	if err := checkStillFenced(ctx, f, open); err != nil && failure.AsRefusal(err).Reason != "goal_in_server" {
		refusal := *failure.AsRefusal(err)
		if open.State == transferlog.HandedOver && diagnosis.Of(err).Condition.Gone() {
			refusal.Sentence += "; if the server is gone for good, restore the newest file of the Goal instead, such as " + open.File
		}
		return p, &refusal
	}
	p = newPlan(f, r)
	p.Source = cutover.PlanSide{Kind: open.Store.Kind, Identity: open.Store.Identity, Tenant: open.Store.Tenant}
	p.Effects = []string{"remove the unfinished file of the hand-over", "unfreeze the Goal in " + open.Store.Kind.Called()}
	if open.State != transferlog.Freezing {
		g := f.Goal()
		if err := g.VerifyContains(ctx, g.Live(open.Store, driver.AccessReadOnly), open.Store); err != nil {
			return p, err
		}
		p.Notes = []cutover.Note{newNote("File", open.File)}
		p.Effects = []string{"remove the file of the hand-over, if it is still there", "register the Goal again", p.Effects[1]}
		p.Holds = []hold.Hold{{Code: "handed_over", Record: open.Store.Cursor.String(), Acceptable: true,
			Detail: "the file may have been restored on another machine; then two copies of the Goal take writes, and they cannot be merged"}}
	}
	p.Accepted, err = hold.Accept(p.Holds, r.Accept)
	return p, err
}

// abortHandOver undoes a hand-over, finished or not.
func abortHandOver(ctx context.Context, f *cutover.Flow, open *transferlog.Record) (cutover.Result, error) {
	result := cutover.Result{Facts: map[string]string{"authority": string(open.Store.Kind)}}
	if open.State == transferlog.Freezing {
		left, err := discardHandOver(ctx, f, open)
		result.Notes = left
		return result, err
	}
	if err := open.Save(f.Folder, transferlog.TakingBack); err != nil {
		return cutover.Result{}, unfinishedError(open, err)
	}
	// Remove the files first, so that no hand-over file exists while the Goal is live. The user accepted that risk
	// with the hold, so a drive or a registry that cannot be written does not keep the Goal frozen.
	left := removeBackups(ctx, open)
	if err := ctx.Err(); err != nil {
		return cutover.Result{}, err
	}
	if err := errors.Join(registerGoal(ctx, f, open), unfreezeGoal(ctx, f, open)); err != nil {
		return cutover.Result{}, withWarnings(unfinishedError(open, err), left)
	}
	if len(left) > 0 {
		left = removeBackups(ctx, open)
	}
	result.Notes = slices.Concat(left, syncGlobalRegistryOrWarn(ctx, f, open))
	return result, withWarnings(unfinishedError(open, open.Close(f.Folder, transferlog.TakenBack)), left)
}

// withWarnings appends the warnings about leftover files to an error, since a failed command shows no notes.
func withWarnings(err error, left []cutover.Note) error {
	if err == nil || len(left) == 0 {
		return err
	}
	refusal := *failure.AsRefusal(err)
	for _, warning := range left {
		refusal.Sentence += "; " + warning.Text
	}
	return &refusal
}

// undoHandOver unfreezes the Goal after a failure that occurred before the file got its final name. It returns
// that failure.
func undoHandOver(ctx context.Context, f *cutover.Flow, open *transferlog.Record, failure error) error {
	ctx, failure = context.WithoutCancel(ctx), wrapDestinationError(open.File, failure)
	if open.State != transferlog.Freezing {
		// If this save fails too, runHandOver detects from the selector that the record is out of date.
		_ = open.Save(f.Folder, transferlog.Freezing)
	}
	left, err := discardHandOver(ctx, f, open)
	return withWarnings(errors.Join(err, failure), left)
}

// discardHandOver undoes a hand-over whose file never got its final name. It unfreezes the Goal first, which needs
// to write neither the destination nor the record.
func discardHandOver(ctx context.Context, f *cutover.Flow, open *transferlog.Record) (left []cutover.Note, err error) {
	if err := unfreezeGoal(ctx, f, open); err != nil && !isGoalWritable(ctx, f, open) {
		return nil, unfinishedError(open, err)
	}
	if work := workFolder(open.File, open.ID); removeWorkFolder(work) != nil {
		left = []cutover.Note{newNote("Warning", "the folder "+work+" could not be removed; delete it, and restore nothing from it")}
	}
	open.SHA256 = authority.Digest{}
	return left, unfinishedError(open, open.Close(f.Folder, transferlog.TakenBack))
}

// isGoalWritable reports whether a local Goal is neither frozen nor fenced. The undo can then ignore a failure to
// take LoopX's locks, which may be what stopped the hand-over.
func isGoalWritable(ctx context.Context, f *cutover.Flow, open *transferlog.Record) bool {
	if selector := fence.ReadSelector(f.Place); selector.Frozen != nil || selector.Original() != open.Selector || open.Store.Tenant != "" {
		return false
	}
	now, err := f.Stores.Glance(ctx, f.Goal().Live(open.Store, driver.AccessReadOnly))
	return err == nil && now.Fence == "" && faultio.SyncDir(filepath.Dir(f.Place.Selector())) == nil
}

// removeBackups removes each file of a hand-over that is still where it was written, and warns of those that stay.
func removeBackups(ctx context.Context, r *transferlog.Record) (left []cutover.Note) {
	for _, written := range append([]transferlog.Export{{ID: r.ID, OperationID: r.OperationID, File: r.File}}, r.Again...) {
		work := workFolder(written.File, written.ID)
		for path, err := range map[string]error{work: removeWorkFolder(work), written.File: removeBackup(ctx, written)} {
			if err != nil && !errors.Is(err, fs.ErrNotExist) { // the drive may have been disconnected
				left = append(left, newNote("Warning", path+" could not be removed; delete it if it is there, and never restore it"))
			}
		}
	}
	slices.SortFunc(left, func(a, b cutover.Note) int { return strings.Compare(a.Text, b.Text) })
	return left
}

func removeBackup(ctx context.Context, written transferlog.Export) error {
	if info, err := os.Stat(written.File); err == nil && !info.Mode().IsRegular() {
		return nil
	}
	file, err := backup.Open(ctx, written.File) // the file may be gone or replaced by now
	switch {
	case err == nil && file.HandOver && file.OperationID == written.OperationID:
		return atomicfile.Remove(written.File)
	case errors.Is(err, fs.ErrNotExist):
		return faultio.SyncDir(filepath.Dir(written.File)) // an earlier run may have removed it
	case err != nil && failure.AsRefusal(err).Reason == "backup_unreadable":
		return err
	}
	return ctx.Err()
}

// unfreezeGoal restores the selector before it lifts the store's own fence, as a migration does.
func unfreezeGoal(ctx context.Context, f *cutover.Flow, open *transferlog.Record) error {
	return withLoopXLocks(ctx, f, open.StateFile, request.CommandAbort, func() error {
		if now := fence.ReadSelector(f.Place); now.Selection == nil && (now.Frozen == nil || now.Frozen.MigrationID == open.ID) {
			if err := fence.Restore(f.Place, open.Selector); err != nil {
				return err
			}
		}
		return changeFenceAsOwner(ctx, f, open, func(store storeops.Endpoint) error {
			// The fence is not visible while its COMMIT waits for a synchronous standby.
			if err := storeops.AwaitTransactions(ctx, store); diagnosis.Of(err).Condition == diagnosis.Busy {
				return err
			}
			return store.Unfence(ctx, open.FenceID())
		})
	})
}
