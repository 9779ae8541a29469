// Package output prints the final output of every command, as tables or as one JSON object, with any error and the next
// commands, ready to paste into a shell.
//
// It drops harmful advice that lacks evidence (harmful_steps.go), and groups the problems of several Goals.
package output

import (
	"encoding/json"
	"errors"
	"io"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/advice"
	"github.com/loopx-project/loopx-migrate/internal/format/commitdiff"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

// Schema is the schema_version of the JSON object that --output json prints.
const Schema = "loopx_migrate_result_v1"

// Values of Answer.Status for a command that succeeded. A cutover.Result may supply others.
const (
	Done    = "done"
	Preview = "preview"
)

// Answer is the output of a command, both for people and for programs.
type Answer struct {
	Command  string
	Status   string
	Sentence string
	// Headline is the verdict for people. It is printed before the tables, even if the command
	// failed, and replaces Sentence in text output.
	Headline string
	Facts    map[string]any       // for JSON output: no path, no Todo text, no credential
	Tables   []screen.Table       // for text output
	Raw      []byte               // text that is printed verbatim in place of the tables
	Next     []string             // arguments of the command to run next
	Ways     []NextStep           // all next steps; the first one is Next
	Idle     bool                 // no action is needed, so the next steps are optional
	Alone    bool                 // Next is printed without the global flags
	Night    *render.StatusScreen // the status screen, which replaces Sentence, Next and Refusal in text output
	Shown    bool                 // the answer was already displayed, and must not be printed again
	Refusal  *failure.Refusal
	// Warnings were printed before the answer. JSON output lists them together with those in Tables.
	Warnings []string
	// Effect says what a failed command changed. If it is empty, the default text for the exit
	// status is printed.
	Effect string
	Goal   string
	Color  string

	sentenceFirst    bool // Sentence is printed before the tables
	wasPreview       bool // the command could not have changed anything
	authorityChanged bool // the command made another store the authority
}

// NextStep is advice to the operator. Argv is its command, and Need is what the operator must do first. Ends is the
// kind of store that takes writes after the command has finished, or empty if none does.
type NextStep struct {
	Argv       []string
	Need, Ends string
	// AfterPrevious is set if Need asks only that the previous step has finished. This step is no alternative to it.
	AfterPrevious bool
	// Loses says what a way back gives up, such as "nothing". It is empty for other steps.
	Loses string

	hidden     bool // an optional step that only JSON output lists
	isVerbatim bool // the screen shows Argv as it is
	isCure     bool // the step removes or prepares a hold that the first step accepts
	isRequired bool // the step is a cure without which the first one cannot succeed
	// isShownAsPreview takes --yes off the screen, or an agent that pastes twice would act without a preview.
	isShownAsPreview bool
}

func (w NextStep) line() cmdline.Line { return cmdline.Split(w.Argv) }

// Fact adds facts for JSON output, given as alternating names and values. It skips nil, "" and an
// empty map[string]any.
func (a *Answer) Fact(named ...any) {
	if a.Facts == nil {
		a.Facts = map[string]any{}
	}
	for i := 0; i < len(named); i += 2 {
		value := named[i+1]
		if m, ok := value.(map[string]any); value != nil && value != "" && (!ok || len(m) > 0) {
			a.Facts[named[i].(string)] = value
		}
	}
}

// Show adds tables for text output, and skips those without rows.
func (a *Answer) Show(tables ...screen.Table) {
	a.Tables = append(a.Tables, slices.DeleteFunc(tables, func(t screen.Table) bool { return len(t.Rows) == 0 })...)
}

// SetNext sets the next steps of the answer, the recommended one first.
func (a *Answer) SetNext(steps ...NextStep) {
	a.Ways, a.Next = steps, nil
	if len(steps) > 0 {
		a.Next = steps[0].Argv
	}
}

// InsertFlags inserts flags after the command name of the first next step, which must exist. Callers use
// it to repeat store locations as the operator typed them.
func (a *Answer) InsertFlags(flags []string) {
	argv := a.Ways[0].Argv
	a.Ways[0].Argv = slices.Concat(argv[:1], flags, argv[1:])
	a.Next = a.Ways[0].Argv
}

// Exit returns the exit status of the command.
func (a *Answer) Exit() int {
	if a.Refusal == nil {
		return 0
	}
	return int(a.Refusal.Kind)
}

// exitKinds lists every way in which a command can end; the value of a key is the exit status. Each
// entry has the word for Answer.Status and the default text that says what a failure changed.
var exitKinds = map[failure.Kind]struct{ status, unchanged string }{
	failure.KindDone:        {Done, ""},
	failure.KindOther:       {"failed", ""},
	failure.KindUsage:       {"usage", "Nothing was changed."},
	failure.KindRefused:     {"refused", "Nothing was changed."},
	failure.KindDiffers:     {"differs", "No Goal or store was changed."},
	failure.KindConflict:    {"conflict", "Nothing was changed."},
	failure.KindUnproved:    {"unproved", ""},
	failure.KindUnreachable: {"unreachable", "Nothing was changed."},
	failure.KindInterrupted: {"interrupted", ""},
}

// Refuse marks the answer as failed with err. The tables and facts that it already has are kept.
func (a *Answer) Refuse(err error) {
	a.Refusal = render.Refusal(err)
	a.Status = exitKinds[a.Refusal.Kind].status
	a.Fact("where", render.Where(err))
	a.Fact("cause", extractPostgresMessage(err))
	if edited, is := errors.AsType[*commitdiff.EditedError](err); is {
		a.Show(render.FirstDifference(edited.Diff.String()))
	}
	if len(a.Refusal.Holds) > 0 && a.Facts["holds"] == nil {
		a.Fact("holds", a.Refusal.Holds)
	}
}

// extractPostgresMessage returns PostgreSQL's own error message, or "" if err has none. Unlike a connection
// error, it names no host or path.
func extractPostgresMessage(err error) string {
	type serverError interface {
		error
		SQLState() string
	}
	if cause, is := errors.AsType[serverError](err); is {
		return cause.Error()
	}
	return ""
}

// encodeJSON writes the answer as one JSON object.
func (a *Answer) encodeJSON(out io.Writer, lines Lines) error {
	type next struct {
		Argv  []string `json:"argv"`
		Shell string   `json:"shell"`
		Need  string   `json:"need,omitempty"` // what the operator must do first
		Ends  string   `json:"ends_on,omitempty"`
		Loses string   `json:"loses,omitempty"`
	}
	a.Fact("goal_id", a.Goal)
	object := struct {
		SchemaVersion string         `json:"schema_version"`
		Command       string         `json:"command"`
		Status        string         `json:"status"`
		ReasonCode    string         `json:"reason_code"`
		Sentence      string         `json:"sentence"`
		Remedy        string         `json:"remedy,omitempty"`
		Warnings      []string       `json:"warnings,omitempty"`
		Exit          int            `json:"exit"`
		Facts         map[string]any `json:"facts"`
		Next          *next          `json:"next"`
		Ways          []next         `json:"ways,omitempty"` // all next steps; the first one is Next
	}{
		SchemaVersion: Schema,
		Command:       a.Command,
		Status:        a.Status,
		ReasonCode:    Done,
		Sentence:      a.Sentence,
		Remedy:        lines.findRemedy(a),
		Warnings:      screen.AppendWarnings(slices.Clone(a.Warnings), a.Tables...),
		Exit:          a.Exit(),
		Facts:         advice.WithRemedies(a.Facts),
	}
	if a.Status == Preview {
		object.ReasonCode = Preview
	}
	if r := a.Refusal; r != nil {
		object.ReasonCode, object.Sentence = r.Reason, r.Sentence
	}
	if len(a.Next) > 0 {
		argv := lines.nextCommand(a, a.Next)
		object.Next = &next{Argv: argv, Shell: cmdline.Shell(argv)}
	}
	for i, w := range lines.completeSteps(a) {
		argv := lines.nextCommand(a, w.Argv)
		object.Ways = append(object.Ways, next{argv, cmdline.Shell(argv), w.Need, w.Ends, w.Loses})
		if i == 0 {
			object.Next = &object.Ways[0]
		}
	}
	enc := json.NewEncoder(out)
	enc.SetEscapeHTML(false)
	enc.SetIndent("", "  ")
	return enc.Encode(object)
}
