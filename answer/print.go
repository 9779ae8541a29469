package answer

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/reason"
	"github.com/loopx-project/loopx-migrate/internal/screen"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/wording"
	"github.com/loopx-project/loopx-migrate/view"
)

// Printer writes answers: on Stdout the object or the tables, on Stderr what went wrong.
type Printer struct {
	Stdout, Stderr io.Writer
	Now            func() time.Time
	Lines          Lines
}

// JSON writes an answer once, whole, as one object.
func (p Printer) JSON(a *Answer) error {
	var out bytes.Buffer
	if err := a.encodeJSON(&out, p.Lines); err != nil {
		return err
	}
	_, err := p.Stdout.Write(screen.CleanJSON(out.Bytes()))
	return err
}

// Text writes an answer once, whole, for people.
func (p Printer) Text(a *Answer) error {
	var out bytes.Buffer
	if err := p.formatOutput(&out, a); err != nil {
		return err
	}
	if _, err := p.Stdout.Write(out.Bytes()); err != nil && !IsBrokenPipe(err) {
		return err
	}
	return p.printFailure(a)
}

// IsBrokenPipe reports whether the reader went away, which is no trouble.
func IsBrokenPipe(err error) bool { return system.BrokenPipe(err) }

// Night is the screen of a status, with the commands that lead on as they can be pasted here.
func (p Printer) Night(a *Answer, now time.Time) []string {
	var commands []string
	for _, w := range a.Night.Ways() {
		commands = append(commands, screen.Shell(p.Lines.Line(p.Lines.adviceForPeople(p.Lines.Spell(w.Do)))))
	}
	return a.Night.Screen(now, commands, screen.WantColor(a.Color, screen.Terminal(p.Stdout)))
}

// formatOutput writes an answer for people. The line to run next comes last.
func (p Printer) formatOutput(out *bytes.Buffer, a *Answer) error {
	if a.Raw != nil {
		out.Write(a.Raw)
		return nil
	}
	if a.Refusal != nil && a.Refusal.Kind == hold.KindInterrupted {
		return nil // what was found by then is found again
	}
	terminal := screen.Terminal(p.Stdout)
	if a.Night != nil {
		out.WriteString(strings.Join(p.Night(a, p.Now()), "\n") + "\n")
		if len(a.Tables) > 0 {
			out.WriteByte('\n')
		}
	}
	summarize := (a.Refusal == nil || a.listsHealth()) && a.Night == nil
	if a.Headline != "" {
		fmt.Fprintln(out, screen.Wrap(a.Headline, screen.Width))
	} else if summarize && a.sentenceFirst {
		fmt.Fprintln(out, screen.Prose(p.Stdout, a.Sentence))
	}
	if err := screen.Tables(out, a.Tables, terminal, screen.WantColor(a.Color, terminal)); err != nil || !summarize {
		return err
	}
	if a.Sentence != "" && !a.sentenceFirst && a.Headline == "" {
		if out.Len() > 0 {
			out.WriteByte('\n')
		}
		fmt.Fprintln(out, screen.Prose(p.Stdout, a.Sentence))
	}
	if verdict := a.healthSentence(); verdict != "" {
		fmt.Fprintln(out, screen.Wrap(verdict, screen.Width))
	}
	if a.Status == Preview && slices.Contains(a.Next, "--execute") {
		out.WriteString("To execute it, add --confirm, or run the command below.\n")
	}
	p.writeNextSteps(out, a)
	return nil
}

// listsHealth reports whether the answer is the status of several Goals. Like that of one Goal, it is no
// failure of the command, whatever its exit status.
func (a *Answer) listsHealth() bool {
	return a.Headline != "" && a.Facts["goals"] != nil && slices.Contains([]string{"loopx-migrate", "status", "goals"}, a.Command)
}

// writeNextSteps ends a successful answer. A Goal at rest needs none; a migration says how to revert it.
func (p Printer) writeNextSteps(out *bytes.Buffer, a *Answer) {
	switch {
	case len(a.Next) == 0:
	case !a.Idle:
		fmt.Fprintf(out, "\nnext:\n  %s\n", strings.Join(p.Lines.nextStepsText(a, p.Stdout), "\n  "))
	case a.authorityChanged && a.Next[0] == cutover.CommandRollback:
		fmt.Fprintf(out, "\nTo roll back:\n  %s --confirm\n", screen.Shell(p.Lines.Line(a.Next)))
	}
}

