package parts

import (
	"encoding/json"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/format/registry"
)

// Group is the kind of a key in a Goal's registry entry.
type Group uint8

const (
	// Policy keys hold the owner's settings and descriptions. They are backed up, and shared with joined hosts.
	Policy Group = iota
	// Identity keys tie the Goal to its folders and its creation. They are backed up, and a restore adapts them.
	Identity
	// Binding keys connect the Goal to this host's private settings and accounts. They are backed up.
	Binding
	// External keys name a server, an extension, or a path that LoopX writes to. A restore never installs them.
	External
	// Derived keys are written by LoopX into the machine's registry only.
	Derived
	// Command keys hold a command that LoopX passes to an agent. They are backed up, and a restore lists them.
	Command
)

// Reach returns where the keys of a group are copied to.
func (g Group) Reach() Reach {
	switch g {
	case Policy:
		return Follows
	case External, Derived:
		return Stays
	default:
		return Travels
	}
}

// keysByGroup lists the key paths of each group, with dots between the levels. A final * matches any suffix.
var keysByGroup = map[Group][]string{
	Policy: {"activation", "activation_state", "quota", "adapter", "waiting_on", "workspace_guard_policy", "guards",
		"execution_profile", "spawn_policy", "explore_graph", "control_plane", "status", "role", "domain", "display_name",
		"parent_goal_id", "authority_sources", "authority_registry", "attention_status", "recommended_action",
		"operator_question", "next_handoff_condition", "objective", "brief", "coordination",
		"coordination.registered_agents", "coordination.agent_work_modes", "coordination.write_scope",
		"coordination.checkpointed_boundary_authority", "coordination.requires_parent_approval", "coordination.agent_profiles",
		"coordination.peer_task_coordination", "coordination.agent_model", "coordination.supervisor",
		"coordination.todo_lifecycle_authority"},
	Identity: {"id", "repo", "state_file", "creation_operation_id", "project_id", "goal_instance_id",
		"coordination.storage_target", "coordination.thread_agent_bindings", "coordination.runtime_shadow",
		"coordination.authority_shadow", "coordination.completed_migrations", "provenance", "lifetime"},
	Binding: {"spawn_policy.execution_config", "control_plane.issue_fix", "control_plane.lark_*",
		"control_plane.reward_memory", "control_plane.periodic_report"},
	External: {"remote_authority", "external_capability_bindings", "state_event_log", "state_events_file", "event_log"},
	Derived:  {"source_registry", "synced_at", "authority_source_count"},
	Command:  {"next_probe"},
}

// GroupOf classifies a key by its path from the top of the entry. A key that is not in the table
// counts as Policy, so that a restriction which a later LoopX adds is obeyed on every host.
func GroupOf(path ...string) (group Group, known bool) {
	name := strings.Join(path, ".")
	for group, listed := range keysByGroup {
		for _, key := range listed {
			if prefix, wild := strings.CutSuffix(key, "*"); name == key || wild && strings.HasPrefix(name, prefix) {
				return group, true
			}
		}
	}
	return Policy, false
}

// Summarized reports whether the machine's registry has only LoopX's summary of a top-level key.
func Summarized(key string) bool { return key == "authority_sources" || key == "authority_registry" }

// FromGlobal rebuilds a project's entry from its copy in the machine's registry. The keys that the copy only
// summarizes come from full.
func FromGlobal(copied, full registry.Object) registry.Object {
	entry := slices.DeleteFunc(slices.Clone(copied), func(f registry.Field) bool {
		group, _ := GroupOf(f.Key)
		return group == Derived || Summarized(f.Key)
	})
	for _, f := range full {
		if Summarized(f.Key) {
			entry.Set(f.Key, f.Value)
		}
	}
	return entry
}

// Travelling returns the entry without the keys that stay on their host, and the names of the External keys that
// it removed.
func Travelling(entry registry.Object) (kept registry.Object, external []string) {
	kept = slices.DeleteFunc(slices.Clone(entry), func(f registry.Field) bool {
		group, _ := GroupOf(f.Key)
		if group == External {
			external = append(external, f.Key)
		}
		return group.Reach() == Stays
	})
	return kept, external
}

var (
	commandKey = regexp.MustCompile(`(?i)(^|_)(commands?|argv|probe)$`)
	secretKey  = regexp.MustCompile(`(?i)(^|_)(secret|password|token|api_key|credentials?)$`)
	hostPath   = regexp.MustCompile(`(?i)^\s*(/|\\|~[^\s/\\]*[/\\]|[a-z]:[/\\]|file:)|\.loopx[/\\]+(\.[/\\]+)*config\b`)
)

// IsCommandKey reports whether a JSON key, in any of LoopX's files, is named like one that holds a command.
func IsCommandKey(key string) bool { return commandKey.MatchString(key) }

