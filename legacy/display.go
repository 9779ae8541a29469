package legacy

import (
	"bytes"
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
)

// Shown is a state file with the Todo sections of a promoted Goal.
type Shown struct {
	State []byte
	// Changed: State differs from what was given.
	Changed bool
	// Narrative is the SHA-256 of everything outside the sections, the same before and after.
	Narrative authority.Digest
	Todos     int
	Sections  map[Role]string // records_sha256 of each, as its watermark says
	// Vanished are the Todos of the sections before that the head does not have, which
	// LoopX's projection drops from the file; archived ones of old mostly.
	Vanished []*Row
}

var revisionPattern = lazyRegexp(`^[A-Za-z0-9_.:-]+$`)

// Display renders the Todo sections of a head into a state file as LoopX's projection
// does after promotion, byte for byte: canonical heading, markers, watermark with the
// provider revision and the digest of the section's records, one Todo and one metadata
// line a record. Everything outside the sections keeps its bytes. The result is parsed
// back and compared. Errors: *SyntaxError for the file, *RenderError for the head.
//
// What was derived for LoopX is shown, never read for a decision. known are the private
// declarations of this host, beside those in the file.
func Display(state []byte, head authority.Canonical, revision authority.Revision, known []Validation) (Shown, error) {
	if !revisionPattern().MatchString(string(revision)) {
		return Shown{}, &RenderError{Reason: "revision_invalid"}
	}
	d := Parse(state)
	if err := d.checkReadable(Later); err != nil {
		return Shown{}, err
	}
	regions, err := d.findRegions()
	if err != nil {
		return Shown{}, err
	}
	if err := checkOneSectionPerRole(regions); err != nil {
		return Shown{}, err
	}
	before := d.rowsIn(regions)
	r := renderer{revision: string(revision), newline: d.newline(), known: indexByDigest(append(validationsOf(before), known...)), digests: map[Role]string{}}
	todos := todosOf(head)
	sections, err := r.renderSections(todos, slices.ContainsFunc(regions, func(s section) bool { return s.role == RoleArchive }))
	if err != nil {
		return Shown{}, err
	}
	out := replaceSections(d.src, d.byteRangesOf(regions), sections)
	shown := Shown{State: out, Changed: !bytes.Equal(out, state), Narrative: d.narrativeDigest(regions), Todos: len(todos),
		Sections: r.digests, Vanished: rowsNotInHead(before, todos)}
	if err := verifyDisplay(shown, todos, sections); err != nil {
		return Shown{}, err
	}
	return shown, nil
}

func checkOneSectionPerRole(regions []section) error {
	seen := map[Role]bool{}
	for _, r := range regions {
		if seen[r.role] {
			return &RenderError{Reason: "section_repeated", Field: string(r.role)}
		}
		seen[r.role] = true
	}
	if len(regions) == 0 {
		return &RenderError{Reason: "section_missing"}
	}
	return nil
}

// rowsIn reads the Todos of regions, without their place.
func (d *Document) rowsIn(regions []section) []*Row {
	l := &Listing{Reading: Later, sections: regions}
	for i := range regions {
		d.appendSectionRows(l, i)
	}
	for _, row := range l.Rows {
		row.TodoID = row.Fields.Text("todo_id")
	}
	return l.Rows
}

// validationsOf are the private declarations of rows.
func validationsOf(rows []*Row) []Validation {
	var known []Validation
	for _, row := range rows {
		if v := row.Validation(); v != (Validation{}) {
			known = append(known, v)
		}
	}
	return known
}

func todosOf(head []byte) []canonical.Map {
	var todos []canonical.Map
	for record := range canonical.Elements(canonical.Member(head, "todos")) {
		todos = append(todos, canonical.MapOf(record))
	}
	return todos
}

func rowsNotInHead(rows []*Row, todos []canonical.Map) []*Row {
	kept := map[string]bool{}
	for _, todo := range todos {
		kept[todo.Text("todo_id")] = true
	}
	return slices.DeleteFunc(slices.Clone(rows), func(r *Row) bool { return kept[r.TodoID] })
}

// byteRange is a stretch of bytes that a section takes.
type byteRange struct {
	role       Role
	start, end int
}

func (d *Document) byteRangesOf(regions []section) []byteRange {
	var spans []byteRange
	for _, r := range regions {
		end := len(d.src)
		if r.end < len(d.lines) {
			end = d.lines[r.end].start
		}
		spans = append(spans, byteRange{r.role, d.lines[r.start].start, end})
	}
	return spans
}

