package screen

import (
	"bytes"
	"strings"
)

// Tables renders tables with their titles, separated by empty lines.
func Tables(out *bytes.Buffer, tables []Table, fancy, color bool) error {
	for i, t := range tables {
		if i > 0 {
			out.WriteByte('\n')
		}
		if t.Title != "" {
			out.WriteString(Paint(Bold, Clean(t.Title), color) + "\n")
		}
		if err := t.Render(out, fancy); err != nil {
			return err
		}
	}
	return nil
}

// Problem is an error as both programs show it.
type Problem struct {
	Action  string   // what failed: "Cannot migrate shop"
	Cause   string   // why, as a clause
	Code    string   // the reason code
	Details []string // underlying errors, locations and holds
	State   string   // sentences: what was changed, and the remedy
	Next    []string // commands, quoted for a shell
	Wrap    bool     // break prose at Width; a log is easier to search without
}

// Text renders the problem. Commands come last and are never wrapped.
func (p Problem) Text(color bool) string {
	prose := func(text, indent string) string {
		if p.Wrap && !strings.Contains(text, "\n") {
			return indent + strings.ReplaceAll(Wrap(text, Width-len(indent)), "\n", "\n"+indent) + "\n"
		}
		return indent + CleanLines(text, "    ") + "\n"
	}
	text := prose(p.Action+": "+p.Cause+" ("+p.Code+").", "")
	if rest, ok := strings.CutPrefix(text, p.Action); ok {
		text = Paint(Red, p.Action, color) + rest
	}
	for _, detail := range p.Details {
		text += prose(detail, "  ")
	}
	if p.State != "" {
		text += prose(p.State, "")
	}
	if len(p.Next) > 0 {
		text += "\nnext:\n  " + strings.Join(p.Next, "\n  ") + "\n"
	}
	return text
}
