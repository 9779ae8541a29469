package cutover_test

import (
	"context"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/side"
)

// In these tests the selector is lost or replaced between an interruption and its resume.

// killBeforePromotionIsRecorded kills a move just after its target has begun to take writes.
func (r *rig) killBeforePromotionIsRecorded(move cutover.Request) {
	r.Helper()
	before := fence.ReadSelector(r.flow.Place).Text
	r.flow.Clock = func() time.Time {
		if now := fence.ReadSelector(r.flow.Place); now.Selection != nil && !slices.Equal(now.Text, before) {
			panic(killSignal{})
		}
		return time.Now()
	}
	r.runUntilKilled(func() { r.run(move) })
	r.flow.Clock = time.Now
}

// interruptFinalVerification interrupts a move once the manifest records its promotion.
func (r *rig) interruptFinalVerification(move cutover.Request) {
	r.Helper()
	stop := r.beforeEachOpen(func(side.Ref) error {
		if m := r.readManifest(); m != nil && m.Promotion != nil && !m.Promotion.FullReread {
			return context.Canceled
		}
		return nil
	})
	r.requireRefusal(move, hold.KindInterrupted, "interrupted")
	stop()
}

var interruptsAfterPublication = map[string]func(*rig, cutover.Request){
	"unrecorded": (*rig).killBeforePromotionIsRecorded,
	"recorded":   (*rig).interruptFinalVerification,
}

// interruptPublishedRollback interrupts a rollback to a journal in its final verification.
func (r *rig) interruptPublishedRollback() {
	r.Helper()
	stop := r.interruptAtOpen(r.flow.Place.Journal(), side.AccessUntouched)
	r.requireRefusal(rollbackRequest(), hold.KindInterrupted, "interrupted")
	stop()
}

// promotingMove prepares a Goal, and returns the command that publishes its target.
type promotingMove func(*testing.T) (*rig, cutover.Request)

func prepareCutover(t *testing.T) (*rig, cutover.Request) {
	return newTinyRig(t), cutoverTo(authority.KindSQLite)
}

func preparePromote(t *testing.T) (*rig, cutover.Request) {
	r := newTinyRig(t)
	r.runThroughCompare(authority.KindSQLite)
	return r, cutover.Request{Command: cutover.CommandPromote}
}

func TestResumeKeepsTheTargetsCommitsWhenTheSelectorIsLost(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for name, prepare := range map[string]promotingMove{
		"cutover": prepareCutover,
		"promote": preparePromote,
		"from Markdown": func(t *testing.T) (*rig, cutover.Request) {
			return newMarkdownRig(t).rig, cutoverMarkdown()
		},
		"from Markdown to a journal": func(t *testing.T) (*rig, cutover.Request) {
			move := cutoverMarkdown()
			move.To.Kind = authority.KindFile
			return newMarkdownRig(t).rig, move
		},
		"to a journal": func(t *testing.T) (*rig, cutover.Request) {
			return newTinyRigAfterCutover(t), cutoverTo(authority.KindFile)
		},
		"to PostgreSQL": func(t *testing.T) (*rig, cutover.Request) {
			r := newTinyRig(t)
			r.addServer()
			return r, requestToServer(r, cutover.CommandCutover)
		},
	} {
		for when, interrupt := range interruptsAfterPublication {
			t.Run(name+", "+when, func(t *testing.T) {
				r, move := prepare(t)
				interrupt(r, move)
				target := r.readManifest().Target.Kind
				r.appendCommits(target, "later", 1)
				commits := r.listCommits(target)
				require.NoError(t, os.Remove(r.flow.Place.Selector()))

				r.run(cutover.Request{Command: cutover.CommandResume})

				r.requireSelectorState(fence.SelectorSelection)
				r.requireWritableWith(target, commits)
			})
		}
	}
}

