// Package parts lists what a Goal consists of besides its commits: its files, the keys of its registry entry, and
// the sections of its state file. For each such part it says whether it stays on its host, is included in backups,
// or is also shared with joined hosts.
//
// The package reads and writes nothing. A test in package interop configures a Goal with LoopX,
// and fails on any file or key that is not in the table.
package parts

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
)

// Reach says where a part is copied to. Each value includes the ones before it.
type Reach uint8

const (
	// Stays marks a part that is never copied from its host.
	Stays Reach = iota
	// Travels marks a part that backups include.
	Travels
	// Follows marks a part that backups include, and that joined hosts also copy, wholly or partly, from the
	// serving host.
	Follows
)

// Base is the folder that the path of a File starts from.
type Base uint8

// The base folders.
const (
	Root    Base = iota // LoopX's runtime root
	Project             // the project's folder
	Home                // the user's home folder
)

// File is a file of a Goal, or a folder with everything in it.
type File struct {
	// Name is the part's name in messages.
	Name string
	Base Base
	// pattern is the slash-separated path. A segment may have one *, and the placeholders of expandPattern.
	pattern string
	Reach   Reach
	// Commands marks a part that can hold a command which LoopX runs or hands to an agent.
	Commands bool
	// Named marks a part that stays on its host and that the user may miss, so the preview of a backup names it.
	Named bool
	// Shared marks a Named part that holds the files of all Goals. A file in it belongs to a Goal only if it
	// mentions that Goal.
	Shared bool
}

// The parts that other packages handle specially.
var (
	// Runs is the run history. Joined hosts copy only its newest operator gate.
	Runs = File{Name: "run history", pattern: "goals/{id}/runs", Reach: Follows, Commands: true}
	// Declarations are the validation commands. A joined host copies them only after a person has accepted them.
	Declarations = File{Name: "validation commands", pattern: "goals/{id}/todo-validation-declarations", Reach: Follows, Commands: true}
	// Leases are the lease files of a Goal in Markdown files.
	Leases = File{Name: "leases", pattern: "goals/{id}/task-leases", Reach: Travels}
	// GoalFolder contains Runs, Declarations and Leases.
	GoalFolder = File{Name: "logs and results", pattern: "goals/{id}", Reach: Travels}
	// Cadence is the owner's automation cadence. Joined hosts copy its "rules", but not its "starts".
	Cadence = File{Name: "automation cadence", Reach: Follows,
		pattern: "goals/{scoped}/scheduler-state/" + scopedSegment("owner-policy") + "/" + scopedSegment("quota") + "/" + authority.GoalHash16("automation-cadence-v1") + ".json"}
	// Scheduler contains Cadence.
	Scheduler = File{Name: "scheduler state", pattern: "goals/{scoped}", Reach: Travels}
	// Preferences has one folder for each agent of every Goal. A folder's name is a hash that includes the state
	// file's absolute path, so a restore selects the records by their scope and writes them again.
	Preferences = File{Name: "remembered instructions", pattern: "agent-preferences", Reach: Travels}
	// Retained has the commits of a Goal that was rolled back to Markdown files.
	Retained = File{Name: "receipts kept by a rollback", pattern: "authority-transition/loopx-migrate/{hash16}/retained", Reach: Travels}
	// Offers are the validation commands that joined hosts have offered. They are restored as offers, which LoopX
	// does not read.
	Offers = File{Name: "offered validation commands", pattern: "authority-transition/loopx-migrate/{hash16}/service/offered.json", Reach: Travels}
	// Notes usually contains the state file, which the registry entry may also put elsewhere.
	Notes = File{Name: "notes", Base: Project, pattern: ".loopx/goals/{id}", Reach: Travels, Commands: true}
	// Ledgers are written by LoopX's domain packs.
	Ledgers = File{Name: "domain ledgers", Base: Project, pattern: ".loopx/domain-state/{id}", Reach: Travels}
	// Monitors has the scopes, last results and deliveries of the monitors that LoopX's steward runs.
	Monitors = File{Name: "monitors", pattern: "steward-monitors/{id}", Reach: Travels}
	// Automations belong to a Goal if their prompt names it.
	Automations = File{Name: "automations", Base: Home, pattern: ".codex/automations", Commands: true, Named: true, Shared: true}
)

// formerNotes are where earlier releases of LoopX put the folder of the state file.
var formerNotes = []File{
	{Name: "notes", Base: Project, pattern: ".codex/goals/{id}", Reach: Travels, Commands: true},
	{Name: "notes", Base: Project, pattern: ".claude/goals/{id}", Reach: Travels, Commands: true},
	{Name: "notes", Base: Project, pattern: ".local/goals/{id}", Reach: Travels, Commands: true},
}