// narrativeDigest is the digest of what stands outside sections.
func (d *Document) narrativeDigest(regions []section) authority.Digest {
	var prose []byte
	at := 0
	for _, s := range d.byteRangesOf(regions) {
		prose = append(prose, d.src[at:s.start]...)
		at = s.end
	}
	return authority.DigestOf(append(prose, d.src[at:]...))
}

// replaceSections puts sections into the places of the old ones. A section that had none goes
// to its neighbour: user before the first, agent behind user, archive behind the last.
func replaceSections(src []byte, spans []byteRange, sections map[Role][]byte) []byte {
	texts, placed := make([][]byte, len(spans)), map[Role]int{}
	for i, s := range spans {
		texts[i], placed[s.role] = sections[s.role], i
	}
	var prefix []byte
	user, hasUser := placed[RoleUser]
	if !hasUser {
		prefix = slices.Clone(sections[RoleUser])
	}
	if _, has := placed[RoleAgent]; !has && hasUser {
		texts[user] = slices.Concat(texts[user], sections[RoleAgent])
	} else if !has {
		prefix = append(prefix, sections[RoleAgent]...)
	}
	if _, has := placed[RoleArchive]; !has {
		last := len(spans) - 1
		texts[last] = slices.Concat(texts[last], sections[RoleArchive])
	}
	texts[0] = slices.Concat(prefix, texts[0])
	var out []byte
	at := 0
	for i, s := range spans {
		out = append(append(out, src[at:s.start]...), texts[i]...)
		at = s.end
	}
	return append(out, src[at:]...)
}

type renderer struct {
	revision, newline string
	known             map[string]Validation
	digests           map[Role]string
}

func (r *renderer) renderSections(todos []canonical.Map, archive bool) (map[Role][]byte, error) {
	for _, m := range todos {
		if role := Role(m.Text("role")); role != RoleUser && role != RoleAgent {
			return nil, &RenderError{Reason: "role_unknown", TodoID: m.Text("todo_id"), Field: "role"}
		}
	}
	byRole := groupBySection(todos)
	sections := map[Role][]byte{}
	for _, role := range []Role{RoleUser, RoleAgent, RoleArchive} {
		if role == RoleArchive && !archive && len(byRole[role]) == 0 {
			continue
		}
		rendered, err := r.renderSection(role, byRole[role])
		if err != nil {
			return nil, err
		}
		sections[role] = rendered
	}
	return sections, nil
}

func (r *renderer) renderSection(role Role, todos []canonical.Map) ([]byte, error) {
	digest := sectionDigest(todos)
	r.digests[role] = digest
	out := []string{"## " + headingOf(role), regionMarker(role, "begin"),
		watermarkPrefix + "role=" + string(role) + " provider_revision=" + r.revision + " records_sha256=" + digest + " -->", ""}
	for _, todo := range todos {
		private, err := findDeclaration(todo, r.known)
		if err != nil {
			return nil, err
		}
		rendered, err := renderTodoLines(todo, private.normalized(), nil)
		if err != nil {
			return nil, err
		}
		out = append(out, rendered...)
	}
	out = append(out, regionMarker(role, "end"), "")
	return []byte(strings.Join(out, r.newline)), nil
}

// groupBySection are the Todos of each section, in display order.
func groupBySection(todos []canonical.Map) map[Role][]canonical.Map {
	sections := map[Role][]canonical.Map{}
	for _, m := range todos {
		sections[sectionRole(m)] = append(sections[sectionRole(m)], m)
	}
	for role, section := range sections {
		sections[role] = inDisplayOrder(section)
	}
	return sections
}

// sectionDigest is what a watermark says of the records of its section.
func sectionDigest(todos []canonical.Map) string {
	records := make([][]byte, len(todos))
	for i, todo := range todos { // LoopX drops the fields that are null before it hashes
		maps.DeleteFunc(todo, func(_ string, value []byte) bool { return string(value) == "null" })
		records[i] = todo.Spell()
	}
	return authority.DigestOf(canonical.List(records...)).String()
}

