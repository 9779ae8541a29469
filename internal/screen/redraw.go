package screen

import (
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/olekukonko/tablewriter/pkg/twwidth"
	"golang.org/x/term"
)

// Redraws reports whether lines that stand on a stream can be drawn again: it is a terminal, and not a dumb one.
func Redraws(w io.Writer) bool {
	kind := os.Getenv("TERM")
	return Terminal(w) && kind != "" && kind != "dumb"
}

// Redraw keeps some lines at the end of a terminal up to date. It neither hides the cursor nor changes a mode, so
// that a process which is killed leaves the terminal as it was.
type Redraw struct {
	out   io.Writer
	size  func() (width, height int)
	lines []string // as they stand there
}

// NewRedraw draws on a terminal.
func NewRedraw(out io.Writer) *Redraw {
	return &Redraw{out: out, size: func() (int, int) {
		if file, ok := out.(*os.File); ok {
			if width, height, err := term.GetSize(int(file.Fd())); err == nil && width > 0 && height > 0 {
				return width, height
			}
		}
		return Width, 24
	}}
}

// Draw puts lines in place of those that were drawn before, with one write, so that nothing flickers. What does not
// fit on the terminal is left out.
func (r *Redraw) Draw(lines []string) error {
	width, height := r.size()
	var b strings.Builder
	r.moveCursorToStart(&b, width)
	r.lines = nil
	for used := 0; len(r.lines) < len(lines); {
		line := lines[len(r.lines)]
		if used += terminalRows(line, width); used >= height && len(r.lines) > 0 {
			break
		}
		if len(r.lines) > 0 {
			b.WriteString("\r\n")
		}
		b.WriteString(line)
		if n := displayWidth(line); n == 0 || n%width != 0 { // at the right margin it would erase the last letter
			b.WriteString("\x1b[K")
		}
		r.lines = append(r.lines, line)
	}
	b.WriteString("\x1b[J")
	_, err := io.WriteString(r.out, b.String())
	return err
}

// Clear takes the lines away.
func (r *Redraw) Clear() error {
	if r.lines == nil {
		return nil
	}
	var b strings.Builder
	width, _ := r.size()
	r.moveCursorToStart(&b, width)
	r.lines = nil
	_, err := io.WriteString(r.out, b.String()+"\x1b[J")
	return err
}

// Leave lets the lines stand, and whatever is printed next begins below them.
func (r *Redraw) Leave() error {
	if r.lines == nil {
		return nil
	}
	err := r.Draw(r.lines) // over the ^C that the terminal may have put there
	r.lines = nil
	if err == nil {
		_, err = io.WriteString(r.out, "\r\n")
	}
	return err
}

// moveCursorToStart goes to the beginning of what stands there.
func (r *Redraw) moveCursorToStart(b *strings.Builder, width int) {
	up := -1
	for _, line := range r.lines {
		up += terminalRows(line, width)
	}
	b.WriteByte('\r')
	if up > 0 {
		fmt.Fprintf(b, "\x1b[%dA", up)
	}
}

// terminalRows is how many rows of a terminal a line takes.
func terminalRows(line string, width int) int { return max(1, (displayWidth(line)+width-1)/width) }

// displayWidth is how wide a line is; codes of colours take no room.
func displayWidth(line string) int { return twwidth.Width(line) }
