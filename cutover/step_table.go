package cutover

import (
	"context"

	"github.com/loopx-project/loopx-migrate/position"
)

// Step is one of the eleven steps of a migration. Does and Undo describe it for the manual.
type Step struct {
	do func(direction, context.Context) error

	Name    string
	Reaches position.Reached // the stage that the migration has reached after this step
	Does    string
	Undo    string
}

// The names of the steps.
const (
	StepRecorded = "recorded"
	StepFrozen   = "selector frozen"
	StepFenced   = "own fence engaged"
	StepBound    = "end bound"
	StepLoaded   = "loaded"
	StepProved   = "proved"
	StepEntered  = "new store entered"
	StepLeft     = "old store left"
	StepSelected = "selector names the new store"
	StepOpened   = "new store opened"
	StepSettled  = "settled"
)

// Line returns the steps of a migration in order. A rollback takes the same steps with the stores
// exchanged. Each step's changes to the stores are durable before the next begins. A process may be
// killed at any point, so each step skips work that is already done.
//
// Two rules fix the order. First, the manifest records that a command has begun before anything changes.
// Second, the selector changes before a store's own fence does, both when writes are stopped and when they
// are allowed again.
func Line() []Step {
	return []Step{
		{direction.recordStart, StepRecorded, position.ReachedLive,
			"record the plan and the current selector in the manifest",
			"the manifest is closed as aborted"},
		{direction.freezeSelector, StepFrozen, position.ReachedLive,
			"publish a frozen selector: LoopX neither reads nor writes",
			"the selector is put back byte for byte, or removed if there was none"},
		{direction.fenceOldStore, StepFenced, position.ReachedLive,
			"fence the old store itself: " +
				"a database by triggers, Markdown files by LoopX's writer fence; a journal has none",
			"its own fence is removed, after the selector names it"},
		{direction.recordLastCommit, StepBound, position.ReachedClosed,
			"read the old store again behind the fence, record its last commit, and check that a write is refused",
			"nothing has to be undone"},
		{direction.copyRemainder, StepLoaded, position.ReachedLoaded,
			"copy what the new store lacks; what an earlier import copied is kept",
			"the new store is quarantined"},
		{direction.compareStores, StepProved, position.ReachedProved,
			"compare both in full, or only what came since an earlier comparison",
			"the result no longer counts"},
		{direction.installNewStore, StepEntered, position.ReachedExchanged,
			"move the new store to its default location and read it back",
			"it is moved back"},
		{direction.retireOldStore, StepLeft, position.ReachedExchanged,
			"retire the old store and read it back",
			"it is moved back"},
		{direction.publishSelector, StepSelected, position.ReachedOpened,
			"publish the selector that names the new store: from here on LoopX uses it",
			"the selector is frozen again, while nothing was committed"},
		{direction.unfenceNewStore, StepOpened, position.ReachedOpened,
			"remove the new store's own fence, or open the candidate in a server: it takes writes",
			"it is fenced again, while nothing was committed"},
		{direction.verifyAndFinish, StepSettled, position.ReachedSettled,
			"read both stores in full and close the manifest",
			"cannot be undone: use `rollback`"},
	}
}
