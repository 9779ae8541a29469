package config

import (
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// Set is a flag whose value comes from the environment or a configuration file.
type Set struct {
	Flag, Value string
	From        string // the variable or file that set it, for error messages
}

// variablePrefix begins the name of each of the program's environment variables.
const variablePrefix = "LOOPX_MIGRATE_"

// Variable returns the name of a flag's environment variable: LOOPX_MIGRATE_GOAL_ID for goal-id.
func Variable(flag string) string {
	return variablePrefix + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// Off is the value of LOOPX_MIGRATE_CONFIG that disables the configuration files.
const Off = "off"

// Child returns an environment for a child process, without the variables of the given flags and with
// configuration files disabled.
func Child(environment, flags []string) []string {
	set := []string{Variable("config")}
	for _, flag := range flags {
		set = append(set, Variable(flag))
	}
	return append(slices.DeleteFunc(slices.Clone(environment), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return slices.Contains(set, name)
	}), Variable("config")+"="+Off)
}

// dropOverriddenLocation deletes settings that may describe a different Goal, if a source with higher
// precedence names a runtime root, a registry or a Goal. named reports whether that source sets a flag.
func dropOverriddenLocation(settings map[string]Setting, named func(flag string) bool) {
	if named("runtime-root") || named("registry") {
		for _, flag := range []string{"runtime-root", "registry", "goal-id", "state-file"} {
			delete(settings, flag)
		}
	}
	if named("goal-id") {
		delete(settings, "state-file")
	}
}

// Settings returns the flags that were not typed but are set by the environment or, failing that, by a file.
// An empty variable counts as unset.
func Settings(files []string, getenv func(string) string, flags []string, typed func(flag string) (value string, is bool)) ([]Set, error) {
	if getenv(Variable("config")) == Off {
		files = nil
	}
	file, err := Read(files, func(name string) bool { return slices.Contains(flags, name) })
	if err != nil {
		return nil, err
	}
	named := func(flag string) bool {
		_, is := typed(flag)
		return is || getenv(Variable(flag)) != ""
	}
	dropOverriddenLocation(file, named)
	elsewhere := slices.ContainsFunc([]string{"runtime-root", "registry", "goal-id"}, func(flag string) bool {
		value, is := typed(flag)
		set := getenv(Variable(flag))
		return is && set != "" && set != value && pathname.Expand(set) != value
	})
	var all []Set
	for _, flag := range flags {
		if flag == "state-file" && elsewhere { // the environment's state file belongs to the environment's Goal
			continue
		}
		s := Set{flag, getenv(Variable(flag)), Variable(flag)}
		if s.Value == "" {
			s.Value, s.From = file[flag].Value, flag+" in "+file[flag].File
		}
		if _, is := typed(flag); s.Value != "" && !is {
			all = append(all, s)
		}
	}
	return all, nil
}
