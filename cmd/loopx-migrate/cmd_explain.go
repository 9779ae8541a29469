package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

func (e *env) explainCommand() *command {
	return &command{
		Name:          "explain",
		Usage:         "print the meaning and remedy of a reason code",
		ArgsUsage:     "CODE",
		Action:        e.newAction(e.explain),
		ChangesNoGoal: true,
	}
}

func (e *env) explain(_ context.Context, c *cli.Context, _ globals) (*output.Answer, error) {
	// People paste a code as it is printed: in parentheses, or as CODE:RECORD.
	code, _, _ := strings.Cut(strings.Trim(c.Args().First(), "()`. "), ":")
	code = strings.ReplaceAll(strings.ToLower(code), "-", "_")
	entry, known := reason.Lookup(code)
	if !known {
		hint := "docs/errors.md lists them all"
		similar := slices.DeleteFunc(reason.Codes(), func(other string) bool { return !strings.Contains(other, code) })
		if code != "" && len(similar) > 0 {
			hint = "similar codes: " + strings.Join(similar[:min(len(similar), 8)], ", ")
		}
		return nil, usageError("argument_invalid", "%q is not a reason code; %s", c.Args().First(), hint)
	}
	a := &output.Answer{Status: output.Done}
	a.Fact("reason", entry)
	exits := strings.ReplaceAll(strings.Trim(fmt.Sprint(entry.Exits), "[]"), " ", " or ")
	a.Show(screen.Pairs(entry.Code, "Kind", string(entry.Class), "Exit status", exits,
		"Meaning", entry.Meaning, "Remedy", entry.Remedy))
	return a, nil
}
