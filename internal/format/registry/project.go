package registry

import (
	"encoding/json"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// The keys of the lists that loopx project register and bind-session store in a registry, beside the Goals.
const (
	projectsKey = "projects"
	bindingsKey = "session_bindings"
)

// ProjectRecord holds a registry's data about a Goal outside the Goal's entry.
type ProjectRecord struct {
	// Project is the record that the entry's project_id names, or nil.
	Project json.RawMessage `json:"project,omitempty"`
	// Bindings are the sessions that have the Goal in their foreground.
	Bindings []json.RawMessage `json:"session_bindings,omitempty"`
}

// IsZero reports whether the record has neither a project nor bindings.
func (p ProjectRecord) IsZero() bool { return p.Project == nil && len(p.Bindings) == 0 }

func (r Registry) list(key string) (items []json.RawMessage) {
	_ = json.Unmarshal(r.fields.Get(key), &items) // ignore a value that is not a list, which LoopX cannot use either
	return items
}

func textField(item json.RawMessage, key string) string {
	fields, _ := ParseObject(item) // a value that is not an object has no keys
	return fields.Text(key)
}

// ProjectRecord returns the record of a Goal whose entry has the given project_id, which may be "".
func (r Registry) ProjectRecord(goal, project string) (p ProjectRecord) {
	for _, item := range r.list(projectsKey) {
		if project != "" && textField(item, "project_id") == project {
			p.Project = item
			break
		}
	}
	p.Bindings = slices.DeleteFunc(r.list(bindingsKey), func(item json.RawMessage) bool { return textField(item, "foreground_goal_id") != goal })
	return p
}

// Admissible returns a Goal's record without the parts that would change another Goal. A session that is bound to
// another Goal stays bound to it, and a project that another Goal belongs to keeps its current record.
func (r Registry) Admissible(goal string, p ProjectRecord) ProjectRecord {
	taken := map[string]bool{"": true} // LoopX refuses a list with a nameless or repeated session
	for _, item := range r.list(bindingsKey) {
		if textField(item, "foreground_goal_id") != goal {
			taken[textField(item, "session_id")] = true
		}
	}
	p.Bindings = slices.DeleteFunc(slices.Clone(p.Bindings), func(item json.RawMessage) bool {
		session := textField(item, "session_id")
		drop := taken[session]
		taken[session] = true
		return drop
	})
	project := textField(p.Project, "project_id")
	for id, entry := range r.Entries {
		if shared := r.ProjectRecord(goal, project).Project; id != goal && shared != nil && entry.Text("project_id") == project {
			p.Project = shared
		}
	}
	return p
}

// PutProjectRecord replaces a Goal's bindings, and the record of its project if p has one.
func (r *Registry) PutProjectRecord(goal string, p ProjectRecord) {
	if p.Project != nil {
		projects, id := r.list(projectsKey), textField(p.Project, "project_id")
		if i := slices.IndexFunc(projects, func(item json.RawMessage) bool { return textField(item, "project_id") == id }); i >= 0 {
			projects[i] = p.Project
		} else {
			projects = append(projects, p.Project)
		}
		r.fields.Set(projectsKey, List(projects))
	}
	if all := r.list(bindingsKey); len(all)+len(p.Bindings) > 0 {
		others := slices.DeleteFunc(all, func(item json.RawMessage) bool { return textField(item, "foreground_goal_id") == goal })
		r.fields.Set(bindingsKey, List(append(others, p.Bindings...)))
	}
}

// UnknownKeys lists the top-level keys that this package does not know.
func (r Registry) UnknownKeys() (keys []string) {
	known := []string{"schema_version", "registry_role", "updated_at", "common_runtime_root", "goals",
		projectsKey, bindingsKey, stopsKey, removalsKey, lifetimesKey}
	for _, field := range r.fields {
		if !slices.Contains(known, field.Key) {
			keys = append(keys, field.Key)
		}
	}
	return keys
}

// ListDefaultStateFiles returns the state files that a project has where LoopX creates them.
func ListDefaultStateFiles(project string) []string {
	const pattern = "/goals/*/ACTIVE_GOAL_STATE.md"
	return append(pathname.Glob(project, ".loopx"+pattern), pathname.Glob(project, ".codex"+pattern)...)
}
