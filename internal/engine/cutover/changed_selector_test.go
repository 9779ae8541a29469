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
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

// In these tests the selector is lost or replaced between an interruption and its resume.

// killBeforePromotionIsRecorded kills a move just after its target has begun to take writes.
func killBeforePromotionIsRecorded(r *rig.Rig, move request.Request) {
	r.Helper()
	before := fence.ReadSelector(r.Flow.Place).Text
	r.Flow.Clock = func() time.Time {
		if now := fence.ReadSelector(r.Flow.Place); now.Selection != nil && !slices.Equal(now.Text, before) {
			panic(rig.KillSignal{})
		}
		return time.Now()
	}
	r.RunUntilKilled(func() { r.Run(move) })
	r.Flow.Clock = time.Now
}

// interruptFinalVerification interrupts a move once the manifest records its promotion.
func interruptFinalVerification(r *rig.Rig, move request.Request) {
	r.Helper()
	stop := r.BeforeEachOpen(func(driver.Ref) error {
		if m := r.ReadManifest(); m != nil && m.Promotion != nil && !m.Promotion.FullReread {
			return context.Canceled
		}
		return nil
	})
	r.RequireRefusal(move, failure.KindInterrupted, "interrupted")
	stop()
}

var interruptsAfterPublication = map[string]func(*rig.Rig, request.Request){
	"unrecorded": killBeforePromotionIsRecorded,
	"recorded":   interruptFinalVerification,
}

// interruptPublishedRollback interrupts a rollback to a journal in its final verification.
func interruptPublishedRollback(r *rig.Rig) {
	r.Helper()
	stop := r.InterruptAtOpen(r.Flow.Place.Journal(), driver.AccessReadOnly)
	r.RequireRefusal(rig.RollbackRequest(), failure.KindInterrupted, "interrupted")
	stop()
}

// promotingMove prepares a Goal, and returns the command that publishes its target.
type promotingMove func(*testing.T) (*rig.Rig, request.Request)

func prepareCutover(t *testing.T) (*rig.Rig, request.Request) {
	return rig.NewTiny(t), rig.CutoverTo(authority.KindSQLite)
}

func preparePromote(t *testing.T) (*rig.Rig, request.Request) {
	r := rig.NewTiny(t)
	r.RunThroughCompare(authority.KindSQLite)
	return r, request.Request{Command: request.CommandPromote}
}

func TestResumeKeepsTheTargetsCommitsWhenTheSelectorIsLost(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for name, prepare := range map[string]promotingMove{
		"cutover": prepareCutover,
		"promote": preparePromote,
		"from Markdown": func(t *testing.T) (*rig.Rig, request.Request) {
			return rig.NewMarkdown(t).Rig, rig.CutoverMarkdown()
		},
		"from Markdown to a journal": func(t *testing.T) (*rig.Rig, request.Request) {
			move := rig.CutoverMarkdown()
			move.To.Kind = authority.KindFile
			return rig.NewMarkdown(t).Rig, move
		},
		"to a journal": func(t *testing.T) (*rig.Rig, request.Request) {
			return rig.NewTinyAfterCutover(t), rig.CutoverTo(authority.KindFile)
		},
		"to PostgreSQL": func(t *testing.T) (*rig.Rig, request.Request) {
			r := rig.NewTiny(t)
			r.AddServer()
			return r, rig.RequestToServer(r, request.CommandCutover)
		},
	} {
		for when, interrupt := range interruptsAfterPublication {
			t.Run(name+", "+when, func(t *testing.T) {
				r, move := prepare(t)
				interrupt(r, move)
				target := r.ReadManifest().Target.Kind
				r.AppendCommits(target, "later", 1)
				commits := r.ListCommits(target)
				require.NoError(t, os.Remove(r.Flow.Place.Selector()))

				r.Run(request.Request{Command: request.CommandResume})

				r.RequireSelectorState(fence.SelectorSelection)
				r.RequireWritableWith(target, commits)
			})
		}
	}
}

