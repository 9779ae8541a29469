package markdown

import (
	"bytes"

	"github.com/loopx-project/loopx-migrate/internal/system"
)

// limits bounds the memory needed for Markdown files. Parsing costs some for each line and each Todo,
// however short. Zero means no limit.
type limits struct {
	state, lease, folder   int // bytes
	lines, boxes, todoLine int // todoLine is in bytes; a line of prose has no limit
}

var (
	// admissionLimits apply to the files with which a migration begins (docs/locations.md).
	admissionLimits = limits{state: system.MaxState, lease: system.MaxMarker, folder: system.MaxFolder, lines: 1_000_000, boxes: 50_000, todoLine: 1 << 20}
	// reportLimits leave room for a display's markers and for Todos added later.
	reportLimits = limits{state: 2 * admissionLimits.state, lines: 2 * admissionLimits.lines, boxes: 2 * admissionLimits.boxes, todoLine: 2 * admissionLimits.todoLine}
	// inProgressLimits admit everything that any release has admitted. Never lower them, or a migration
	// that has begun could not be finished or rolled back.
	inProgressLimits = limits{state: system.MaxFile, lease: system.MaxFile}
)

// ReadState reads a state file for a report. It refuses, without parsing it, a file that exceeds twice
// the limits in docs/locations.md.
func ReadState(path string) ([]byte, error) { return reportLimits.readState(path) }

func (l limits) readState(path string) ([]byte, error) {
	text, err := system.ReadAtMost(path, l.state)
	if err != nil || l.lines == 0 {
		return text, err
	}
	ends := countAll(text, "\n", "\r", "\v", "\f", "\x1c", "\x1d", "\x1e", "\u0085", "\u2028", "\u2029") - countAll(text, "\r\n")
	if ends > l.lines {
		return nil, system.TooLarge(path, decimal(l.lines)+" lines")
	}
	if countAll(text, "[ ]", "[x]", "[X]", "[-]") > l.boxes {
		return nil, system.TooLarge(path, decimal(l.boxes)+" Todos")
	}
	if len(text) <= l.todoLine {
		return text, nil
	}
	for i, line := range splitLines(text) {
		if line.end-line.start <= l.todoLine {
			continue
		}
		long := string(text[line.start:line.end])
		if _, metadata := metadataBody(long); metadata || isTask(long) {
			return nil, system.TooLarge(path, system.MiB(l.todoLine)+" a line of a Todo, in line "+decimal(i+1))
		}
	}
	return text, nil
}

func countAll(text []byte, marks ...string) (n int) {
	for _, mark := range marks {
		n += bytes.Count(text, []byte(mark))
	}
	return n
}
