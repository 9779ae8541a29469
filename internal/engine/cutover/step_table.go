package cutover

import (
	"context"

	"github.com/loopx-project/loopx-migrate/internal/status/states"
)

// Step is one of the eleven steps of a migration. Does and Undo describe it for the manual.
type Step struct {
	do func(direction, context.Context) error

	Name    string
	Reaches states.Stage // the stage that the migration has reached after this step
	Does    string
	Undo    string
}

// The values of Step.Name. Each constant is named after its step's function.
const (
	StepRecordStart      = "recorded"
	StepFreezeSelector   = "selector frozen"
	StepFenceOldStore    = "own fence engaged"
	StepRecordLastCommit = "end bound"
	StepCopyRemainder    = "loaded"
	StepCompareStores    = "proved"
	StepInstallNewStore  = "new store entered"
	StepRetireOldStore   = "old store left"
	StepPublishSelector  = "selector names the new store"
	StepUnfenceNewStore  = "new store opened"
	StepVerifyAndFinish  = "settled"
)

// Steps returns the steps of a migration in order. A rollback takes the same steps with the stores
// exchanged. Each step's changes to the stores are durable before the next begins. A process may be
// killed at any point, so each step skips work that is already done.
//
// Two rules fix the order. First, the manifest records that a command has begun before anything changes.
// Second, the selector changes before a store's own fence does, both when writes are stopped and when they
// are allowed again.
func Steps() []Step {
	return []Step{
		{
			do:      direction.recordStart,
			Name:    StepRecordStart,
			Reaches: states.StageLive,
			Does:    "record the plan and the current selector in the manifest",
			Undo:    "the manifest is closed as aborted",
		},
		{
			do:      direction.freezeSelector,
			Name:    StepFreezeSelector,
			Reaches: states.StageLive,
			Does:    "publish a frozen selector: LoopX neither reads nor writes",
			Undo:    "the selector is put back byte for byte, or removed if there was none",
		},
		{
			do:      direction.fenceOldStore,
			Name:    StepFenceOldStore,
			Reaches: states.StageLive,
			Does:    "fence the old store itself: a database by triggers, Markdown files by LoopX's writer fence; a journal has none",
			Undo:    "its own fence is removed, after the selector names it",
		},
		{
			do:      direction.recordLastCommit,
			Name:    StepRecordLastCommit,
			Reaches: states.StageFrozen,
			Does:    "read the old store again behind the fence, record its last commit, and check that a write is refused",
			Undo:    "nothing has to be undone",
		},
		{
			do:      direction.copyRemainder,
			Name:    StepCopyRemainder,
			Reaches: states.StageCopied,
			Does:    "copy what the new store lacks; what an earlier import copied is kept",
			Undo:    "the new store is quarantined",
		},
		{
			do:      direction.compareStores,
			Name:    StepCompareStores,
			Reaches: states.StageCompared,
			Does:    "compare both in full, or only what came since an earlier comparison",
			Undo:    "the result no longer counts",
		},
		{
			do:      direction.installNewStore,
			Name:    StepInstallNewStore,
			Reaches: states.StageInstalled,
			Does:    "move the new store to its default location and read it back",
			Undo:    "it is moved back",
		},
		{
			do:      direction.retireOldStore,
			Name:    StepRetireOldStore,
			Reaches: states.StageInstalled,
			Does:    "retire the old store and read it back",
			Undo:    "it is moved back",
		},
		{
			do:      direction.publishSelector,
			Name:    StepPublishSelector,
			Reaches: states.StagePublished,
			Does:    "publish the selector that names the new store: from here on LoopX uses it",
			Undo:    "the selector is frozen again, while nothing was committed",
		},
		{
			do:      direction.unfenceNewStore,
			Name:    StepUnfenceNewStore,
			Reaches: states.StagePublished,
			Does:    "remove the new store's own fence, or open the candidate in a server: it takes writes",
			Undo:    "it is fenced again, while nothing was committed",
		},
		{
			do:      direction.verifyAndFinish,
			Name:    StepVerifyAndFinish,
			Reaches: states.StageFinished,
			Does:    "read both stores in full and close the manifest",
			Undo:    "cannot be undone: use `rollback`",
		},
	}
}