func TestResumeKeepsTheTargetsCommitsWhenTheOldSelectorIsPutBack(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for target, newSource := range map[authority.Kind]func(*testing.T) *rig.Rig{
		authority.KindFile:   rig.NewTinyAfterCutover,
		authority.KindSQLite: rig.NewTinyOnServer,
	} {
		for when, interrupt := range interruptsAfterPublication {
			t.Run(string(target)+", "+when, func(t *testing.T) {
				r := newSource(t)
				restoreSelector := r.BackUpFile(r.Flow.Place.Selector())
				interrupt(r, rig.CutoverTo(target))
				r.AppendCommits(target, "later", 1)
				commits := r.ListCommits(target)
				restoreSelector()

				r.Run(request.Request{Command: request.CommandResume})

				r.RequireWritableWith(target, commits)
			})
		}
	}
}

func TestResumeDoesNotLeaveARestoredSourceThatHasNewCommits(t *testing.T) {
	t.Parallel()
	for when, interrupt := range interruptsAfterPublication {
		t.Run(when, func(t *testing.T) {
			r := rig.NewTinyAfterCutover(t)
			restoreSelector := r.BackUpFile(r.Flow.Place.Selector())
			restoreSource := r.BackUpFile(r.Flow.Place.Database())
			interrupt(r, rig.CutoverTo(authority.KindFile))
			r.AppendCommits(authority.KindFile, "earlier", 1)
			restoreSelector()
			restoreSource()
			r.AppendCommits(authority.KindSQLite, "later", 1)
			selector := r.ReadText(r.Flow.Place.Selector())

			_, _ = r.TryRun(request.Request{Command: request.CommandResume}) // it may refuse

			r.RequireFileText(r.Flow.Place.Selector(), selector)
		})
	}
}

func TestResumeDoesNotGiveUpAnUnreachableTargetForARestoredSource(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTiny(t)
	r.AddServer()
	restoreSource := r.BackUpFile(r.Flow.Place.Journal())
	interruptFinalVerification(r, rig.RequestToServer(r, request.CommandCutover))
	restoreSource()
	require.NoError(t, os.Remove(r.Flow.Place.Selector()))
	r.Flow.Server = "postgres:///loopx?host=" + t.TempDir()

	_, err := r.TryRun(request.Request{Command: request.CommandResume})

	require.ErrorIs(t, err, authority.ErrUnavailable)
	assert.False(t, r.ReadManifest().Promotion.FullReread, "the promotion was finished")
}

func TestResumedPromotionLeavesASelectorAloneWhoseStoreIsMissing(t *testing.T) {
	t.Parallel()
	r, move := prepareCutover(t)
	interruptFinalVerification(r, move)
	selector := selectAnotherStore(r)

	r.RequireRefusal(request.Request{Command: request.CommandResume}, failure.KindUnproved, "authority_not_published")

	r.RequireFileText(r.Flow.Place.Selector(), selector)
}

func TestFailedResumeDoesNotUndoAPromotionWhoseSelectorIsLost(t *testing.T) {
	t.Parallel()
	r, move := prepareCutover(t)
	interruptFinalVerification(r, move)
	r.AppendCommits(authority.KindSQLite, "later", 1)
	require.NoError(t, os.Remove(r.Flow.Place.Selector()))
	require.NoError(t, os.Mkdir(r.Flow.Place.Selector(), 0o700))

	_, err := r.TryRun(request.Request{Command: request.CommandResume})

	require.Error(t, err, "a selector was published in place of a folder")
	r.RequireNoFile(r.Flow.Place.Journal())
	require.NoError(t, os.Remove(r.Flow.Place.Selector()))
	r.Run(request.Request{Command: request.CommandResume})
	r.RequireReceipt(authority.KindSQLite, "later-0")
}

func TestAbortIsHeldByTheCommitsOfAnUnrecordedPromotion(t *testing.T) {
	t.Parallel()
	r, move := prepareCutover(t)
	killBeforePromotionIsRecorded(r, move)
	r.AppendCommits(authority.KindSQLite, "later", 1)
	require.NoError(t, os.Remove(r.Flow.Place.Selector()))

	r.RequireRefusalWithoutChange(request.Request{Command: request.CommandAbort}, failure.KindRefused, hold.CommitsLost)
}

