package screen

import (
	"bytes"
	"io"
	"strings"

	"golang.org/x/term"

	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// Tables renders tables with their titles, separated by empty lines, as suits the stream to.
func Tables(out *bytes.Buffer, tables []Table, to io.Writer, color bool) error {
	columns := human.Width
	if file, isFile := to.(openFile); isFile {
		width, _, _ := term.GetSize(int(file.Fd())) // it fails unless the file is a terminal
		columns = max(columns, width)
	}
	for i, t := range tables {
		if i > 0 {
			out.WriteByte('\n')
		}
		if t.Title != "" {
			out.WriteString(Paint(Bold, human.Clean(t.Title), color) + "\n")
		}
		if err := t.render(out, system.Terminal(to), columns); err != nil {
			return err
		}
	}
	return nil
}

// Prose formats text for the stream to. For a terminal it wraps lines at Width. For a pipe or a log it keeps
// each paragraph on one line, so that it can be searched.
func Prose(to io.Writer, text string) string { return formatProse(text, "", system.Terminal(to)) }

// formatProse indents text, and wraps it if wrap is set. Text with several lines is never wrapped, because it
// is already laid out and may contain commands.
func formatProse(text, indent string, wrap bool) string {
	if wrap && !strings.Contains(text, "\n") {
		return indent + strings.ReplaceAll(human.Wrap(text, human.Width-len(indent)), "\n", "\n"+indent)
	}
	return indent + human.CleanLines(text, indent+"  ")
}

// Coded appends a reason code, if there is one, to a sentence in parentheses. Users never see a code without
// a sentence.
func Coded(sentence, code string) string {
	sentence = strings.TrimSuffix(sentence, ".")
	if code == "" {
		return sentence + "."
	}
	return sentence + " (" + code + ")."
}

// Problem is an error as both programs show it.
type Problem struct {
	Action  string   // what failed: "Cannot migrate shop"
	Cause   string   // why, as a clause
	Code    string   // the reason code
	Details []string // underlying errors, locations and holds
	State   string   // sentences: what was changed, and the remedy
	Wrap    bool     // wrap text at Width; unwrapped text is easier to search in a log
}

// Text renders the problem.
func (p Problem) Text(color bool) string {
	text := formatProse(Coded(p.Action+": "+p.Cause, p.Code), "", p.Wrap) + "\n"
	if rest, ok := strings.CutPrefix(text, p.Action); ok {
		text = Paint(Red, p.Action, color) + rest
	}
	for _, detail := range p.Details {
		text += formatProse(detail, "  ", p.Wrap) + "\n"
	}
	if p.State != "" {
		text += formatProse(p.State, "", p.Wrap) + "\n"
	}
	return text
}
