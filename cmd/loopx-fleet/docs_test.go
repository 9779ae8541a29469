package main

import (
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/cli/argparse"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// The program understands every line that the README and the page about fleets show.
func TestDocumentedLines(t *testing.T) {
	program := argparse.Describe((&env{}).app(), nil)
	shown := regexp.MustCompile(`(?m)^ *(?:\$ )?loopx-fleet (.*)$`)
	word := regexp.MustCompile(`(?:'[^']*'|[^\s'])+`)
	for _, page := range []string{"README.md", "docs/fleet.md"} {
		text, err := os.ReadFile(filepath.Join(fixture.Root(t), page))
		if err != nil {
			t.Fatal(err)
		}
		lines := shown.FindAllStringSubmatch(strings.ReplaceAll(string(text), "\\\n", " "), -1)
		if len(lines) < 3 && page != "README.md" {
			t.Errorf("%s shows %d lines", page, len(lines))
		}
		for _, line := range lines {
			typed := word.FindAllString(line[1], -1)
			for i := range typed {
				typed[i] = strings.ReplaceAll(typed[i], "'", "")
			}
			if _, err := argparse.Read(program, typed, nil); err != nil {
				t.Errorf("%s: loopx-fleet %s: %v", page, line[1], err)
			}
		}
	}
}

// Every command is under one task, and each task begins with a line that the program understands.
func TestTasks(t *testing.T) {
	program := argparse.Describe((&env{}).app(), nil)
	listed := map[string]int{}
	for _, task := range tasks {
		for _, name := range task.Commands {
			listed[name]++
		}
		if _, err := argparse.Read(program, strings.Fields(task.Example), nil); err != nil && !task.Brief {
			t.Errorf("%s: %v", task.Title, err)
		}
	}
	for _, command := range program.Commands {
		if listed[command.Name] != 1 {
			t.Errorf("%s is listed under %d tasks", command.Name, listed[command.Name])
		}
	}
	var help strings.Builder
	if exit := (&env{stdout: &help, stderr: io.Discard}).run(t.Context(), []string{"--help"}); exit != 0 || !strings.Contains(help.String(), "LOOPX_FLEET_DATABASE") {
		t.Errorf("exit %d, and the help does not say how to name the database: %s", exit, &help)
	}
}

func TestDryRunNeverLeadsToACommandThatActsAtOnce(t *testing.T) {
	program := argparse.Describe((&env{}).app(), nil)
	for typed, want := range map[string]string{
		"stop spring": "", "skip spring rest": "", "start spring": "start spring", "status": "status",
	} {
		_, err := argparse.Read(program, strings.Fields(typed+" --dry-run"), nil)

		var refused *argparse.Error
		require.ErrorAs(t, err, &refused, typed)
		assert.Equal(t, want, strings.Join(refused.Meant, " "), typed)
	}
}