func TestResumeKeepsTheTargetsCommitsWhenTheOldSelectorIsPutBack(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for target, newSource := range map[authority.Kind]func(*testing.T) *rig{
		authority.KindFile:   newTinyRigAfterCutover,
		authority.KindSQLite: newTinyRigOnServer,
	} {
		for when, interrupt := range interruptsAfterPublication {
			t.Run(string(target)+", "+when, func(t *testing.T) {
				r := newSource(t)
				restoreSelector := r.backUpFile(r.flow.Place.Selector())
				interrupt(r, cutoverTo(target))
				r.appendCommits(target, "later", 1)
				commits := r.listCommits(target)
				restoreSelector()

				r.run(cutover.Request{Command: cutover.CommandResume})

				r.requireWritableWith(target, commits)
			})
		}
	}
}

func TestResumeDoesNotLeaveARestoredSourceThatHasNewCommits(t *testing.T) {
	t.Parallel()
	for when, interrupt := range interruptsAfterPublication {
		t.Run(when, func(t *testing.T) {
			r := newTinyRigAfterCutover(t)
			restoreSelector := r.backUpFile(r.flow.Place.Selector())
			restoreSource := r.backUpFile(r.flow.Place.Database())
			interrupt(r, cutoverTo(authority.KindFile))
			r.appendCommits(authority.KindFile, "earlier", 1)
			restoreSelector()
			restoreSource()
			r.appendCommits(authority.KindSQLite, "later", 1)
			selector := r.readText(r.flow.Place.Selector())

			_, _ = r.tryRun(cutover.Request{Command: cutover.CommandResume}) // it may refuse

			r.requireFileText(r.flow.Place.Selector(), selector)
		})
	}
}

func TestResumeDoesNotGiveUpAnUnreachableTargetForARestoredSource(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	r.addServer()
	restoreSource := r.backUpFile(r.flow.Place.Journal())
	r.interruptFinalVerification(requestToServer(r, cutover.CommandCutover))
	restoreSource()
	require.NoError(t, os.Remove(r.flow.Place.Selector()))
	r.flow.Server = "postgres:///loopx?host=" + t.TempDir()

	_, err := r.tryRun(cutover.Request{Command: cutover.CommandResume})

	require.ErrorIs(t, err, authority.ErrUnavailable)
	assert.False(t, r.readManifest().Promotion.FullReread, "the promotion was finished")
}

func TestResumedPromotionLeavesASelectorAloneWhoseStoreIsMissing(t *testing.T) {
	t.Parallel()
	r, move := prepareCutover(t)
	r.interruptFinalVerification(move)
	selector := r.selectAnotherStore()

	r.requireRefusal(cutover.Request{Command: cutover.CommandResume}, hold.KindUnproved, "authority_not_published")

	r.requireFileText(r.flow.Place.Selector(), selector)
}

func TestFailedResumeDoesNotUndoAPromotionWhoseSelectorIsLost(t *testing.T) {
	t.Parallel()
	r, move := prepareCutover(t)
	r.interruptFinalVerification(move)
	r.appendCommits(authority.KindSQLite, "later", 1)
	require.NoError(t, os.Remove(r.flow.Place.Selector()))
	require.NoError(t, os.Mkdir(r.flow.Place.Selector(), 0o700))

	_, err := r.tryRun(cutover.Request{Command: cutover.CommandResume})

	require.Error(t, err, "a selector was published in place of a folder")
	r.requireNoFile(r.flow.Place.Journal())
	require.NoError(t, os.Remove(r.flow.Place.Selector()))
	r.run(cutover.Request{Command: cutover.CommandResume})
	r.requireReceipt(authority.KindSQLite, "later-0")
}

func TestAbortIsHeldByTheCommitsOfAnUnrecordedPromotion(t *testing.T) {
	t.Parallel()
	r, move := prepareCutover(t)
	r.killBeforePromotionIsRecorded(move)
	r.appendCommits(authority.KindSQLite, "later", 1)
	require.NoError(t, os.Remove(r.flow.Place.Selector()))

	r.requireRefusalWithoutChange(cutover.Request{Command: cutover.CommandAbort}, hold.KindRefused, hold.CommitsLost)
}

