//go:build faultinject

package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/crashtest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// These suites of package crashtest run the program in their own process, which only this package can do.

func TestAWriteAfterTheEarlyCopyIsImported(t *testing.T) {
	crashtest.TestAWriteAfterTheEarlyCopyIsImported(t)
}

func TestThePreviewNamesAnUnusableDestination(t *testing.T) {
	crashtest.TestThePreviewNamesAnUnusableDestination(t)
}

func TestLastingFaultsInTransfers(t *testing.T) { crashtest.TestLastingFaultsInTransfers(t) }

func TestLastingFaultsInAPrune(t *testing.T) { crashtest.TestLastingFaultsInAPrune(t) }

func TestLastingFaultsInMoves(t *testing.T) { crashtest.TestLastingFaultsInMoves(t) }

func TestAFailedCleanUpDoesNotBlockTheUnfreeze(t *testing.T) {
	crashtest.TestAFailedCleanUpDoesNotBlockTheUnfreeze(t)
}

func TestAnAbortThatFailedUnrecordedIsAdvisedAgain(t *testing.T) {
	crashtest.TestAnAbortThatFailedUnrecordedIsAdvisedAgain(t)
}

func TestThePreviewOfPromoteRefusesAQuarantinedCopy(t *testing.T) {
	crashtest.TestThePreviewOfPromoteRefusesAQuarantinedCopy(t)
}

func TestResumeAdvisesTheLimitOfTheCutoverThatItUndid(t *testing.T) {
	crashtest.TestResumeAdvisesTheLimitOfTheCutoverThatItUndid(t)
}

func TestAStepIsNotResumedAfterAnUnrecordedAbort(t *testing.T) {
	crashtest.TestAStepIsNotResumedAfterAnUnrecordedAbort(t)
}

func TestALateCleanUpKeepsAnEditOfTheStateFile(t *testing.T) {
	crashtest.TestALateCleanUpKeepsAnEditOfTheStateFile(t)
}

func TestTheSelectorStaysWhileADatabaseIsInTheWay(t *testing.T) {
	crashtest.TestTheSelectorStaysWhileADatabaseIsInTheWay(t)
}

func TestEverythingIsTriedBeforeTheFreeze(t *testing.T) {
	crashtest.TestEverythingIsTriedBeforeTheFreeze(t)
}

func TestLastingFaultsOfAServerThatReturns(t *testing.T) {
	crashtest.TestLastingFaultsOfAServerThatReturns(t)
}

func TestLastingFaultsOfAServerThatIsGone(t *testing.T) {
	crashtest.TestLastingFaultsOfAServerThatIsGone(t)
}

func TestLastingFaultsOfALocalTarget(t *testing.T) { crashtest.TestLastingFaultsOfALocalTarget(t) }

func TestLastingFaultsOfATargetThatVanishes(t *testing.T) {
	crashtest.TestLastingFaultsOfATargetThatVanishes(t)
}

func TestLastingFaultsOfAFullDisk(t *testing.T) { crashtest.TestLastingFaultsOfAFullDisk(t) }

func TestAJournalThatCannotBeSetAsideStaysClosed(t *testing.T) {
	crashtest.TestAJournalThatCannotBeSetAsideStaysClosed(t)
}

func TestWhatADeadCommandDidIsSyncedFirst(t *testing.T) {
	crashtest.TestWhatADeadCommandDidIsSyncedFirst(t)
}

func init() { crashtest.RunInProcess = runWithSurroundings }

func runWithSurroundings(ctx context.Context, s crashtest.Surroundings, argv []string) clitest.Result {
	var stdout, stderr strings.Builder
	e := newEnv(argv[0], &stdout, &stderr)
	if s.Stores != nil {
		e.stores = s.Stores()
	}
	if s.Getenv != nil {
		e.getenv = s.Getenv
	}
	if s.Now != nil {
		e.now = s.Now
	}
	if s.Log != nil {
		e.stderr = io.MultiWriter(e.stderr, s.Log)
	}
	if s.Simulated {
		ofProbe := s
		ofProbe.Unchecked = true
		e.probe = func(ctx context.Context, command []string) ([]byte, error) {
			r := runWithSurroundings(ctx, ofProbe, command)
			if r.Exit != 0 {
				return []byte(r.Stdout), fmt.Errorf("exit status %d", r.Exit)
			}
			return []byte(r.Stdout), nil
		}
	}
	run := e.runAndCheckAnswer
	if s.Unchecked {
		run = e.run
	}
	exit := run(ctx, argv[1:])
	return clitest.NewResult(argv, exit, stdout.String(), stderr.String())
}