func TestAbortIsHeldByTheCommitsOfAnUnrecordedRollback(t *testing.T) {
	t.Parallel()
	r := rig.NewTinyAfterCutover(t)
	interruptPublishedRollback(r)
	r.AppendCommits(authority.KindFile, "later", 1)
	rig.WriteFile(t, r.Flow.Place.Selector(), []byte("damaged"))

	r.RequireRefusalWithoutChange(request.Request{Command: request.CommandAbort}, failure.KindRefused, hold.CommitsLost)

	r.Run(request.Request{Command: request.CommandResume})
	r.RequireReceipt(authority.KindFile, "later-0")
}

func TestAbortUndoesAnUnrecordedPromotionWithoutCommits(t *testing.T) {
	t.Parallel()
	r, move := prepareCutover(t)
	commits := r.ListCommits(authority.KindFile)
	killBeforePromotionIsRecorded(r, move)
	require.NoError(t, os.Remove(r.Flow.Place.Selector()))

	r.Run(request.Request{Command: request.CommandAbort})

	r.RequireWritableWith(authority.KindFile, commits)
}

// selectCopyOfRetiredJournal moves the Goal back to a journal, as LoopX's own migration would.
func selectCopyOfRetiredJournal(r *rig.Rig) {
	r.Helper()
	rig.WriteFile(r.T, r.Flow.Place.Journal(), []byte(r.ReadText(r.RetiredJournalPath())))
	err := fence.Select(r.Flow.Place, fence.Selection{
		Provider:      authority.KindFile,
		GoalID:        rig.Goal,
		StoreIdentity: r.ReadIdentity(authority.KindFile),
	})
	require.NoError(r.T, err)
}

func TestResumeLeavesAStoreAloneThatWasSelectedAfterThePromotion(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]promotingMove{"cutover": prepareCutover, "promote": preparePromote} {
		t.Run(name, func(t *testing.T) {
			r, move := prepare(t)
			interruptFinalVerification(r, move)
			selectCopyOfRetiredJournal(r)
			r.AppendCommits(authority.KindFile, "later", 1)
			selector := r.ReadText(r.Flow.Place.Selector())
			journal := r.ReadText(r.Flow.Place.Journal())

			r.Run(request.Request{Command: request.CommandResume})

			assert.Equal(t, "authority_moved_on", r.RequireSoleIncident().Code, "wrong incident")
			r.RequireFileText(r.Flow.Place.Selector(), selector)
			r.RequireFileText(r.Flow.Place.Journal(), journal)
		})
	}
}

func TestResumeDoesNotRetireAJournalThatWasPutBackAfterThePromotion(t *testing.T) {
	t.Parallel()
	r, move := prepareCutover(t)
	interruptFinalVerification(r, move)
	require.NoError(t, os.Rename(r.RetiredJournalPath(), r.Flow.Place.Journal()))
	require.NoError(t, os.Remove(r.Flow.Place.Database()))
	require.NoError(t, os.Remove(r.Flow.Place.Selector()))
	journal := r.ReadText(r.Flow.Place.Journal())

	r.Run(request.Request{Command: request.CommandResume})

	r.RequireSelectorState(fence.SelectorAbsent)
	r.RequireFileText(r.Flow.Place.Journal(), journal)
}

func TestResumedRollbackLeavesTheSelectorOfAThirdStoreAlone(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTinyAfterCutover(t)
	interruptPublishedRollback(r)
	other := rig.NewTiny(t)
	other.Ops = 100 // the database's identity depends on the operation id
	other.CutoverAndRequireSQLite()
	other.AppendCommits(authority.KindSQLite, "third", 1)
	selector := other.ReadText(other.Flow.Place.Selector())
	rig.WriteFile(t, r.Flow.Place.Database(), []byte(other.ReadText(other.Flow.Place.Database())))
	rig.WriteFile(t, r.Flow.Place.Selector(), []byte(selector))

	r.RequireRefusal(request.Request{Command: request.CommandResume}, failure.KindUnproved, "selector_changed")

	r.RequireFileText(r.Flow.Place.Selector(), selector)

	// An abort changes no store, so it can be resumed.
	r.KillAsSoonAs(r.HasBegun(request.CommandAbort), request.Request{Command: request.CommandAbort})
	r.Run(request.Request{Command: request.CommandResume})
	r.RequireReceipt(authority.KindSQLite, "third-0")
}
