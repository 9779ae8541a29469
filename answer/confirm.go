package answer

import (
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/position"
)

// confirmableCommands are the commands that one command may advise after another, and that take --confirm.
var confirmableCommands = []string{cutover.CommandCutover, cutover.CommandFreeze, cutover.CommandImport, cutover.CommandPromote,
	cutover.CommandRollback, cutover.CommandAbort, cutover.CommandResume, position.CommandAdopt}

// adviceForPeople is the form of a next command that a person is shown. A program gets every flag that the
// command needs, and must see to Way.Need. A person gets --confirm, which asks: only they can
// attest that their writers are stopped.
func (l Lines) adviceForPeople(argv []string) []string {
	at := slices.IndexFunc(argv, func(word string) bool { return !strings.HasPrefix(word, "-") })
	mistyped := len(l.Words) == 0 // such a command is only corrected
	if at < 0 || mistyped || slices.Contains(argv, "--execute") || slices.Contains(argv, "--help") {
		return argv
	}
	command := argv[at]
	attests := slices.Contains(argv, "--writers-stopped") && !l.wasTyped("--writers-stopped")
	startsCutover := command == cutover.CommandCutover && !l.wasTyped(command)
	confirming := l.wasTyped("--confirm") && (l.wasTyped(command) || slices.Contains(confirmableCommands, command))
	if !attests && !startsCutover && !confirming {
		return l.keepTypedStyle(command, argv)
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

// keepTypedStyle gives a repeated command the --yes that it had, unless the advice guesses a target or gives
// something up, which has to be read in a preview. It also names a kind of store as people type it.
func (l Lines) keepTypedStyle(command string, argv []string) []string {
	argv = slices.Clone(argv)
	yes := l.wasTyped("--yes") && l.wasTyped(command) && (l.wasTyped("--to") || !slices.Contains(argv, "--to")) &&
		!slices.ContainsFunc(argv, func(word string) bool { return word == "--yes" || word == "--" || word == "--without-record" })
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

// wasTyped reports whether the command had a word, or a flag of that name.
func (l Lines) wasTyped(word string) bool {
	return slices.ContainsFunc(l.Words, func(w string) bool { return w == word || strings.HasPrefix(w, word+"=") })
}
