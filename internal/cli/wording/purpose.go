package wording

import (
	"cmp"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
)

var purposes = map[string]string{
	"status":          "check the Goal",
	"inspect":         "find the defect",
	"goals":           "list the Goals",
	"grants":          "list who has access",
	"freeze":          "migrate stage by stage",
	"import":          "copy the history",
	"compare":         "compare the stores",
	"adopt":           "reconcile the stores",
	"export":          "write a backup",
	"hook":            "install the hook",
	"prune":           "free the space",
	"project":         "update the state file",
	"rehearse":        "rehearse",
	"manifest verify": "check both stores of that move",
	"pg install":      "prepare the database",
	"pg goals":        "list the database's Goals",
}

// Loss returns the clause that follows a command's purpose and says what it loses, or "" if loses is empty.
func Loss(loses string) string {
	if loses == "" {
		return ""
	}
	return ", which loses " + loses
}

// Purpose says what a next command is for, in words that complete "To ...". ends is the store that takes writes
// afterwards, or empty if none does or it is unknown.
func Purpose(command string, ends authority.Kind) string {
	ending := func(words string) string {
		if ends == "" {
			return ""
		}
		return words + ends.Called()
	}
	switch command {
	case cutover.CommandCutover:
		return "migrate" + ending(" to ")
	case cutover.CommandPromote:
		return "finish the move" + ending(" to ")
	case cutover.CommandRollback:
		return "roll back" + ending(" to ")
	case cutover.CommandAbort:
		return "cancel the move" + ending(" and stay in ")
	case "restore":
		return "restore a backup" + ending(" to ")
	case cutover.CommandResume:
		return "finish it" + ending(", with the Goal in ")
	}
	return cmp.Or(purposes[command], "continue")
}
