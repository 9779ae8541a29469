package witness

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"
)

// whitespaceClass is Python's whitespace as a character class of a regular expression.
const whitespaceClass = `[\t-\r\x1c-\x20\x{85}\x{a0}\x{1680}\x{2000}-\x{200a}\x{2028}\x{2029}\x{202f}\x{205f}\x{3000}]`

// lazyRegexp returns a function that compiles text on first use. In text, _B_ stands for whitespaceClass.
func lazyRegexp(text string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(strings.ReplaceAll(text, `_B_`, whitespaceClass)) })
}

var (
	taskLine    = lazyRegexp(`^_B_*[-*]_B_+\[([ xX-])\]_B_+(.+?)_B_*$`)
	fenceOpen   = lazyRegexp("^ {0,3}(```+|~~~+)")
	commentOpen = lazyRegexp(`^_B_*<!--`)
	marker      = lazyRegexp(`^<!-- loopx:todo-region-v0 role=(user|agent|archive) (begin|end) -->$`)
)

const anyMarker = "<!-- loopx:todo-region-v0 "

// collapseSpaces is Python's " ".join(s.split()).
func collapseSpaces(s string) string {
	return strings.Join(strings.FieldsFunc(s, isBlank), " ")
}

// isBlank reports whether a character is in whitespaceClass. A regular expression takes seconds on a large file.
func isBlank(r rune) bool { return r >= 0x1c && r <= 0x1f || unicode.IsSpace(r) }

// cutLine splits off the first line of a text and its ending, as Python's str.splitlines does.
func cutLine(text string) (line, end, rest string) {
	for i, r := range text {
		if r >= '\n' && r <= '\r' || r >= 0x1c && r <= 0x1e || r == 0x85 || r == 0x2028 || r == 0x2029 {
			next := i + utf8.RuneLen(r)
			if strings.HasPrefix(text[i:], "\r\n") {
				next++
			}
			return text[:i], text[i:next], text[next:]
		}
	}
	return text, "", ""
}

func itoa(n int) string { return strconv.Itoa(n) }

type markdownFile struct {
	lines  []string // without their line endings
	ends   []string
	hidden []bool // whether a line is in front matter, a fenced code block or a multi-line comment
}

func newMarkdown(text string) *markdownFile {
	m := &markdownFile{}
	for text != "" {
		line, end, rest := cutLine(text)
		m.lines, m.ends = append(m.lines, line), append(m.ends, end)
		text = rest
	}
	m.markHiddenLines()
	return m
}

// String reassembles the file from its lines.
func (m *markdownFile) String() string {
	var pieces []string
	for i, line := range m.lines {
		pieces = append(pieces, line, m.ends[i])
	}
	return strings.Join(pieces, "")
}

// markHiddenLines marks the lines in which LoopX does not look for Todos.
func (m *markdownFile) markHiddenLines() {
	m.hidden = make([]bool, len(m.lines))
	var until func(string) bool
	for i, line := range m.lines {
		if until != nil {
			m.hidden[i] = true
			if until(line) {
				until = nil
			}
			continue
		}
		if until = hiddenBlockEnd(i, line); until != nil {
			m.hidden[i] = true
		}
	}
}

// hiddenBlockEnd checks whether line opens front matter, a fenced code block or a multi-line comment. If so, it
// returns a function that recognizes the block's last line; otherwise nil.
func hiddenBlockEnd(i int, line string) func(string) bool {
	if i == 0 && collapseSpaces(line) == "---" {
		return func(s string) bool { return collapseSpaces(s) == "---" || collapseSpaces(s) == "..." }
	}
	if mark := fenceOpen().FindStringSubmatch(line); mark != nil {
		closing := regexp.MustCompile("^ {0,3}" + mark[1] + mark[1][:1] + "*" + whitespaceClass + "*$")
		return closing.MatchString
	}
	if commentOpen().MatchString(line) && !strings.Contains(line, "-->") {
		return func(s string) bool { return strings.Contains(s, "-->") }
	}
	return nil
}

// handoffMode returns the handoff mode in the front matter, or "legacy" if there is none.
func (m *markdownFile) handoffMode() (string, error) {
	mode := ""
	parts := strings.Split(strings.ReplaceAll(m.String(), "\r\n", "\n"), "\n")
	if strings.TrimRight(parts[0], " \t") != "---" {
		return "legacy", nil
	}
	end := slices.IndexFunc(parts[1:], func(s string) bool { return strings.TrimRight(s, " \t") == "---" })
	if end < 0 {
		return "", fileDefect("format", "front matter", "it never ends")
	}
	for _, line := range parts[1 : end+1] {
		key, said, found := strings.Cut(line, ":")
		if !found || collapseSpaces(key) != "handoff_mode" {
			continue
		}
		mode = strings.Trim(said, " \t")
		if v, err := parse(mode); err == nil && v.kind == text {
			mode = v.str
		}
		mode = strings.Trim(mode, `"`)
	}
	switch mode {
	case "":
		return "legacy", nil
	case "legacy", "soft_claim", "hard_lease":
		return mode, nil
	}
	return "", fileDefect("format", "handoff_mode", "it is none that LoopX knows")
}

