package config

import (
	"slices"
	"strings"
)

// Set is a flag that was set without standing in the line.
type Set struct {
	Flag, Value string
	From        string // what set it, for people
}

// variablePrefix begins the environment variables of the program.
const variablePrefix = "LOOPX_MIGRATE_"

// Variable is the environment variable of a flag: LOOPX_MIGRATE_GOAL_ID for goal-id.
func Variable(flag string) string {
	return variablePrefix + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// Off keeps the files out, as the value of LOOPX_MIGRATE_CONFIG.
const Off = "off"

// Child is an environment without anything that sets a flag.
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

// dropOverriddenLocation drops what files say of another place or Goal than the one that is named with more weight.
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

// Settings are the flags that the environment sets, or else a file, and the line does not. An empty
// variable is none.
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
		return is && set != "" && set != value
	})
	var all []Set
	for _, flag := range flags {
		if flag == "state-file" && elsewhere { // that of the environment belongs to the Goal there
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
