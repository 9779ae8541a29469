//go:build faultinject

package crashtest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// walkResult is a command's answer. That of a killed command is empty.
type walkResult struct {
	e2e.JSONResult
	ended  clitest.Result
	killed bool
}

func (r walkResult) mentions(text string) bool { return strings.Contains(r.ended.Text, text) }

func (r walkResult) String() string {
	if r.killed {
		return "killed"
	}
	text := fmt.Sprintf("%d %s: %s %s", r.Exit, r.ReasonCode, r.Sentence, r.Facts.Position)
	if r.Exit == 0 {
		return text
	}
	for _, h := range r.Facts.Holds {
		text += fmt.Sprintf("\n    hold %s:%s: %s", h.Code, h.Record, h.Detail)
	}
	for _, way := range r.Ways {
		text += fmt.Sprintf("\n    next %s (%s)", withoutGlobalFlags(way.Argv), way.Need)
	}
	return text
}

func withoutGlobalFlags(argv []string) string {
	return strings.Join(argv[max(0, slices.Index(argv, e2e.CommandIn(argv))):], " ")
}

// printed returns the first next command that has this name, or nil.
func (r walkResult) printed(command string) []string {
	for _, way := range r.Ways {
		if e2e.CommandIn(way.Argv) == command && !slices.Contains(way.Argv, "--to") {
			return way.Argv
		}
	}
	return nil
}

func (w *walk) argv(args ...string) []string {
	return append([]string{w.program, "--output=json", "--goal-id=" + fixture.HistoryGoal}, args...)
}

func (w *walk) run(m *walkMachine, args ...string) walkResult { return w.runArgv(m, w.argv(args...)) }

func (w *walk) runArgv(m *walkMachine, argv []string, env ...string) walkResult {
	ended := m.host.With(env...).Run(e2e.AllFilledIn(argv)...)
	r := walkResult{ended: ended, killed: ended.Killed()}
	if !r.killed {
		ended.Decode(w.t, &r.JSONResult)
	}
	w.transcript = append(w.transcript, fmt.Sprintf("%s$ %s\n    %s", m.name, withoutGlobalFlags(argv), r))
	return r
}

// status is repeated if load has kept a server from answering within the half second that status allows.
func (w *walk) status(m *walkMachine) (r walkResult) {
	clitest.Await(w.t, "status reaches the servers", func() bool {
		r = w.run(m, "status")
		return !r.mentions("did not answer in time")
	})
	return r
}

// perform types a command. If it is killed, the operator recovers, and types it again if no store takes writes then.
func (w *walk) perform(m *walkMachine, args ...string) walkResult {
	r := w.previewAndExecute(m, w.argv(args...))
	if abort := r.printed("abort"); abort != nil && m == w.owner && slices.Contains([]string{"target_differs", "wrong_phase"}, r.ReasonCode) {
		w.require(w.previewAndExecute(m, abort)) // a cutover that was undone has left its migration open
		r = w.previewAndExecute(m, w.argv(args...))
	}
	if r.killed && m == w.owner && args[0] != "export" && w.writableStore(m) == "" {
		return w.previewAndExecute(m, w.argv(args...))
	}
	return r
}

// previewAndExecute accepts a command's holds as it prints them, and executes the preview that passes.
func (w *walk) previewAndExecute(m *walkMachine, argv []string) walkResult {
	r := w.runArgv(m, argv)
	for range 3 {
		i := slices.IndexFunc(r.Ways, func(way e2e.NextCommand) bool {
			return e2e.CommandIn(way.Argv) == e2e.CommandIn(argv) && countAcceptances(way.Argv) > countAcceptances(argv)
		})
		if r.Exit == 0 || i < 0 {
			break
		}
		argv = r.Ways[i].Argv
		r = w.runArgv(m, argv)
	}
	if r.Exit != 0 || r.Next == nil || !slices.Contains(r.Next.Argv, "--execute") {
		w.checkAdviceIsSafe(r)
		return r
	}
	var preview struct {
		Facts struct{ Plan struct{ Holds []hold.Hold } }
	}
	r.ended.Decode(w.t, &preview)
	w.action.accepted = append(w.action.accepted, preview.Facts.Plan.Holds...)
	r = w.execute(m, r.Next.Argv)
	if r.Exit != 0 && !strings.HasSuffix(r.ReasonCode, "_undone") {
		w.t.Fatalf("the preview passed, and its execution was refused: %s", r)
	}
	if !r.killed {
		w.action.result = r
	}
	return r
}

