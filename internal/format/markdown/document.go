package markdown

import (
	"bytes"
	"slices"
	"strconv"
	"sync"
	"unicode/utf8"
)

type lineKind string

// The kinds of line in the Later grammar. The last three belong to a Todo.
const (
	kindFrontMatter  lineKind = "front_matter"
	kindProse        lineKind = "prose"
	kindFence        lineKind = "fence"
	kindComment      lineKind = "comment" // part of a multi-line comment
	kindTodo         lineKind = "todo"    // the line with the check box
	kindContinuation lineKind = "continuation"
	kindMetadata     lineKind = "metadata"
)

// Document is a parsed state file that keeps all its bytes. The zero Document is the empty file.
type Document struct {
	src   []byte
	lines []line
	kinds []lineKind // the kind of each line; Todo lines count as prose here
	// unclosedLine is the line that opens a code fence or comment that is never closed, or -1.
	unclosedLine int
	// inDoubtfulFence marks the lines in a code fence that LoopX recognizes but standard Markdown does not.
	inDoubtfulFence map[int]bool
	frontErr        error
	metadata        []*metadataLine // for each line; nil if it is not metadata
	inspection      *inspection
}

// recent holds the documents that were last asked for, the newest first. A command reads a state file dozens of times,
// as it is and as it will be. A document's content never changes, so it serves any text with the same bytes.
var recent struct {
	sync.Mutex
	documents [2]*Document
}

// Parse copies a state file and classifies its lines. It never fails; Read reports syntax errors.
func Parse(src []byte) *Document {
	if len(src) == 0 { // it is not worth the place of another document
		return newDocument(src, nil)
	}
	recent.Lock()
	defer recent.Unlock()
	last, d := recent.documents[0], recent.documents[1]
	if last != nil && bytes.Equal(last.src, src) {
		return last
	}
	if d == nil || !bytes.Equal(d.src, src) {
		d = newDocument(src, indexMetadataLines(last, d))
	}
	recent.documents = [2]*Document{d, last}
	return d
}

// newDocument parses a text. known has metadata lines of other documents, by their text.
func newDocument(src []byte, known map[string]*metadataLine) *Document {
	d := &Document{src: bytes.Clone(src), unclosedLine: -1, inDoubtfulFence: map[int]bool{}, inspection: &inspection{}}
	d.lines = splitLines(d.src)
	d.metadata = make([]*metadataLine, len(d.lines))
	for i, l := range d.lines {
		if d.metadata[i] = known[string(d.src[l.start:l.end])]; d.metadata[i] == nil {
			d.metadata[i] = newMetadataLine(d.lineText(i))
		}
	}
	d.classifyLines()
	return d
}

func indexMetadataLines(documents ...*Document) map[string]*metadataLine {
	byText := map[string]*metadataLine{}
	for _, d := range documents {
		if d == nil {
			continue
		}
		for _, m := range d.metadata {
			if m != nil {
				byText[m.text] = m
			}
		}
	}
	return byText
}

func (d *Document) lineText(i int) string {
	if m := d.metadata[i]; m != nil {
		return m.text
	}
	return string(d.src[d.lines[i].start:d.lines[i].end])
}

// withLines returns the file with other texts in some lines. Line endings stay.
func (d *Document) withLines(texts map[int]string) []byte {
	out, at := make([]byte, 0, len(d.src)), 0
	for i, l := range d.lines {
		if text, changed := texts[i]; changed {
			out = append(append(out, d.src[at:l.start]...), text...)
			at = l.end
		}
	}
	return append(out, d.src[at:]...)
}

// isVisible reports whether the given grammar looks for Todos in line i.
func (d *Document) isVisible(reading Reading, i int) bool {
	return reading == Release051 || d.kinds[i] == kindProse
}

// newline returns the line ending for new lines: CRLF if the file has any, as in LoopX's rendering.
func (d *Document) newline() string {
	if bytes.Contains(d.src, []byte("\r\n")) {
		return "\r\n"
	}
	return "\n"
}

// checkReadable refuses text that is not UTF-8 and, in the Later grammar, unterminated front matter.
func (d *Document) checkReadable(reading Reading) error {
	if !utf8.Valid(d.src) {
		first := slices.IndexFunc(d.lines, func(l line) bool { return !utf8.Valid(d.src[l.start:l.next]) })
		return &SyntaxError{Reason: "not_utf8", Line: first + 1}
	}
	if reading == Later && d.frontErr != nil {
		return d.frontErr
	}
	return nil
}

func hasPrefix(s, prefix string) bool { return len(s) >= len(prefix) && s[:len(prefix)] == prefix }

func decimal(n int) string { return strconv.Itoa(n) }
