// Package request converts between a command's flags and its Request. One table says, for each field, how it
// is parsed and formatted, which commands it affects, and how it enters the fingerprint by which a repeated
// operation is recognized.
package request

import (
	"fmt"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// Flags gives access to the parsed flags of a command. A flag that the command lacks has its zero value.
type Flags interface {
	IsSet(name string) bool
	Bool(name string) bool
	Int(name string) int
	Uint64(name string) uint64
	String(name string) string
	StringSlice(name string) []string
	Duration(name string) time.Duration
}

type options = []cmdline.Option

// field describes one field of a Request. read and addToFingerprint may be nil.
type field struct {
	flag             string
	commands         []string // the commands that the field affects; nil for all
	read             func(Flags, *Request) error
	format           func(Request) options // returns nil if the field is not set
	addToFingerprint func(r Request, arguments map[string]string)
}

// Read fills a request from flags. The target, the principal and the files that flags name depend
// on the Goal, and are left to the caller.
func Read(command string, flags Flags) (Request, error) {
	r := Request{Command: command}
	for _, f := range fields {
		if f.read == nil {
			continue
		}
		if err := f.read(flags, &r); err != nil {
			return r, err
		}
	}
	return r, nil
}

// Spell converts a request to the command that expresses it.
func Spell(r Request) cmdline.Line {
	if !r.Execute {
		r.Through, r.OperationID, r.PlanDigest = 0, "", ""
	}
	line := cmdline.Line{Words: []string{r.Command}}
	for _, f := range fields {
		for _, option := range f.format(r) {
			if option.Name == "" {
				line = line.WithArgument(option.Value)
			} else {
				line = line.With(option)
			}
		}
	}
	return line
}

// Arguments returns the values of a request that its fingerprint covers.
func Arguments(r Request) map[string]string {
	arguments := map[string]string{}
	for _, f := range fields {
		if f.addToFingerprint != nil {
			f.addToFingerprint(r, arguments)
		}
	}
	return arguments
}

// Ignored returns the flags of the fields that are set but have no effect on the request's command.
func Ignored(r Request) (flags []string) {
	for _, f := range fields {
		if f.commands != nil && !slices.Contains(f.commands, r.Command) && f.format(r) != nil {
			flags = append(flags, f.flag)
		}
	}
	return flags
}

func onlyFor(commands ...string) []string { return commands }

// singleFlagField describes a field that one flag sets. A nonzero value enters the fingerprint under key,
// unless key is empty.
func singleFlagField[T comparable](flag, key string, commands []string, at func(*Request) *T, read func(Flags) (T, error), spell func(T) options) field {
	var unset T
	return field{flag: flag, commands: commands,
		read: func(flags Flags, r *Request) (err error) {
			*at(r), err = read(flags)
			return err
		},
		format: func(r Request) options {
			if *at(&r) == unset {
				return nil
			}
			return spell(*at(&r))
		},
		addToFingerprint: func(r Request, arguments map[string]string) {
			if key != "" && *at(&r) != unset {
				arguments[key] = fmt.Sprint(*at(&r))
			}
		}}
}

func boolField(flag, key string, commands []string, at func(*Request) *bool) field {
	return singleFlagField(flag, key, commands, at, func(flags Flags) (bool, error) { return flags.Bool(flag), nil },
		func(bool) options { return options{cmdline.On(flag)} })
}

func stringField[T ~string](flag, key string, commands []string, at func(*Request) *T) field {
	return singleFlagField(flag, key, commands, at, func(flags Flags) (T, error) { return T(flags.String(flag)), nil },
		func(value T) options { return cmdline.Each(flag, string(value)) })
}

// durationField describes a field with a positive duration. A preview ignores the flag's default, so that it
// can report the duration that is needed.
func durationField(flag, key string, commands []string, at func(*Request) *time.Duration) field {
	return singleFlagField(flag, key, commands, at, func(flags Flags) (time.Duration, error) {
		switch {
		case flags.IsSet(flag) && flags.Duration(flag) <= 0:
			return 0, failure.Refuse(failure.KindUsage, "flag_value", "--%s must be greater than zero", flag)
		case !flags.IsSet(flag) && !flags.Bool("execute"):
			return 0, nil
		}
		return flags.Duration(flag), nil
	}, func(value time.Duration) options { return cmdline.Each(flag, human.FlagDuration(value)) })
}
