package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/olekukonko/tablewriter/pkg/twwidth"
	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/cli/argparse"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// Every command is under one task, its help fits, and its example is a line that can be run.
func TestHelp(t *testing.T) {
	t.Parallel()
	program := describeProgram(newEnv("loopx-migrate", nil, nil).app())
	fitsOneScreen(t, "--help", helpText(program, nil))
	fits(t, "commands", helpText(program, []string{commandsTopic}))
	if text := helpText(program, nil); strings.Count(text, "\n") > 31 || !strings.Contains(text, "loopx-migrate help commands") {
		t.Errorf("--help must have at most 31 lines, and say how to list the rest:\n%s", text)
	}
	fits(t, "flags", helpText(program, []string{flagsTopic}))
	var listed []string
	for _, task := range allTasks {
		listed = append(listed, task.Commands...)
		readable(t, program, task.Example)
	}
	for _, command := range program.Commands {
		if command.Hidden {
			continue
		}
		if n := len(slices.DeleteFunc(slices.Clone(listed), func(name string) bool { return name != command.Name })); n != 1 {
			t.Errorf("%s is listed under %d tasks", command.Name, n)
		}
		if overview := strings.Join(strings.Fields(helpText(program, []string{commandsTopic})), " "); !strings.Contains(overview, command.Name+" "+command.Summary) {
			t.Errorf("help commands has no summary of %s", command.Name)
		}
		for _, sub := range append(command.Commands, argparse.Command{}) {
			path := strings.Fields(command.Name + " " + sub.Name)
			fits(t, strings.Join(path, " "), helpText(program, path))
			example := examples[strings.Join(path, " ")]
			if !strings.HasPrefix(example, command.Name) {
				t.Errorf("%v has the example %q", path, example)
			}
			readable(t, program, example)
		}
	}
}

func TestFirstHelpScreenListsTheStagesInOrderAndAbort(t *testing.T) {
	t.Parallel()
	text := helpText(describeProgram(newEnv("loopx-migrate", nil, nil).app()), nil)
	assert.Regexp(t, `\n  freeze .*\n  import .*\n  compare .*\n  promote `, text)
	assert.Contains(t, text, "\n  abort ")
}

func readable(t *testing.T, program argparse.Command, example string) {
	t.Helper()
	if _, err := argparse.Read(program, strings.Fields(example), func(string) []argparse.Candidate { return nil }); example != "" && err != nil {
		t.Errorf("%s: %v", example, err)
	}
}

func fits(t *testing.T, name, text string) {
	t.Helper()
	for line := range strings.Lines(text) {
		if w := twwidth.Width(strings.TrimSuffix(line, "\n")); w > human.Width {
			t.Errorf("%s: %d columns: %s", name, w, line)
		}
	}
}

func fitsOneScreen(t *testing.T, name, text string) {
	t.Helper()
	if fits(t, name, text); strings.Count(text, "\n") > 40 {
		t.Errorf("%s has %d lines:\n%s", name, strings.Count(text, "\n"), text)
	}
}

func TestEachCommandHasAFileOfItsName(t *testing.T) {
	t.Parallel()
	for _, command := range newEnv("loopx-migrate", nil, nil).app().VisibleCommands() {
		assert.FileExists(t, "cmd_"+strings.ReplaceAll(command.Name, "-", "_")+".go")
	}
}
