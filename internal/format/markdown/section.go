package markdown

import "strings"

// Prefixes of the comments that LoopX generates in a displayed section (docs/formats.md names the release).
const (
	regionPrefix    = "<!-- loopx:todo-region-v0 "
	watermarkPrefix = "<!-- loopx:todo-section-projection-v0 "
)

func regionMarker(role Role, edge string) string {
	return regionPrefix + "role=" + string(role) + " " + edge + " -->"
}

// section is a run of lines that may hold Todos. Lines count from 0; end and bodyEnd
// are exclusive, and bodyEnd leaves out the end marker.
type section struct {
	role         Role
	heading      string
	start        int
	bodyEnd, end int
	marked       bool
}

// findSections returns the Todo sections that the grammar finds, in file order.
func (d *Document) findSections(reading Reading) ([]section, error) {
	if reading == Later {
		regions, err := d.findRegions()
		if err != nil {
			return nil, err
		}
		for _, r := range regions {
			if r.marked {
				return regions, nil
			}
		}
	}
	return d.findHeadedSections(reading), nil
}

// findHeadedSections returns the sections whose headings name a role. Each runs to the next heading.
func (d *Document) findHeadedSections(reading Reading) (found []section) {
	for i := range d.lines {
		text := d.lineText(i)
		if !d.isVisible(reading, i) || !hasPrefix(text, "## ") {
			continue
		}
		if n := len(found); n > 0 && found[n-1].end == 0 {
			found[n-1].end, found[n-1].bodyEnd = i, i
		}
		heading := strip(text[3:])
		if role := roleOfHeading(heading); role != RoleUnknown {
			found = append(found, section{role: role, heading: heading, start: i})
		}
	}
	if n := len(found); n > 0 && found[n-1].end == 0 {
		found[n-1].end, found[n-1].bodyEnd = len(d.lines), len(d.lines)
	}
	return found
}

var headingMarks = []struct {
	role  Role
	marks []string
}{
	{RoleArchive, []string{"todo archive", "work archive", "completed archive", "completed work", "完成归档", "待办归档"}},
	{RoleUser, []string{"user todo", "owner review reading queue", "owner reading queue"}},
	{RoleAgent, []string{"agent todo", "codex todo", "project agent todo"}},
}

// roleOfHeading returns the role whose keywords a heading contains. The archive's keywords are tried first.
func roleOfHeading(heading string) Role {
	heading = lower(heading)
	for _, m := range headingMarks {
		for _, mark := range m.marks {
			if strings.Contains(heading, mark) {
				return m.role
			}
		}
	}
	return RoleUnknown
}

// exactHeadings maps the headings that a generated region may have, in lower case, to their roles.
var exactHeadings = map[string]Role{
	"user todo": RoleUser, "user todo / owner review reading queue": RoleUser,
	"owner review reading queue": RoleUser, "owner reading queue": RoleUser,
	"agent todo": RoleAgent, "codex todo": RoleAgent, "project agent todo": RoleAgent,
	"completed work archive": RoleArchive,
}

// findRegions returns the sections that LoopX may replace when it renders the Todos. Each starts at an
// exact heading, and runs to its end marker or, without markers, to the first line that LoopX could not
// have generated. A marker anywhere else is an error, because someone has edited a generated region.
func (d *Document) findRegions() ([]section, error) {
	return d.scanRegions(func(i int) bool { return d.isGeneratedLine(i, false) || d.isLaterComment(i) })
}

// findRegionsByMarkers is findRegions for callers that neither import nor replace a region. It accepts any line
// between two markers, since a later LoopX may have written it.
func (d *Document) findRegionsByMarkers() ([]section, error) {
	if err := d.checkReadable(Later); err != nil {
		return nil, err
	}
	return d.scanRegions(func(int) bool { return true })
}

