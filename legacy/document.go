package legacy

import (
	"bytes"
	"strconv"
	"unicode/utf8"
)

type lineKind string

// The kinds of line under the reading Later; the last three are those of a Todo.
const (
	kindFrontMatter  lineKind = "front_matter"
	kindProse        lineKind = "prose"
	kindFence        lineKind = "fence"
	kindComment      lineKind = "comment" // of several lines
	kindTodo         lineKind = "todo"    // the line with the check box
	kindContinuation lineKind = "continuation"
	kindMetadata     lineKind = "metadata"
)

// Document is a state file, kept whole. The zero Document is the empty file.
type Document struct {
	src   []byte
	lines []line
	kinds []lineKind // of each line, before Todos are looked for
	// unclosedLine is the line of a fence or comment that nothing closes, -1 for none.
	unclosedLine int
	// inDoubtfulFence marks lines inside fences whose opening line Markdown itself would
	// not take for one.
	inDoubtfulFence map[int]bool
	frontErr        error
}

// Parse keeps the bytes of a state file and finds out which lines a reader sees. It
// never fails: whether the Todos can be told is Read's matter.
func Parse(src []byte) *Document {
	d := &Document{src: bytes.Clone(src), unclosedLine: -1, inDoubtfulFence: map[int]bool{}}
	d.lines = splitLines(d.src)
	d.classifyLines()
	return d
}

func (d *Document) lineText(i int) string { return string(d.src[d.lines[i].start:d.lines[i].end]) }

// isVisible reports whether a reading sees line i.
func (d *Document) isVisible(reading Reading, i int) bool {
	return reading == Release051 || d.kinds[i] == kindProse
}

// newline is the terminator that new lines of this file get: CRLF if there is any,
// as LoopX's projection does it.
func (d *Document) newline() string {
	if bytes.Contains(d.src, []byte("\r\n")) {
		return "\r\n"
	}
	return "\n"
}

// checkReadable refuses what no reading can take.
func (d *Document) checkReadable(reading Reading) error {
	if !utf8.Valid(d.src) {
		return &SyntaxError{Reason: "not_utf8"}
	}
	if reading == Later && d.frontErr != nil {
		return d.frontErr
	}
	return nil
}

func hasPrefix(s, prefix string) bool { return len(s) >= len(prefix) && s[:len(prefix)] == prefix }

func decimal(n int) string { return strconv.Itoa(n) }
