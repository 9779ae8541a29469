package human

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// Clean makes text safe to print on a terminal. Line feeds and characters that could move the cursor, change
// the colour or reverse the text direction are replaced by Go escapes, such as \x1b or \u202e. All text from
// a file, a database or a server must pass through Clean before it is shown.
func Clean(text string) string {
	if strings.IndexFunc(text, IsUnsafeRune) < 0 && utf8.ValidString(text) {
		return text
	}
	var b strings.Builder
	for len(text) > 0 {
		r, size := utf8.DecodeRuneInString(text)
		switch {
		case r == utf8.RuneError && size == 1:
			fmt.Fprintf(&b, `\x%02x`, text[0])
		case !IsUnsafeRune(r):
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

// CleanLines applies Clean to each line of text. It indents all lines but the first, so that none can be
// mistaken for the program's own output.
func CleanLines(text, indent string) string {
	lines := strings.Split(strings.TrimRight(text, "\n"), "\n")
	for i, line := range lines {
		lines[i] = Clean(line)
	}
	return strings.Join(lines, "\n"+indent)
}

// CleanJSON escapes the characters that a JSON encoder leaves alone but a terminal interprets: DEL, the C1
// control characters, and text direction marks. The JSON value is unchanged, since these characters occur
// only in strings.
func CleanJSON(text []byte) []byte {
	var b strings.Builder
	for _, r := range string(text) {
		if r != '\n' && IsUnsafeRune(r) {
			for _, unit := range utf16.AppendRune(nil, r) {
				fmt.Fprintf(&b, `\u%04x`, unit)
			}
			continue
		}
		b.WriteRune(r)
	}
	return []byte(b.String())
}

// IsUnsafeRune reports whether a terminal might interpret a character instead of displaying it. The
// zero-width joiner and non-joiner are allowed: some writing systems and emoji need them, and they are
// harmless.
func IsUnsafeRune(r rune) bool {
	const nonJoiner, joiner = 0x200c, 0x200d
	return !unicode.IsGraphic(r) && r != nonJoiner && r != joiner
}