// files is the table of parts. A part comes before any folder that contains it.
var files = []File{
	Runs, Declarations, Leases, GoalFolder, Cadence, Scheduler, Preferences, Retained, Offers,
	Notes, formerNotes[0], formerNotes[1], formerNotes[2], Ledgers, Monitors, Automations,

	// A restore rebuilds the next four from the backup's portable archive and registry entry.
	{Name: "stores and selectors", pattern: "authority"},
	{Name: "fences, locks and migration records", pattern: "authority-transition"},
	{Name: "the machine's registry", pattern: "registry.global.json"},
	{Name: "the project's registry", Base: Project, pattern: ".loopx/registry.json", Commands: true},

	{Name: "requests between agents", pattern: ".local/manager-context", Named: true, Shared: true},
	{Name: "private settings", Base: Project, pattern: ".loopx/config", Commands: true, Named: true},
	{Name: "inbox", Base: Project, pattern: ".loopx/inbox", Commands: true, Named: true},
	{Name: "chat bindings", Base: Project, pattern: ".loopx/goal-channel*.json", Commands: true, Named: true},
	{Name: "lifecycle journals", Base: Project, pattern: ".loopx/.loopx/lifecycle", Named: true, Shared: true},
	{Name: "chat state", pattern: "chat", Commands: true, Named: true, Shared: true},
	{Name: "machine defaults", pattern: "machine/configuration.json", Named: true},

	{Name: "what this host's agents can do", pattern: "agent-runtime-capabilities"},
	{Name: "shadow copies", pattern: "authority-shadow"},
	{Name: "archived Goals", pattern: "archived-goals"},
	{Name: "LoopX's backups", pattern: "backups"},
	{Name: "saved answers to agents", pattern: "context-delivery"},
	{Name: "caches", pattern: "*-cache"},
	{Name: "recall receipts", Base: Project, pattern: ".local/loopx/*/{id}", Named: true},
}

// Files returns the table of parts.
func Files() []File { return slices.Clone(files) }

// Copied returns the folders that backups include unchanged. None of them contains another.
func Copied() []File {
	return append([]File{GoalFolder, Scheduler, Monitors, Notes, Ledgers}, formerNotes...)
}

// Classify finds the part of Goal id that a path belongs to. The path has slashes and is relative to base.
func Classify(id string, base Base, path string) (part File, known bool) {
	for _, f := range files {
		if f.Base == base && f.Contains(id, path) {
			return f, true
		}
	}
	return File{}, false
}

// Unknown returns the outermost folder or file on a path that is not in the table, or "". The path is that of a
// file, as for Classify. A file in another Goal's folder is not unknown.
func Unknown(id string, base Base, path string) string {
	if _, known := Classify(id, base, path); known {
		return ""
	}
	segments, deepest := strings.Split(path, "/"), 0
	for _, f := range files {
		if f.Base != base {
			continue
		}
		for i, pattern := range strings.Split(f.pattern, "/") {
			if i+1 < len(segments) && strings.HasPrefix(pattern, "{") {
				return ""
			}
			if i+1 >= len(segments) || pattern != segments[i] {
				break
			}
			deepest = max(deepest, i+1)
		}
	}
	return strings.Join(segments[:deepest+1], "/")
}

// Path returns the slash-separated path of the part below its base. For a few parts that stay on their host, it
// contains a *.
func (f File) Path(id string) string { return expandPattern(f.pattern, id) }

// In returns the path on this host of a part in the runtime root or the project.
func (f File) In(root, project, id string) string {
	if f.Base == Project {
		root = project
	}
	return filepath.Join(root, filepath.FromSlash(f.Path(id)))
}

// Contains reports whether a path below the part's base is the part of Goal id, or lies in it.
func (f File) Contains(id, path string) bool {
	for pattern := range strings.SplitSeq(f.pattern, "/") {
		var segment string
		segment, path, _ = strings.Cut(path, "/")
		prefix, suffix, wild := strings.Cut(pattern, "*") // before expandPattern, since an id may contain a *
		rest, matches := strings.CutPrefix(segment, expandPattern(prefix, id))
		if !matches || segment == "" || !wild && rest != "" || !strings.HasSuffix(rest, suffix) {
			return false
		}
	}
	return true
}

func expandPattern(pattern, id string) string {
	before, rest, _ := strings.Cut(pattern, "{")
	switch name, after, _ := strings.Cut(rest, "}"); name {
	case "id":
		return before + id + after
	case "scoped":
		return before + scopedSegment(id) + after
	case "hash16":
		return before + authority.GoalHash16(id) + after
	}
	return pattern
}

var unsafeInSegment = regexp.MustCompile(`[^0-9A-Za-z_.-]+`)

// scopedSegment returns a name's path segment, like the function of that name in LoopX's scheduler/state_store.ts.
func scopedSegment(name string) string {
	const longest = 47
	label := strings.Trim(unsafeInSegment.ReplaceAllString(name, "-"), "-._")
	if label == "" {
		label = "default"
	}
	return label[:min(len(label), longest)] + "-" + authority.GoalHash16(name)
}
