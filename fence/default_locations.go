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
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// Surroundings are the parts of the environment from which LoopX derives its default registry and runtime
// root.
type Surroundings struct {
	Registry string // $LOOPX_REGISTRY
	Folder   string // the working directory
	Home     string // the user's home directory; empty if there is none
}

// globalRegistry is the file name of the machine's registry, which is in the runtime root and repeats the
// entries of all project registries.
const globalRegistry = "registry.global.json"

// DefaultRegistry returns the registry that LoopX 2.1.1 would use: $LOOPX_REGISTRY, or else that of the
// project in the working directory, or else the machine's. It returns "" if there is none.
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

// DefaultRoot returns the runtime root that LoopX uses if no registry names one: ~/.loopx, or
// ~/.codex/loopx of earlier releases. Like LoopX, it refuses to choose if both are in use. It returns "" if
// there is none.
func DefaultRoot(s Surroundings) (string, error) {
	if s.Home == "" {
		return "", nil
	}
	current, earlier := filepath.Join(s.Home, ".loopx"), filepath.Join(s.Home, ".codex", "loopx")
	inCurrent, inEarlier := rootInUse(current), rootInUse(earlier)
	// LoopX's settings can be older than its first Goal.
	if !inCurrent && !inEarlier && hasMoreThanLocksAndLogs(earlier) {
		inCurrent = hasMoreThanLocksAndLogs(current, "registry.json", "goals")
		inEarlier = true
	}
	switch {
	case inCurrent && inEarlier:
		return "", &RegistryError{
			Reason: "two_runtime_roots",
			Detail: "both ~/.loopx and ~/.codex/loopx hold LoopX's state: choose one with --registry or --runtime-root",
		}
	case inCurrent:
		return current, nil
	case inEarlier:
		return earlier, nil
	}
	return "", nil
}

// rootInUse reports whether a folder is used as a runtime root. It ignores project registries and state
// files, which a home directory that is also a project has in the same folder.
func rootInUse(root string) bool {
	patterns := []string{
		globalRegistry,
		"authority",
		"authority-transition",
		"goals/*/task-leases",
		"goals/*/rollout-event-log.jsonl",
	}
	for _, name := range patterns {
		if found, err := fs.Glob(os.DirFS(root), name); err == nil && len(found) > 0 {
			return true
		}
	}
	return false
}

// hasMoreThanLocksAndLogs reports whether a folder contains anything other than LoopX's locks and logs, and names
// with a prefix in except.
func hasMoreThanLocksAndLogs(root string, except ...string) bool {
	except = append(except, globalRegistry+".", "lark-consumers")
	entries, _ := os.ReadDir(root) // an unreadable folder counts as empty
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		return e.Name() != "runtime" && !slices.ContainsFunc(except, func(prefix string) bool {
			return strings.HasPrefix(e.Name(), prefix)
		})
	})
}

func isFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

// GoalsUnder returns the sorted ids of the Goals in a runtime root, collected from its registry, selectors,
// writer fences and Goal folders.
func GoalsUnder(root string) ([]string, error) {
	var ids []string
	if path := filepath.Join(root, globalRegistry); isFile(path) {
		registered, err := RegisteredGoals(path)
		if err != nil {
			return nil, err
		}
		ids = registered
	}
	patterns := []string{"authority/provider-*.json", "authority-transition/file-v0/legacy-writer-fence-*.json"}
	for _, pattern := range patterns {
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
	ids = append(ids, slices.DeleteFunc(folders, func(name string) bool {
		return isFile(filepath.Join(root, "goals", name))
	})...)
	ids = slices.DeleteFunc(ids, func(id string) bool {
		return authority.CheckGoalID(id) != nil || strings.HasPrefix(id, ".")
	})
	slices.Sort(ids)
	return slices.Compact(ids), nil
}

// readGoalID returns the Goal id in a selector or writer fence. It returns "" for an unreadable file;
// commands on that Goal report the problem.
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
