package markdown

import (
	"encoding/binary"
	"regexp"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// LoopX reads state files with Python's str methods. Python's definitions of a line and of white space
// differ from those of Go and JavaScript, so this file reproduces them.

// line is one line of a text as Python's str.splitlines cuts it: src[start:end] is
// its content, src[end:next] its terminator.
type line struct{ start, end, next int }

// splitLines cuts at LF, CR, CRLF, VT, FF, U+001C to U+001E, U+0085, U+2028, U+2029.
func splitLines(src []byte) []line {
	var lines []line
	start := 0
	for i := 0; i < len(src); {
		if startsWithEightPlainBytes(src[i:]) {
			i += 8
			continue
		}
		n := lineBreakLength(src, i)
		if n == 0 {
			i++
			continue
		}
		lines = append(lines, line{start, i, i + n})
		i += n
		start = i
	}
	if start < len(src) {
		lines = append(lines, line{start, len(src), len(src)})
	}
	return lines
}

// startsWithEightPlainBytes reports whether text begins with eight bytes from 0x20 to 0x7f, which break no line.
func startsWithEightPlainBytes(text []byte) bool {
	const everyByte = 0x0101010101010101
	if len(text) < 8 {
		return false
	}
	word := binary.LittleEndian.Uint64(text)
	return (word|(word-0x20*everyByte))&(0x80*everyByte) == 0
}

// lineBreakLength returns the length of the line break at src[i:], or 0 if there is none.
func lineBreakLength(src []byte, i int) int {
	switch c := src[i]; {
	case c == '\r' && i+1 < len(src) && src[i+1] == '\n':
		return 2
	case c >= '\n' && c <= '\r', c >= 0x1c && c <= 0x1e:
		return 1
	case c == 0xc2 && i+1 < len(src) && src[i+1] == 0x85:
		return 2
	case c == 0xe2 && i+2 < len(src) && src[i+1] == 0x80 && src[i+2]|1 == 0xa9:
		return 3
	}
	return 0
}

// isSpace is Python's str.isspace for one character, which its \s and split use too.
func isSpace(r rune) bool {
	switch {
	case r >= '\t' && r <= '\r', r >= 0x1c && r <= ' ', r == 0x85, r == 0xa0, r == 0x1680:
		return true
	}
	return r >= 0x2000 && r <= 0x200a || r == 0x2028 || r == 0x2029 || r == 0x202f || r == 0x205f || r == 0x3000
}

// mayStartSpace marks the first bytes of the characters for which isSpace holds.
var mayStartSpace = [256]bool{'\t': true, '\n': true, '\v': true, '\f': true, '\r': true, 0x1c: true, 0x1d: true,
	0x1e: true, 0x1f: true, ' ': true, 0xc2: true, 0xe1: true, 0xe2: true, 0xe3: true}

// indexSpace is strings.IndexFunc with isSpace, but decodes few of the characters.
func indexSpace(s string) int {
	for i := range len(s) {
		if !mayStartSpace[s[i]] {
			continue
		}
		if r, _ := utf8.DecodeRuneInString(s[i:]); isSpace(r) {
			return i
		}
	}
	return -1
}

// strip is Python's str.strip.
func strip(s string) string { return strings.TrimFunc(s, isSpace) }

// stripLeft is Python's str.lstrip.
func stripLeft(s string) string { return strings.TrimLeftFunc(s, isSpace) }

// collapseSpaces collapses white space, like Python's " ".join(s.split()).
func collapseSpaces(s string) string {
	for rest := s; ; {
		i := indexSpace(rest)
		if i < 0 {
			return s
		}
		if rest[i] != ' ' || i == 0 || i == len(rest)-1 {
			return strings.Join(strings.FieldsFunc(s, isSpace), " ")
		}
		rest = rest[i+1:]
	}
}

// lower matches Python's str.lower for LoopX's tokens. Python turns U+0130 into two characters, so it
// must not become a plain i here.
func lower(s string) string {
	return strings.ToLower(strings.ReplaceAll(s, "\u0130", "i\u0307"))
}

// textLimit is the length, in code points, to which LoopX truncates a Todo's text when it lists it.
const textLimit = 500

// truncateText shortens a compacted text as LoopX's listings do: to at most textLimit code points, the
// last of which is then an ellipsis.
func truncateText(s string) string {
	if utf8.RuneCountInString(s) <= textLimit {
		return s
	}
	kept := string([]rune(s)[:textLimit-1])
	return strings.TrimRightFunc(kept, isSpace) + "…"
}

// unquote is Python's urllib.parse.unquote: percent sequences are UTF-8 bytes, invalid UTF-8 becomes
// U+FFFD, and a plus sign is kept.
func unquote(s string) string {
	if !strings.Contains(s, "%") {
		return s
	}
	decoded := make([]byte, 0, len(s))
	for i := 0; i < len(s); i++ {
		if s[i] == '%' && i+2 < len(s) {
			if high, low := hexValues[s[i+1]], hexValues[s[i+2]]; high|low < 16 {
				decoded = append(decoded, high<<4|low)
				i += 2
				continue
			}
		}
		decoded = append(decoded, s[i])
	}
	return replaceIllFormed(decoded)
}

const hexDigits = "0123456789ABCDEF"

// hexValues has the value of each hexadecimal digit, and 255 for any other byte.
var hexValues = func() (values [256]byte) {
	for c := range values {
		values[c] = byte(strings.IndexRune(hexDigits, unicode.ToUpper(rune(c))))
	}
	return values
}()

// replaceIllFormed decodes UTF-8 as Python does with errors="replace": each maximal ill-formed
// subsequence becomes one U+FFFD.
func replaceIllFormed(b []byte) string {
	if utf8.Valid(b) {
		return string(b)
	}
	var out strings.Builder
	for len(b) > 0 {
		r, size := utf8.DecodeRune(b)
		if r == utf8.RuneError && size == 1 {
			size = canonical.IllFormed(string(b[:min(4, len(b))]))
		}
		out.WriteRune(r)
		b = b[size:]
	}
	return out.String()
}

// quote is urllib.parse.quote with LoopX's safe characters: A-Z a-z 0-9 _ . : - ~.
func quote(s string) string {
	out := make([]byte, 0, 3*len(s))
	for _, c := range []byte(s) {
		if c < utf8.RuneSelf && (isAlnum(c) || strings.IndexByte("_.:-~", c) >= 0) {
			out = append(out, c)
		} else {
			out = append(out, '%', hexDigits[c>>4], hexDigits[c&0xf])
		}
	}
	return string(out)
}

func isAlnum(c byte) bool {
	return c >= '0' && c <= '9' || c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z'
}

// isWord is Python's \w for one character.
func isWord(r rune) bool { return r == '_' || unicode.IsLetter(r) || unicode.IsNumber(r) }

// lazyRegexp returns a regular expression that is compiled on first use. This package has two dozen, most
// with bounded repetitions. Compiling them all at startup would take longer than the rest of a command's
// startup.
func lazyRegexp(text string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(text) })
}
