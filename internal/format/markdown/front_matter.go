package markdown

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// parseFrontMatterAsRelease051 parses the front matter as LoopX 0.5.1 does: it is the text between the first two "---",
// even if the second is inside a line. For a repeated key, the last value is used.
func (d *Document) parseFrontMatterAsRelease051() map[string]string {
	text := strings.ReplaceAll(strings.ReplaceAll(d.textThroughFrontMatter(), "\r\n", "\n"), "\r", "\n")
	parts := strings.SplitN(text, "---", 3)
	values := map[string]string{}
	if !hasPrefix(text, "---") || len(parts) < 3 {
		return values
	}
	for _, l := range splitLines([]byte(parts[1])) {
		key, value, found := strings.Cut(parts[1][l.start:l.end], ":")
		if found {
			values[strip(key)] = strings.Trim(strip(value), `"`)
		}
	}
	return values
}

// parseFrontMatterAsLaterReleases parses the front matter as later releases do: it is the lines between a first line
// "---" and the next line "---", each of which may have trailing blanks. Only LF ends a line. A value
// that is a JSON string literal is decoded.
func (d *Document) parseFrontMatterAsLaterReleases() map[string]string {
	values := map[string]string{}
	rest, found := cutDashesLine(d.textThroughFrontMatter())
	if !found {
		return values
	}
	var pending []string
	for {
		if _, ends := cutDashesLine(rest); ends {
			break
		}
		text, after, more := strings.Cut(rest, "\n")
		if !more {
			return values // unterminated front matter counts as none
		}
		pending, rest = append(pending, text), after
	}
	for _, text := range pending {
		key, value, found := strings.Cut(text, ":")
		if found {
			values[strip(key)] = decodeFrontMatterValue(strip(value))
		}
	}
	return values
}

// textThroughFrontMatter returns a beginning of the file that includes the front matter of either grammar.
func (d *Document) textThroughFrontMatter() string {
	const closing = "\n---\n"
	if !bytes.HasPrefix(d.src, []byte("---")) {
		return ""
	}
	if at := bytes.Index(d.src, []byte(closing)); at >= 0 {
		return string(d.src[:at+len(closing)])
	}
	return string(d.src)
}

// cutDashesLine returns the text after its first line, if that line is "---".
func cutDashesLine(text string) (string, bool) {
	rest, found := strings.CutPrefix(text, "---")
	if !found {
		return "", false
	}
	rest = strings.TrimLeft(rest, " \t")
	switch {
	case rest == "":
		return "", true
	case hasPrefix(rest, "\n"):
		return rest[1:], true
	case hasPrefix(rest, "\r\n"):
		return rest[2:], true
	}
	return "", false
}

func decodeFrontMatterValue(value string) string {
	if hasPrefix(value, `"`) {
		if decoded, err := canonical.ParseString([]byte(value)); err == nil {
			return decoded
		}
	}
	return strings.Trim(value, `"`)
}

// InMode returns a state file with another handoff mode, for a copy of the Goal. It appends a line to the
// front matter, where the last value of a key is used.
func InMode(state []byte, mode string) []byte {
	line := "handoff_mode: " + mode + "\n"
	rest, more := cutDashesLine(string(state))
	for more {
		if _, ends := cutDashesLine(rest); ends {
			at := len(state) - len(rest)
			return slices.Concat(state[:at], []byte(line), state[at:])
		}
		_, rest, more = strings.Cut(rest, "\n")
	}
	return append([]byte("---\n"+line+"---\n"), state...)
}

// handoffMode returns the mode of the head that is imported from these files.
func (f Files) handoffMode(d *Document) string {
	named, _ := d.HandoffMode(Later)
	return cmp.Or(f.Mode, named)
}

// HandoffMode returns the mode in the front matter, or "legacy" if there is none. ok is false for a value
// that LoopX refuses (invalid_handoff_mode). LoopX 0.5.1 has two front matter parsers that disagree; this
// follows the one that decides the mode.
func (d *Document) HandoffMode(reading Reading) (mode string, ok bool) {
	values := d.parseFrontMatterAsLaterReleases
	if reading == Release051 {
		values = d.parseFrontMatterAsRelease051
	}
	switch mode = values()["handoff_mode"]; mode {
	case "":
		return "legacy", true
	case "legacy", "soft_claim", "hard_lease":
		return mode, true
	}
	return mode, false
}
