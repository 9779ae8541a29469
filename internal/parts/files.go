// Package parts is the table of what a Goal consists of besides its commits: its files, the keys
// of its registry entry, and the sections of its state file. For each part it says whether it
// travels in a backup, follows to joined hosts, or stays on its host.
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

// Reach says how far a part goes. Each value includes the ones before it.
type Reach uint8

const (
	// Stays marks a part that belongs to its host.
	Stays Reach = iota
	// Travels marks a part that a backup carries.
	Travels
	// Follows marks a part that travels, and that joined hosts take, whole or in part, from the serving host.
	Follows
)

// Base is the folder that the path of a File starts from.
type Base uint8

// The bases.
const (
	Root    Base = iota // LoopX's runtime root
	Project             // the project's folder
	Home                // the user's home folder
)

// File is a file of a Goal, or a folder with everything in it.
type File struct {
	// Name is what messages call it.
	Name string
	Base Base
	// pattern has slashes. A segment may have one *, and the placeholders of expand.
	pattern string
	Reach   Reach
	// Commands marks a part that can hold a command which LoopX runs or hands to an agent.
	Commands bool
	// Named marks a part that stays and may be missed, so the preview of a backup names it.
	Named bool
	// Shared marks a Named part that has the files of all Goals. Only those that name a Goal are its own.
	Shared bool
}

// The parts that need treatment of their own.
var (
	// Runs is the run history. Of it only the newest operator gate follows.
	Runs = File{Name: "run history", pattern: "goals/{id}/runs", Reach: Follows, Commands: true}
	// Declarations follow only after a person has accepted them.
	Declarations = File{Name: "validation commands", pattern: "goals/{id}/todo-validation-declarations", Reach: Follows, Commands: true}
	// Leases are those of a Goal in Markdown files.
	Leases = File{Name: "leases", pattern: "goals/{id}/task-leases", Reach: Travels}
	// GoalFolder contains Runs, Declarations and Leases.
	GoalFolder = File{Name: "logs and results", pattern: "goals/{id}", Reach: Travels}
	// Cadence is the owner's automation cadence. Its "rules" follow, and its "starts" do not.
	Cadence = File{Name: "automation cadence", Reach: Follows,
		pattern: "goals/{scoped}/scheduler-state/" + scopedSegment("owner-policy") + "/" + scopedSegment("quota") + "/" + authority.GoalHash16("automation-cadence-v1") + ".json"}
	// Scheduler contains Cadence.
	Scheduler = File{Name: "scheduler state", pattern: "goals/{scoped}", Reach: Travels}
	// Preferences has one folder for each agent of every Goal. Its name is a hash that includes the
	// state file's absolute path, so the records are selected by their scope and written anew.
	Preferences = File{Name: "remembered instructions", pattern: "agent-preferences", Reach: Travels}
	// Retained has the commits of a Goal that was rolled back to Markdown files.
	Retained = File{Name: "receipts kept by a rollback", pattern: "authority-transition/loopx-migrate/{hash16}/retained", Reach: Travels}
	// Offers are the validation commands that joined hosts have offered. They come back as offers, which LoopX does not read.
	Offers = File{Name: "offered validation commands", pattern: "authority-transition/loopx-migrate/{hash16}/service/offered.json", Reach: Travels}
	// Notes usually contains the state file, which the registry entry may also put elsewhere.
	Notes = File{Name: "notes", Base: Project, pattern: ".loopx/goals/{id}", Reach: Travels, Commands: true}
	// Ledgers are written by LoopX's domain packs.
	Ledgers = File{Name: "domain ledgers", Base: Project, pattern: ".loopx/domain-state/{id}", Reach: Travels}
	// Requests are those between the agents of all Goals.
	Requests = File{Name: "requests between agents", pattern: ".local/manager-context", Named: true, Shared: true}
	// Automations belong to a Goal if their prompt names it.
	Automations = File{Name: "automations", Base: Home, pattern: ".codex/automations", Commands: true, Named: true, Shared: true}
)

// formerNotes are where earlier releases of LoopX put the folder of the state file.
var formerNotes = []File{
	{Name: "notes", Base: Project, pattern: ".codex/goals/{id}", Reach: Travels, Commands: true},
	{Name: "notes", Base: Project, pattern: ".claude/goals/{id}", Reach: Travels, Commands: true},
	{Name: "notes", Base: Project, pattern: ".local/goals/{id}", Reach: Travels, Commands: true},
}

// files lists a part before any folder that contains it.
var files = []File{
	Runs, Declarations, Leases, GoalFolder, Cadence, Scheduler, Preferences, Retained, Offers,
	Notes, formerNotes[0], formerNotes[1], formerNotes[2], Ledgers, Requests, Automations,

	// A backup has the history as a portable archive, and the Goal's entry; a restore rebuilds these.
	{Name: "stores and selectors", pattern: "authority"},
	{Name: "fences, locks and migration records", pattern: "authority-transition"},
	{Name: "the machine's registry", pattern: "registry.global.json"},
	{Name: "the project's registry", Base: Project, pattern: ".loopx/registry.json", Commands: true},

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
	{Name: "caches", pattern: "*-cache"},
	{Name: "recall receipts", Base: Project, pattern: ".local/loopx/*/{id}", Named: true},
}

// Files returns the table.
func Files() []File { return slices.Clone(files) }

// Copied returns the folders that travel as they are. None of them contains another.
func Copied() []File { return append([]File{GoalFolder, Scheduler, Notes, Ledgers}, formerNotes...) }

// Classify finds the part of Goal id that a path belongs to. The path has slashes and is relative to base.
func Classify(id string, base Base, path string) (part File, known bool) {
	for _, f := range files {
		if f.Base == base && f.Contains(id, path) {
			return f, true
		}
	}
	return File{}, false
}

// Unknown returns the outermost folder or file on a path that the table has never heard of, or "". The
// path is that of a file, as for Classify. What lies in another Goal's folder is not unknown.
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

// Path returns the path of the part below its base, with slashes. A few that stay have a * in it.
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
		prefix, suffix, wild := strings.Cut(pattern, "*") // before expand, since an id may have a *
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

// scopedSegment is scopedSegment of LoopX's scheduler/state_store.ts.
func scopedSegment(name string) string {
	const longest = 47
	label := strings.Trim(unsafeInSegment.ReplaceAllString(name, "-"), "-._")
	if label == "" {
		label = "default"
	}
	return label[:min(len(label), longest)] + "-" + authority.GoalHash16(name)
}
