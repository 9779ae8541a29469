package prose

import (
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/legacy"
)

// merge is a saved copy to which the content of a later file is being added.
type merge struct {
	saved     file
	blocks    []legacy.Block
	redundant []byte
}

// restore returns the saved copy with the displayed Todos of the live file, and with what was typed into that file.
// It also returns the lines of the live file that it has left out on purpose.
func restore(saved, live file) (restored, redundant []byte) {
	if strings.HasPrefix(saved.text, live.text) {
		return []byte(saved.text), []byte(live.text + "\n")
	}
	m := merge{saved: saved, blocks: slices.Clone(saved.blocks)}
	cut := live.findCutBlock(saved)
	for i, b := range live.blocks {
		b.Text = m.withSavedLineEnds(b.Text)
		switch {
		case b.FrontMatter:
			m.addFrontMatter(b.Text)
		case b.Todos == legacy.RoleUnknown:
			m.addProse(b, i == cut)
		case strings.Contains(b.Text, "<!-- loopx:todo-region-v0 "):
			m.addTodos(b)
		}
	}
	for i, b := range m.blocks {
		restored = append(restored, b.Text...)
		if i+1 < len(m.blocks) && !strings.HasSuffix(b.Text, "\n") {
			restored = append(restored, m.withSavedLineEnds("\n")...)
		}
	}
	return restored, m.redundant
}

// findCutBlock returns the index of the last block of prose, or -1 if f was not truncated but begun anew.
func (f file) findCutBlock(saved file) int {
	if f.isRemakeOf(saved) {
		return -1
	}
	for i, b := range slices.Backward(f.blocks) {
		if b.Todos == legacy.RoleUnknown && !isPadding(b.Text) {
			return i
		}
	}
	return -1
}

func (m *merge) withSavedLineEnds(text string) string {
	return string(legacy.WithLineEndsOf([]byte(m.saved.text), []byte(text)))
}

func (m *merge) leaveOut(text string) { m.redundant = append(m.redundant, text+"\n"...) }

// addTodos replaces the section of the same role, or follows the last Todo section.
func (m *merge) addTodos(section legacy.Block) {
	at := len(m.blocks)
	for i, b := range m.blocks {
		if b.Todos == section.Todos {
			m.blocks[i] = section
			return
		}
		if b.Todos != legacy.RoleUnknown {
			at = i + 1
		}
	}
	m.blocks = slices.Insert(m.blocks, at, section)
}

// addFrontMatter adds the lines that the saved copy lacks. A key has only one value, so the saved one becomes a
// comment.
func (m *merge) addFrontMatter(text string) {
	newline := m.withSavedLineEnds("\n")
	hasFrontMatter := len(m.blocks) > 0 && m.blocks[0].FrontMatter
	lines := []string{"---" + newline, "---" + newline}
	if hasFrontMatter {
		lines = slices.Collect(strings.Lines(m.blocks[0].Text))
	}
	for typed := range strings.Lines(text) {
		key := keyOf(typed)
		isSame := func(saved string) bool { return strings.TrimSpace(saved) == strings.TrimSpace(typed) }
		at := slices.IndexFunc(lines, func(saved string) bool { return key != "" && keyOf(saved) == key })
		switch {
		case key == goalKey, slices.ContainsFunc(lines, isSame):
			m.leaveOut(typed)
		case at < 0:
			lines = slices.Insert(lines, len(lines)-1, typed)
		case key == timeKey:
			lines[at] = typed
		default:
			lines = slices.Replace(lines, at, at+1, "# "+lines[at], typed)
		}
	}
	merged := legacy.Block{Text: strings.Join(lines, ""), FrontMatter: true, Todos: legacy.RoleUnknown}
	if hasFrontMatter {
		m.blocks[0] = merged
	} else if len(lines) > 2 {
		m.blocks = slices.Insert(m.blocks, 0, merged)
	}
}

