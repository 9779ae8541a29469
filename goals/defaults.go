package goals

import (
	"cmp"
	"fmt"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
)

// Registered are the Goals of the registry that the line names, or else of the runtime root.
func (c Choice) Registered() ([]string, error) {
	switch {
	case c.Registry != "":
		return fence.RegisteredGoals(c.Registry)
	case c.RuntimeRoot != "":
		root, err := resolveFolder(c.RuntimeRoot)
		if err != nil {
			return nil, err
		}
		return fence.GoalsUnder(root)
	}
	return nil, hold.Refuse(hold.KindUsage, RegistryOpen, "where are the goals? LoopX has no registry here: go to the folder of its project, or give --registry")
}

// Looking is how to find out what LoopX would look at; it is asked only where it matters.
type Looking func() (fence.Surroundings, error)

// Several is the error of a line that names no Goal where there is more than one.
type Several struct {
	Choice Choice // with the place of the Goals
	IDs    []string
}

// Error counts them.
func (s *Several) Error() string { return fmt.Sprintf("there are %d goals", len(s.IDs)) }

// Taken is what was looked up for a line.
type Taken struct {
	Choice Choice
	Place  string // the path where it was found; empty when nothing was
	Said   string // to people
}

// Complete looks up what a command refused for: which Goal, or where. Where LoopX would take
// nothing it returns the refusal.
func (c Choice) Complete(reason string, refusal error, look Looking) (Taken, error) {
	switch reason {
	case GoalOpen:
		found, path, err := c.withOnlyGoal(refusal, look)
		return Taken{found, path, fmt.Sprintf("goal %q, the only one of %q", found.GoalID, path)}, err
	case RootOpen, RegistryOpen:
		found, path, err := c.Default(refusal, look)
		return Taken{found, path, fmt.Sprintf("taking the goals of %q", path)}, err
	}
	return Taken{Choice: c}, refusal
}

// Default adds the registry that LoopX would read, or where that names no runtime root LoopX's own one.
// It returns the path that was taken, or the refusal where there is none.
func (c Choice) Default(refusal error, look Looking) (Choice, string, error) {
	surroundings, err := look()
	if err != nil {
		return c, "", err
	}
	if c.Registry == "" && c.RuntimeRoot == "" {
		if c.Registry, err = fence.DefaultRegistry(surroundings); err != nil || c.Registry != "" {
			return c, c.Registry, err
		}
	}
	if c.RuntimeRoot != "" {
		return c, "", refusal
	}
	c.RuntimeRoot, err = fence.DefaultRoot(surroundings)
	if c.RuntimeRoot == "" && err == nil && c.Registry != "" && surroundings.Home != "" {
		c.RuntimeRoot, c.rootMayBeMissing = filepath.Join(surroundings.Home, ".loopx"), true
	}
	if c.RuntimeRoot == "" && err == nil {
		err = refusal
	}
	return c, c.RuntimeRoot, err
}

// withOnlyGoal adds the id of the one Goal that there is, and returns where it was found. Where the place
// is open too it stays so: a store that is named by its path needs none.
func (c Choice) withOnlyGoal(refusal error, look Looking) (Choice, string, error) {
	located, path := c, cmp.Or(c.Registry, c.RuntimeRoot)
	if path == "" {
		var err error
		if located, path, err = c.Default(refusal, look); err != nil {
			return c, "", err
		}
	}
	ids, err := located.Registered()
	if err == nil {
		c.GoalID, err = located.onlyGoalID(ids)
	}
	if err != nil {
		return c, "", err
	}
	return c, path, nil
}

// onlyGoalID picks the only one among the Goals of the choice's place.
func (c Choice) onlyGoalID(ids []string) (string, error) {
	switch len(ids) {
	case 0:
		return "", hold.Refuse(hold.KindUsage, GoalOpen, "there is no goal in %q: give --registry or --runtime-root of LoopX, or --goal-id", cmp.Or(c.Registry, c.RuntimeRoot))
	case 1:
		return ids[0], nil
	}
	return "", &Several{c, ids}
}
