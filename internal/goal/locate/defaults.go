package locate

import (
	"cmp"
	"fmt"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
)

// Registered returns the ids of the Goals in the chosen registry or, without a registry, in the
// runtime root.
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
	return nil, failure.Refuse(failure.KindUsage, RegistryOpen, "no runtime root was given, and LoopX has no registry here: go to the project's folder, or give --registry")
}

// Looking returns the environment from which LoopX derives its defaults. It is called only if a
// default is needed.
type Looking func() (fence.Surroundings, error)

// Several is the error for a command that names no Goal when there is more than one to choose from.
type Several struct {
	Choice Choice // the flags that select a Goal, completed with the registry or runtime root that has these
	IDs    []string
}

// Error reports the number of Goals.
func (s *Several) Error() string { return fmt.Sprintf("there are %d Goals", len(s.IDs)) }

// Taken is a Choice that was completed with a default, and where that default came from.
type Taken struct {
	Choice Choice
	Place  string // the registry or runtime root that was used; empty if none was found
	Said   string // a description of the default, for the operator
}

// Complete fills in the Goal id, runtime root or registry whose absence made a command fail with
// the given reason code. If LoopX has no default for it, Complete returns refusal.
func (c Choice) Complete(reason string, refusal error, look Looking) (Taken, error) {
	switch reason {
	case GoalOpen:
		found, path, err := c.defaultToOnlyGoal(refusal, look)
		return Taken{found, path, fmt.Sprintf("Goal %q, the only one in %q", found.GoalID, path)}, err
	case RootOpen, RegistryOpen:
		found, path, err := c.Default(refusal, look)
		return Taken{found, path, fmt.Sprintf("using the Goals of %q", path)}, err
	}
	return Taken{Choice: c}, refusal
}

// Default adds the registry that LoopX would read or, if there is none or it is already chosen,
// LoopX's default runtime root. It returns the path that it added, or refusal if there is no
// default.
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

// defaultToOnlyGoal sets GoalID to the only Goal there is, and returns the registry or runtime root
// in which it was found. It does not add that location to the choice, because a command on a store
// that is given by its path needs none.
func (c Choice) defaultToOnlyGoal(refusal error, look Looking) (Choice, string, error) {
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

// onlyGoalID returns the single element of ids. It fails if there is none or more than one.
func (c Choice) onlyGoalID(ids []string) (string, error) {
	switch len(ids) {
	case 0:
		return "", failure.Refuse(failure.KindUsage, GoalOpen, "there is no Goal in %q: give LoopX's --registry or --runtime-root, or --goal-id", cmp.Or(c.Registry, c.RuntimeRoot))
	case 1:
		return ids[0], nil
	}
	return "", &Several{c, ids}
}