// IsHostPath reports whether a text is an absolute path, or points into the private .loopx/config.
func IsHostPath(text string) bool { return hostPath.MatchString(text) }

// IsSentenceKey reports whether a top-level key of an entry or of the front matter holds sentences for agents.
// One may begin like a path, as "/api/v1 is frozen" does.
func IsSentenceKey(key string) bool { return key == "guards" || key == "objective" }

// maxDepth limits the work spent on an entry from another host. Values nested deeper are withheld.
const maxDepth = 32

// PolicyOf returns the part of an entry that is shared with joined hosts. At any depth it withholds commands,
// secrets, absolute paths and references to .loopx/config, but never a sentence for agents (see IsSentenceKey).
// withheld lists the key paths of those values and of the Binding keys, such as "authority_sources[2]" or
// "adapter.command". Both the sender and the receiver of a policy use it.
func PolicyOf(entry registry.Object) (policy registry.Object, withheld []string) {
	var f policyFilter
	policy = f.filterObject(entry, nil, "")
	return policy, f.withheld
}

type policyFilter struct{ withheld []string }

// filterObject filters the members of an object. path is the object's key path, and label is that path formatted
// for messages.
func (f *policyFilter) filterObject(o registry.Object, path []string, label string) registry.Object {
	kept := registry.Object{}
	for _, field := range o {
		path, label := append(slices.Clip(path), field.Key), strings.TrimPrefix(label+"."+field.Key, ".")
		switch group, _ := GroupOf(path...); {
		case group == Identity, group == Derived, group == Command: // each host keeps its own value
		case group != Policy, IsHostPath(field.Key), (IsCommandKey(field.Key) || secretKey.MatchString(field.Key)) && !isBoolOrNull(field.Value):
			f.withheld = append(f.withheld, label)
		default:
			if value := f.filterValue(field.Value, path, label); value != nil {
				kept = append(kept, registry.Field{Key: field.Key, Value: value})
			}
		}
	}
	return kept
}

// filterValue returns the part of a value that may be shared, or nil.
func (f *policyFilter) filterValue(value json.RawMessage, path []string, label string) json.RawMessage {
	var text string
	var list []json.RawMessage
	object, err := registry.ParseObject(value)
	switch {
	case len(path) > maxDepth:
	case err == nil:
		return f.filterObject(object, path, label).JSON()
	case json.Unmarshal(value, &list) == nil && list != nil:
		var kept []json.RawMessage
		for i, item := range list {
			if item = f.filterValue(item, append(slices.Clip(path), "[]"), label+"["+strconv.Itoa(i)+"]"); item != nil {
				kept = append(kept, item)
			}
		}
		return registry.List(kept)
	case strings.HasPrefix(strings.TrimSpace(string(value)), "{"): // the object has too many keys to be examined
	case json.Unmarshal(value, &text) != nil || !IsHostPath(text), IsSentenceKey(path[0]) && (len(path) == 1 || len(path) == 2 && path[1] == "[]"):
		return value
	}
	f.withheld = append(f.withheld, label)
	return nil
}

// isBoolOrNull reports whether a value is true, false or null. Such a value cannot be a command, as in
// "allow_commands": false.
func isBoolOrNull(value json.RawMessage) bool {
	return slices.Contains([]string{"true", "false", "null"}, string(value))
}

// WithPolicy returns the local entry with its policy replaced by that of another entry. Policy keys
// that the other lacks are removed. What PolicyOf leaves out of the local entry stays, except in lists.
func WithPolicy(local, other registry.Object) registry.Object {
	own, _ := PolicyOf(local)
	wanted, _ := PolicyOf(other)
	return replacePolicy(local, own, wanted)
}

// replacePolicy returns local with its policy, own, replaced by wanted. It keeps the order and formatting of
// unchanged keys.
func replacePolicy(local, own, wanted registry.Object) registry.Object {
	result := slices.Clone(local)
	for _, field := range own {
		want := wanted.Get(field.Key)
		inner, errLocal := registry.ParseObject(local.Get(field.Key))
		innerOwn, _ := registry.ParseObject(field.Value)
		innerWanted, errWanted := registry.ParseObject(want)
		switch {
		case string(want) == string(field.Value):
		case errLocal == nil && (errWanted == nil || want == nil):
			if inner = replacePolicy(inner, innerOwn, innerWanted); len(inner) > 0 || want != nil {
				result.Set(field.Key, inner.JSON())
			} else {
				result.Delete(field.Key)
			}
		case want == nil:
			result.Delete(field.Key)
		default:
			result.Set(field.Key, want)
		}
	}
	for _, field := range wanted {
		if own.Get(field.Key) == nil {
			result.Set(field.Key, field.Value)
		}
	}
	return result
}
