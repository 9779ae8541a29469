package preflight

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/goal/request"
)

// Response is what a command does with a bad answer.
type Response int

// The responses.
const (
	// Skip does not ask. The command needs no such answer, or names other stores on purpose.
	Skip Response = iota
	// Explain stops nothing, and asks only to name the cause if the command fails by itself.
	Explain
	// Print makes the answer part of the Goal's health.
	Print
	// FailAfterWriting writes the backup, records what it may lack, and fails.
	FailAfterWriting
	// Hold lets the owner accept a loss that only the state file shows, and refuses any other.
	Hold
	// Refuse changes nothing.
	Refuse
)

func (r Response) canStop() bool { return r == Hold || r == Refuse }

// Rule has a command's response to each of the three questions.
type Rule struct{ Goal, Database, Work Response }

// handOver names the row of an export that moves the Goal.
const handOver = "export --hand-over"

// rules has one row for each command, by its full name. The program without a command is "loopx-migrate".
var rules = []struct {
	rule     Rule
	commands []string
}{
	// Moves, and commits that would hide the sign of a loss.
	{Rule{Refuse, Refuse, Hold}, []string{"cutover", "freeze", "rollback"}},
	{Rule{Refuse, Refuse, Refuse}, []string{handOver, "upgrade-head", "rebind"}},
	// A stage has the freeze's answer on the work, and prune compares each store that it removes.
	{Rule{Refuse, Refuse, Skip}, []string{"import", "compare", "promote", "prune"}},
	// Repairs keep their own guards. A backup file names the Goal.
	{Rule{Refuse, Explain, Skip}, []string{"abort", "resume", "adopt", "project"}},
	{Rule{Skip, Explain, Skip}, []string{"restore"}},
	// Changes of access.
	{Rule{Refuse, Explain, Skip}, []string{"grant", "revoke", "invite", "leave"}},
	{Rule{Refuse, Skip, Skip}, []string{"canary"}},
	// Readers.
	{Rule{Skip, FailAfterWriting, FailAfterWriting}, []string{"export"}},
	{Rule{Skip, Print, Print}, []string{"loopx-migrate", "status", "goals", "report"}},
	{Rule{Skip, Explain, Print}, []string{"manifest verify"}},
	{Rule{Skip, Explain, Skip}, []string{
		"inspect", "read", "verify", "grants", "rehearse", "manifest", "manifest show", "manifest export",
	}},
	// These name other databases on purpose, or act on no Goal.
	{Rule{}, []string{
		"hook", "exec", "exec-gateway", "gateway", "join",
		"pg", "pg install", "pg uninstall", "pg doctor", "pg goals", "pg trail", "pg rotate-identity",
		"demo", "qualify", "ladder", "evidence", "evidence verify",
		"soak", "soak start", "soak resume", "soak status", "soak report",
		"explain", "version", "completion", "man",
		"probe-writer", "canary-agent", "qualify-writer", "soak-worker",
	}},
}

// ListCommands returns the commands that have a rule.
func ListCommands() (commands []string) {
	for _, row := range rules {
		commands = append(commands, row.commands...)
	}
	return commands
}

// RuleOf returns the rule of a request's command.
func RuleOf(r request.Request) Rule {
	command := r.Command
	if r.HandOver && command == "export" {
		command = handOver
	}
	for _, row := range rules {
		if slices.Contains(row.commands, command) {
			return row.rule
		}
	}
	return Rule{}
}
