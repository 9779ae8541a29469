package legacy

import (
	"encoding/json"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/pathname"
	"github.com/loopx-project/loopx-migrate/internal/registry"
)

// Registered is what LoopX's registry says of a Goal beyond where its files are.
type Registered struct {
	// Agents are the registered agents, normalised as a claim is, without repeats: those
	// of coordination, of the Goal and of its spawn_policy, in that order.
	Agents []string
	// EventLogs are the paths of Todo event logs by the registry key that names them.
	EventLogs map[string]string
}

// RegistryEntry picks a Goal out of a registry document (schema "0.1"; a release
// candidate wrote the number 1). project is the folder that relative paths belong to.
// ok is false when the document is no registry or names no such Goal.
func RegistryEntry(document []byte, goal, project string) (entry Registered, ok bool) {
	parsed, err := registry.Parse(document)
	found := parsed.Entry(goal)
	if err != nil || found == nil {
		return entry, false
	}
	return parseRegistryEntry(found, project), true
}

func parseRegistryEntry(g registry.Object, project string) Registered {
	r := Registered{EventLogs: map[string]string{}}
	var coordination, spawn struct {
		Agents []any `json:"registered_agents"`
	}
	var own []any
	// What is not of the expected shape is as good as absent to LoopX too.
	_ = json.Unmarshal(g.Get("coordination"), &coordination)
	_ = json.Unmarshal(g.Get("registered_agents"), &own)
	_ = json.Unmarshal(g.Get("spawn_policy"), &spawn)
	for _, item := range slices.Concat(coordination.Agents, own, spawn.Agents) {
		if name := normalizeAgent(agentID(item)); name != "" && !slices.Contains(r.Agents, name) {
			r.Agents = append(r.Agents, name)
		}
	}
	for _, key := range []string{"state_event_log", "state_events_file", "event_log"} {
		if path := strip(g.Text(key)); path != "" {
			r.EventLogs[key] = pathname.Resolve(path, project)
		}
	}
	return r
}

// agentID takes an item of a list of agents: a name, or an object with one.
func agentID(item any) string {
	if name, is := item.(string); is {
		return name
	}
	fields, _ := item.(map[string]any)
	for _, key := range []string{"id", "agent_id", "name"} {
		if name, is := fields[key].(string); is && name != "" {
			return name
		}
	}
	return ""
}
