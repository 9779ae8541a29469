package markdown

import "bytes"

// WithLineEndsOf converts text to the line endings of other, if each uses only LF or only CRLF. Git
// converts whole files, so files with mixed endings are left alone.
func WithLineEndsOf(other, text []byte) []byte {
	from, to := uniformLineEnd(text), uniformLineEnd(other)
	if from == "" || to == "" || from == to {
		return text
	}
	return bytes.ReplaceAll(text, []byte(from), []byte(to))
}

func uniformLineEnd(text []byte) string {
	switch lf, crlf := countAll(text, "\n"), countAll(text, "\r\n"); {
	case lf > 0 && crlf == 0:
		return "\n"
	case lf > 0 && crlf == lf:
		return "\r\n"
	}
	return ""
}
