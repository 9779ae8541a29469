package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/internal/cli/argparse"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
)

// completionArgument is the first argument with which the shell completion scripts call the program.
const completionArgument = "__complete"

func (e *env) completionCommand() *command {
	return &command{
		Name:      "completion",
		Usage:     "print a completion script for a shell",
		ArgsUsage: argparse.Shells,
		Description: "Add this to the startup file of your shell:\n  source <(loopx-migrate completion bash)     # ~/.bashrc\n" +
			"  source <(loopx-migrate completion zsh)      # ~/.zshrc\n  loopx-migrate completion fish | source      # ~/.config/fish/config.fish",
		Action: e.newAction(func(_ context.Context, c *cli.Context, _ globals) (*output.Answer, error) {
			script, err := argparse.Script(c.Args().First())
			a := &output.Answer{Status: output.Done, Raw: []byte(script)}
			a.Fact("script", script)
			return a, err
		}),

		ChangesNoGoal: true,
	}
}

// printCompletions prints the possible completions of the last word. It opens no store.
func (e *env) printCompletions(program argparse.Command, words []string) error {
	for _, c := range argparse.Complete(program, words, e.goalIDSuggestions(program, words)) {
		if _, err := fmt.Fprintln(e.stdout, strings.TrimRight(c.Word+"\t"+c.Meaning, "\t")); err != nil {
			return err
		}
	}
	return nil
}
