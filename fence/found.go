package fence

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/pathname"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// Surroundings are what LoopX looks at when nobody says where its Goals are.
type Surroundings struct {
	Registry string // $LOOPX_REGISTRY
	Folder   string // where the command runs
	Home     string // of the user, empty when there is none
}

// globalRegistry is the copy of all registries of a machine, in its runtime root.
const globalRegistry = "registry.global.json"

// DefaultRegistry is the registry that LoopX 2.1.1 would take: $LOOPX_REGISTRY, the project's own in
// the folder where the command runs, or the machine's. It is empty when there is none.
func DefaultRegistry(s Surroundings) (string, error) {
	if s.Registry != "" {
		return pathname.Resolve(s.Registry, s.Folder), nil
	}
	if path := filepath.Join(s.Folder, ".loopx", "registry.json"); isFile(path) {
		return path, nil
	}
	root, err := DefaultRoot(s)
	if err != nil || root == "" || !isFile(filepath.Join(root, globalRegistry)) {
		return "", err
	}
	return filepath.Join(root, globalRegistry), nil
}

// DefaultRoot is the runtime root that LoopX takes where no registry names one: ~/.loopx, or
// ~/.codex/loopx of earlier releases. Where both are in use LoopX takes neither, and so does this.
// It is empty when there is none.
func DefaultRoot(s Surroundings) (string, error) {
	if s.Home == "" {
		return "", nil
	}
	current, earlier := filepath.Join(s.Home, ".loopx"), filepath.Join(s.Home, ".codex", "loopx")
	inCurrent, inEarlier := rootInUse(current), rootInUse(earlier)
	if !inCurrent && !inEarlier && hasOtherState(earlier) { // LoopX's settings can be older than its first Goal
		inCurrent, inEarlier = hasOtherState(current, "registry.json", "goals"), true
	}
	switch {
	case inCurrent && inEarlier:
		return "", &RegistryError{Reason: "two_runtime_roots", Detail: "both ~/.loopx and ~/.codex/loopx hold LoopX's state: choose one with --registry or --runtime-root"}
	case inCurrent:
		return current, nil
	case inEarlier:
		return earlier, nil
	}
	return "", nil
}

// rootInUse reports whether a folder holds state of a machine. A home that is a project as well has
// a registry and state files of its own there.
func rootInUse(root string) bool {
	for _, name := range []string{globalRegistry, "authority", "authority-transition", "goals/*/task-leases", "goals/*/rollout-event-log.jsonl"} {
		if found, err := fs.Glob(os.DirFS(root), name); err == nil && len(found) > 0 {
			return true
		}
	}
	return false
}

// hasOtherState reports whether a folder holds more than LoopX's locks and logs and the names that
// begin with one of except.
func hasOtherState(root string, except ...string) bool {
	except = append(except, globalRegistry+".", "lark-consumers")
	entries, _ := os.ReadDir(root) // an unreadable folder is no candidate
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		return e.Name() != "runtime" && !slices.ContainsFunc(except, func(prefix string) bool { return strings.HasPrefix(e.Name(), prefix) })
	})
}

func isFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

// GoalsUnder are the ids of the Goals in a runtime root, sorted, as its registry, selectors, fences and
// folders name them.
func GoalsUnder(root string) ([]string, error) {
	var ids []string
	if path := filepath.Join(root, globalRegistry); isFile(path) {
		registered, err := RegisteredGoals(path)
		if err != nil {
			return nil, err
		}
		ids = registered
	}
	for _, pattern := range []string{"authority/provider-*.json", "authority-transition/file-v0/legacy-writer-fence-*.json"} {
		paths, err := fs.Glob(os.DirFS(root), pattern)
		if err != nil {
			return nil, fmt.Errorf("the runtime root cannot be searched: %w", err)
		}
		for _, path := range paths {
			ids = append(ids, readGoalID(filepath.Join(root, path)))
		}
	}
	folders, err := listVisibleNames(filepath.Join(root, "goals"))
	if err != nil {
		return nil, err
	}
	ids = append(ids, slices.DeleteFunc(folders, func(name string) bool { return isFile(filepath.Join(root, "goals", name)) })...)
	ids = slices.DeleteFunc(ids, func(id string) bool {
		return authority.CheckGoalID(id) != nil || strings.HasPrefix(id, ".")
	})
	slices.Sort(ids)
	return slices.Compact(ids), nil
}

// readGoalID is the Goal that a selector or a fence names, "" when it cannot be read: the commands
// on that Goal say so.
func readGoalID(path string) string {
	var named struct {
		GoalID string `json:"goal_id"`
	}
	text, err := system.ReadAtMost(path, system.MaxMarker)
	if err != nil || json.Unmarshal(text, &named) != nil {
		return ""
	}
	return named.GoalID
}
