// Package answer is what every command says when it ends: a table for people or one JSON object
// for programs, what went wrong, and the lines that lead on, ready to be pasted.
package answer

import (
	"encoding/json"
	"errors"
	"io"
	"slices"

	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/screen"
	"github.com/loopx-project/loopx-migrate/view"
)

// Schema of the JSON object that --output json prints.
const Schema = "loopx_migrate_result_v1"

// Statuses of answers that are no refusals, beside those of cutover.Result.
const (
	Done    = "done"
	Preview = "preview"
)

// Answer is what a command has to say, to people and to machines.
type Answer struct {
	Command  string
	Status   string
	Sentence string
	// Headline is the verdict for people. It is printed before the tables, also with a refusal, and Sentence is not.
	Headline string
	Facts    map[string]any // for machines: no path, no record's text, no credential
	Tables   []screen.Table // for people
	Raw      []byte         // instead of tables: text that is to be printed as it is
	Next     []string       // arguments of the command to run next
	Ways     []Way          // all that lead on, Next first
	Idle     bool           // nothing has to be done, and ways are there for whoever wants them
	Alone    bool           // Next stands without the global flags
	Night    *view.Night    // of a status: it says all that people need, and the rest is for machines
	Shown    bool           // people have seen it already
	Refusal  *hold.Refusal
	// Effect says what a failed command changed, where the kind of its refusal does not tell.
	Effect string
	Goal   string
	Color  string

	sentenceFirst    bool // the sentence comes before the tables
	authorityChanged bool // another store has become the authority
}

// Way is a line that leads on: what a person has to do before it, and which store takes
// writes when it was followed to its end.
type Way struct {
	Argv       []string
	Need, Ends string
	hidden     bool // nothing has to be done, and people are not told of it
}

// Fact adds facts, names before values. Empty ones say nothing and are left out.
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

// Show adds tables. One without a row says nothing.
func (a *Answer) Show(tables ...screen.Table) {
	a.Tables = append(a.Tables, slices.DeleteFunc(tables, func(t screen.Table) bool { return len(t.Rows) == 0 })...)
}

// Follow puts the ways on into the answer, the best one first.
func (a *Answer) Follow(ways ...Way) {
	a.Ways, a.Next = ways, nil
	if len(ways) > 0 {
		a.Next = ways[0].Argv
	}
}

// Name puts flags behind the command of the first way, as they were typed.
func (a *Answer) Name(flags []string) {
	argv := a.Ways[0].Argv
	a.Ways[0].Argv = slices.Concat(argv[:1], flags, argv[1:])
	a.Next = a.Ways[0].Argv
}

// Exit is the exit status.
func (a *Answer) Exit() int {
	if a.Refusal == nil {
		return 0
	}
	return int(a.Refusal.Kind)
}

// exitKinds is the one table of how a command can end; the value of a kind is the exit
// status. For each it says in a word what the status in an answer is, and what was
// not changed.
var exitKinds = map[hold.Kind]struct{ status, unchanged string }{
	hold.KindDone:        {Done, ""},
	hold.KindOther:       {"failed", "Run status to see the state of the Goal."},
	hold.KindUsage:       {"usage", "Nothing was changed."},
	hold.KindRefused:     {"refused", "Nothing was changed."},
	hold.KindDiffers:     {"differs", "No Goal and no store was changed."},
	hold.KindConflict:    {"conflict", "Nothing was changed."},
	hold.KindUnproved:    {"unproved", ""},
	hold.KindUnreachable: {"unreachable", "Nothing was changed."},
	hold.KindInterrupted: {"interrupted", ""},
}

// Refuse makes the answer one of a command that failed, and keeps what it had to say.
func (a *Answer) Refuse(err error) {
	a.Refusal = view.Refusal(err)
	a.Status = exitKinds[a.Refusal.Kind].status
	a.Fact("where", view.Where(err))
	a.Fact("cause", serverMessage(err))
	if len(a.Refusal.Holds) > 0 && a.Facts["holds"] == nil {
		a.Fact("holds", a.Refusal.Holds)
	}
}

// serverMessage is PostgreSQL's own error message, if there is one. Unlike a connection error, it
// names no host or path.
func serverMessage(err error) string {
	type serverError interface {
		error
		SQLState() string
	}
	if cause, is := errors.AsType[serverError](err); is {
		return cause.Error()
	}
	return ""
}

// encodeJSON writes the answer as one object.
func (a *Answer) encodeJSON(out io.Writer, lines Lines) error {
	type next struct {
		Argv  []string `json:"argv"`
		Shell string   `json:"shell"`
		Need  string   `json:"need,omitempty"` // what a person has to do first
		Ends  string   `json:"ends_on,omitempty"`
	}
	a.Fact("goal_id", a.Goal)
	object := struct {
		SchemaVersion string         `json:"schema_version"`
		Command       string         `json:"command"`
		Status        string         `json:"status"`
		ReasonCode    string         `json:"reason_code"`
		Sentence      string         `json:"sentence"`
		Exit          int            `json:"exit"`
		Facts         map[string]any `json:"facts"`
		Next          *next          `json:"next"`
		Ways          []next         `json:"ways,omitempty"` // all that lead on, next first
	}{Schema, a.Command, a.Status, Done, a.Sentence, a.Exit(), a.Facts, nil, nil}
	if a.Status == Preview {
		object.ReasonCode = Preview
	}
	if r := a.Refusal; r != nil {
		object.ReasonCode, object.Sentence = r.Reason, r.Sentence
	}
	if len(a.Next) > 0 {
		argv := lines.nextCommand(a, a.Next)
		object.Next = &next{Argv: argv, Shell: screen.Shell(argv)}
	}
	for i, w := range a.Ways {
		argv := lines.nextCommand(a, w.Argv)
		object.Ways = append(object.Ways, next{argv, screen.Shell(argv), w.Need, w.Ends})
		if i == 0 {
			object.Next = &object.Ways[0]
		}
	}
	enc := json.NewEncoder(out)
	enc.SetEscapeHTML(false)
	enc.SetIndent("", "  ")
	return enc.Encode(object)
}