func TestAbortIsHeldByTheCommitsOfAnUnrecordedRollback(t *testing.T) {
	t.Parallel()
	r := newTinyRigAfterCutover(t)
	r.interruptPublishedRollback()
	r.appendCommits(authority.KindFile, "later", 1)
	writeFile(t, r.flow.Place.Selector(), []byte("damaged"))

	r.requireRefusalWithoutChange(cutover.Request{Command: cutover.CommandAbort}, hold.KindRefused, hold.CommitsLost)

	r.run(cutover.Request{Command: cutover.CommandResume})
	r.requireReceipt(authority.KindFile, "later-0")
}

func TestAbortUndoesAnUnrecordedPromotionWithoutCommits(t *testing.T) {
	t.Parallel()
	r, move := prepareCutover(t)
	commits := r.listCommits(authority.KindFile)
	r.killBeforePromotionIsRecorded(move)
	require.NoError(t, os.Remove(r.flow.Place.Selector()))

	r.run(cutover.Request{Command: cutover.CommandAbort})

	r.requireWritableWith(authority.KindFile, commits)
}

// selectCopyOfRetiredJournal moves the Goal back to a journal, as LoopX's own migration would.
func (r *rig) selectCopyOfRetiredJournal() {
	r.Helper()
	writeFile(r.T, r.flow.Place.Journal(), []byte(r.readText(r.retiredJournalPath())))
	err := fence.Select(r.flow.Place, fence.Selection{
		Provider:      authority.KindFile,
		GoalID:        goal,
		StoreIdentity: r.readIdentity(authority.KindFile),
	})
	require.NoError(r.T, err)
}

func TestResumeLeavesAStoreAloneThatWasSelectedAfterThePromotion(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]promotingMove{"cutover": prepareCutover, "promote": preparePromote} {
		t.Run(name, func(t *testing.T) {
			r, move := prepare(t)
			r.interruptFinalVerification(move)
			r.selectCopyOfRetiredJournal()
			r.appendCommits(authority.KindFile, "later", 1)
			selector := r.readText(r.flow.Place.Selector())
			journal := r.readText(r.flow.Place.Journal())

			r.run(cutover.Request{Command: cutover.CommandResume})

			assert.Equal(t, "authority_moved_on", r.requireSoleIncident().Code, "wrong incident")
			r.requireFileText(r.flow.Place.Selector(), selector)
			r.requireFileText(r.flow.Place.Journal(), journal)
		})
	}
}

func TestResumeDoesNotRetireAJournalThatWasPutBackAfterThePromotion(t *testing.T) {
	t.Parallel()
	r, move := prepareCutover(t)
	r.interruptFinalVerification(move)
	require.NoError(t, os.Rename(r.retiredJournalPath(), r.flow.Place.Journal()))
	require.NoError(t, os.Remove(r.flow.Place.Database()))
	require.NoError(t, os.Remove(r.flow.Place.Selector()))
	journal := r.readText(r.flow.Place.Journal())

	r.run(cutover.Request{Command: cutover.CommandResume})

	r.requireSelectorState(fence.SelectorAbsent)
	r.requireFileText(r.flow.Place.Journal(), journal)
}

func TestResumedRollbackLeavesTheSelectorOfAThirdStoreAlone(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRigAfterCutover(t)
	r.interruptPublishedRollback()
	other := newTinyRig(t)
	other.ops = 100 // the database's identity depends on the operation id
	other.cutoverAndRequireSQLite()
	other.appendCommits(authority.KindSQLite, "third", 1)
	selector := other.readText(other.flow.Place.Selector())
	writeFile(t, r.flow.Place.Database(), []byte(other.readText(other.flow.Place.Database())))
	writeFile(t, r.flow.Place.Selector(), []byte(selector))

	r.requireRefusal(cutover.Request{Command: cutover.CommandResume}, hold.KindUnproved, "selector_changed")

	r.requireFileText(r.flow.Place.Selector(), selector)

	// An abort changes no store, so it can be resumed.
	r.killAsSoonAs(r.hasBegun(cutover.CommandAbort), cutover.Request{Command: cutover.CommandAbort})
	r.run(cutover.Request{Command: cutover.CommandResume})
	r.requireReceipt(authority.KindSQLite, "third-0")
}
