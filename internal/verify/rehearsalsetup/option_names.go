package rehearsalsetup

import (
	"errors"
	"regexp"
	"slices"
	"sync"

	"github.com/loopx-project/loopx-migrate/hold"
)

// optionOfFlag has what a Go program sets in place of each flag that a rehearsal's refusals name.
var optionOfFlag = map[string]string{
	"--arms":              "RehearsalOptions.Arms",
	"--keep":              "RehearsalOptions.Keep",
	"--max-stall":         "RehearsalOptions.MaxStall",
	"--out":               "RehearsalOptions.Output",
	"--production":        "RehearsalOptions.Production",
	"--server":            "RehearsalOptions.Server",
	"--work-dir":          "RehearsalOptions.WorkDir",
	"--workload":          "RehearsalOptions.Workload",
	"--workload recorded": "rehearsal.FromHistory",
	"--loopx":             "Options.LoopX",
	"--loopx-timeout":     "Goal.Flow.LoopX.Timeout",
	"--timeout":           "the context",
}

// flagOrCommand matches a flag with the character before it, or a whole quoted command, whose flags stay.
var flagOrCommand = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile("`[a-z][^`]*`|(^|[ `])(--workload recorded|--[a-z-]+)")
})

func replaceFlags(text string) string {
	return flagOrCommand().ReplaceAllStringFunc(text, func(match string) string {
		parts := flagOrCommand().FindStringSubmatch(match)
		if option, known := optionOfFlag[parts[2]]; known {
			return parts[1] + option
		}
		return match
	})
}

// optionError is a refusal in the terms of the Go API.
type optionError struct {
	*hold.Refusal
	withFlags error
}

func (e optionError) Unwrap() []error { return []error{e.Refusal, e.withFlags} }

// NameOptions returns a rehearsal's error with the API's options in place of the flags that it names.
func NameOptions(err error) error {
	refusal, is := errors.AsType[*hold.Refusal](err)
	if !is {
		return err
	}
	named := *refusal
	named.Sentence = replaceFlags(refusal.Sentence)
	named.Remedy = replaceFlags(refusal.Remedy)
	isChanged := named.Sentence != refusal.Sentence || named.Remedy != refusal.Remedy
	named.Holds = slices.Clone(refusal.Holds)
	for i, h := range refusal.Holds {
		named.Holds[i].Remedy = replaceFlags(h.Remedy)
		isChanged = isChanged || named.Holds[i].Remedy != h.Remedy
	}
	if !isChanged {
		return err
	}
	return optionError{&named, err}
}

// NameFlags returns the error that NameOptions was given, for the command line.
func NameFlags(err error) error {
	if named, is := errors.AsType[optionError](err); is {
		return named.withFlags
	}
	return err
}
