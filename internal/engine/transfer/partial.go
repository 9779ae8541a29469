package transfer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// NothingMissingError is the cause of a refusal to restore a Goal that has all its parts.
type NothingMissingError struct {
	// State describes the Goal in a clause without a subject, such as "is here and healthy, and ...".
	State   string
	finding string
}

func (e *NothingMissingError) Error() string { return e.finding }

// refuseIfNothingToRestore refuses a restore that would change neither the store nor any other part. The first
// restore of a file with differing versions still proceeds, and saves them in the quarantine.
func (x *restore) refuseIfNothingToRestore(context.Context) error {
	if x.catchesUp {
		return nil
	}
	others, fenced := x.partNamesWithOutcome(kept, obstructed), x.here.status.Observation.WriterFence.State == fence.WriterFenceEngaged
	if !x.keepsStore || x.changesNonStoreParts() || len(others) > 0 && !x.isRepeatedRestore() || x.needsToSelectServer() && !fenced {
		return nil
	}
	x.writesNothing = true
	state := "is here and healthy"
	if x.staysInMarkdown() {
		state = "is here, in Markdown files"
	} else if x.needsToSelectServer() {
		state = "has its parts here and its commits in the server"
	}
	var finding string
	switch {
	case x.longerBackup != "":
		state = "has lost commits that this backup lacks too"
	case x.unrestorable != "":
		state += ", but " + x.unrestorable
	case len(others) > 0:
		finding = "differs from the backup"
		state += fmt.Sprintf(", but %s in %s, such as %s", finding, human.Count(len(others), "part"), others[0])
	default:
		finding = "lacks nothing that the backup has"
		state += ", and " + finding
	}
	if later := x.here.laterCommits; later > 0 {
		state += "; it has " + human.Count(later, "later commit")
	}
	refusal := failure.Refuse(failure.KindRefused, "goal_exists", "Goal %s %s", x.goal.ID, state)
	if x.unrestorable == "" && len(others) == 0 && len(x.listBetterWays()) == 0 {
		refusal.Remedy = "to look at the backup, restore it in another folder with another --runtime-root"
	}
	if x.wasGivenUp {
		refusal.Remedy = "only to continue from that file after all, add `--take backup:history`, which leads out of PostgreSQL"
	}
	if finding != "" {
		refusal.Err = &NothingMissingError{State: state, finding: finding}
	}
	return refusal
}

func (x *restore) changesNonStoreParts() bool {
	return len(x.restoredKinds)+len(x.partNamesWithOutcome(removed)) > 0
}

// explainNothingMissing extends the refusal of refuseIfNothingToRestore with the parts that differ, and with the
// command that takes the backup's versions.
func (x *restore) explainNothingMissing(result cutover.Result) cutover.Result {
	if take := x.takeValuesToReverseChoices(); len(take) > 0 {
		result.Next = []states.NextStep{{Do: request.Request{Command: CommandRestore, Backup: x.r.Backup, Take: take}}}
	}
	if later := x.here.laterCommits; later > 0 {
		goBack := request.Request{Command: CommandRestore, Backup: x.r.Backup, Take: []string{TakeHistory}}
		result.Next = append(result.Next, states.NextStep{Do: goBack, Ends: authority.KindSQLite,
			Need: "decide to give up " + human.Count(later, "later commit") + " for the backup's Todos"})
	}
	if x.needsToSelectServer() {
		result.Next = adoptServerCommand(x.f, x.here.server.binding)
	}
	if len(x.differences) > 0 && !x.r.Execute {
		x.plan.Holds, x.plan.Notes = nil, x.differenceNotes(true)
		result.Plan = &x.plan
	}
	return result
}

// installNonStoreParts restores the other parts while this host keeps its store. It freezes nothing and records no intent:
// each part is complete once it is written, and a new restore finds the parts that are still missing.
func (x *restore) installNonStoreParts(ctx context.Context, op cutover.Operation) (cutover.Result, error) {
	if x.needsToSelectServer() {
		if err := x.stageWriterFence(op); err != nil {
			return cutover.Result{}, err
		}
	}
	if err := x.finishStaging(); err != nil {
		return cutover.Result{}, err
	}
	done := x.intentRecord(op, x.here.currentAuthority())
	in := installation{x.f, &done, x.stage}
	steps := []func(context.Context) error{in.quarantineUnchosenVersions, in.installFiles, in.installInstructions, in.installOfferedValidations}
	if x.needsToSelectServer() { // fence first, or the restored files would form a second Goal
		steps = slices.Insert(steps, 0, in.installWriterFence)
	}
	if x.state != nil {
		steps = append(steps, x.stageStateFile, in.installStateFile)
	}
	if x.entry != nil { // register last, so that LoopX finds the Goal complete
		steps = append(steps, in.installCounters, in.installRegistryEntry)
	}
	steps = append(steps, in.installProjectRecord)
	err := withInstallLocks(ctx, x.f, x.stateFile, func() error {
		if now, err := markdown.ReadState(x.stateFile); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		} else if x.state != nil && !bytes.Equal(now, x.here.state) {
			return failure.Refuse(failure.KindConflict, "plan_changed", "the Goal's state file changed while the backup was read")
		}
		return runInOrder(ctx, steps...)
	})
	if err != nil {
		return cutover.Result{Effect: "some parts may have been restored; run restore again for the rest"}, err
	}
	result, err := in.finishRestore(ctx)
	if err == nil {
		err = done.Keep(x.f.Folder, transferlog.Restored)
	}
	if err == nil && !x.changesNonStoreParts() {
		result.Facts[FactParts] = "unchanged"
	}
	return result, err
}

// stageStateFile renders the Todos of the live store into the chosen state file. The caller holds LoopX's locks.
func (x *restore) stageStateFile(ctx context.Context) error {
	if x.staysInMarkdown() {
		return storeops.PutFile(x.stage.StateFile(), x.state)
	}
	now, err := storeops.Query(ctx, x.f.Stores, storeops.QuickReadRef(x.f.Goal(), x.here.currentAuthority()), authority.History.Load)
	if err != nil {
		return err
	}
	return x.stageRenderedStateFile(now)
}
