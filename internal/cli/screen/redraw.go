package screen

import (
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/olekukonko/tablewriter/pkg/twwidth"
	"golang.org/x/term"

	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// Redraws reports whether w is a terminal that can redraw lines, which a dumb terminal cannot.
func Redraws(w io.Writer) bool {
	kind := os.Getenv("TERM")
	return system.Terminal(w) && kind != "" && kind != "dumb"
}

// Redraw updates the last lines of a terminal in place. It neither hides the cursor nor changes a terminal
// mode, so that a killed process leaves the terminal usable.
type Redraw struct {
	out   io.Writer
	size  func() (width, height int)
	lines []string // the lines that are currently displayed
}

// NewRedraw returns a Redraw for the terminal out.
func NewRedraw(out io.Writer) *Redraw {
	return &Redraw{out: out, size: func() (int, int) {
		if file, ok := out.(openFile); ok {
			if width, height, err := term.GetSize(int(file.Fd())); err == nil && width > 0 && height > 0 {
				return width, height
			}
		}
		return human.Width, 24
	}}
}

// Draw replaces the displayed lines, in one write to avoid flicker. Lines that do not fit on the terminal are
// omitted.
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

// Clear erases the displayed lines.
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

// Leave keeps the displayed lines on the screen, so that further output begins below them.
func (r *Redraw) Leave() error {
	if r.lines == nil {
		return nil
	}
	err := r.Draw(r.lines) // overwrites a ^C that the terminal may have echoed
	r.lines = nil
	if err == nil {
		_, err = io.WriteString(r.out, "\r\n")
	}
	return err
}

// moveCursorToStart writes the escape codes that move the cursor to the start of the displayed lines.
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

// terminalRows returns how many rows a line occupies on a terminal of the given width.
func terminalRows(line string, width int) int { return max(1, (displayWidth(line)+width-1)/width) }

// displayWidth returns the width of a line in columns, not counting colour codes.
func displayWidth(line string) int { return twwidth.Width(line) }
