package markdown

import "strings"

// inspectMergeConflict reports the first merge conflict, because LoopX would read both of its sides as one Goal.
func (g *Goal) inspectMergeConflict() {
	if line := g.Document.firstConflictLine(); line > 0 {
		g.addFinding(Finding{Code: CodeStateConflict, Weight: Blocking, Line: line, Detail: "the state file has an unresolved merge conflict"})
	}
}

// firstConflictLine returns the line, counted from 1, of the first merge conflict marker outside code
// fences, or 0. A line of equals signs does not count, because it can also underline a heading.
func (d *Document) firstConflictLine() int {
	const usual = 7
	opened := map[int]int{} // opening line by marker length; unusual markers count only in pairs
	for i, l := range d.lines {
		if l.end-l.start < usual || d.src[l.start] != '<' && d.src[l.start] != '>' {
			continue
		}
		text := d.lineText(i)
		label := strings.TrimLeft(text, text[:1])
		size := len(text) - len(label)
		switch {
		case size < usual || label != "" && label[0] != ' ':
		case text[0] == '>' && opened[size] > 0:
			return opened[size]
		case d.kinds[i] == kindFence:
		case size == usual && label != "":
			return i + 1
		case text[0] == '<' && opened[size] == 0:
			opened[size] = i + 1
		}
	}
	return 0
}
