// Package request has one row for each field of a Request: how it is read from flags, spelled as
// flags, and entered in an operation's fingerprint, and which commands it affects.
package request

import (
	"fmt"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/screen"
	"github.com/loopx-project/loopx-migrate/position"
)

// Request is what an operator asks for.
type Request = position.Request

// Flags are the parsed flags of a command. One that the command lacks has its zero value.
type Flags interface {
	IsSet(name string) bool
	Bool(name string) bool
	Int(name string) int
	Uint64(name string) uint64
	String(name string) string
	StringSlice(name string) []string
	Duration(name string) time.Duration
}

// field is one row. read and identify may be nil.
type field struct {
	flag             string
	commands         []string // those that it affects; nil for all
	read             func(Flags, *Request) error
	format           func(Request) []string // nil if the field is not set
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

// Spell writes a request as the arguments that mean it.
func Spell(r Request) []string {
	if !r.Execute {
		r.Through, r.OperationID, r.PlanDigest = 0, "", ""
	}
	line := []string{r.Command}
	for _, f := range fields {
		line = append(line, f.format(r)...)
	}
	return line
}

// Arguments are the content of a request that its fingerprint covers.
func Arguments(r Request) map[string]string {
	arguments := map[string]string{}
	for _, f := range fields {
		if f.addToFingerprint != nil {
			f.addToFingerprint(r, arguments)
		}
	}
	return arguments
}

// Ignored names the flags of the fields that are set and have no effect on the request's command.
func Ignored(r Request) (flags []string) {
	for _, f := range fields {
		if f.commands != nil && !slices.Contains(f.commands, r.Command) && f.format(r) != nil {
			flags = append(flags, f.flag)
		}
	}
	return flags
}

func onlyFor(commands ...string) []string { return commands }

// flagWithValue is a flag with its value, or nil for an empty value.
func flagWithValue(flag, value string) []string {
	if value == "" {
		return nil
	}
	return []string{"--" + flag, value}
}

// singleFlagField is a field with one flag. It enters the fingerprint under key if it is set, unless key is empty.
func singleFlagField[T comparable](flag, key string, commands []string, at func(*Request) *T, read func(Flags) (T, error), spell func(T) []string) field {
	var unset T
	return field{flag: flag, commands: commands,
		read: func(flags Flags, r *Request) (err error) {
			*at(r), err = read(flags)
			return err
		},
		format: func(r Request) []string {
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
		func(bool) []string { return []string{"--" + flag} })
}

func stringField[T ~string](flag, key string, commands []string, at func(*Request) *T) field {
	return singleFlagField(flag, key, commands, at, func(flags Flags) (T, error) { return T(flags.String(flag)), nil },
		func(value T) []string { return flagWithValue(flag, string(value)) })
}

// durationField is a positive duration. A preview ignores the flag's default, and says what is needed.
func durationField(flag, key string, commands []string, at func(*Request) *time.Duration) field {
	return singleFlagField(flag, key, commands, at, func(flags Flags) (time.Duration, error) {
		switch {
		case flags.IsSet(flag) && flags.Duration(flag) <= 0:
			return 0, hold.Refuse(hold.KindUsage, "flag_value", "--%s must be greater than zero", flag)
		case !flags.IsSet(flag) && !flags.Bool("execute"):
			return 0, nil
		}
		return flags.Duration(flag), nil
	}, func(value time.Duration) []string { return flagWithValue(flag, screen.Flag(value)) })
}
