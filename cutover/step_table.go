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
		{
			do:      direction.recordStart,
			Name:    StepRecorded,
			Reaches: position.ReachedLive,
			Does:    "record the plan and the current selector in the manifest",
			Undo:    "the manifest is closed as aborted",
		},
		{
			do:      direction.freezeSelector,
			Name:    StepFrozen,
			Reaches: position.ReachedLive,
			Does:    "publish a frozen selector: LoopX neither reads nor writes",
			Undo:    "the selector is put back byte for byte, or removed if there was none",
		},
		{
			do:      direction.fenceOldStore,
			Name:    StepFenced,
			Reaches: position.ReachedLive,
			Does:    "fence the old store itself: a database by triggers, Markdown files by LoopX's writer fence; a journal has none",
			Undo:    "its own fence is removed, after the selector names it",
		},
		{
			do:      direction.recordLastCommit,
			Name:    StepBound,
			Reaches: position.ReachedClosed,
			Does:    "read the old store again behind the fence, record its last commit, and check that a write is refused",
			Undo:    "nothing has to be undone",
		},
		{
			do:      direction.copyRemainder,
			Name:    StepLoaded,
			Reaches: position.ReachedLoaded,
			Does:    "copy what the new store lacks; what an earlier import copied is kept",
			Undo:    "the new store is quarantined",
		},
		{
			do:      direction.compareStores,
			Name:    StepProved,
			Reaches: position.ReachedProved,
			Does:    "compare both in full, or only what came since an earlier comparison",
			Undo:    "the result no longer counts",
		},
		{
			do:      direction.installNewStore,
			Name:    StepEntered,
			Reaches: position.ReachedExchanged,
			Does:    "move the new store to its default location and read it back",
			Undo:    "it is moved back",
		},
		{
			do:      direction.retireOldStore,
			Name:    StepLeft,
			Reaches: position.ReachedExchanged,
			Does:    "retire the old store and read it back",
			Undo:    "it is moved back",
		},
		{
			do:      direction.publishSelector,
			Name:    StepSelected,
			Reaches: position.ReachedOpened,
			Does:    "publish the selector that names the new store: from here on LoopX uses it",
			Undo:    "the selector is frozen again, while nothing was committed",
		},
		{
			do:      direction.unfenceNewStore,
			Name:    StepOpened,
			Reaches: position.ReachedOpened,
			Does:    "remove the new store's own fence, or open the candidate in a server: it takes writes",
			Undo:    "it is fenced again, while nothing was committed",
		},
		{
			do:      direction.verifyAndFinish,
			Name:    StepSettled,
			Reaches: position.ReachedSettled,
			Does:    "read both stores in full and close the manifest",
			Undo:    "cannot be undone: use `rollback`",
		},
	}
}
