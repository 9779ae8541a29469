// Package child runs loopx-migrate as people do: a preview, then the line that it printed. A fleet has
// no other way to a Goal.
package child

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/coprocess"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// Killed is the exit status of a process that a signal ended.
const Killed = -1

// interruptGrace is how long a command that was interrupted has to reach a safe point. One that is killed may
// leave its Goal frozen, so this is much longer than any should need.
const interruptGrace = 10 * time.Minute

// Program is loopx-migrate with its global flags, which name a Goal and where it is.
type Program struct {
	Path    string   // absolute: the lines that it prints begin with it
	Globals []string // as --flag=value
	Env     []string // as NAME=VALUE; nil is that of this process
	// Started, if set, is called with the id of each process. What it returns is called when that has ended.
	Started func(pid int) (ended func())
}

// With returns the program with more global flags.
func (p Program) With(globals ...string) Program {
	p.Globals = slices.Concat(p.Globals, globals)
	return p
}

// Run runs a command, and says in the answer too why there is none of its own.
func (p Program) Run(ctx context.Context, words ...string) Answer {
	if r, answered := coprocess.Run(ctx, p.argv(words)); answered {
		return parseAnswer(r.Stdout, r.Status)
	}
	return p.Execute(ctx, p.argv(words))
}

func (p Program) argv(words []string) []string {
	return slices.Concat([]string{p.Path, "--output=json"}, p.Globals, words)
}

// Execute runs a whole line. It is in a process group of its own, so that neither Ctrl-C nor the end of
// this process ends it. When the context ends it is interrupted, and stops at a safe point.
func (p Program) Execute(ctx context.Context, line []string) Answer {
	cmd := exec.CommandContext(ctx, line[0], line[1:]...)
	var out bytes.Buffer
	cmd.Stdout, cmd.Env = &out, p.Env
	system.Group(cmd)
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.WaitDelay = interruptGrace
	err := cmd.Start()
	if err == nil {
		if p.Started != nil {
			defer p.Started(cmd.Process.Pid)()
		}
		err = cmd.Wait()
	}
	switch {
	case cmd.ProcessState == nil && ctx.Err() != nil:
		return failureAnswer(hold.KindInterrupted, "interrupted", "the command was not begun")
	case cmd.ProcessState == nil:
		if at, is := errors.AsType[*fs.PathError](err); is {
			err = at.Err // the fleet hears of it, and of no path
		}
		return failureAnswer(hold.KindUnreachable, "program_missing", "loopx-migrate cannot be run: "+err.Error())
	case cmd.ProcessState.ExitCode() == Killed:
		return failureAnswer(Killed, "killed", "the command was killed")
	}
	return parseAnswer(out.Bytes(), cmd.ProcessState.ExitCode())
}

func parseAnswer(stdout []byte, status int) (a Answer) {
	if err := json.Unmarshal(stdout, &a); err != nil || a.Schema != schema || a.Exit != status {
		return failureAnswer(hold.KindOther, "answer_unreadable", fmt.Sprintf("loopx-migrate ended with status %d, and without an answer that this release can read", status))
	}
	return a
}

func failureAnswer(kind hold.Kind, code, sentence string) Answer {
	return Answer{Exit: int(kind), Code: code, Sentence: sentence}
}

// LineUnexpected is the reason code of a preview that ended with another line than its own.
const LineUnexpected = "line_unexpected"

// Preview runs a command without --execute, and returns the line that does what the preview says: nil
// where it is refused, and where that line does anything else.
func (p Program) Preview(ctx context.Context, words ...string) (Answer, []string) {
	a := p.Run(ctx, words...)
	switch {
	case a.Exit != 0:
		return a, nil
	case a.Next == nil || !p.isPreviewedCommand(a.Next.Argv, words):
		return failureAnswer(hold.KindOther, LineUnexpected, "the preview of "+words[0]+" printed a different command than the one requested; nothing was run"), nil
	}
	return a, a.Next.Argv
}

// isPreviewedCommand reports whether a line is the previewed one with nothing but what a preview adds.
func (p Program) isPreviewedCommand(line, words []string) bool {
	asked := p.argv(words[:1])
	if len(line) < len(asked) || !slices.Equal(line[:len(asked)], asked) {
		return false
	}
	given, ok := parseFlags(words[1:])
	printed, readable := parseFlags(line[len(asked):])
	if !ok || !readable {
		return false
	}
	for _, flag := range given {
		i := slices.Index(printed, flag)
		if i < 0 {
			return false
		}
		printed = slices.Delete(printed, i, i+1)
	}
	executed := 0
	for _, flag := range printed {
		switch flag.name {
		case "--execute":
			executed++
		case "--operation-id", "--plan-digest", "--through", "--max-stall": // the last one, where none was asked for
		default:
			return false
		}
	}
	return executed == 1
}

type flag struct{ name, value string }

// booleanFlags are the flags without a value.
var booleanFlags = []string{"--execute", "--writers-stopped"}

// parseFlags reads the words behind a command, which takes no arguments.
func parseFlags(words []string) (all []flag, ok bool) {
	for len(words) > 0 {
		f := flag{name: words[0]}
		words = words[1:]
		if !strings.HasPrefix(f.name, "--") {
			return nil, false
		}
		if !slices.Contains(booleanFlags, f.name) {
			if len(words) == 0 {
				return nil, false
			}
			f.value, words = words[0], words[1:]
		}
		if f.name == "--max-stall" {
			f.value = normalizeDuration(f.value)
		}
		all = append(all, f)
	}
	return all, true
}

// normalizeDuration spells a time in one way: 1m is 1m0s.
func normalizeDuration(text string) string {
	if d, err := time.ParseDuration(text); err == nil {
		return d.String()
	}
	return text
}
