package loopx

import (
	"encoding/json"
	"maps"
	"path/filepath"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
)

const stateFile = "ACTIVE_GOAL_STATE.md"

// Copy is a disposable copy of a Goal that LoopX may write to.
type Copy struct {
	Project   string
	Place     authority.Place
	EventLogs map[string]string // by registry key
	Agents    []string          // registered in addition to the Goal's own
	// Settings are further keys of the copy's registry entry.
	Settings map[string]any
}

// StateFile is where the copy's registry expects the Markdown file.
func (c Copy) StateFile() string { return filepath.Join(c.Project, stateFile) }

// Register writes the copy's registry: the Goal's entry in the source registry,
// with the copy's paths.
func (c Copy) Register(source []byte) (Goal, error) {
	g := Goal{Registry: filepath.Join(c.Project, ".loopx", "registry.json"), Place: c.Place}
	text, err := c.buildRegistry(source)
	if err != nil {
		return g, err
	}
	if err := atomicfile.MkdirAll(filepath.Dir(g.Registry), 0o700); err != nil {
		return g, err
	}
	return g, atomicfile.Replace(g.Registry, 0o600, text)
}

// copiedEntryKeys are the keys of a Goal's registry entry that a copy gets. Any other key may hold a path, and no
// path in a copy may lead back to the source.
var copiedEntryKeys = []string{"id", "domain", "status", "activation", "role", "parent_goal_id", "registered_agents", "spawn_policy", "execution_profile",
	"goal_instance_id", "quota"}

func (c Copy) buildRegistry(source []byte) ([]byte, error) {
	goal := c.Place.GoalID()
	parsed, err := registry.Parse(source)
	if err != nil {
		return nil, &fence.RegistryError{Reason: "registry_unreadable", Detail: "the registry is not the JSON that LoopX writes"}
	}
	original := parsed.Entry(goal)
	if original == nil {
		return nil, &fence.RegistryError{Reason: "goal_not_registered", Detail: "the registry has no Goal " + goal}
	}
	entry := map[string]any{"repo": c.Project, "state_file": stateFile}
	for _, key := range copiedEntryKeys {
		if original.Get(key) != nil {
			entry[key] = original.Get(key)
		}
	}
	var adapter struct { // LoopX's status and quota skip a Goal without an adapter
		Kind   string `json:"kind"`
		Status string `json:"status"`
	}
	if json.Unmarshal(original.Get("adapter"), &adapter) == nil {
		entry["adapter"] = adapter
	}
	maps.Copy(entry, c.Settings)
	for key, path := range c.EventLogs {
		entry[key] = path
	}
	registered, _ := markdown.RegistryEntry(source, goal, "/") // it was found just now
	for _, agent := range c.Agents {
		if !slices.Contains(registered.Agents, agent) {
			registered.Agents = append(registered.Agents, agent)
		}
	}
	coordination := map[string]any{}
	var was map[string]json.RawMessage
	if json.Unmarshal(original.Get("coordination"), &was) == nil {
		for _, key := range []string{"write_scope", "requires_parent_approval", "agent_model", "todo_lifecycle_authority"} {
			if was[key] != nil {
				coordination[key] = was[key]
			}
		}
	}
	coordination["registered_agents"] = registered.Agents
	entry["coordination"] = coordination
	schema := parsed.Schema()
	if schema == nil {
		schema = json.RawMessage(`"0.1"`)
	}
	return json.MarshalIndent(map[string]any{"schema_version": schema, "common_runtime_root": c.Place.Root(), "goals": []any{entry}}, "", "  ")
}
