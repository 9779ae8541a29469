package witness

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
)

// Names of the checks that compare Markdown files with the head of a store.
const (
	CheckTodos  = "files_todos"
	CheckLeases = "files_leases"
	CheckPlaces = "files_places" // the order of the active Todos within their section
	CheckMode   = "files_mode"
)

// FilesProjection names the part of a head that Markdown files can represent; see docs/reference/legacy-format.md.
const FilesProjection = "loopx_migrate_legacy_v1"

// view is a head reduced to the fields that Markdown files can represent (FilesProjection).
type view struct {
	goal, mode    string
	todos, leases map[string]*value
	active        map[string]bool
	order         map[string][]string // ids of the active Todos in order, by role
	ignored       map[string][]string // Todo fields that are not compared, by id
}

func newView(goal string) view {
	return view{goal: goal, todos: map[string]*value{}, leases: map[string]*value{}, active: map[string]bool{}, order: map[string][]string{}, ignored: map[string][]string{}}
}

func (v view) ignoreField(id, field string) { v.ignored[id] = append(v.ignored[id], field) }

// toRecord converts a Todo's lines to a record. It also returns the fields that this reader could not parse with
// certainty.
func (t *todoRow) toRecord(role string) (_ *value, unsure []string) {
	state := "active"
	if t.archived {
		state = "archive"
	}
	members := map[string]*value{}
	for key, v := range t.fields {
		if !strings.HasPrefix(key, "validation_") {
			members[key] = v
		}
	}
	members["role"], members["status"], members["text"], members["archive_state"] = newText(role), newText(t.status), newText(t.text), newText(state)
	members["done"] = &value{kind: boolean, printed: strconv.FormatBool(t.status == "done" || t.status == "deferred")}
	unsure = slices.Sorted(maps.Keys(t.unsure))
	if sum, sure := t.validationDigest(); sum != "" {
		members["completion_validation_required"], members["completion_validation_sha256"] = &value{kind: boolean, printed: "true"}, newText(sum)
		if !sure {
			unsure = append(unsure, "completion_validation_required", "completion_validation_sha256")
		}
	}
	return newObject(members), unsure
}

// validationDigest returns the digest that replaces a Todo's private validation command in its record.
func (t *todoRow) validationDigest() (sum string, sure bool) {
	members, any := map[string]*value{}, false
	sure = true
	for _, key := range []string{"validation_command", "validation_command_argv", "validation_label", "validation_timeout_seconds"} {
		v := t.fields[key]
		any = any || v != nil || t.unsure[key]
		sure = sure && !t.unsure[key]
		members[key] = textOrNull(v.stringOrEmpty())
		if v == nil || key == "validation_command" || key == "validation_label" {
			continue
		}
		parsed, err := parse(v.str)
		if err != nil || key == "validation_command_argv" && parsed.kind != list || key == "validation_timeout_seconds" && parsed.kind != number {
			sure = false
			continue
		}
		members[key] = parsed
	}
	if !any {
		return "", true
	}
	return newObject(members).digest(), sure
}

// rowFields are the fields of a Todo record that Markdown files contain without a metadata key.
var rowFields = []string{"done", "text", "priority", "title", "archive_state",
	"completion_validation_required", "completion_validation_sha256"}

// isInMarkdown reports whether Markdown files contain a field of a Todo record.
func isInMarkdown(field string) bool {
	return metadataKinds[field] != "" && !strings.HasPrefix(field, "validation_") || slices.Contains(rowFields, field)
}

var priorityLabel = lazyRegexp(`^_B_*\[([Pp][0-4](?:(?:-|_B_)[^\]]*)?)\](.+)$`)

// markdownFields returns the fields of a record that Markdown files contain, unless empty. A missing priority or
// title is taken from the priority label in the text, such as "[P1]".
func markdownFields(record *value) *value {
	members := map[string]*value{}
	for key, v := range record.members {
		empty := v.kind == null || v.kind == list && len(v.list) == 0
		if !empty && isInMarkdown(key) {
			members[key] = v
		}
	}
	found := priorityLabel().FindStringSubmatch(record.stringMember("text"))
	if found == nil {
		return newObject(members)
	}
	if members["priority"] == nil {
		members["priority"] = newText(strings.ToUpper(found[1]))
	}
	if members["title"] == nil {
		members["title"] = newText(collapseSpaces(found[2]))
	}
	return newObject(members)
}

