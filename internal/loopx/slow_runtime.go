package loopx

import (
	"bytes"
	"context"
	"os"
	"regexp"
	"runtime"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// A LoopX command sends requests to the background process, and gives up on each after a fixed budget. That process
// goes on working and keeps what it has verified, so a later command can succeed.

// lostResponse is LoopX's message for a request without an answer, whether the process is slow or has crashed.
var lostResponse = regexp.MustCompile(`no verifiable response for \S+ \(request budget ([0-9.]+s)\)`)

// lostWriteResponse is the code with which todo add and todo update replace that message. Their budget is writeBudget.
var lostWriteResponse = regexp.MustCompile(`"todo_\w+_response_ambiguous"`)

const writeBudget = 45 * time.Second

// overtakenRead is LoopX's message if an agent commits between two pages of a state larger than 1.8 MB.
const overtakenRead = "canonical snapshot changed; restart the complete read"

// readCommands commit nothing. quota should-run appends to a log, and is run only on copies.
var readCommands = []string{"todo list", "task-lease inspect", "status", "quota plan", "quota should-run"}

func isRepeatable(command []string) bool {
	return slices.Contains(readCommands, Verb(command)) || slices.Contains(command, "--dry-run")
}

// runUntilAnswered runs a command. It repeats a read or a dry run for as long as LoopX's background process is merely
// slow, or agents overtake it. The session's timeout limits all attempts together.
func (s *Session) runUntilAnswered(ctx context.Context, command, args []string) (*output, error) {
	deadline := time.Now().Add(s.timeout)
	for attempt := 1; ; attempt++ {
		begun := time.Now()
		out, err := s.runBefore(ctx, deadline, args)
		if err != nil || out.exit == 0 {
			return out, err
		}
		if isRepeatable(command) && bytes.Contains(out.stdout.Text.Bytes(), []byte(overtakenRead)) {
			continue
		}
		// A dry run that LoopX has given up on keeps the Goal's lock until the background process has finished it.
		waitsForEarlierAttempt := attempt > 1 && bytes.Contains(out.stdout.Text.Bytes(), []byte("lock timed out"))
		if !waitsForEarlierAttempt && !s.isRuntimeSlow(out, time.Since(begun)) {
			return out, nil
		}
		if !isRepeatable(command) {
			return nil, &RunError{Why: "its background process was too slow for " + Verb(command), GaveUp: true}
		}
	}
}

// isRuntimeSlow reports whether a command has failed because the background process is still working on its request.
// A crash ends the request early, or leaves no process that has been running for the whole budget.
func (s *Session) isRuntimeSlow(out *output, elapsed time.Duration) bool {
	budget := findMissedBudget(out)
	if budget == 0 || elapsed < budget {
		return false
	}
	return slices.ContainsFunc(s.findLocators(), func(path string) bool { return hasRunFor(path, budget) })
}

// findMissedBudget returns the budget of the request that a failed command got no answer to, or zero.
func findMissedBudget(out *output) time.Duration {
	text := slices.Concat(out.stdout.Text.Bytes(), out.stderr.Text.Bytes())
	if found := lostResponse.FindSubmatch(text); found != nil {
		budget, _ := time.ParseDuration(string(found[1])) // zero if it is malformed
		return budget
	}
	if lostWriteResponse.Match(text) {
		return writeBudget
	}
	return 0
}

// findLocators returns the locator files of the background processes that the session's commands may use.
func (s *Session) findLocators() []string {
	const anyUser = "loopx-effect-runtime-*/" + locatorPattern
	switch {
	case s.home != "":
		return pathname.Glob(s.home, anyUser)
	case runtime.GOOS == "windows": // the folder is not named after a user id, and its parent is private
		return pathname.Glob(os.TempDir(), anyUser)
	}
	return pathname.Glob(RuntimeOf(s.as).dir, locatorPattern)
}

// hasRunFor reports whether a locator's process is running, and started at least that long ago.
func hasRunFor(locatorPath string, duration time.Duration) bool {
	info, err := os.Stat(locatorPath)
	if err != nil || time.Since(info.ModTime()) < duration {
		return false
	}
	l, isValid := readLocator(locatorPath)
	return isValid && !hasExited(l.PID) && !system.Stopped(l.PID)
}
