package answer

import (
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/position"
)

// confirmableCommands take --confirm, and may be advised as the next step after a different
// command.
var confirmableCommands = []string{cutover.CommandCutover, cutover.CommandFreeze, cutover.CommandImport, cutover.CommandCompare,
	cutover.CommandPromote, cutover.CommandRollback, cutover.CommandAbort, cutover.CommandResume, position.CommandAdopt}

// adaptCommandForPeople rewrites a next command for text output. JSON output gives every flag that
// the command needs, and the calling program must satisfy Way.Need. A person gets --confirm
// instead, which asks questions, because only the operator can attest that the writers are stopped.
func (l Lines) adaptCommandForPeople(argv []string) []string {
	command := commandOf(argv)
	mistyped := len(l.Words) == 0 // a command that could not be parsed is only corrected
	if command == "" || mistyped || slices.Contains(argv, "--execute") || slices.Contains(argv, "--help") {
		return argv
	}
	repeats := command == commandOf(l.Words)
	if repeats {
		argv = l.withServerAsTyped(argv)
	}
	attests := slices.Contains(argv, "--writers-stopped") && !l.wasTyped("--writers-stopped")
	startsCutover := command == cutover.CommandCutover && !repeats
	confirming := l.wasTyped("--confirm") && (repeats || slices.Contains(confirmableCommands, command))
	if command == cutover.CommandCompare && l.wasTyped(cutover.CommandPromote) && !confirming {
		return append(slices.Clone(argv), "--yes") // promote needs a recorded comparison, and a preview records none
	}
	if !attests && !startsCutover && !confirming {
		return l.matchStyleOfTypedCommand(command, argv)
	}
	var kept, ownerAndReason []string
	accepts := false
	for i := 0; i < len(argv); i++ {
		words := argv[i : i+1]
		flag, value, _ := strings.Cut(argv[i], "=")
		if slices.Contains([]string{"--to", "--handoff-mode", "--accept", "--owner", "--reason"}, argv[i]) && i+1 < len(argv) {
			words, value = argv[i:i+2], argv[i+1]
			i++
		}
		code, _, _ := strings.Cut(value, ":")
		switch {
		case flag == "--yes", flag == "--confirm":
		case flag == "--to" && value == code+":":
			kept = append(kept, flag, code)
		case flag == "--owner", flag == "--reason":
			ownerAndReason = append(ownerAndReason, words...)
		case flag == "--accept" && (hold.ByRecord(code) || l.wasTyped("--accept="+code) || l.wasTyped("--accept="+value)):
			kept, accepts = append(kept, words...), true
		case flag == "--accept", (flag == "--writers-stopped" || flag == "--handoff-mode") && !l.wasTyped(flag):
		default:
			kept = append(kept, words...)
		}
	}
	if accepts {
		kept = append(kept, ownerAndReason...)
	}
	return slices.Insert(kept, slices.Index(append(slices.Clone(kept), "--"), "--"), "--confirm")
}

// matchStyleOfTypedCommand makes a next command resemble the one that the operator typed. A repeated command
// keeps its --yes, unless it guesses a Goal or a target, or accepts a loss: the operator must read those in a
// preview. "--to sqlite:" and "--to file:" lose the colon, as people type them.
func (l Lines) matchStyleOfTypedCommand(command string, argv []string) []string {
	argv = slices.Clone(argv)
	guessesTarget := l.changesKindOfTarget(argv)
	guessesGoal := hasWord(argv, "--goal-id") && !l.wasTyped("--all")
	yes := l.wasTyped("--yes") && command == commandOf(l.Words) && !guessesTarget && !guessesGoal &&
		!slices.ContainsFunc(argv, func(word string) bool {
			return word == "--yes" || word == "--confirm" || word == "--" || word == "--without-record"
		})
	for i := 1; i < len(argv); i++ {
		flag, value, attached := strings.Cut(argv[i], "=")
		if !attached {
			flag, value = argv[i-1], argv[i]
		}
		prefix, _, _ := strings.Cut(value, ":")
		if flag == "--to" && (value == "sqlite:" || value == "file:") && command != "export" {
			argv[i] = strings.TrimSuffix(argv[i], ":")
		}
		yes = yes && (flag != "--accept" || !hold.ByRecord(prefix))
	}
	if yes {
		return append(argv, "--yes")
	}
	return argv
}

// wasTyped reports whether the operator's command contains word, alone or as word=VALUE.
func (l Lines) wasTyped(word string) bool { return hasWord(l.Words, word) }

func hasWord(words []string, word string) bool {
	return slices.ContainsFunc(words, func(w string) bool { return w == word || strings.HasPrefix(w, word+"=") })
}

// withServerAsTyped puts "postgres" back in place of the configured URL that it stood for, so that the command sees a
// correction of that URL.
func (l Lines) withServerAsTyped(argv []string) []string {
	to := slices.Index(argv, "--to") + 1
	if to == 0 || to == len(argv) || !strings.HasPrefix(argv[to], "postgres") {
		return argv
	}
	for _, name := range []string{"postgres", "postgresql"} {
		if l.wasTyped("--to="+name) || l.wasTyped("--to="+name+":") {
			return slices.Replace(slices.Clone(argv), to, to+1, name)
		}
	}
	return argv
}

// changesKindOfTarget reports whether a next command moves to a local store that the operator did not name.
func (l Lines) changesKindOfTarget(argv []string) bool {
	to := slices.Index(argv, "--to") + 1
	if to == 0 || to == len(argv) {
		return false
	}
	kind, _, _ := strings.Cut(argv[to], ":")
	if kind != string(authority.KindSQLite) && kind != string(authority.KindFile) {
		kind = ""
	}
	return !slices.ContainsFunc(l.Words, func(word string) bool { return strings.HasPrefix(word, "--to="+kind) })
}
