package markdown

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// field describes one key of LoopX 2.1.1's Todo metadata: how its decoded token becomes a canonical JSON
// value of the record, and how that value becomes a token again. laterOnly marks keys that LoopX 0.5.1
// does not know.
type field struct {
	key       string
	read      func(token string) []byte // returns nil if LoopX ignores the token
	write     func(value []byte) (token string, ok bool)
	laterOnly bool
	// private fields hold this host's validation commands, and are never stored in a record.
	private bool
}

// fields lists the metadata keys in the order in which LoopX writes them.
var fields = []field{
	{key: "todo_id", read: readTodoID},
	{key: "status", read: enumReader("open", "done", "blocked", "deferred")},
	{key: "role", read: enumReader("user", "agent"), laterOnly: true},
	{key: "task_class", read: enumReader("advancement_task", "continuous_monitor", "user_gate", "user_action", "blocker")},
	{key: "action_kind", read: patternReader(lazyRegexp(`^[a-z][a-z0-9_-]{0,63}$`))},
	{key: "task_domain", read: patternReader(lazyRegexp(`^[a-z][a-z0-9_.-]{0,63}$`))},
	{key: "capability_binding_ref", read: patternReader(lazyRegexp(`^[a-z][a-z0-9_.-]{0,31}:[a-z][a-z0-9_.:-]{2,95}$`))},
	{key: "task_repository", read: readRepository},
	{key: "continuation_policy", read: enumReader("independent_handoff", "same_agent_non_delivery")},
	{key: "removed_continuation_policy", read: enumReader("primary_review", "review_handoff"), laterOnly: true},
	{key: "required_write_scopes", read: readWriteScopes, write: writeList},
	{key: "required_capabilities", read: readCapabilities, write: writeList},
	{key: "target_capabilities", read: readCapabilities, write: writeList},
	{key: "explore_result_node_refs", read: readNodeRefs, write: writeList},
	{key: "decision_scope", read: readScope, write: writeScope},
	{key: "required_decision_scopes", read: readScopes, write: writeScopes},
	{key: "decision_outcome", read: readDecision},
	{key: "decision_scope_outcomes", read: readOutcomes, write: writeOutcomes},
	{key: "claimed_by", read: readAgent},
	{key: "last_actor_agent_id", read: readAgent, laterOnly: true},
	{key: "bound_agent", read: readAgent},
	{key: "goal_bound", read: readGate, write: writeScalar},
	{key: "blocks_agent", read: readAgent},
	{key: "excluded_agents", read: readExcludedAgents, write: writeList},
	{key: "global_gate", read: readGate, write: writeScalar},
	{key: "unblocks_todo_id", read: readTodoID},
	{key: "successor_todo_ids", read: readTodoIDs, write: writeList},
	{key: "completion_continuation", read: enumReader("active_goal", "successor", "no_followup")},
	{key: "completion_recovery", read: enumReader("same_turn_terminal_closeout", "lifecycle_reentry_terminal_closeout")},
	{key: "replan_obligation_id", read: readReplan},
	{key: "resume_when", read: readResume},
	{key: "resume_monitor_generation", read: readGeneration, write: writeScalar, laterOnly: true},
	{key: "no_followup", read: readNoFollowup, write: writeScalar},
	{key: "target_key", read: readText},
	{key: "monitor_effect_id", read: readText, laterOnly: true},
	{key: "cadence", read: readText},
	{key: "next_due_at", read: readText},
	{key: "expires_at", read: readText},
	{key: "last_checked_at", read: readText},
	{key: "result_hash", read: readText},
	{key: "consecutive_no_change", read: readText},
	{key: "material_change", read: readText},
	{key: "material_change_generation", read: readGeneration, write: writeScalar, laterOnly: true},
	{key: "max_no_change_before_replan", read: readText},
	{key: "watch_only", read: readText},
	{key: "note", read: readText},
	{key: "evidence", read: readText},
	{key: "reason", read: readText},
	{key: "completed_at", read: readText},
	{key: "updated_at", read: readText},
	{key: "completion_turn_key", read: readText},
	{key: "completion_receipt_id", read: readText, laterOnly: true},
	{key: "validation_command", read: readText, private: true},
	{key: "validation_command_argv", read: readText, private: true},
	{key: "validation_label", read: readText, private: true},
	{key: "validation_timeout_seconds", read: readText, private: true},
	{key: "superseded_by", read: readTodoID},
}

var (
	readTodoID   = patternReader(todoIDPattern)
	readDecision = enumReader("approve", "reject", "cancel")
)

var todoIDPattern = lazyRegexp(`^todo_[a-z0-9_-]{3,64}$`)

// fieldOf returns the field with this key, or nil if the grammar does not know it.
func fieldOf(reading Reading, key string) *field {
	f := fieldsByKey[key]
	if f == nil || reading == Release051 && f.laterOnly {
		return nil
	}
	return f
}

var fieldsByKey = func() map[string]*field {
	byKey := make(map[string]*field, len(fields))
	for i := range fields {
		byKey[fields[i].key] = &fields[i]
	}
	return byKey
}()

// readField returns the record's key and value for a token. The key is "" if it is unknown, and the value
// is nil if LoopX ignores it. A continuation policy that LoopX has removed is kept under a separate key.
func readField(key, token string) (string, []byte) {
	f := fieldOf(Later, key)
	if f == nil {
		return "", nil
	}
	value := f.read(token)
	if value == nil && key == "continuation_policy" {
		const removed = "removed_continuation_policy"
		if value = fieldOf(Later, removed).read(token); value != nil {
			return removed, value
		}
	}
	return key, value
}

