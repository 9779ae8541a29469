package screen

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// Clean returns a text in which nothing can move a cursor, change a colour, or turn the direction of
// reading: each such character is spelled as Go spells it, like \x1b or \u202e, and so is a line feed.
// Whatever comes from a file, a database or a server passes it before it is shown.
func Clean(text string) string {
	if strings.IndexFunc(text, isUnsafeRune) < 0 && utf8.ValidString(text) {
		return text
	}
	var b strings.Builder
	for len(text) > 0 {
		r, size := utf8.DecodeRuneInString(text)
		switch {
		case r == utf8.RuneError && size == 1:
			fmt.Fprintf(&b, `\x%02x`, text[0])
		case !isUnsafeRune(r):
			b.WriteString(text[:size])
		case r == '\n':
			b.WriteString(`\n`)
		case r == '\t':
			b.WriteString(" ")
		case r < utf8.RuneSelf:
			fmt.Fprintf(&b, `\x%02x`, r)
		case r <= 0xffff:
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			fmt.Fprintf(&b, `\U%08x`, r)
		}
		text = text[size:]
	}
	return b.String()
}

// CleanLines cleans a text of several lines. All but the first are indented, so that none can be taken
// for a line of the program's own.
func CleanLines(text, indent string) string {
	lines := strings.Split(strings.TrimRight(text, "\n"), "\n")
	for i, line := range lines {
		lines[i] = Clean(line)
	}
	return strings.Join(lines, "\n"+indent)
}

// CleanJSON escapes what JSON leaves as it is and a terminal obeys: DEL, the second set of control characters, and
// marks of direction. The text stays the same JSON, since such a character stands in strings only.
func CleanJSON(text []byte) []byte {
	var b strings.Builder
	for _, r := range string(text) {
		if r != '\n' && isUnsafeRune(r) {
			for _, unit := range utf16.AppendRune(nil, r) {
				fmt.Fprintf(&b, `\u%04x`, unit)
			}
			continue
		}
		b.WriteRune(r)
	}
	return []byte(b.String())
}

// isUnsafeRune reports whether a terminal may do something else with a character than show it. The two
// joiners are needed by scripts and by emoji, and only join.
func isUnsafeRune(r rune) bool {
	const nonJoiner, joiner = 0x200c, 0x200d
	return !unicode.IsGraphic(r) && r != nonJoiner && r != joiner
}
