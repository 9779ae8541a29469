package canonical

import "unicode/utf8"

// ValidID reports whether s, which is WTF-8 text, is a valid Goal id, operation id or revision: not empty, and
// unchanged by JavaScript's trim. That differs from Go's strings.TrimSpace: JavaScript trims U+FEFF and keeps
// U+0085.
func ValidID(s string) bool {
	if s == "" {
		return false
	}
	first, _ := utf8.DecodeRuneInString(s)
	last, _ := utf8.DecodeLastRuneInString(s)
	return !isJSWhitespace(first) && !isJSWhitespace(last)
}

// isJSWhitespace reports whether r is WhiteSpace or LineTerminator of ECMAScript.
func isJSWhitespace(r rune) bool {
	switch {
	case r >= 0x09 && r <= 0x0d, r >= 0x2000 && r <= 0x200a:
		return true
	}
	switch r {
	case 0x20, 0xa0, 0x1680, 0x2028, 0x2029, 0x202f, 0x205f, 0x3000, 0xfeff:
		return true
	}
	return false
}