// printFailure says on stderr what failed and why, whether agents can work, and what to do next.
// The cause may name a path: this is the operator's own terminal.
func (p Printer) printFailure(a *Answer) error {
	r := a.Refusal
	if r == nil || a.Night != nil || a.listsHealth() {
		return nil
	}
	if r.Kind == hold.KindInterrupted {
		parts := []string{view.Sentence(r.Sentence), a.Effect, a.healthSentence()}
		if a.Facts["effect"] != nil { // the sentence has it
			parts[1] = ""
		}
		_, err := io.WriteString(p.Stderr, screen.Wrap(strings.Join(strings.Fields(strings.Join(parts, " ")), " "), screen.Width)+"\n"+p.continueText(a))
		return err
	}
	problem := screen.Problem{Action: wording.Failure(a.Command, a.Goal), Cause: r.Sentence, Code: r.Reason,
		State: a.stateAfterFailure(), Wrap: screen.Terminal(p.Stderr)}
	switch {
	case r.Reason == "goals_blocked", r.Reason == "timeout" && r.Kind == hold.KindUnproved:
		problem.Action = "Incomplete"
	case a.authorityChanged, r.Reason == "loopx_check_failed" && wording.Moves(a.Command):
		problem.Action = "Moved " + a.Goal + ", but a check failed"
	}
	problem.Details = slices.DeleteFunc(causeMessages(r.Err), func(text string) bool { return strings.Contains(r.Sentence, text) })
	if where := errorLocation(a); where != "" {
		problem.Details = append(problem.Details, "at "+screen.Clean(where))
	}
	if len(a.Tables) == 0 {
		for _, row := range view.Holds(r.Holds, false).Rows {
			problem.Details = append(problem.Details, screen.Clean(strings.Join(row.Cells, " ")))
		}
	}
	if len(a.Next) > 0 {
		problem.Next = p.Lines.nextStepsText(a, p.Stderr)
	}
	text := problem.Text(screen.WantColor(a.Color, problem.Wrap))
	if len(a.Tables) > 0 {
		text = "\n" + text
	}
	_, err := io.WriteString(p.Stderr, text)
	return err
}

// causeMessages are the messages below a refusal. A store's error is taken apart, since its own text is
// for logs: the problem has its code and its place already.
func causeMessages(err error) []string {
	if err == nil {
		return nil
	}
	store, is := errors.AsType[*authority.Error](err)
	if !is || store.Error() != err.Error() {
		return []string{err.Error()}
	}
	if diagnosis.Of(err).What != "" {
		return causeMessages(store.Err)
	}
	return append([]string{store.Detail}, causeMessages(store.Err)...)
}

// healthSentence is the sentence that says whether agents can work, if that was examined.
func (a *Answer) healthSentence() string {
	h, examined := a.Facts["health"].(cutover.Health)
	if !examined {
		return ""
	}
	return screen.Clean(view.Sentence(h.Summary))
}

// stateAfterFailure says what a failure changed, whether agents can work, and the catalogue's remedy.
func (a *Answer) stateAfterFailure() string {
	parts := []string{cmp.Or(a.Effect, exitKinds[a.Refusal.Kind].unchanged)}
	if a.Refusal.Kind == hold.KindUsage { // the message is its own remedy
		return parts[0]
	}
	parts = append(parts, a.healthSentence())
	if entry, listed := reason.Lookup(a.Refusal.Reason); listed && len(a.Refusal.Holds) == 0 { // a hold's row has its remedy
		parts = append(parts, entry.Remedy)
	}
	return strings.Join(strings.Fields(strings.Join(parts, " ")), " ")
}

// continueText is the line that goes on after a command was stopped.
func (p Printer) continueText(a *Answer) string {
	if len(a.Next) == 0 {
		return ""
	}
	return "to continue:\n  " + strings.Join(p.Lines.nextStepsText(a, p.Stderr), "\n  ") + "\n"
}

func errorLocation(a *Answer) string {
	var parts []string
	where, _ := a.Facts["where"].(map[string]any)
	for _, key := range []string{"store", "cursor", "operation_id", "field", "holder_pid"} {
		if value, there := where[key]; there {
			parts = append(parts, fmt.Sprintf("%s %v", strings.ReplaceAll(key, "_", " "), value))
		}
	}
	return strings.Join(parts, ", ")
}
