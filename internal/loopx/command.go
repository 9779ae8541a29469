package loopx

import (
	"context"
	"slices"
	"sync/atomic"
)

// Command is a command of LoopX as the user would type it in the project.
type Command struct {
	// Registry and Root are absolute paths, or empty for LoopX's defaults.
	Registry, Root string
	// Args are the group, the verb and the flags.
	Args []string
	// Env is added to the environment.
	Env []string
	// ForkOf, if set, is a session of the same LoopX whose imports the command may share. Its Python was started
	// without the hook, so it must not be set where agents have that.
	ForkOf *Session
}

// Command returns a LoopX command on the Goal.
func (g Goal) Command(args ...string) Command {
	return Command{Registry: g.Registry, Root: g.Place.Root(), Args: append(slices.Clone(args), "--goal-id="+g.Place.GoalID())}
}

// Run runs a command with the user's home, environment and background process, but without this program's settings
// and credentials. Unlike a Session, it shares that process with the agents and leaves it running. If this process is
// root, the command runs as the owner of c.Root. A refusal by LoopX is returned as a Reply. An error is a *RunError
// or the error of ctx.
func (i *Installation) Run(ctx context.Context, c Command) (Reply, error) {
	if i.Program == None {
		return Reply{}, &RunError{Why: "--loopx none keeps it from being run"}
	}
	launcher, err := i.findLauncher()
	if err != nil {
		return Reply{}, &RunError{Why: "it does not exist or is not executable", Err: err}
	}
	s := (&Session{command: []string{launcher}, as: Owner(c.Root), needsCleanShutdown: &atomic.Bool{}}).For(i)
	s.Env = slices.Concat(userEnvironment(s.as), []string{"PATH=" + i.searchPath(), "PYTHONUTF8=1", "LOOPX_USAGE_PING=0"}, c.Env)
	if c.ForkOf != nil && c.ForkOf.as == nil && s.as == nil {
		s.forks, s.forkEnv = c.ForkOf.forks, s.Env
	}
	args := []string{"--format=json"}
	if c.Registry != "" {
		args = append(args, "--registry="+c.Registry)
	}
	if c.Root != "" {
		args = append(args, "--runtime-root="+c.Root)
	}
	return s.runAndDecode(ctx, c.Args, append(args, c.Args...))
}