func countAcceptances(argv []string) int {
	text := strings.Join(argv, " ")
	return strings.Count(text, "--accept") + strings.Count(text, "--writers-stopped")
}

// execute runs a previewed command, and kills it if it reaches the action's kill point.
func (w *walk) execute(m *walkMachine, argv []string) walkResult {
	if w.action.killAt == 0 {
		return w.runArgv(m, argv)
	}
	trace := filepath.Join(w.t.TempDir(), "trace")
	r := w.runArgv(m, argv, fmt.Sprint("LM_FAULT=kill:", w.action.killAt), "LM_FAULT_OP=rename,commit", "LM_FAULT_TRACE="+trace)
	if !r.killed {
		effects, _ := os.ReadFile(trace) // a command without effects writes no trace
		w.action.killAt -= strings.Count(string(effects), "\n")
		return r
	}
	w.kills++
	w.action.killAt, w.action.killed = 0, true
	w.checkOneStoreTakesWrites()
	w.finishInterruptedCommand(m)
	return r
}

// finishInterruptedCommand follows status until nothing is unfinished.
func (w *walk) finishInterruptedCommand(m *walkMachine) {
	for range mostChanges {
		status := w.status(m)
		if status.Facts.State != "unfinished" && status.Facts.Position != "adopt interrupted" {
			return
		}
		if abort := status.printed("abort"); abort != nil && w.action.prefersAbort {
			w.previewAndExecute(m, abort)
		} else {
			w.previewAndExecute(m, status.Next.Argv)
		}
	}
	w.t.Fatalf("the printed commands do not finish the killed one: %s", w.status(m))
}

// require reports whether a command ran to its end. While the Goal is live, it may be refused only for the given
// reasons. While its store is lost, any refusal must lead to a Goal that takes writes.
func (w *walk) require(r walkResult, refusals ...string) bool {
	w.t.Helper()
	switch {
	case r.Exit == 0:
		return !r.killed
	case w.live == "":
		w.recoverLostStore(r)
	case !slices.Contains(refusals, r.ReasonCode):
		w.t.Fatalf("the command was refused: %s", r)
	}
	return false
}

// recoverLostStore follows the advice of a refusal, and tries no command twice.
func (w *walk) recoverLostStore(r walkResult) {
	tried := map[string]bool{}
	for pending := w.recoveryCommands(r); w.writableStore(w.owner) == ""; {
		if len(pending) == 0 {
			w.bringBackLastCopy(r)
			return
		}
		argv := pending[0]
		pending = pending[1:]
		if command := withoutGlobalFlags(argv); !tried[command] {
			tried[command] = true
			r = w.previewAndExecute(w.owner, argv)
			if r.killed && w.writableStore(w.owner) == "" {
				r = w.previewAndExecute(w.owner, argv)
			}
			pending = append(w.recoveryCommands(r), pending...)
		}
	}
}

// recoveryCommands returns the commands that an answer prints or names. The operator restores the newest backup.
func (w *walk) recoveryCommands(r walkResult) (commands [][]string) {
	for _, way := range r.Ways {
		if !slices.Contains(way.Argv, "BACKUP") && !slices.Contains(way.Argv, "--to") {
			commands = append(commands, way.Argv)
		}
	}
	for _, s := range w.usedServers() {
		if r.mentions("server's URL in --postgres") && s.leftBy == w.owner {
			commands = append(commands, w.argv("adopt", "--postgres", s.url))
		}
	}
	if len(w.backups) > 0 && (r.printed("restore") != nil || r.mentions("restore FILE")) {
		newest := w.backups[len(w.backups)-1]
		w.action.choices = append(w.action.choices, newest.work)
		commands = append(commands, w.argv("restore", newest.path))
	}
	return commands
}

// bringBackLastCopy ends the outages if the owner has no other copy to continue with.
func (w *walk) bringBackLastCopy(last walkResult) {
	outage := slices.ContainsFunc(w.usedServers(), func(s *walkServer) bool { return !s.answers() })
	if len(w.backups) > 0 || !outage {
		w.t.Fatalf("the printed commands do not lead to a Goal that takes writes: %s", last)
	}
	for _, s := range w.servers {
		s.bringUp()
	}
	w.recoverLostStore(w.status(w.owner))
}

// acceptedLossHolds returns the action's accepted holds that give up commits.
func (w *walk) acceptedLossHolds() []hold.Hold {
	codes := []string{"server_lost", "commits_missing", "commits_lost", "other_commits", "target_rewound"}
	return slices.DeleteFunc(slices.Clone(w.action.accepted), func(h hold.Hold) bool { return !slices.Contains(codes, h.Code) })
}
