package notchecked

import "strings"

// The commands of LoopX that a rehearsal runs and judges.
const (
	Add              = "todo add"
	Acquire          = "task-lease acquire"
	Claim            = "todo claim"
	Renew            = "task-lease renew"
	Complete         = "todo complete"
	Update           = "todo update"
	Block            = "todo update --status blocked"
	CompleteWithNext = "todo complete --next-agent-todo"
	Transfer         = "task-lease transfer"
	Release          = "task-lease release"
	TransferClaim    = "task-lease transfer --transfer-claim"
	Supersede        = "todo supersede"
	ArchiveAgent     = "todo archive-completed --role agent"
	ArchiveUser      = "todo archive-completed --role user"
	Turn             = "quota should-run"
)

// ArchiveCommands run on every arm, and WorkCommands on each store.
var (
	ArchiveCommands = []string{ArchiveAgent, ArchiveUser}
	WorkCommands    = []string{Add, Acquire, Claim, Renew, Complete, Update, Block, CompleteWithNext, Transfer,
		Release, TransferClaim, Supersede}
)

// The names of the entries for whole parts of LoopX.
const (
	// LoopX says that the rehearsal ran without LoopX.
	LoopX = "LoopX's commands and store code"
	// Turns says that the agents' turns were not compared.
	Turns = "whether agents get the same turns"
	// MarkdownWrites says that LoopX can write to Markdown files, but was asked at most to archive.
	MarkdownWrites = "LoopX's other writes to Markdown"
	// OtherCommands lists, as its reason, the commands that commit and that no rehearsal runs.
	OtherCommands = "LoopX's other commands that commit"
)

// ShadowCapture names the entry which says that the Goal has a running shadow, and that its copies had none.
const ShadowCapture = "LoopX's shadow capture"

const (
	commandPrefix = "command loopx "
	armSeparator  = " on arm "
)

// Command names the entry for a command that was not checked on an arm.
func Command(command, arm string) string { return commandPrefix + command + armSeparator + arm }

// Work names the entry for an arm on which LoopX ran none of these commands.
func Work(arm string) string { return "work of LoopX" + armSeparator + arm }

// CutCommand returns the command in a name that Command made.
func CutCommand(name string) (command string, found bool) {
	rest, found := strings.CutPrefix(name, commandPrefix)
	command, _, _ = strings.Cut(rest, armSeparator)
	return command, found
}
