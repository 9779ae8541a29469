package cmdline

import (
	"context"
	"slices"
	"strings"
)

type locationKey struct{}

// WithLocation returns a context in which GoalCommand adds flags such as --registry. They have paths, so it is only
// for text that goes to a terminal.
func WithLocation(ctx context.Context, flags []string) context.Context {
	return context.WithValue(ctx, locationKey{}, flags)
}

// GoalCommand quotes a command for a sentence about one Goal. The sentence may be read in another project, where a
// command without --goal-id would change that project's Goal.
// Each of the arguments stays one word.
func GoalCommand(ctx context.Context, goal, command string, arguments ...string) string {
	command, confirms := strings.CutSuffix(command, " --confirm")
	words := slices.Concat(strings.Fields("loopx-migrate "+command), arguments, []string{"--goal-id", goal})
	for _, flag := range Location(ctx) {
		words = append(words, strings.SplitN(flag, "=", 2)...)
	}
	if confirms {
		words = append(words, "--confirm")
	}
	return "`" + Shell(words) + "`"
}

// PortableGoalCommand is GoalCommand without paths, for a sentence that is stored, or is about another host.
func PortableGoalCommand(goal, command string) string {
	return GoalCommand(context.Background(), goal, command)
}

// Location returns the flags of WithLocation, which LoopX also takes.
func Location(ctx context.Context) []string {
	flags, _ := ctx.Value(locationKey{}).([]string)
	return flags
}
