package reason

import "strings"

// RehearseArgv returns the words of the command that rehearses a move to target, and saves the result in file.
func RehearseArgv(target, file string) []string {
	return []string{"rehearse", "--arms", target, "--out", file}
}

// QuoteRehearse returns that command as a sentence quotes it.
func QuoteRehearse(target string) string {
	return "`" + strings.Join(RehearseArgv(target, "FILE"), " ") + "`"
}

// AdviceDiffers is the code of a change in what LoopX advises. A fleet has it for every change that a rehearsal names.
const AdviceDiffers = "advice_differs"

// PolicyChanged is the code of the difference with which a strict rehearsal fails if a later LoopX has another policy.
const PolicyChanged = "policy_changed"
