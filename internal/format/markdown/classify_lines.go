package markdown

import "strings"

// classifyLines finds the lines in front matter, code fences and multi-line comments. LoopX has skipped
// those since September 2026.
func (d *Document) classifyLines() {
	d.kinds = make([]lineKind, len(d.lines))
	i := d.markFrontMatter()
	for i < len(d.lines) {
		text := d.lineText(i)
		switch mark := fenceMark(text); {
		case mark != "":
			i = d.markCodeFence(i, mark)
		case hasPrefix(stripLeft(text), "<!--") && !strings.Contains(text, "-->"):
			i = d.markComment(i)
		default:
			d.kinds[i] = kindProse
			i++
		}
	}
}

// markFrontMatter marks the front matter and returns the line after it. Ignoring surrounding white space,
// it starts with a line "---" and ends with the next line "---" or "...".
func (d *Document) markFrontMatter() int {
	if len(d.lines) == 0 || strip(d.lineText(0)) != "---" {
		return 0
	}
	for i := 1; i < len(d.lines); i++ {
		if end := strip(d.lineText(i)); end == "---" || end == "..." {
			d.setKind(kindFrontMatter, 0, i+1)
			return i + 1
		}
	}
	d.frontErr = &SyntaxError{Reason: "front_matter_unterminated", Line: 1}
	d.setKind(kindFrontMatter, 0, len(d.lines))
	return len(d.lines)
}

// markCodeFence marks the code fence that begins at line i, and returns the line after it.
func (d *Document) markCodeFence(i int, mark string) int {
	end := i + 1
	for end < len(d.lines) && !closesFence(d.lineText(end), mark) {
		end++
	}
	if end == len(d.lines) {
		d.unclosedLine = i
	} else {
		end++
	}
	info := strings.TrimLeft(d.lineText(i), " ")[len(mark):]
	for l := i; l < end && mark[0] == '`' && strings.Contains(info, "`"); l++ {
		d.inDoubtfulFence[l] = true // standard Markdown reads such an opening line as text with inline code
	}
	d.setKind(kindFence, i, end)
	return end
}

// markComment marks the comment that begins at line i, and returns the line after it.
func (d *Document) markComment(i int) int {
	end := i + 1
	for end < len(d.lines) && !strings.Contains(d.lineText(end), "-->") {
		end++
	}
	if end == len(d.lines) {
		d.unclosedLine = i
	} else {
		end++
	}
	d.setKind(kindComment, i, end)
	return end
}

func (d *Document) setKind(kind lineKind, from, to int) {
	for i := from; i < to; i++ {
		d.kinds[i] = kind
	}
}

// fenceMark returns the backticks or tildes that open a code fence, or "" if there are none. There must
// be at least three, after at most three spaces.
func fenceMark(text string) string {
	rest := strings.TrimLeft(text, " ")
	if len(text)-len(rest) > 3 || rest == "" || rest[0] != '`' && rest[0] != '~' {
		return ""
	}
	n := len(rest) - len(strings.TrimLeft(rest, rest[:1]))
	if n < 3 {
		return ""
	}
	return rest[:n]
}

// closesFence reports whether a line closes the code fence that mark opened: it has the same character at
// least as often, followed only by blanks.
func closesFence(text, mark string) bool {
	closing := fenceMark(text)
	if len(closing) < len(mark) || closing[0] != mark[0] {
		return false
	}
	rest := strings.TrimLeft(text, " ")[len(closing):]
	return strings.Trim(rest, " \t") == ""
}