// scanRegions finds the regions. mayBeMarked reports whether a line may be between two markers.
func (d *Document) scanRegions(mayBeMarked func(i int) bool) ([]section, error) {
	var found []section
	for i := 0; i < len(d.lines); i++ {
		text := d.lineText(i)
		if !d.isVisible(Later, i) {
			continue
		}
		if strings.Contains(text, regionPrefix) {
			return nil, &SyntaxError{Reason: "region_orphan", Line: i + 1, above: d.lineBeforeMarker(i)}
		}
		if !hasPrefix(text, "## ") {
			continue
		}
		heading := strip(text[3:])
		role, known := exactHeadings[lower(heading)]
		if !known {
			continue
		}
		r, err := d.parseRegion(i, role, mayBeMarked)
		if err != nil {
			return nil, err
		}
		r.heading = heading
		found = append(found, r)
		i = r.end - 1
	}
	return found, nil
}

// parseRegion finds the end of the region whose heading is in line start.
func (d *Document) parseRegion(start int, role Role, mayBeMarked func(i int) bool) (section, error) {
	r := section{role: role, start: start}
	i := start + 1
	if i < len(d.lines) && d.lineText(i) == regionMarker(role, "begin") {
		r.marked = true
		i++
	}
	folding := false // the next line may continue a Todo, since LoopX 0.5.1 wrapped long ones
	for ; i < len(d.lines); i++ {
		text := d.lineText(i)
		if r.marked && text == regionMarker(role, "end") {
			r.bodyEnd, r.end = i, i+1
			return r, nil
		}
		if strings.Contains(text, regionPrefix) {
			return r, &SyntaxError{Reason: "region_mismatched", Line: i + 1, above: d.lineBeforeMarker(i)}
		}
		if r.marked && mayBeMarked(i) {
			continue
		}
		if r.marked || !d.isGeneratedLine(i, folding) {
			break
		}
		switch {
		case strip(text) == "":
			folding = false
		case isTask(text):
			folding = true
		}
	}
	if r.marked && i == len(d.lines) {
		return r, &SyntaxError{Reason: "region_unterminated", Line: start + 1}
	}
	if r.marked {
		return r, &SyntaxError{Reason: "region_foreign_content", Line: i + 1}
	}
	r.bodyEnd, r.end = i, i
	return r, nil
}

// lineBeforeMarker returns the number of the first line that separates the begin marker in line i from
// its heading, preferring a line that is not blank. It returns 0 if line i is another marker, or is in
// another section.
func (d *Document) lineBeforeMarker(i int) (line int) {
	for at := i - 1; at >= 0 && !strings.Contains(d.lineText(at), regionPrefix); at-- {
		text := d.lineText(at)
		if !hasPrefix(text, "## ") {
			if line == 0 || strip(text) != "" {
				line = at + 1
			}
			continue
		}
		if role, known := exactHeadings[lower(strip(text[3:]))]; known && d.lineText(i) == regionMarker(role, "begin") {
			return line
		}
		break
	}
	return 0
}

// isGeneratedLine reports whether LoopX 2.1.1 could have written line i inside a region. If folded is set, an
// indented line counts as the continuation of a Todo.
func (d *Document) isGeneratedLine(i int, folded bool) bool {
	if !d.isVisible(Later, i) {
		return false
	}
	text := d.lineText(i)
	if strip(text) == "" || isTask(text) || hasPrefix(text, watermarkPrefix) {
		return true
	}
	return folded && isIndented(text) || d.metadata[i].isUsable() // the cheap test first
}

var namedCommentPattern = lazyRegexp(`^<!-- loopx:todo(-[a-z0-9]+)+ .*-->$`)

// isLaterComment reports whether line i is a comment on Todos that only a LoopX after 2.1.1 generates. The one that is
// known, todo-archive-pointer, stands for what a shortened display leaves out.
func (d *Document) isLaterComment(i int) bool {
	text := d.lineText(i)
	return d.isVisible(Later, i) && hasPrefix(text, "<!--") && !hasPrefix(text, regionPrefix) && !hasPrefix(text, watermarkPrefix) &&
		namedCommentPattern().MatchString(text)
}

// firstLineBetweenMarkers returns the first matching line of the marked regions, counted from 1, or 0.
func (d *Document) firstLineBetweenMarkers(regions []section, matches func(i int) bool) int {
	for _, r := range regions {
		for i := r.start + 2; r.marked && i < r.bodyEnd; i++ {
			if matches(i) {
				return i + 1
			}
		}
	}
	return 0
}

func isIndented(text string) bool { return hasPrefix(text, " ") || hasPrefix(text, "\t") }