// todoRow is one Todo in the state file. Its lines are the range [from, to).
type todoRow struct {
	from, to int
	role     string // of its section
	archived bool
	status   string
	text     string
	fields   map[string]*value
	unsure   map[string]bool
	id       string
}

// headings lists the phrases by which LoopX recognizes a section's role, in the order in which it tries them.
var headings = []struct {
	role  string
	marks []string
}{
	{"archive", []string{"todo archive", "work archive", "completed archive", "completed work", "完成归档", "待办归档"}},
	{"user", []string{"user todo", "owner review reading queue", "owner reading queue"}},
	{"agent", []string{"agent todo", "codex todo", "project agent todo"}},
}

// sectionRole returns the role of the section with this heading, or "" if it is not a Todo section.
func sectionRole(heading string) string {
	heading = strings.ToLower(heading)
	for _, h := range headings {
		for _, mark := range h.marks {
			if strings.Contains(heading, mark) {
				return h.role
			}
		}
	}
	return ""
}

// Beyond is the error for Markdown files with a structure that this reader does not support. Such files are not
// checked at all.
type Beyond struct{ What string }

// Error names the unsupported structure.
func (b *Beyond) Error() string { return "beyond the witness: " + b.What }

// sectionRoles returns the role of each line's Todo section, or "" for a line outside of one. In a file with
// region markers, only the marked regions contain Todos.
func (m *markdownFile) sectionRoles() ([]string, error) {
	roles, role, marked := make([]string, len(m.lines)), "", false
	for i, line := range m.lines {
		marked = marked || !m.hidden[i] && strings.Contains(line, anyMarker)
	}
	for i, line := range m.lines {
		if m.hidden[i] {
			roles[i] = role
			continue
		}
		heading, is := strings.CutPrefix(line, "## ")
		begins := i+1 < len(m.lines) && strings.Contains(m.lines[i+1], anyMarker)
		switch {
		case marked && is && !begins && sectionRole(heading) != "":
			return nil, &Beyond{"the state file has marked and unmarked Todo sections"}
		case marked && strings.Contains(line, anyMarker):
			found := marker().FindStringSubmatch(line)
			if found == nil || (found[2] == "begin") != (role == "") || role != "" && role != found[1] {
				return nil, fileDefect("format", "line "+itoa(i+1), "a region marker does not fit")
			}
			role = found[1]
			if found[2] == "end" {
				role = ""
			}
		case marked && is && role != "":
			return nil, fileDefect("format", "line "+itoa(i+1), "a heading stands in a marked region")
		case is && !marked:
			role = sectionRole(heading)
		default:
			roles[i] = role
		}
	}
	if marked && role != "" {
		return nil, fileDefect("format", "region", "it never ends")
	}
	return roles, nil
}

func (m *markdownFile) parseTodos() ([]*todoRow, error) {
	roles, err := m.sectionRoles()
	if err != nil {
		return nil, err
	}
	var rows []*todoRow
	var open *todoRow
	for i, line := range m.lines {
		if roles[i] == "" || m.hidden[i] {
			open = nil
			continue
		}
		if t := taskLine().FindStringSubmatch(line); t != nil {
			status := map[string]string{" ": "open", "x": "done", "X": "done", "-": "deferred"}[t[1]]
			open = &todoRow{from: i, to: i + 1, role: roles[i], archived: roles[i] == "archive", status: status, text: collapseSpaces(t[2]),
				fields: map[string]*value{}, unsure: map[string]bool{}}
			rows = append(rows, open)
			continue
		}
		if open != nil && (strings.HasPrefix(line, " ") || strings.HasPrefix(line, "\t")) && strings.TrimFunc(line, isBlank) != "" {
			open.to = i + 1
			open.addContinuationLine(line)
		}
	}
	return rows, nil
}

// addContinuationLine adds an indented line to the Todo: as metadata if it sets any known key, and otherwise as
// more text.
func (t *todoRow) addContinuationLine(line string) {
	values, unsure := parseMetadata(line)
	if len(values)+len(unsure) == 0 {
		t.text = collapseSpaces(t.text + " " + line)
		return
	}
	for key, v := range values {
		t.fields[key] = v
		delete(t.unsure, key)
	}
	for _, key := range unsure {
		t.unsure[key] = true
	}
	if status := t.fields["status"].stringOrEmpty(); status != "" {
		t.status = status
	}
}

// stringOrEmpty returns the content of a JSON string, and "" for nil or any other kind of value.
func (v *value) stringOrEmpty() string {
	if v == nil || v.kind != text {
		return ""
	}
	return v.str
}
