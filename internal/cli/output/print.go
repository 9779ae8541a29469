package output

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// Printer prints answers. The JSON object or the tables go to Stdout, and the text of a failure
// goes to Stderr.
type Printer struct {
	Stdout, Stderr io.Writer
	Now            func() time.Time
	Lines          Lines
}

// JSON prints an answer as one JSON object, in a single write.
func (p Printer) JSON(a *Answer) error {
	var out bytes.Buffer
	if err := a.encodeJSON(&out, p.Lines); err != nil {
		return err
	}
	_, err := p.Stdout.Write(human.CleanJSON(out.Bytes()))
	return err
}

// Text prints an answer for people, with one write to Stdout and, after a failure, one to Stderr.
func (p Printer) Text(a *Answer) error {
	var out bytes.Buffer
	if err := p.writeStdoutText(&out, a); err != nil {
		return err
	}
	if _, err := p.Stdout.Write(out.Bytes()); err != nil && !IsBrokenPipe(err) {
		return err
	}
	return p.printFailure(a)
}

// IsBrokenPipe reports whether err means that the reader closed the pipe, which is not a failure of
// the command.
func IsBrokenPipe(err error) bool { return system.BrokenPipe(err) }

// RenderStatus renders the status screen of an answer, with next commands that can be pasted into the
// operator's shell.
func (p Printer) RenderStatus(a *Answer, now time.Time) []string {
	var commands []string
	for _, w := range a.Night.NextSteps() {
		argv := p.Lines.Spell(w.Do)
		if next := cmdline.Split(a.Next); next.Has("all") && next.Name() == "adopt" { // no request can say that
			argv = a.Next
		}
		commands = append(commands, p.Lines.spellOffer(a, p.Lines.adaptCommandForPeople(argv)))
	}
	return a.Night.Screen(now, commands, screen.WantColor(a.Color, system.Terminal(p.Stdout)))
}

// formatResult returns an answer's sentence, followed by whether agents can work.
func (p Printer) formatResult(a *Answer) string {
	verdict := a.sayWhetherAgentsCanWork()
	both := strings.TrimSpace(cmp.Or(a.Headline, a.Sentence) + " " + verdict)
	switch {
	case a.Headline != "":
		return human.Wrap(both, human.Width)
	case system.Terminal(p.Stdout), len(both) <= human.Width:
		return screen.Prose(p.Stdout, both)
	}
	// In a pipe the sentence is not wrapped, so that it can be searched for.
	return strings.TrimSpace(screen.Prose(p.Stdout, a.Sentence) + "\n" + human.Wrap(verdict, human.Width))
}

// writeStdoutText writes the part of a text answer that goes to standard output. The next command
// comes last.
func (p Printer) writeStdoutText(out *bytes.Buffer, a *Answer) error {
	if a.Raw != nil {
		out.Write(a.Raw)
		return nil
	}
	if a.Refusal != nil && a.Refusal.Kind == failure.KindInterrupted {
		return nil // partial results are omitted; the next run finds them again
	}
	terminal := system.Terminal(p.Stdout)
	if a.Night != nil {
		out.WriteString(strings.Join(p.RenderStatus(a, p.Now()), "\n") + "\n")
		if len(a.Tables) > 0 {
			out.WriteByte('\n')
		}
	}
	summarize := (a.Refusal == nil || a.isStatusOfSeveralGoals()) && a.Night == nil
	result := p.formatResult(a)
	switch {
	case a.Headline != "" && !summarize:
		fmt.Fprintln(out, human.Wrap(a.Headline, human.Width))
	case a.Headline != "", summarize && a.sentenceFirst:
		fmt.Fprintln(out, result)
	}
	tables, color := a.tablesToPrint(), screen.WantColor(a.Color, terminal)
	var afterwords []screen.Table
	if last := len(tables) - 1; summarize && last >= 0 && tables[last].IsAfterword {
		tables, afterwords = tables[:last], tables[last:]
	}
	if err := screen.Tables(out, tables, p.Stdout, color); err != nil || !summarize {
		return err
	}
	if result != "" && !a.sentenceFirst && a.Headline == "" {
		if out.Len() > 0 {
			out.WriteByte('\n')
		}
		fmt.Fprintln(out, result)
	}
	p.writeNextSteps(out, a)
	return screen.Tables(out, afterwords, p.Stdout, color)
}

// isStatusOfSeveralGoals reports whether the answer is the status of several Goals. As with the
// status of one Goal, a nonzero exit status then describes the Goals, and does not mean that the
// command failed.
func (a *Answer) isStatusOfSeveralGoals() bool {
	return a.Headline != "" && a.Facts["goals"] != nil && slices.Contains([]string{"loopx-migrate", "status", "goals"}, a.Command)
}

// writeNextSteps ends a successful answer with its next steps.
func (p Printer) writeNextSteps(out *bytes.Buffer, a *Answer) {
	// An agent may have a terminal, and asks for the command with --details.
	typed := p.Lines.typed()
	isForProgram := !system.Terminal(p.Stdout) || typed.Has("details", "operation-id") || readsPipe(typed)
	if isForProgram && a.Status == Preview && cmdline.Split(a.Next).Has("execute") {
		execute := p.Lines.nextCommand(a, p.Lines.withStoreNamesForPeople(cmdline.Split(a.Next)).Argv())
		fmt.Fprintf(out, "To execute it, add --confirm, or run the command below.\n\nnext:\n  %s\n", cmdline.Shell(execute))
		return
	}
	offers := p.Lines.listOffers(a)
	if argv, offered := a.Facts["take_other_versions"].([]string); offered { // after a restore
		take := withConfirm(cmdline.Split(argv[len(p.Lines.Program):])).Offer(p.Lines.Program...)
		offers = append(offers, screen.Offer{Purpose: "take the other versions", Command: take, Follows: true})
	}
	if len(offers) > 0 && a.Status != Preview {
		out.WriteByte('\n')
	}
	out.WriteString(screen.FormatOffers(p.Stdout, offers))
}

// sayWhetherAgentsCanWork says whether agents can work. It returns "" if the command did not
// examine that.
func (a *Answer) sayWhetherAgentsCanWork() string {
	h := a.health()
	if h.Summary == "" {
		return ""
	}
	return human.Clean(render.Sentence(h.Summary))
}