// inDisplayOrder sorts Todos by index, those without one last, and then by id.
func inDisplayOrder(todos []canonical.Map) []canonical.Map {
	index := func(todo canonical.Map) int64 {
		if n, ok := canonical.Integer(todo["index"]); ok {
			return n
		}
		return math.MaxInt64
	}
	return slices.SortedFunc(slices.Values(todos), func(a, b canonical.Map) int {
		return cmp.Or(cmp.Compare(index(a), index(b)), canonical.CompareKeys(a.Text("todo_id"), b.Text("todo_id")))
	})
}

// verifyDisplay reads the result again: the Todos are those of the head, the prose is
// what it was, and rendering once more changes nothing.
func verifyDisplay(shown Shown, todos []canonical.Map, sections map[Role][]byte) error {
	d := Parse(shown.State)
	regions, err := d.findRegions()
	if err != nil {
		return err
	}
	if d.narrativeDigest(regions) != shown.Narrative || !bytes.Equal(replaceSections(d.src, d.byteRangesOf(regions), sections), shown.State) {
		return &RenderError{Reason: "prose_changed"}
	}
	listing, err := d.Read(Later)
	if err != nil {
		return err
	}
	return checkSameTodos(listing, todos)
}

// checkSameTodos compares rows that were read with the records of a head, as Markdown can
// show them, each way.
func checkSameTodos(listing *Listing, todos []canonical.Map) error {
	read := map[string]canonical.Map{}
	for _, row := range listing.importableRows() {
		read[row.TodoID] = markdownFields(row.record())
	}
	for _, todo := range todos {
		id := todo.Text("todo_id")
		if field := differingField(read[id], markdownFields(todo)); field != "" {
			return &RenderError{Reason: "parity_mismatch", TodoID: id, Field: field}
		}
		delete(read, id)
	}
	for id := range read {
		return &RenderError{Reason: "parity_mismatch", TodoID: id}
	}
	return nil
}

// differingField is a field in which two records differ, "" for none.
func differingField(a, b canonical.Map) string {
	for key := range b {
		if !bytes.Equal(a[key], b[key]) {
			return key
		}
	}
	for key := range a {
		if b[key] == nil {
			return key
		}
	}
	return ""
}

// Watermark is what a displayed section says of itself.
type Watermark struct {
	Role     Role
	Revision authority.Revision
	Records  string // SHA-256 of its records in canonical form
}

var watermarkPattern = lazyRegexp(`^<!-- loopx:todo-section-projection-v0 role=(user|agent|archive) provider_revision=([A-Za-z0-9_.:-]+) records_sha256=([a-f0-9]{64}) -->$`)

// Watermarks reads what the displayed sections of a state file say of themselves. Whether
// a display is missing, stale or edited is then a comparison with what Display makes.
// The error is a *SyntaxError.
func Watermarks(state []byte) ([]Watermark, error) {
	d := Parse(state)
	if err := d.checkReadable(Later); err != nil {
		return nil, err
	}
	regions, err := d.findRegions()
	if err != nil {
		return nil, err
	}
	var marks []Watermark
	for _, r := range regions {
		for i := r.start; i < r.bodyEnd; i++ {
			if m := watermarkPattern().FindStringSubmatch(d.lineText(i)); m != nil && Role(m[1]) == r.role {
				marks = append(marks, Watermark{Role: r.role, Revision: authority.Revision(m[2]), Records: m[3]})
			}
		}
	}
	return marks, nil
}

// Shows reads the watermarks of a state file, and whether the file shows all Todos of a head. It goes by their records:
// a commit that only touched a lease changes none, and LoopX leaves the file as it is then.
func Shows(state []byte, head authority.Canonical) (marks []Watermark, all bool, err error) {
	marks, err = Watermarks(state)
	if err != nil || len(marks) == 0 {
		return nil, false, err
	}
	sections := groupBySection(todosOf(head))
	for _, mark := range marks {
		if mark.Records != sectionDigest(sections[mark.Role]) {
			return marks, false, nil
		}
		delete(sections, mark.Role)
	}
	return marks, len(sections) == 0, nil
}

// Brings reports whether an import of a state file would bring the Todos of a head, and no others.
func Brings(state []byte, goal string, head authority.Canonical) bool {
	files := Files{Goal: goal, State: state, Mode: canonical.Text(canonical.Member(head, "handoff_mode"))}
	imported, err := Inspect(files, time.Time{}).Projection()
	if err != nil {
		return false
	}
	return maps.EqualFunc(groupBySection(todosOf(imported)), groupBySection(todosOf(head)), func(a, b []canonical.Map) bool {
		return sectionDigest(a) == sectionDigest(b)
	})
}
