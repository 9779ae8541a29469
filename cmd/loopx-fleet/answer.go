package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"

	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// answer is the output of a command, both as text and as JSON.
type answer struct {
	command   string
	text      string         // printed verbatim in place of all other output
	facts     map[string]any // for JSON output
	headlines []string       // lines before the tables
	tables    []screen.Table // for text output
	sentence  string
	next      [][]string // the next commands, without the program's name
	isTypo    bool       // next has the correction of a mistyped command
}

// addNextCommand adds a command that the answer advises to run next. It ignores an empty command.
func (a *answer) addNextCommand(words ...string) {
	if len(words) > 0 {
		a.next = append(a.next, words)
	}
}

// addFact adds a named value to the JSON output.
func (a *answer) addFact(name string, value any) {
	if a.facts == nil {
		a.facts = map[string]any{}
	}
	a.facts[name] = value
}

// printAnswer prints the answer and err, if any, and returns the exit status.
func (e *env) printAnswer(err error, asJSON bool) int {
	a, status, exit := e.answer, "done", 0
	var refusal *failure.Refusal
	if err != nil {
		refusal = failure.AsRefusal(err)
		status, exit = statusByExitKind[refusal.Kind], int(refusal.Kind)
	}
	var out, complaint bytes.Buffer
	switch {
	case a.text != "" && refusal == nil:
		out.WriteString(a.text)
	case asJSON:
		err = e.writeJSON(&out, status, exit, refusal)
	default:
		err = e.writeText(&out, &complaint, refusal)
	}
	_, failed := e.stdout.Write(out.Bytes())
	_, deaf := e.stderr.Write(complaint.Bytes())
	if err = errors.Join(err, failed, deaf); err != nil && !errors.Is(err, syscall.EPIPE) && exit == 0 {
		exit = int(failure.KindOther)
	}
	return exit
}

var statusByExitKind = map[failure.Kind]string{
	failure.KindOther: "failed", failure.KindUsage: "usage", failure.KindRefused: "refused", failure.KindDiffers: "differs",
	failure.KindConflict: "conflict", failure.KindUnproved: "unproved", failure.KindUnreachable: "unreachable", failure.KindInterrupted: "interrupted",
}

// writeJSON writes the object of --output json.
func (e *env) writeJSON(out *bytes.Buffer, status string, exit int, refusal *failure.Refusal) error {
	reason, sentence := "done", e.answer.sentence
	if refusal != nil {
		reason, sentence = refusal.Reason, refusal.Sentence
	}
	text, err := json.Marshal(map[string]any{
		"schema_version": "loopx_fleet_result_v1", "command": e.answer.command, "status": status, "reason_code": reason,
		"sentence": sentence, "exit": exit, "facts": e.answer.facts, "next": e.formatNextCommands(),
	})
	out.Write(append(human.CleanJSON(text), '\n'))
	return err
}

// writeText writes the answer as text to out. If the command failed, the error and the next commands go to
// complaint.
func (e *env) writeText(out, complaint *bytes.Buffer, refusal *failure.Refusal) error {
	for _, line := range e.answer.headlines {
		fmt.Fprintln(out, human.Clean(line))
	}
	if e.answer.headlines != nil && e.answer.tables != nil {
		out.WriteByte('\n')
	}
	if err := screen.Tables(out, e.answer.tables, e.stdout, false); err != nil {
		return err
	}
	if refusal != nil {
		p := screen.Problem{
			Action: strings.TrimSpace("loopx-fleet " + e.answer.command),
			Cause:  strings.TrimSuffix(refusal.Sentence, "."),
			Code:   refusal.Reason,
			Wrap:   system.Terminal(e.stderr),
		}
		if refusal.Err != nil {
			p.Details = []string{refusal.Err.Error()}
		}
		complaint.WriteString(p.Text(false) + e.formatOffers(e.stderr))
		return nil
	}
	if e.answer.sentence != "" {
		fmt.Fprintf(out, "%s\n", human.CleanLines(e.answer.sentence, ""))
	}
	out.WriteString(e.formatOffers(e.stdout))
	return nil
}

// formatNextCommands returns the next commands for JSON, in a form that can be pasted into a shell.
func (e *env) formatNextCommands() []string {
	lines := make([]string, len(e.answer.next))
	for i, words := range e.answer.next {
		lines[i] = cmdline.Shell(slices.Concat([]string{e.program}, e.typedGlobals, words))
	}
	return lines
}
