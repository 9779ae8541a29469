package markdown

import (
	"slices"
	"strings"
)

var (
	bindingPattern = lazyRegexp(`^\s*<!--\s*loopx:next-action\s+schema=([\w-]+)\s+todo_id=(todo_[\w-]+)\s*-->\s*$`)
	bulletPattern  = lazyRegexp(`^(?:[-*]|\d+[.)])\s`)
)

// BoundTodo returns the id of the agents' open Todo to which a comment binds Next Action, or "". LoopX offers that
// Todo first, but only while the Goal is in Markdown. It follows a binding only if the section has one, and one entry.
func (g *Goal) BoundTodo() string {
	lines := g.Document.nextActionLines()
	var bindings [][]string
	for _, text := range lines {
		if match := bindingPattern().FindStringSubmatch(text); match != nil {
			bindings = append(bindings, match)
		}
	}
	isFollowed := len(bindings) == 1 && bindings[0][1] == "loopx_next_action_binding_v0" && countEntries(lines) == 1
	if !isFollowed || g.Listing == nil {
		return ""
	}
	id := strings.ToLower(bindings[0][2])
	isBound := func(r *Row) bool { return r.TodoID == id && r.Role == RoleAgent && r.Status == "open" && !r.Archived }
	if !slices.ContainsFunc(g.Listing.Rows, isBound) {
		return ""
	}
	return id
}

// nextActionLines returns the body of the first section Next Action. LoopX does not skip code fences to find it.
func (d *Document) nextActionLines() (lines []string) {
	isInside := false
	for i := range d.lines {
		switch text := d.lineText(i); {
		case !isInside:
			isInside = strip(text) == "## Next Action"
		case hasPrefix(text, "## "):
			return lines
		default:
			lines = append(lines, text)
		}
	}
	return lines
}

// countEntries counts the bullets, each with its indented lines, and the other lines of text.
func countEntries(lines []string) (entries int) {
	isInBullet := false
	for _, text := range lines {
		stripped := strip(text)
		isBullet := bulletPattern().MatchString(stripped)
		switch {
		case hasPrefix(stripped, "<!--"):
		case stripped == "":
			isInBullet = false
		case isInBullet && !isBullet && (text[0] == ' ' || text[0] == '\t'):
		default:
			entries++
			isInBullet = isBullet
		}
	}
	return entries
}
