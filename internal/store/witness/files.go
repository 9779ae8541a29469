package witness

import (
	"bytes"
	"cmp"
	"crypto/sha1"
	"encoding/hex"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Files is the raw content of a Goal's Markdown files: the state file, including its archive section, and the
// lease files by name.
type Files struct {
	Goal   string
	State  []byte
	Leases map[string][]byte
}

// LoadFiles reads a Goal's Markdown files, which must not be written meanwhile. It skips folders and files that
// are not named like a lease, such as locks and temporary files.
func LoadFiles(goal, stateFile, leaseDir string) (Files, error) {
	f := Files{Goal: goal, Leases: map[string][]byte{}}
	var err error
	if f.State, err = os.ReadFile(stateFile); err != nil {
		return f, err
	}
	entries, err := os.ReadDir(leaseDir)
	if errors.Is(err, fs.ErrNotExist) {
		return f, nil
	}
	if err != nil {
		return f, err
	}
	for _, e := range entries {
		if !strings.HasSuffix(e.Name(), ".json") || strings.HasPrefix(e.Name(), ".") || e.IsDir() {
			continue
		}
		if f.Leases[e.Name()], err = os.ReadFile(filepath.Join(leaseDir, e.Name())); err != nil {
			return f, err
		}
	}
	return f, nil
}

// Same reports whether both sets of files are identical, byte for byte.
func (f Files) Same(other Files) bool {
	return bytes.Equal(f.State, other.State) && maps.EqualFunc(f.Leases, other.Leases, bytes.Equal)
}

// FilesReading is the parsed content of a Goal's Markdown files.
type FilesReading struct {
	Name      string // the arm's name in reports
	files     Files
	doc       *markdownFile
	rows      []*todoRow // the Todos that belong in a head
	view      view
	skipped   []Unjudged
	classless int // Todos whose lines name no task class
}

// Unjudged is a part of the Markdown files that this reader cannot interpret, and why. It is left out on both
// sides of a comparison.
type Unjudged struct{ What, Why string }

// NotJudged lists the parts of the files that are left out of comparisons.
func (r *FilesReading) NotJudged() []Unjudged { return r.skipped }

// Without returns a reading whose comparisons skip some fields, which are given by the id of their Todo.
func (r *FilesReading) Without(fields map[string][]string) *FilesReading {
	masked := *r
	masked.view.ignored = maps.Clone(r.view.ignored)
	for id, names := range fields {
		masked.view.ignored[id] = slices.Concat(r.view.ignored[id], names)
	}
	return &masked
}

// ReadFiles parses Markdown files. It reports an inconsistency within them as a *Defect.
func ReadFiles(name string, f Files) (*FilesReading, error) {
	r := &FilesReading{Name: name, files: f, doc: newMarkdown(string(f.State)), view: newView(f.Goal)}
	var err error
	if r.view.mode, err = r.doc.handoffMode(); err != nil {
		return nil, err
	}
	rows, err := r.doc.parseTodos()
	if err != nil {
		return nil, err
	}
	for _, row := range r.skipEarlierOccurrences(rows) {
		if err := r.addTodo(row); err != nil {
			return nil, err
		}
	}
	if r.classless > 0 {
		r.skipped = append(r.skipped, Unjudged{"task_class of " + itoa(r.classless) + " Todos of arm " + r.Name,
			"some Todos name no class in Markdown, and the independent reader does not infer one as LoopX does"})
	}
	return r, r.addLeases()
}

// skipEarlierOccurrences leaves out the archived rows of a recurring Todo. Its id belongs to the active row, or else
// to the last one. A row with a decision stays, and is then reported as a duplicate.
func (r *FilesReading) skipEarlierOccurrences(rows []*todoRow) (kept []*todoRow) {
	owners := map[string]*todoRow{}
	for _, row := range rows {
		if id := row.fields["todo_id"].stringOrEmpty(); owners[id] == nil || owners[id].archived {
			owners[id] = row
		}
	}
	for _, row := range rows {
		id := row.fields["todo_id"].stringOrEmpty()
		if id != "" && row.archived && owners[id] != row && row.fields["decision_outcome"] == nil {
			r.skipped = append(r.skipped, Unjudged{"archived row at line " + itoa(row.from+1) + " of arm " + r.Name, "its id was used again, so it enters no head"})
			continue
		}
		kept = append(kept, row)
	}
	return kept
}

var derivedIDPattern = lazyRegexp(`^todo_[0-9a-f]{12}$`)

// roleFromDerivedID recovers a Todo's role from an id that LoopX derived as the SHA-1 of role, heading, position
// and text. It returns "" for any other id.
func (m *markdownFile) roleFromDerivedID(id, body string) string {
	if !derivedIDPattern().MatchString(id) {
		return ""
	}
	headings := m.firstHeadings()
	for n := 1; n <= len(m.lines); n++ {
		for _, role := range []string{"agent", "user"} {
			if derivedID(role, headings[role], n, body) == id {
				return role
			}
		}
	}
	return ""
}

func (m *markdownFile) firstHeadings() map[string]string {
	headings := map[string]string{}
	for i, line := range m.lines {
		heading, is := strings.CutPrefix(line, "## ")
		if role := sectionRole(heading); is && !m.hidden[i] && headings[role] == "" {
			headings[role] = collapseSpaces(heading)
		}
	}
	return headings
}

func derivedID(role, heading string, place int, body string) string {
	sum := sha1.Sum([]byte(strings.Join([]string{role, heading, itoa(place), body}, "|")))
	return "todo_" + hex.EncodeToString(sum[:6])
}

// addTodo adds a Todo to the view. It skips an archived one without an id or a role, which no head contains.
func (r *FilesReading) addTodo(row *todoRow) error {
	id := row.fields["todo_id"].stringOrEmpty()
	role := row.role
	if row.archived {
		role = row.fields["role"].stringOrEmpty()
		switch row.fields["task_class"].stringOrEmpty() {
		case "advancement_task", "continuous_monitor", "blocker": // only agents have these
			role = cmp.Or(role, "agent")
		case "user_gate", "user_action":
			role = cmp.Or(role, "user")
		}
		if role == "" {
			role = r.doc.roleFromDerivedID(id, row.text)
		}
		if id == "" || role == "" {
			r.skipped = append(r.skipped, Unjudged{"archived row at line " + itoa(row.from+1) + " of arm " + r.Name, "it has no id or no role and enters no head"})
			return nil
		}
	}
	if id == "" { // typed by hand: LoopX derives one from at most 500 characters of its text
		body := row.text
		if letters := []rune(body); len(letters) > 500 {
			body = strings.TrimSpace(string(letters[:499])) + "…"
		}
		id = derivedID(role, r.doc.firstHeadings()[role], len(r.view.order[role])+1, body)
		row.fields["todo_id"] = newText(id)
	}
	if r.view.todos[id] != nil {
		return fileDefect("identity", recordPath("todos", id), "the Todo stands there twice")
	}
	record, unsure := row.toRecord(role)
	if record.member("task_class") == nil && !row.unsure["task_class"] {
		r.view.ignoreField(id, "task_class")
		r.classless++
	}
	for _, field := range unsure {
		r.view.ignoreField(id, field)
		r.skipped = append(r.skipped, Unjudged{recordPath("todos", id) + "." + field + " of arm " + r.Name, "its spelling is not the plain one, which is all this reader knows"})
	}
	row.id = id
	r.rows = append(r.rows, row)
	r.view.todos[id] = markdownFields(record)
	if !row.archived {
		r.view.active[id] = true
		r.view.order[role] = append(r.view.order[role], id)
	}
	return nil
}

// addLeases checks all lease files and adds those of active Todos to the view. A head contains no other leases.
func (r *FilesReading) addLeases() error {
	for name, text := range r.files.Leases {
		id := strings.TrimSuffix(name, ".json")
		lease, err := parse(string(text))
		if err != nil {
			return fileDefect("format", recordPath("leases", id), err.Error())
		}
		if lease.stringMember("todo_id") != id || lease.stringMember("goal_id") != r.files.Goal {
			return fileDefect("identity", recordPath("leases", id), "the lease is of another Todo or Goal than its place")
		}
		if r.view.active[id] {
			r.view.leases[id] = lease
		}
	}
	return nil
}

func fileDefect(check, field, detail string) error {
	return &Defect{Check: check, Field: field, Detail: detail}
}

func recordPath(kind, id string) string { return kind + "[" + id + "]" }
