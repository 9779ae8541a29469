package markdown

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// isFormattingOf reports whether a Markdown formatter can have made text from original. A formatter wraps at white
// space, adds and removes escapes, exchanges * and _ at both ends of an emphasis, and respells the delimiters of a
// code span. Any other change is a person's.
func isFormattingOf(text, original string) bool {
	now := splitInline(text)
	exchanged := 0
	previous := inlineToken{char: ' '}
	for _, was := range splitInline(original) {
		if len(now) > 0 && now[0].char == ' ' && mayGainSpace(previous.char, was.char) {
			now = now[1:]
		}
		switch {
		case len(now) == 0:
			return false
		case now[0] == was:
		case now[0].char == was.char && now[0].code == was.code:
			if !mayChangeEscape(previous, was) {
				return false
			}
		case isEmphasisMark(now[0].char) && isEmphasisMark(was.char):
			exchanged++
		default:
			return false
		}
		previous = was
		now = now[1:]
	}
	return len(now) == 0 && exchanged%2 == 0
}

// formattingKey is the same for a text and all its formattings. Some edits keep it too, so it only finds candidates
// for isFormattingOf.
func formattingKey(text string) string {
	return strings.Map(func(r rune) rune {
		if isSpace(r) || strings.ContainsRune("*_\\`", r) {
			return -1
		}
		return r
	}, text)
}

// inlineToken is one character of a Markdown text, or a whole code span.
type inlineToken struct {
	char      rune // 0 for a code span
	isEscaped bool
	code      string
}

// escapable has the characters that a backslash escapes in Markdown.
const escapable = "!\"#$%&'()*+,-./:;<=>?@[\\]^_`{|}~"

func splitInline(text string) (tokens []inlineToken) {
	for text = collapseSpaces(text); text != ""; {
		char, size := utf8.DecodeRuneInString(text)
		switch {
		case char == '\\' && len(text) > 1 && strings.IndexByte(escapable, text[1]) >= 0:
			tokens = append(tokens, inlineToken{char: rune(text[1]), isEscaped: true})
			text = text[2:]
		case char == '`':
			tokens, text = appendCodeSpan(tokens, text)
		default:
			tokens = append(tokens, inlineToken{char: char})
			text = text[size:]
		}
	}
	return tokens
}

// appendCodeSpan takes the code span from the start of a text, or only its backticks if nothing closes it.
func appendCodeSpan(tokens []inlineToken, text string) (_ []inlineToken, rest string) {
	opening := countLeadingBackticks(text)
	for at := opening; at < len(text); {
		closing := countLeadingBackticks(text[at:])
		if closing == opening {
			code := text[opening:at]
			if strings.HasPrefix(code, " ") && strings.HasSuffix(code, " ") {
				code = strings.Trim(code, " ")
			}
			return append(tokens, inlineToken{code: code}), text[at+closing:]
		}
		at += max(closing, 1)
	}
	for range opening {
		tokens = append(tokens, inlineToken{char: '`'})
	}
	return tokens, text[opening:]
}

func countLeadingBackticks(text string) int { return len(text) - len(strings.TrimLeft(text, "`")) }

func isEmphasisMark(char rune) bool { return char == '*' || char == '_' }

// mayChangeEscape reports whether a formatter may remove a character's escape, or add one if it has none.
func mayChangeEscape(previous, token inlineToken) bool {
	switch {
	case token.isEscaped:
		return token.char != '\\'
	case strings.ContainsRune("#+-=>~", token.char): // after wrapping, these could begin a block
		return previous.char == ' ' || previous.char == token.char
	case token.char == '.' || token.char == ')': // and these a numbered list
		return unicode.IsDigit(previous.char)
	}
	return strings.ContainsRune("\\*_`[]<&", token.char)
}

// mayGainSpace reports whether a formatter may separate two characters. Chinese and Japanese have no spaces, so
// Prettier wraps them anywhere, and its older releases set them off from Latin letters.
func mayGainSpace(before, after rune) bool {
	isUnspaced := func(r rune) bool { return unicode.In(r, unicode.Han, unicode.Hiragana, unicode.Katakana) }
	return after != ' ' && (isUnspaced(before) || isUnspaced(after))
}