// addProse adds the new lines of a block to the section with the same heading, or else as the last section. Lines
// without a heading go above the first one, where they cannot become part of a Todo.
func (m *merge) addProse(b legacy.Block, mayEndInCut bool) {
	at := slices.IndexFunc(m.blocks, func(saved legacy.Block) bool {
		return b.Heading != "" && saved.Heading == b.Heading && saved.Todos == legacy.RoleUnknown
	})
	typed := b.Text
	switch {
	case at >= 0:
		_, body, _ := strings.Cut(typed, "\n")
		typed = m.withoutKnownLines(body, m.blocks[at].Text, mayEndInCut)
	case b.Heading == "", !strings.Contains(strings.TrimSpace(typed), "\n"): // a bare heading may have been cut off
		typed = m.withoutKnownLines(typed, m.saved.text+"\n"+LoopXStub+"\n"+BlankFile, mayEndInCut)
	}
	if isPadding(typed) || hidesWhatFollows(typed) {
		return // the caller reports prose that the result lacks
	}
	typed = strings.Trim(typed, "\r\n") + m.withSavedLineEnds("\n")
	switch {
	case at >= 0 && b.Heading == "Next Action": // agents take the first one
		heading, saved, _ := strings.Cut(m.blocks[at].Text, "\n")
		m.blocks[at].Text = m.joinParagraphs(heading+"\n", typed) + saved
	case at >= 0:
		m.blocks[at].Text = m.joinParagraphs(m.blocks[at].Text, typed)
		m.separateFromNext(at)
	case b.Heading == "":
		at = slices.IndexFunc(m.blocks, func(saved legacy.Block) bool { return saved.Heading != "" })
		m.insertProse(at, legacy.Block{Text: typed, Todos: legacy.RoleUnknown})
	default:
		b.Text = typed
		m.insertProse(-1, b)
	}
}

// insertProse inserts a block before the one at an index, or at the end if that is negative.
func (m *merge) insertProse(at int, b legacy.Block) {
	if at < 0 {
		at = len(m.blocks)
	}
	m.blocks = slices.Insert(m.blocks, at, b)
	m.separateFromNext(at)
	if at > 0 && m.blocks[at-1].Todos == legacy.RoleUnknown {
		m.separateFromNext(at - 1)
	}
}

func (m *merge) separateFromNext(at int) {
	if at+1 < len(m.blocks) {
		m.blocks[at].Text = m.joinParagraphs(m.blocks[at].Text, "")
	}
}

func (m *merge) joinParagraphs(first, second string) string {
	return strings.TrimRight(first, "\r\n") + m.withSavedLineEnds("\n\n") + second
}

// withoutKnownLines removes the lines that known has, and if mayEndInCut, a last one that was cut from such a line.
// A code fence or a comment counts as one line.
func (m *merge) withoutKnownLines(text, known string, mayEndInCut bool) (kept string) {
	known = "\n" + trimLineEnds(known)
	var unit string
	rest := text
	for raw := range strings.Lines(text) {
		rest = rest[len(raw):]
		if unit += raw; hidesWhatFollows(unit) && rest != "" {
			continue
		}
		sought := "\n" + trimLineEnds(strings.TrimRight(unit, padding))
		if mayEndInCut && isPadding(rest) {
			sought = strings.TrimSuffix(sought, "\n")
		}
		if !isPadding(unit) && strings.Contains(known, sought) {
			m.leaveOut(unit)
		} else {
			kept += strings.TrimRight(unit, "\x00")
		}
		unit = ""
	}
	return kept
}

// trimLineEnds ends each line with a line feed, and nothing else that cannot be seen.
func trimLineEnds(text string) string {
	var trimmed strings.Builder
	for raw := range strings.Lines(text) {
		trimmed.WriteString(strings.TrimRight(raw, padding) + "\n")
	}
	return trimmed.String()
}

// hidesWhatFollows reports whether a text leaves a code fence or a comment open.
func hidesWhatFollows(text string) bool {
	const probe = "after"
	if !strings.ContainsAny(text, "`~<") {
		return false
	}
	blocks, err := legacy.Parse([]byte("\n" + text + "\n## " + probe + "\n")).Blocks()
	return err != nil || blocks[len(blocks)-1].Heading != probe
}
