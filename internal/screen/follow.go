package screen

import (
	"io"
	"slices"
	"strings"
)

// Follower shows a screen that changes: in place on a terminal, and elsewhere only the lines that are new.
type Follower struct {
	out    io.Writer
	redraw *Redraw // nil where nothing can be drawn again
	last   []string
}

// Follow shows a screen on a stream.
func Follow(out io.Writer) *Follower {
	f := &Follower{out: out}
	if Redraws(out) {
		f.redraw = NewRedraw(out)
	}
	return f
}

// Clock reports whether a clock can count on the screen. Elsewhere each of its steps would be a new line.
func (f *Follower) Clock() bool { return f.redraw != nil }

// Show brings the screen up to date.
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

// End leaves the screen as it stands, and the terminal as it was.
func (f *Follower) End() error {
	if f.redraw == nil {
		return nil
	}
	return f.redraw.Leave()
}
