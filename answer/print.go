package answer

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/screen"
	"github.com/loopx-project/loopx-migrate/internal/system"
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
	if err := a.encode(&out, p.Lines); err != nil {
		return err
	}
	_, err := p.Stdout.Write(screen.CleanJSON(out.Bytes()))
	return err
}

// Text writes an answer once, whole, for people.
func (p Printer) Text(a *Answer) error {
	var out bytes.Buffer
	if err := p.tables(&out, a); err != nil {
		return err
	}
	if _, err := p.Stdout.Write(out.Bytes()); err != nil && !IsBrokenPipe(err) {
		return err
	}
	return p.complain(a)
}

// IsBrokenPipe reports whether the reader went away, which is no trouble.
func IsBrokenPipe(err error) bool { return system.BrokenPipe(err) }

// Night is the screen of a status, with the commands that lead on as they can be pasted here.
func (p Printer) Night(a *Answer, now time.Time) []string {
	var commands []string
	for _, w := range a.Night.Ways() {
		commands = append(commands, screen.Shell(p.Lines.Line(p.Lines.Spell(w.Do))))
	}
	return a.Night.Screen(now, commands, screen.WantColor(a.Color, screen.Terminal(p.Stdout)))
}

// tables writes an answer for people. The line to run next comes last.
func (p Printer) tables(out *bytes.Buffer, a *Answer) error {
	if a.Raw != nil {
		out.Write(a.Raw)
		return nil
	}
	if a.Refusal != nil && a.Refusal.Kind == hold.KindInterrupted {
		return nil // what was found by then is found again
	}
	fancy := screen.Terminal(p.Stdout)
	if a.Night != nil {
		out.WriteString(strings.Join(p.Night(a, p.Now()), "\n") + "\n")
		if len(a.Tables) > 0 {
			out.WriteByte('\n')
		}
	}
	for i, t := range a.Tables {
		if i > 0 {
			out.WriteByte('\n')
		}
		if t.Title != "" {
			fmt.Fprintln(out, screen.Paint(screen.Bold, screen.Clean(t.Title), screen.WantColor(a.Color, fancy)))
		}
		if err := t.Render(out, fancy); err != nil {
			return err
		}
	}
	if a.Refusal != nil || a.Night != nil {
		return nil
	}
	if a.Sentence != "" {
		fmt.Fprintf(out, "\n%s\n", screen.CleanLines(a.Sentence, "  "))
	}
	if len(a.Next) > 0 {
		title, lines := "next:", p.Lines.all(a)
		switch {
		case len(lines) == 0:
			title = "nothing has to be done"
		case a.Idle:
			title = "nothing has to be done; if you want to:"
		}
		fmt.Fprintf(out, "\n%s\n", title)
		for _, line := range lines {
			fmt.Fprintf(out, "  %s\n", line)
		}
	}
	return nil
}

// complain says on stderr what was found, where, what was not changed and what to
// do next. The cause may name a path: this is the operator's own terminal.
func (p Printer) complain(a *Answer) error {
	r := a.Refusal
	if r == nil || a.Night != nil {
		return nil
	}
	var b strings.Builder
	color := screen.WantColor(a.Color, screen.Terminal(p.Stderr))
	if r.Kind == hold.KindInterrupted {
		_, err := io.WriteString(p.Stderr, screen.Wrap(view.Sentence(r.Sentence), screen.Width)+"\n"+p.goOn(a))
		return err
	}
	fmt.Fprintf(&b, "%s %s (exit %d)\n", screen.Paint(screen.Red, strings.ToUpper(a.Status), color), r.Reason, int(r.Kind))
	const indent = "               "
	unchanged := kinds[r.Kind].unchanged
	found := strings.TrimSuffix(r.Sentence, "; "+unchanged) // it has a line of its own below
	fmt.Fprintf(&b, "  found        %s\n", screen.CleanLines(found, indent))
	if r.Err != nil {
		fmt.Fprintf(&b, "%s%s\n", indent, screen.CleanLines(r.Err.Error(), indent))
	}
	if where := whereLine(a); where != "" {
		fmt.Fprintf(&b, "  where        %s\n", screen.Clean(where))
	}
	if len(a.Tables) == 0 {
		for _, kind := range hold.ByKind(r.Holds) {
			fmt.Fprintf(&b, "  hold         %s %s: %s\n", kind.Code, screen.Clean(kind.Examples()), screen.Clean(kind.Means()))
		}
	}
	fmt.Fprintf(&b, "  not changed  %s\n", unchanged)
	if len(a.Next) > 0 {
		for i, line := range p.Lines.all(a) {
			fmt.Fprintf(&b, "  %-12s %s\n", []string{"next", ""}[min(i, 1)], line)
		}
	}
	_, err := io.WriteString(p.Stderr, b.String())
	return err
}

// goOn is the line that goes on after a command was stopped.
func (p Printer) goOn(a *Answer) string {
	if len(a.Next) == 0 {
		return ""
	}
	return "to go on:\n  " + strings.Join(p.Lines.all(a), "\n  ") + "\n"
}

func whereLine(a *Answer) string {
	var parts []string
	if a.Goal != "" {
		parts = append(parts, "goal "+a.Goal)
	}
	where, _ := a.Facts["where"].(map[string]any)
	for _, key := range []string{"store", "cursor", "operation_id", "field", "holder_pid"} {
		if value, there := where[key]; there {
			parts = append(parts, fmt.Sprintf("%s %v", strings.ReplaceAll(key, "_", " "), value))
		}
	}
	return strings.Join(parts, ", ")
}
