package render

import (
	"cmp"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

// purposes has the purpose of each command that a screen can offer, or of a command with one flag.
var purposes = map[string]string{
	"adopt":              "reconcile the stores",
	"canary":             "test two competing agents",
	"compare":            "compare the stores",
	"demo":               "try it on disposable Goals",
	"evidence verify":    "verify the evidence",
	"exec":               "start the program",
	"export":             "write a backup",
	"export --hand-over": "hand the Goal over",
	"freeze":             "migrate stage by stage",
	"gateway":            "serve the Goals",
	"goals":              "list the Goals",
	"grant":              "grant access",
	"grants":             "list who has access",
	"hook":               "install the hook",
	"hook --remove":      "remove the hook",
	"import":             "copy the history",
	"import --follow":    "copy new commits while agents work, until you press Ctrl-C",
	"inspect":            "find the defect",
	"invite":             "invite the host",
	"join":               "join the Goal",
	"ladder":             "test the guarantees",
	"leave":              "leave the Goal",
	"manifest export":    "export the manifest",
	"manifest show":      "show the history",
	"manifest verify":    "check both stores of that move",
	"pg doctor":          "check the database",
	"pg goals":           "list the database's Goals",
	"pg install":         "prepare the database",
	"pg rotate-identity": "give the database a new identity",
	"pg uninstall":       "remove the fence from the database",
	"project":            "update the state file",
	"prune":              "free the space",
	"qualify":            "measure the store",
	"read":               "show the Todo",
	"rebind":             "bind the head to its store",
	"rehearse":           "rehearse",
	"report":             "see the result as a page",
	"revoke":             "revoke access",
	"soak report":        "report on the soak",
	"soak resume":        "continue the soak",
	"soak start":         "start the soak",
	"soak status":        "see how far the soak is",
	"soak stop":          "stop the soak",
	"status":             "check the Goal",
	"status --all":       "check the Goals",
	"upgrade-head":       "upgrade the head",
	"verify":             "verify it",
}

// Cost returns the clause that follows the purpose of a command that goes back, and says what that costs. It returns
// "" if loses is empty. ends is the store that the command leads to. stopped names a LoopX that cannot write Markdown.
func Cost(loses string, ends authority.Kind, stopped string) string {
	stopsAgents := ends == authority.KindLegacy && stopped != ""
	cannotWrite := ", which " + stopped + " cannot write"
	switch {
	case loses == "":
		return ""
	case !stopsAgents:
		return ", which loses " + loses
	case loses == "nothing":
		return cannotWrite
	}
	return cannotWrite + ", and to lose " + loses
}

// Purpose says what a command is for, in words that complete "To ...". ends is the store that takes writes
// afterwards, or empty if none does or it is unknown.
func Purpose(command cmdline.Line, ends authority.Kind) string {
	name := command.FullName()
	if target, isNamed := storename.ParseKind(command.Value("to")); isNamed && name == request.CommandCutover {
		ends = target
	}
	ending := func(words string) string {
		if ends == "" {
			return ""
		}
		return words + ends.Called()
	}
	switch name {
	case request.CommandCutover:
		return "migrate" + ending(" to ")
	case request.CommandPromote:
		return "finish the move" + ending(" to ")
	case request.CommandRollback:
		return "roll back" + ending(" to ")
	case request.CommandAbort:
		return "cancel the move" + ending(" and stay in ")
	case "restore":
		return "restore a backup" + ending(" to ")
	case request.CommandResume:
		return "finish it" + ending(", with the Goal in ")
	}
	if kind, _, hasKind := strings.Cut(command.Value("to"), ":"); name == "export" && hasKind && kind != "backup" {
		return "copy the history" // without prose, agents and run history
	}
	for _, option := range command.Options {
		if purpose := purposes[name+" --"+option.Name]; purpose != "" {
			return purpose
		}
	}
	return cmp.Or(purposes[name], "run "+name)
}
