package markdown

import (
	"maps"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// Listing is the Todos that one grammar finds in a state file.
type Listing struct {
	Reading Reading
	// Rows are all Todos in file order, archived ones included.
	Rows     []*Row
	sections []section
}

// Row is one Todo of a state file.
type Row struct {
	Role     Role   // its section's role; for an archived row, the role in its metadata
	Archived bool   //
	Section  string // LoopX's source_section: the first heading of the role, or the archive's own
	Index    int    // position among the rows of all the role's sections, counted from 1
	Line     int    // its first line, counted from 1

	TodoID  string // "" for an archived row without one
	Derived bool   // the id is not in the file; LoopX derives it from position and text
	Status  string // open, done, blocked, deferred
	Done    bool
	Text    string // the full text, with white space collapsed

	// Fields are its metadata values by key, as canonical JSON. They include validation commands. Listings share the
	// bytes of the values, which must not be modified.
	Fields canonical.Map
	// Tokens are all tokens of its metadata lines in file order.
	Tokens []Token

	parts              []rowLine
	section            int  // index into Listing.sections
	roleFromID         Role // for an archived row, the role from which its id was derived
	idReused           bool // the row is archived, and another one has its id now
	metadataReadAsText []int

	continued  []string // continuation lines that are not yet joined to Text
	firstRules bool     // see Files.FirstRules
}

// rowLine is one line that belongs to a row.
type rowLine struct {
	line int
	kind lineKind
}

// Read parses the Todos. The error is a *SyntaxError, after which nothing in the file may be used.
func (d *Document) Read(reading Reading) (*Listing, error) {
	if err := d.checkReadable(reading); err != nil {
		return nil, err
	}
	sections, err := d.findSections(reading)
	if err != nil {
		return nil, err
	}
	l := &Listing{Reading: reading, sections: sections}
	firstHeading, counts := map[Role]string{}, map[Role]int{}
	for i, s := range sections {
		if _, seen := firstHeading[s.role]; !seen {
			firstHeading[s.role] = s.heading
		}
		from := len(l.Rows)
		d.appendSectionRows(l, i)
		for _, row := range l.Rows[from:] {
			counts[s.role]++
			row.setPosition(s, firstHeading[s.role], counts[s.role])
		}
	}
	l.inferRolesFromIDs(firstHeading)
	if reading == Later { // the other grammar takes any row behind the archive's end marker for an archived one
		l.markReusedIDs()
	}
	return l, nil
}

// importableRows returns the rows that can be in a head.
func (l *Listing) importableRows() []*Row {
	return slices.DeleteFunc(slices.Clone(l.Rows), func(r *Row) bool { return !r.isImportable() })
}

func lineSetOf(rows []*Row) map[int]bool {
	lines := map[int]bool{}
	for _, row := range rows {
		for _, p := range row.parts {
			lines[p.line] = true
		}
	}
	return lines
}

// appendSectionRows appends the Todos of one section. A Todo ends at the next Todo, at the end of the
// section, or at a line that the grammar skips. Blank and unindented lines do not end it.
func (d *Document) appendSectionRows(l *Listing, index int) {
	s, open, from := l.sections[index], false, len(l.Rows)
	for i := s.start + 1; i < s.bodyEnd; i++ {
		text := d.lineText(i)
		if !d.isVisible(l.Reading, i) {
			open = false
			continue
		}
		if t, is := parseTask(text); is {
			l.Rows = append(l.Rows, &Row{Line: i + 1, Status: t.status(), Text: t.text, Fields: canonical.Map{},
				parts: []rowLine{{i, kindTodo}}, section: index})
			open = true
			continue
		}
		if open && isIndented(text) {
			l.Rows[len(l.Rows)-1].addIndentedLine(l.Reading, i, text, d.metadata[i])
		}
	}
	for _, row := range l.Rows[from:] {
		if row.continued != nil { // join once; joining line by line would take quadratic time
			row.Text, row.continued = collapseSpaces(row.Text+" "+strings.Join(row.continued, " ")), nil
		}
	}
}

// addIndentedLine adds an indented line to a Todo, either as metadata or as a continuation of its text.
func (r *Row) addIndentedLine(reading Reading, i int, text string, metadata *metadataLine) {
	values, seen, ok := metadata.parse(reading)
	for t := range seen {
		seen[t].Line = i + 1
	}
	if ok {
		r.parts = append(r.parts, rowLine{i, kindMetadata})
		maps.Copy(r.Fields, values)
		r.Tokens = append(r.Tokens, seen...)
		return
	}
	if strip(text) == "" {
		return
	}
	r.parts = append(r.parts, rowLine{i, kindContinuation})
	r.continued = append(r.continued, text)
	if seen != nil {
		r.metadataReadAsText = append(r.metadataReadAsText, i+1)
	}
}

// setPosition sets a row's index, role and section, and then its status and id.
func (r *Row) setPosition(s section, section string, index int) {
	r.Index, r.Role, r.Section, r.Archived = index, s.role, section, s.role == RoleArchive
	if r.Archived {
		r.Section, r.Role = s.heading, Role(r.Fields.Text("role"))
	}
	if status := r.Fields.Text("status"); status != "" {
		r.Status = status
	}
	r.Done = r.Status == "done" || r.Status == "deferred" // LoopX counts deferred as done
	r.markOverriddenTokens()
	if r.TodoID = r.Fields.Text("todo_id"); r.TodoID == "" && !r.Archived {
		r.TodoID, r.Derived = deriveTodoID(r.Role, r.Section, r.Index, truncateText(r.Text)), true // changes with position and text
	}
}

// markOverriddenTokens marks the tokens that a later one with the same key overrides.
func (r *Row) markOverriddenTokens() {
	last := map[string]int{}
	for i, t := range r.Tokens {
		if t.Fate != "used" {
			continue
		}
		if before, seen := last[t.Key]; seen {
			r.Tokens[before].Fate = "overridden"
		}
		last[t.Key] = i
	}
}