// encodeToken converts a value to a token. ok is false if the token would not read back as the same value.
func (f *field) encodeToken(value []byte) (token string, ok bool) {
	write := f.write
	if write == nil {
		write = writeString
	}
	token, ok = write(value)
	return token, ok && token == collapseSpaces(token) && string(f.read(token)) == string(value)
}

func jsonString(s string) []byte { return canonical.AppendString(make([]byte, 0, len(s)+2), s) }

func patternReader(shape func() *regexp.Regexp) func(string) []byte {
	return func(token string) []byte { return readText(matchOrEmpty(shape, lower(strip(token)))) }
}

func enumReader(words ...string) func(string) []byte {
	return func(token string) []byte {
		if token = lower(strip(token)); !slices.Contains(words, token) {
			return nil
		}
		return jsonString(token)
	}
}

func readText(token string) []byte {
	if token == "" {
		return nil
	}
	return jsonString(token)
}

var replanPattern = lazyRegexp(`^replan-[a-f0-9]{16}$`)

func readReplan(token string) []byte { return readText(matchOrEmpty(replanPattern, token)) }

var agentPattern = lazyRegexp(`^[a-z][a-z0-9_.:@-]{0,79}$`)

func normalizeAgent(token string) string {
	return matchOrEmpty(agentPattern, strings.ReplaceAll(lower(collapseSpaces(token)), " ", "-"))
}

// matchOrEmpty returns text if it matches the pattern, and "" otherwise.
func matchOrEmpty(shape func() *regexp.Regexp, text string) string {
	if !shape().MatchString(text) {
		return ""
	}
	return text
}

func readAgent(token string) []byte { return readText(normalizeAgent(token)) }

func readExcludedAgents(token string) []byte {
	names := normalizeItems(strings.Split(token, ","), normalizeAgent)
	slices.Sort(names)
	return distinctJSONList(names)
}

// normalizeItems applies read to each item, and drops those for which it returns "".
func normalizeItems(parts []string, read func(string) string) []string {
	var found []string
	for _, part := range parts {
		if item := read(part); item != "" {
			found = append(found, item)
		}
	}
	return found
}

// distinctJSONList encodes items as a JSON list without duplicates, or returns nil if there are none.
func distinctJSONList(items []string) []byte {
	var distinct []string
	for _, item := range items {
		if !slices.Contains(distinct, item) {
			distinct = append(distinct, item)
		}
	}
	if distinct == nil {
		return nil
	}
	return canonical.ListOfTexts(distinct)
}

// splitList splits a list as LoopX does: at commas, semicolons and vertical bars.
func splitList(token string) []string {
	return strings.FieldsFunc(token, func(r rune) bool { return r == ',' || r == ';' || r == '|' })
}

const maxScopeLength = 160 // code points

func readWriteScopes(token string) []byte {
	return distinctJSONList(normalizeItems(splitList(token), func(part string) string {
		scope := collapseSpaces(part)
		if len([]rune(scope)) > maxScopeLength || hasPrefix(scope, "/") || hasPrefix(scope, "~") ||
			slices.Contains(strings.Split(scope, "/"), "..") || strings.ContainsFunc(scope, isSpace) || strings.ContainsAny(scope, "<>") {
			return ""
		}
		return scope
	}))
}

var capabilityPattern = lazyRegexp(`^[a-z][a-z0-9_:-]{0,63}$`)

func readCapabilities(token string) []byte {
	return distinctJSONList(normalizeItems(splitList(token), func(part string) string {
		return matchOrEmpty(capabilityPattern, strings.NewReplacer("-", "_", " ", "_").Replace(lower(collapseSpaces(part))))
	}))
}

var nodePattern = lazyRegexp(`^[A-Za-z][A-Za-z0-9_.:-]{0,95}$`)

func readNodeRefs(token string) []byte {
	return distinctJSONList(normalizeItems(splitList(token), func(part string) string { return matchOrEmpty(nodePattern, collapseSpaces(part)) }))
}

// firstElements truncates a JSON list of strings to n elements.
func firstElements(value []byte, n int) []byte {
	texts := canonical.Texts(value)
	return distinctJSONList(texts[:min(n, len(texts))])
}

func readGate(token string) []byte {
	return parseBool(lower(collapseSpaces(token)), "global_gate", "global-gate")
}

func readNoFollowup(token string) []byte {
	return parseBool(lower(strip(token)), "no_followup", "no-followup")
}

// parseBool reads a yes or no value. The field's own names, given in itself, also mean yes.
func parseBool(word string, itself ...string) []byte {
	switch {
	case slices.Contains(itself, word), slices.Contains([]string{"1", "true", "yes", "y"}, word):
		return []byte("true")
	case slices.Contains([]string{"0", "false", "no", "n"}, word):
		return []byte("false")
	}
	return nil
}

var generationPattern = lazyRegexp(`^\+?[0-9]+(_[0-9]+)*$`)

// readGeneration converts a count in Python's integer syntax to a JSON number. It rejects more than 15
// digits, which JavaScript may not represent exactly.
func readGeneration(token string) []byte {
	token = strip(token)
	if !generationPattern().MatchString(token) {
		return nil
	}
	digits := strings.TrimLeft(strings.NewReplacer("_", "", "+", "").Replace(token), "0")
	if len(digits) > 15 {
		return nil
	}
	return []byte(cmp.Or(digits, "0"))
}

func writeString(value []byte) (string, bool) {
	return canonical.Text(value), canonical.Kind(value) == canonical.String
}

// writeScalar writes a boolean or a number as it is.
func writeScalar(value []byte) (string, bool) {
	kind := canonical.Kind(value)
	return string(value), kind == canonical.Bool || kind == canonical.Number
}

func writeList(value []byte) (string, bool) {
	items := canonical.Texts(value)
	return strings.Join(items, ","), len(items) > 0
}
