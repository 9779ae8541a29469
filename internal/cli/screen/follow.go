package screen

import (
	"io"
	"slices"
	"strings"
)

// Follower displays text that is updated repeatedly. On a terminal it redraws the text in place; otherwise it
// prints only the new lines.
type Follower struct {
	out    io.Writer
	redraw *Redraw // nil if out does not support redrawing
	last   []string
}

// Follow returns a Follower that writes to out.
func Follow(out io.Writer) *Follower {
	f := &Follower{out: out}
	if Redraws(out) {
		f.redraw = NewRedraw(out)
	}
	return f
}

// Clock reports whether the text may include a running clock. That requires redrawing, or each tick would
// print a new line.
func (f *Follower) Clock() bool { return f.redraw != nil }

// Show replaces the displayed text with lines.
func (f *Follower) Show(lines []string) error {
	if f.redraw != nil {
		return f.redraw.Draw(lines)
	}
	fresh := slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return slices.Contains(f.last, line) })
	f.last = lines
	if len(fresh) == 0 {
		return nil
	}
	_, err := io.WriteString(f.out, strings.Join(fresh, "\n")+"\n")
	return err
}

// End stops updating, and leaves the last text on the screen.
func (f *Follower) End() error {
	if f.redraw == nil {
		return nil
	}
	return f.redraw.Leave()
}
