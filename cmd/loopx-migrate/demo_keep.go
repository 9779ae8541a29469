package main

import (
	"bytes"
	"context"
	"path/filepath"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/canary"
	"github.com/loopx-project/loopx-migrate/demo"
	"github.com/loopx-project/loopx-migrate/internal/cli/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/cli/demogoal"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
)

// keepDemoGoals prepares the Goals of a finished demo for the user's own experiments, and prints commands to try.
func (e *env) keepDemoGoals(ctx context.Context, t *demo.Teller, dir string) error {
	tour := &demoTour{env: e, teller: t, dir: dir}
	if err := tour.openGoal(dir, demo.Goal); err != nil {
		return err
	}
	// Unlike LoopX, the simulated agent has not updated the state file.
	if err := tour.runCommand(ctx, cmdline.New("project", cmdline.On("yes")), new(bytes.Buffer)); err != nil {
		return err
	}
	// Without LoopX, only canary can commit to a Goal.
	if err := canary.Mark(tour.story.Flow.Place.Root(), demo.Goal); err != nil {
		return err
	}
	return t.Say("\nThe folder stays: " + dir + "\n" +
		"Migrate " + demo.Goal + ", let two test agents work, show their Todos in its\nstate file, and roll back:\n" +
		e.formatDemoCommands(dir, "cutover --to sqlite --yes", "canary", "project --yes", "rollback --yes") +
		demogoal.ID + " is still in Markdown. Rehearse and migrate it:\n" +
		e.formatDemoCommands(filepath.Join(dir, demoMarkdownFolder),
			demoRehearsal, "cutover --to sqlite --writers-stopped --handoff-mode auto --yes", "status"))
}

// formatDemoCommands returns commands for the Goal in dir, one on each line. They name its registry, since after
// `go run` the user has to stay in the clone.
func (e *env) formatDemoCommands(dir string, commands ...string) string {
	var text strings.Builder
	for _, command := range commands {
		words := slices.Concat(e.program, strings.Fields(command), []string{"--registry", demoRegistryPath(dir)})
		text.WriteString("  " + screen.Shell(words) + "\n")
	}
	return text.String()
}
