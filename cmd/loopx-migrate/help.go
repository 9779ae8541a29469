package main

import (
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/cli/argparse"
	"github.com/loopx-project/loopx-migrate/internal/cli/config"
)

// Help topics that are not commands. Each can also be typed without "help".
const (
	flagsTopic    = "flags"
	commandsTopic = "commands"
)

// helpText returns the help for the command or topic at path, or for the program if path is empty.
func helpText(program argparse.Command, path []string) string {
	switch {
	case len(path) == 0:
		return argparse.Overview(program, commonTasks) + program.Name + " help " + commandsTopic + " lists all commands.\n"
	case path[0] == commandsTopic:
		return argparse.Overview(program, allTasks)
	case path[0] == flagsTopic:
		return argparse.Flags(program, "These flags apply to every command. Each can be given a default, for example\n"+
			"by LOOPX_MIGRATE_GOAL_ID=ID, or by goal-id = ID in one of these files:\n  "+strings.Join(config.Files(program.Name), "\n  "))
	}
	return argparse.Help(program, path)
}

// commonTasks are the commands that most users need.
var commonTasks = []argparse.Task{
	{
		Title:    "Migrate",
		Example:  "cutover --to sqlite --confirm",
		Commands: []string{"cutover", "rehearse", "rollback", "status", "prune", "demo"},
	},
	{
		Title:    "The stages of a cutover, and recovery",
		Commands: []string{"freeze", "import", "compare", "promote", "resume", "abort"},
	},
	{Title: "Back up and share", Commands: []string{"export", "restore", "gateway", "invite", "join", "hook"}},
}

// allTasks groups all commands by purpose.
var allTasks = []argparse.Task{
	{Title: "Move a Goal", Example: "cutover --to sqlite --confirm", Commands: []string{"cutover", "rollback"}},
	{Title: "Move stage by stage", Commands: []string{"freeze", "import", "compare", "promote"}},
	{Title: "Examine", Example: "status --all", Commands: []string{"status", "goals", "inspect"}},
	{Title: "Recover", Commands: []string{"resume", "abort", "adopt", "restore", "explain"}},
	{Title: "Share", Commands: []string{"gateway", "invite", "join", "leave", "hook", "exec", "pg"}},
	{
		Title:    "Verify and report",
		Commands: []string{"verify", "rehearse", "read", "qualify", "manifest", "export", "report", "evidence"},
	},
	{Title: "Maintain", Commands: []string{"prune", "project", "upgrade-head", "rebind", "grants", "grant", "revoke"}},
	{Title: "This program", Commands: []string{"demo", "ladder", "canary", "soak", "version", "completion"}},
}

// examples has a valid example of each command, for its help.
var examples = map[string]string{
	"cutover":            "cutover --to sqlite --confirm",
	"rollback":           "rollback --confirm",
	"freeze":             "freeze --to sqlite",
	"import":             "import --to sqlite",
	"compare":            "compare --left journal --right sqlite:/tmp/copy.sqlite",
	"promote":            "promote",
	"read":               "read --todo-id todo_0001",
	"status":             "status --watch",
	"goals":              "goals --registry .loopx/registry.json",
	"inspect":            "inspect --details",
	"resume":             "resume",
	"abort":              "abort",
	"adopt":              "adopt --to postgres://db/loopx --tenant harbour",
	"restore":            "restore shop.tar.gz --confirm",
	"verify":             "verify sqlite:",
	"rehearse":           "rehearse --arms journal,sqlite --out rehearsal.json",
	"qualify":            "qualify --store sqlite --quick",
	"manifest":           "manifest show",
	"manifest show":      "manifest show",
	"manifest verify":    "manifest verify",
	"manifest export":    "manifest export",
	"export":             "export --to backup:harbour.tar.gz",
	"report":             "report --to evidence",
	"evidence":           "evidence verify evidence",
	"evidence verify":    "evidence verify evidence",
	"pg":                 "pg doctor --postgres postgres://db/loopx",
	"pg install":         "pg install --postgres postgres://db/loopx --store-format v1",
	"pg doctor":          "pg doctor --postgres postgres://db/loopx",
	"pg goals":           "pg goals --postgres postgres://db/loopx",
	"pg trail":           "pg trail --postgres postgres://db/loopx --tenant harbour",
	"pg rotate-identity": "pg rotate-identity --postgres postgres://db/loopx",
	"pg uninstall":       "pg uninstall --postgres postgres://db/loopx",
	"project":            "project",
	"upgrade-head":       "upgrade-head --store-identity sqlite:4e7340e9f0f5f91d3a3e331d2e37dab7",
	"rebind":             "rebind",
	"prune":              "prune",
	"grants":             "grants",
	"grant":              "grant os:anna",
	"revoke":             "revoke os:anna",
	"demo":               "demo",
	"ladder":             "ladder",
	"canary":             "canary --store sqlite",
	"soak":               "soak start --dir soak",
	"soak start":         "soak start --dir soak --days 30",
	"soak resume":        "soak resume --dir soak",
	"soak status":        "soak status --dir soak",
	"soak report":        "soak report --dir soak",
	"explain":            "explain lease_active",
	"exec":               "exec -- loopx todo list --goal-id shop",
	"gateway":            "gateway --print-unit",
	"invite":             "invite laptop --address desk.example:7420 --agent ben",
	"join":               "join",
	"hook":               "hook --confirm",
	"leave":              "leave --confirm",
	"version":            "version",
	"completion":         "completion bash",
}
