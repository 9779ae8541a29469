package reason

import (
	"cmp"
	"context"
)

// OptionNames are the names by which a rehearsal's refusals call its options.
type OptionNames struct {
	Arms, Keep, Output, Server   string
	Workload, RecordedWorkload   string
	LoopX, LoopXTimeout, Timeout string
	SkipLoopXCheck, Registry     string
}

// The names on the command line, and in the Go API.
var (
	FlagNames = OptionNames{
		Arms:             "--arms",
		Keep:             "--keep",
		Output:           "--out",
		Server:           "--server",
		Workload:         "--workload",
		RecordedWorkload: "--workload recorded",
		LoopX:            "--loopx",
		LoopXTimeout:     "--loopx-timeout",
		Timeout:          "--timeout",
		SkipLoopXCheck:   "--no-loopx-check",
		Registry:         "--registry",
	}
	APINames = OptionNames{
		Arms:             "RehearsalOptions.Arms",
		Keep:             "RehearsalOptions.Keep",
		Output:           "RehearsalOptions.Output",
		Server:           "RehearsalOptions.Server",
		Workload:         "RehearsalOptions.Workload",
		RecordedWorkload: "rehearsal.FromHistory",
		LoopX:            "Options.LoopX",
		LoopXTimeout:     "Goal.Flow.LoopX.Timeout",
		Timeout:          "the context",
		SkipLoopXCheck:   "Options.SkipLoopXCheck",
		Registry:         "Options.Registry",
	}
)

type optionNamesKey struct{}

// WithOptionNames chooses the names for the refusals under ctx, unless an outer caller has chosen them.
func WithOptionNames(ctx context.Context, names OptionNames) context.Context {
	if ctx.Value(optionNamesKey{}) != nil {
		return ctx
	}
	return context.WithValue(ctx, optionNamesKey{}, names)
}

// Options returns the names that were chosen for ctx, or else FlagNames.
func Options(ctx context.Context) OptionNames {
	names, _ := ctx.Value(optionNamesKey{}).(OptionNames)
	return cmp.Or(names, FlagNames)
}

// UpgradeLoopX is the remedy for a LoopX that is too old for an arm.
func (n OptionNames) UpgradeLoopX() string {
	return "upgrade LoopX, or name the one that agents use with `" + n.LoopX + "`"
}
