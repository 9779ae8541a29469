package markdown

import "strings"

// task is a line with a check box: ^\s*[-*]\s+\[([ xX-])\]\s+(.+?)\s*$.
type task struct {
	marker byte // ' ', 'x', 'X' or '-'
	text   string
}

// parseTask parses a Todo line. The check box must be followed by a blank and at least one more
// character. If that is a blank too, the Todo's text is empty.
func parseTask(text string) (task, bool) {
	rest := stripLeft(text)
	if rest == "" || rest[0] != '-' && rest[0] != '*' {
		return task{}, false
	}
	box := stripLeft(rest[1:])
	if len(box) == len(rest)-1 || len(box) < 4 || box[0] != '[' || box[2] != ']' || !strings.ContainsRune(" xX-", rune(box[1])) {
		return task{}, false
	}
	tail := box[3:]
	body := stripLeft(tail)
	if len(body) == len(tail) || body == "" && len([]rune(tail)) < 2 {
		return task{}, false
	}
	return task{marker: box[1], text: collapseSpaces(body)}, true
}

func isTask(text string) bool {
	_, is := parseTask(text)
	return is
}

// status returns the status that the check box shows. Metadata can override it.
func (t task) status() string {
	switch t.marker {
	case 'x', 'X':
		return "done"
	case '-':
		return "deferred"
	}
	return "open"
}

// metadataBody returns the content of a comment <!-- loopx:todo ... --> or <!-- loopx: ... -->.
func metadataBody(text string) (string, bool) {
	inner, opens := strings.CutPrefix(strip(text), "<!--")
	inner, closes := strings.CutSuffix(inner, "-->")
	if !opens || !closes {
		return "", false
	}
	body, ours := strings.CutPrefix(stripLeft(inner), "loopx:")
	if !ours {
		return "", false
	}
	if rest, long := strings.CutPrefix(body, "todo"); long && rest != stripLeft(rest) {
		body = rest
	}
	return body, true
}

// rawToken is one key=value of a metadata line, before decoding.
type rawToken struct{ key, raw string }

// isKey reports whether a text matches [a-z_][a-z0-9_]*. A regular expression is too slow for every token.
func isKey(text string) bool {
	for i, c := range []byte(text) {
		isLetter := 'a' <= c && c <= 'z' || c == '_'
		isLaterDigit := i > 0 && '0' <= c && c <= '9'
		if !isLetter && !isLaterDigit {
			return false
		}
	}
	return text != ""
}

// splitTokens splits a metadata body into tokens. A key starts at the beginning or after white space, and
// a value ends before white space, "<" or ">".
func splitTokens(body string) []rawToken {
	var found []rawToken
	for i := 0; i < len(body); {
		word := body[i:]
		if skip := len(word) - len(stripLeft(word)); skip > 0 {
			i += skip
			continue
		}
		if end := indexSpace(word); end >= 0 {
			word = word[:end]
		}
		i += len(word)
		key, value, _ := strings.Cut(word, "=")
		value, _, _ = strings.Cut(value, "<")
		value, _, _ = strings.Cut(value, ">")
		if isKey(key) && value != "" {
			found = append(found, rawToken{key, value})
		}
	}
	return found
}

// Token is one key=value in a Todo's metadata.
type Token struct {
	Key  string
	Raw  string // as written in the file, percent-encoded
	Line int    // counted from 1
	// Fate says how the token was treated: "used", "overridden" (by a later one), "unknown" (the grammar
	// has no such key) or "invalid" (LoopX ignores the value).
	Fate string
}
