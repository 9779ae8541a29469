package commitdiff

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/sergi/go-diff/diffmatchpatch"
)

const (
	contextLines = 3
	maxLineRunes = 160
)

// line is one line of a diff.
type line struct {
	sign string // "-", "+" or " "
	text string
}

func (l line) isChanged() bool { return l.sign != " " }

// formatHunks returns the lines of a change's unified diff. As git names a function, each hunk names the change's
// path.
func formatHunks(change Change) (out []string) {
	lines := diffLines(indentJSON(change.Left), indentJSON(change.Right))
	isShown := func(i int) bool {
		return slices.ContainsFunc(lines[max(0, i-contextLines):min(len(lines), i+contextLines+1)], line.isChanged)
	}
	for start := 0; start < len(lines); start++ {
		end := start
		for end < len(lines) && isShown(end) {
			end++
		}
		if end == start {
			continue
		}
		before, hunk := lines[:start], lines[start:end]
		if len(out) >= maxLines {
			before = nil // this hunk is only counted, and numbering each would take quadratic time
		}
		out = append(out, fmt.Sprintf("@@ %s %s @@ %s", formatRange("-", before, hunk), formatRange("+", before, hunk), change.Path))
		for _, l := range hunk {
			out = append(out, l.sign+shorten(l, hunk[:min(len(hunk), maxLines)]))
		}
		start = end
	}
	return out
}

func indentJSON(value []byte) string {
	var out bytes.Buffer
	if err := json.Indent(&out, value, "", "  "); err != nil {
		return string(value)
	}
	return out.String() + "\n"
}

func diffLines(left, right string) (lines []line) {
	signs := map[diffmatchpatch.Operation]string{diffmatchpatch.DiffDelete: "-", diffmatchpatch.DiffInsert: "+", diffmatchpatch.DiffEqual: " "}
	engine := diffmatchpatch.New()
	a, b, texts := engine.DiffLinesToChars(left, right)
	for _, part := range engine.DiffCharsToLines(engine.DiffMain(a, b, false), texts) {
		for text := range strings.Lines(part.Text) {
			lines = append(lines, line{signs[part.Type], strings.TrimSuffix(text, "\n")})
		}
	}
	return lines
}

// formatRange returns the first line and the length of a hunk on the side that has the given sign.
func formatRange(sign string, before, hunk []line) string {
	count := func(lines []line) (n int) {
		for _, l := range lines {
			if l.sign == sign || !l.isChanged() {
				n++
			}
		}
		return n
	}
	length := count(hunk)
	return fmt.Sprintf("%s%d,%d", sign, count(before)+min(length, 1), length)
}

// shorten cuts a long line. It keeps the beginning, which has the key, and the place where the line departs from
// its counterpart in the hunk.
func shorten(l line, hunk []line) string {
	const margin = 30
	text := []rune(l.text)
	if len(text) <= maxLineRunes {
		return l.text
	}
	common := 0
	for _, other := range hunk {
		if l.isChanged() && other.isChanged() && other.sign != l.sign {
			common = max(common, diffmatchpatch.New().DiffCommonPrefix(l.text, other.text))
		}
	}
	if common > maxLineRunes-margin {
		text = slices.Concat(text[:margin], []rune("..."), text[common-margin:])
	}
	if len(text) > maxLineRunes {
		return string(text[:maxLineRunes]) + "..."
	}
	return string(text)
}
