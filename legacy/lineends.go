package legacy

import "bytes"

// WithLineEndsOf converts a text that has only LF, or only CRLF, to the kind that all lines of
// another one have. Git converts whole files, so mixed ones are left alone.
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