// viewOfHead reduces a store's head to the fields that Markdown files can represent.
func viewOfHead(head *value) view {
	v := newView(head.stringMember("goal_id"))
	v.mode = head.stringMember("handoff_mode")
	places := map[string]int{}
	for _, todo := range head.listMember("todos") {
		id := todo.stringMember("todo_id")
		v.todos[id] = markdownFields(todo)
		v.active[id] = todo.stringMember("archive_state") != "archive"
		if at := todo.member("index"); v.active[id] && at != nil && at.kind == number {
			places[id], _ = strconv.Atoi(at.canonical())
			role := todo.stringMember("role")
			v.order[role] = append(v.order[role], id)
		}
	}
	for _, ids := range v.order {
		slices.SortStableFunc(ids, func(a, b string) int { return cmp.Compare(places[a], places[b]) })
	}
	for _, lease := range head.listMember("leases") {
		if id := lease.stringMember("todo_id"); v.active[id] || v.todos[id] == nil {
			v.leases[id] = lease
		}
	}
	return v
}

// CompareFiles compares Markdown files with the head of a store, reduced to FilesProjection. The order of Todos is
// compared only for records that have an index; with fewer than two of those, CheckPlaces is omitted.
func CompareFiles(files *FilesReading, store *Reading) Comparison {
	return Comparison{Left: files.Name, Right: store.Name(), Checks: compareViews(files.view, viewOfHead(store.header.head), store.header.cursor)}
}

// AskFiles compares the head that the rest of this program built from Markdown files with this package's reading
// of the same files. It makes the comparisons of CompareFiles, and reports them as one check.
func AskFiles(files *FilesReading, head authority.Canonical) (Check, error) {
	all := Check{Name: CheckAnswers}
	made, err := parse(string(head))
	if err != nil {
		return all, err
	}
	for _, check := range compareViews(files.view, viewOfHead(made), 0) {
		all.Compared, all.Total = all.Compared+check.Compared, all.Total+check.Total
		all.Findings = append(all.Findings, check.Findings...)
	}
	return all, nil
}

func compareViews(files, head view, cursor uint64) []Check {
	c := viewComparer{cursor: authority.Cursor(cursor)}
	c.beginCheck(CheckMode)
	c.compareValues("goal_id", newText(files.goal), newText(head.goal))
	c.compareValues("handoff_mode", newText(files.mode), newText(head.mode))
	c.beginCheck(CheckTodos)
	c.compareRecords("todos", files.todos, head.todos, files.ignored)
	c.beginCheck(CheckLeases)
	c.compareRecords("leases", files.leases, head.leases, nil)
	c.beginCheck(CheckPlaces)
	for _, role := range []string{"user", "agent"} {
		c.compareOrder(role, files.order[role], head.order[role])
	}
	return slices.DeleteFunc(c.checks, func(check Check) bool { return check.Compared == 0 })
}

type viewComparer struct {
	cursor authority.Cursor
	checks []Check
}

func (c *viewComparer) beginCheck(name string) { c.checks = append(c.checks, Check{Name: name}) }

// compareValues compares two values and reports the first member in which they differ.
func (c *viewComparer) compareValues(at string, a, b *value) {
	check := &c.checks[len(c.checks)-1]
	check.Compared++
	if a != nil && b != nil && a.equals(b) {
		return
	}
	if a != nil && b != nil {
		var path string
		path, a, b = firstDifference(a, b)
		at += path
	}
	f := Finding{Cursor: c.cursor, Field: at}
	f.setValues(a, b)
	check.addFinding(f)
}

// compareRecords compares the records of both sides by id, and their number.
func (c *viewComparer) compareRecords(kind string, a, b map[string]*value, ignored map[string][]string) {
	count := func(records map[string]*value) *value { return newText(strconv.Itoa(len(records))) }
	ids := slices.Concat(slices.Collect(maps.Keys(a)), slices.Collect(maps.Keys(b)))
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		x, y := a[id], b[id]
		for _, field := range ignored[id] {
			if x != nil && y != nil {
				x, y = x.withMember(field, nil), y.withMember(field, nil)
			}
		}
		c.compareValues(recordPath(kind, id), x, y)
	}
	c.compareValues(kind, count(a), count(b))
}

// compareOrder compares the order of the Todos whose position is known on both sides.
func (c *viewComparer) compareOrder(role string, a, b []string) {
	only := func(ids, in []string) *value {
		there := map[string]bool{}
		for _, id := range in {
			there[id] = true
		}
		var kept []*value
		for _, id := range ids {
			if there[id] {
				kept = append(kept, newText(id))
			}
		}
		return newList(kept)
	}
	if x, y := only(a, b), only(b, a); len(x.list) > 1 {
		c.compareValues("places."+role, x, y)
	}
}
