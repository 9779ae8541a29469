// Package child runs loopx-migrate as an operator does: a preview, then the command that it printed. A fleet changes
// Goals in no other way.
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

	"github.com/loopx-project/loopx-migrate/internal/cli/coprocess"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// Killed is the exit status of a process that a signal ended.
const Killed = -1

// interruptGrace is how long an interrupted command may take to reach a safe point before it is killed. A killed
// command may leave its Goal frozen, so this is much longer than any should need.
const interruptGrace = 10 * time.Minute

// Program is loopx-migrate with the global flags that select a Goal.
type Program struct {
	Path    string   // absolute, because the commands that it prints begin with it
	Globals []string // as --flag=value
	Env     []string // as NAME=VALUE; nil inherits this process's environment
	// Started, if set, is called with the id of each new process. The function that it returns is called when the
	// process has ended.
	Started func(pid int) (ended func())
}

// With returns the program with more global flags.
func (p Program) With(globals ...string) Program {
	p.Globals = slices.Concat(p.Globals, globals)
	return p
}

// Run runs a command and returns its answer. If the command gives none, the returned answer says why.
func (p Program) Run(ctx context.Context, words ...string) Answer {
	if r, answered := coprocess.Run(ctx, p.argv(words)); answered {
		return parseAnswer(r.Stdout, r.Status)
	}
	return p.Execute(ctx, p.argv(words))
}

func (p Program) argv(words []string) []string {
	return slices.Concat([]string{p.Path, "--output=json"}, p.Globals, words)
}

// Execute runs a complete command line in its own process group, so that neither Ctrl-C nor the end of this
// process ends it. When the context ends, the command is interrupted and stops at a safe point.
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
		return failureAnswer(failure.KindInterrupted, "interrupted", "the command was not begun")
	case cmd.ProcessState == nil:
		if at, is := errors.AsType[*fs.PathError](err); is {
			err = at.Err // drop the path, because this text is sent to the fleet's database
		}
		return failureAnswer(failure.KindUnreachable, "program_missing", "loopx-migrate cannot be run: "+err.Error())
	case cmd.ProcessState.ExitCode() == Killed:
		return failureAnswer(Killed, "killed", "the command was killed")
	}
	return parseAnswer(out.Bytes(), cmd.ProcessState.ExitCode())
}

func parseAnswer(stdout []byte, status int) (a Answer) {
	if err := json.Unmarshal(stdout, &a); err != nil || a.Schema != schema || a.Exit != status {
		return failureAnswer(failure.KindOther, "answer_unreadable", fmt.Sprintf("loopx-migrate ended with status %d, and without an answer that this release can read", status))
	}
	return a
}

func failureAnswer(kind failure.Kind, code, sentence string) Answer {
	return Answer{Exit: int(kind), Code: code, Sentence: sentence}
}

// LineUnexpected is the reason code of a preview that printed a different command than the one previewed.
const LineUnexpected = "line_unexpected"

// Preview runs a command without --execute, and returns the command line that executes the previewed plan. That is
// nil if the preview is refused, or if the printed command would do anything else.
func (p Program) Preview(ctx context.Context, words ...string) (Answer, []string) {
	a := p.Run(ctx, words...)
	switch {
	case a.Exit != 0:
		return a, nil
	case a.Next == nil || !p.isPreviewedCommand(a.Next.Argv, words):
		return failureAnswer(failure.KindOther, LineUnexpected, "the preview of "+words[0]+" printed a different command than the one requested; nothing was run"), nil
	}
	return a, a.Next.Argv
}

// isPreviewedCommand reports whether line is the previewed command, with only the flags that a preview adds.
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
		case "--operation-id", "--plan-digest", "--through", "--max-stall": // a preview adds --max-stall if none was given
		default:
			return false
		}
	}
	return executed == 1
}

type flag struct{ name, value string }

// booleanFlags are the flags that take no value.
var booleanFlags = []string{"--execute", "--writers-stopped"}

// parseFlags parses the flags after a command's name. It rejects positional arguments.
func parseFlags(words []string) (all []flag, ok bool) {
	for len(words) > 0 {
		f := flag{name: words[0]}
		words = words[1:]
		if !strings.HasPrefix(f.name, "--") {
			return nil, false
		}
		if name, value, _ := strings.Cut(f.name, "="); strings.HasPrefix(value, "--") { // no other value is attached
			f = flag{name, value}
		} else if !slices.Contains(booleanFlags, f.name) {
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

// normalizeDuration returns a duration in Go's standard form, so that 1m equals 1m0s.
func normalizeDuration(text string) string {
	if d, err := time.ParseDuration(text); err == nil {
		return d.String()
	}
	return text
}
