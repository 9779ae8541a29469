package witness

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
)

// Checks of legacy files against the head of a store.
const (
	CheckTodos  = "files_todos"
	CheckLeases = "files_leases"
	CheckPlaces = "files_places" // the order in which active Todos stand in their section
	CheckMode   = "files_mode"
)

// FilesProjection names what of a head legacy files can show: docs/legacy-format.md.
const FilesProjection = "loopx_migrate_legacy_v1"

// view is a head in the projection FilesProjection.
type view struct {
	goal, mode    string
	todos, leases map[string]*value
	active        map[string]bool
	order         map[string][]string // of active Todos, by role
	ignored       map[string]bool     // fields of Todos that nobody judges
}

func newView(goal string) view {
	return view{goal: goal, todos: map[string]*value{}, leases: map[string]*value{}, active: map[string]bool{}, order: map[string][]string{}, ignored: map[string]bool{}}
}

func (v view) ignoreField(id, field string) { v.ignored[id+" "+field] = true }

// toRecord is a Todo as its lines have it, and the fields this reader is not sure of.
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

// validationDigest is the digest of a private declaration, which stands for it in a record.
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
	return digest(newObject(members).canonical()), sure
}

// storeOnlyFields are the members of a record that legacy files do not carry.
var storeOnlyFields = []string{"index", "source_section", "schema_version", "resume_condition", "resume_ready", "created_by", "completion_result", "handoff_note",
	"completion_validation_revision", "completion_validation_revision_history"}

var priorityLabel = lazyRegexp(`^_B_*\[([Pp][0-4](?:(?:-|_B_)[^\]]*)?)\](.+)$`)

// markdownFields is a record without what files do not carry. A priority label in the text
// counts where the record has none of its own.
func markdownFields(record *value) *value {
	members := map[string]*value{}
	for key, v := range record.members {
		empty := v.kind == null || v.kind == list && len(v.list) == 0
		if !empty && !slices.Contains(storeOnlyFields, key) {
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

// viewOfHead is the view of a store's head.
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

// CompareFiles holds legacy files against the head of a store, through the projection
// FilesProjection. The order of the Todos is compared as far as the records of the head
// know their place; without two that do, the check CheckPlaces is missing.
func CompareFiles(files *FilesReading, store *Reading) Comparison {
	return Comparison{Left: files.Name, Right: store.Name(), Checks: compareViews(files.view, viewOfHead(store.header.head), store.header.cursor)}
}

// AskFiles holds the head that the rest of this program made of legacy files against
// what was read here: one check, of all that CompareFiles looks at.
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

// compareValues compares two values and names the first member where they part.
func (c *viewComparer) compareValues(at string, a, b *value) {
	check := &c.checks[len(c.checks)-1]
	check.Compared++
	if a != nil && b != nil && a.canonical() == b.canonical() {
		return
	}
	if a != nil && b != nil {
		var path string
		path, a, b = firstDifference(a, b)
		at += path
	}
	check.addFinding(Finding{Cursor: c.cursor, Field: at, Left: digestOrAbsent(a), Right: digestOrAbsent(b)})
}

// compareRecords compares the records of both sides by id, and how many there are.
func (c *viewComparer) compareRecords(kind string, a, b map[string]*value, ignored map[string]bool) {
	count := func(records map[string]*value) *value { return newText(strconv.Itoa(len(records))) }
	ids := slices.Concat(slices.Collect(maps.Keys(a)), slices.Collect(maps.Keys(b)))
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		x, y := a[id], b[id]
		for key := range ignored {
			if of, field, _ := strings.Cut(key, " "); of == id && x != nil && y != nil {
				x, y = x.withMember(field, nil), y.withMember(field, nil)
			}
		}
		c.compareValues(recordPath(kind, id), x, y)
	}
	c.compareValues(kind, count(a), count(b))
}

// compareOrder compares the order of those Todos that both sides know a place of.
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
