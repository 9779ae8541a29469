package legacy

import (
	"bytes"

	"github.com/loopx-project/loopx-migrate/internal/system"
)

// Limits of a state file beside its size. Parsing costs memory for each line and each Todo, however short.
const (
	maxLine  = 1 << 20
	maxLines = 1_000_000
	maxTodos = 50_000
)

// ReadState reads a state file, and refuses one beyond the limits in docs/locations.md unparsed.
func ReadState(path string) ([]byte, error) {
	text, err := system.ReadAtMost(path, system.MaxState)
	if err != nil {
		return nil, err
	}
	ends := count(text, "\n", "\r", "\v", "\f", "\x1c", "\x1d", "\x1e", "\u0085", "\u2028", "\u2029") - count(text, "\r\n")
	if ends > maxLines {
		return nil, system.TooLarge(path, decimal(maxLines)+" lines")
	}
	if count(text, "[ ]", "[x]", "[X]", "[-]") > maxTodos {
		return nil, system.TooLarge(path, decimal(maxTodos)+" Todos")
	}
	if len(text) <= maxLine {
		return text, nil
	}
	for i, l := range splitLines(text) {
		if l.end-l.start > maxLine {
			return nil, system.TooLarge(path, system.MiB(maxLine)+" a line in line "+decimal(i+1))
		}
	}
	return text, nil
}

func count(text []byte, marks ...string) (n int) {
	for _, mark := range marks {
		n += bytes.Count(text, []byte(mark))
	}
	return n
}
