package markdown

import (
	"encoding/json"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// Registered holds a Goal's agents and event logs from LoopX's registry.
type Registered struct {
	// Agents are the registered agents, normalised like claimed_by and without duplicates. They come from
	// coordination, the Goal itself and its spawn_policy, in that order.
	Agents []string
	// EventLogs are the paths of Todo event logs by the registry key that names them.
	EventLogs map[string]string
}

// RegistryEntry reads a Goal's entry from a registry document (schema "0.1", or the number 1 that a
// release candidate wrote). Relative paths are resolved against project. ok is false if the document is
// not a registry or has no such Goal.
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
	// LoopX also treats a value of the wrong type as absent.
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

// agentID returns the name in an item of an agent list, which is either a string or an object.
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
