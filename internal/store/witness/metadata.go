package witness

import (
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"
)

var metaOpening = lazyRegexp(`^_B_*<!--_B_*loopx:`)

// parseMetadata parses a metadata line. It returns the values, and the keys whose values this reader cannot parse
// with certainty.
func parseMetadata(line string) (values map[string]*value, unsure []string) {
	comment, isClosed := strings.CutSuffix(strings.TrimRightFunc(line, isBlank), "-->")
	opening := metaOpening().FindString(comment)
	if opening == "" || !isClosed {
		return nil, nil
	}
	values = map[string]*value{}
	for word := range strings.FieldsFuncSeq(comment[len(opening):], isBlank) {
		key, raw, _ := strings.Cut(word, "=")
		if end := strings.IndexAny(raw, "<>"); end >= 0 {
			raw = raw[:end]
		}
		kind, known := metadataKinds[key]
		if !known || raw == "" {
			continue
		}
		decoded, err := url.PathUnescape(raw)
		if err != nil || !utf8.ValidString(decoded) {
			unsure = append(unsure, key)
			continue
		}
		name, v, sure := parseMetadataValue(key, kind, collapseSpaces(decoded))
		switch {
		case !sure:
			unsure = append(unsure, name)
		case v != nil:
			values[name] = v
		}
	}
	return values, unsure
}

// Named kinds of metadata values. A kind that begins with ^ is instead a regular expression that the lower-cased
// value must match.
const (
	kText   = "text"
	kAgent  = "agent"
	kGate   = "gate"
	kCount  = "count"
	kIDs    = "ids"
	kScopes = "scopes"
)

const (
	idWord    = `^todo_[a-z0-9_-]{3,64}$`
	agentWord = `^[a-z][a-z0-9_.:@-]{0,79}$`
	scopeWord = `^(private_read|write_scope|resource|production|public_claim|direction|other):(action|lane|goal|project|global):(\*|[a-z0-9][a-z0-9_.:@*/-]{0,95})$`
)

// metadataKinds maps each of LoopX's metadata keys to the kind of its value.
var metadataKinds = map[string]string{
	"todo_id": idWord, "status": `^(open|done|blocked|deferred)$`, "role": `^(user|agent)$`,
	"task_class":  `^(advancement_task|continuous_monitor|user_gate|user_action|blocker)$`,
	"action_kind": `^[a-z][a-z0-9_-]{0,63}$`, "task_domain": `^[a-z][a-z0-9_.-]{0,63}$`,
	"capability_binding_ref": `^[a-z][a-z0-9_.-]{0,31}:[a-z][a-z0-9_.:-]{2,95}$`,
	"task_repository":        "repository", "continuation_policy": "policy", "removed_continuation_policy": `^(primary_review|review_handoff)$`,
	"required_write_scopes": "paths", "required_capabilities": "capabilities", "target_capabilities": "capabilities",
	"explore_result_node_refs": "nodes", "decision_scope": "scope", "required_decision_scopes": kScopes,
	"decision_outcome": `^(approve|reject|cancel)$`, "decision_scope_outcomes": "outcomes",
	"claimed_by": kAgent, "last_actor_agent_id": kAgent, "bound_agent": kAgent, "blocks_agent": kAgent, "excluded_agents": "agents",
	"goal_bound": kGate, "global_gate": kGate, "no_followup": kGate,
	"unblocks_todo_id": idWord, "superseded_by": idWord, "successor_todo_ids": kIDs,
	"completion_continuation": `^(active_goal|successor|no_followup)$`,
	"completion_recovery":     `^(same_turn_terminal_closeout|lifecycle_reentry_terminal_closeout)$`,
	"replan_obligation_id":    "replan", "resume_when": "resume",
	"resume_monitor_generation": kCount, "material_change_generation": kCount,
	"target_key": kText, "monitor_effect_id": kText, "cadence": kText, "next_due_at": kText, "expires_at": kText, "last_checked_at": kText,
	"result_hash": kText, "consecutive_no_change": kText, "material_change": kText, "max_no_change_before_replan": kText, "watch_only": kText,
	"note": kText, "evidence": kText, "reason": kText, "completed_at": kText, "updated_at": kText, "completion_turn_key": kText,
	"completion_receipt_id": kText,
	"validation_command":    kText, "validation_command_argv": kText, "validation_label": kText, "validation_timeout_seconds": kText,
}

// kindPatterns holds the kinds that are regular expressions, each compiled on first use.
var kindPatterns = sync.OnceValue(func() map[string]func() *regexp.Regexp {
	compiled := map[string]func() *regexp.Regexp{}
	for _, kind := range metadataKinds {
		if strings.HasPrefix(kind, "^") {
			compiled[kind] = lazyRegexp(kind)
		}
	}
	return compiled
})

// parseMetadataValue parses the value of one key. v is nil if LoopX ignores the token. name differs from key only
// for a continuation policy that LoopX has removed, whose value is kept under another key.
func parseMetadataValue(key, kind, token string) (name string, v *value, sure bool) {
	word := strings.ToLower(token)
	unsure := strings.Contains(token, "\u0130") // Python and Go lower-case this letter differently
	if token == "" {
		return key, nil, true
	}
	switch kind {
	case kText:
		return key, newText(token), true
	case "policy":
		if word == "primary_review" || word == "review_handoff" {
			return "removed_continuation_policy", newText(word), !unsure
		}
		return key, textIfValid(word, word == "independent_handoff" || word == "same_agent_non_delivery"), !unsure
	case kAgent:
		return key, parseAgentName(word), !unsure
	case kGate:
		v := parseBoolean(word, strings.TrimPrefix(key, "goal_"))
		return key, v, !unsure
	case kCount:
		plain := plainCount().MatchString(token)
		return key, &value{kind: number, printed: token}, plain
	case "replan":
		return key, textIfValid(token, replanWord().MatchString(token)), true
	case "resume":
		if isPlainResumeTime(token) {
			return key, newText(token), true
		}
		return key, textIfValid(word, resumeWord().MatchString(word)), !unsure && !strings.HasPrefix(word, "resume_at:")
	case "repository":
		return key, newText(token), plainRepository().MatchString(token) && !strings.Contains("/"+token+"/", "/../") && !strings.Contains(token, "//") && !strings.Contains("/"+token+"/", "/./")
	case "scope":
		return key, parseScope(token), !unsure
	}
	if shape, is := kindPatterns()[kind]; is {
		return key, textIfValid(word, shape().MatchString(word)), !unsure
	}
	v, sure = parseList(kind, token)
	return key, v, sure && !unsure
}

// isPlainResumeTime reports whether a condition is a time as LoopX writes it: in UTC, and with milliseconds only if
// they are not zero.
func isPlainResumeTime(token string) bool {
	clock, isTime := strings.CutPrefix(token, "resume_at:")
	at, err := time.Parse(time.RFC3339, clock)
	if !isTime || err != nil || at.Year() < 1000 {
		return false
	}
	if at.Nanosecond() == 0 {
		return clock == at.Format("2006-01-02T15:04:05Z")
	}
	return clock == at.Format("2006-01-02T15:04:05.000Z")
}

var (
	plainCount      = lazyRegexp(`^(0|[1-9][0-9]{0,14})$`)
	replanWord      = lazyRegexp(`^replan-[a-f0-9]{16}$`)
	resumeWord      = lazyRegexp(`^(pr_merged:([a-z0-9_.-]{1,80}/[a-z0-9_.-]{1,100})?#[1-9][0-9]{0,8}|[a-z][a-z0-9_-]{0,31}(:[a-z0-9_.:@-]{1,96})?)$`)
	plainRepository = lazyRegexp(`^git:[a-z0-9.-]+(:[0-9]{1,5})?/[A-Za-z0-9_~+-]+(/[A-Za-z0-9_~+-]+)*$`)
	agentShape      = lazyRegexp(agentWord)
	scopeShape      = lazyRegexp(scopeWord)
	capability      = lazyRegexp(`^[a-z][a-z0-9_:-]{0,63}$`)
	nodeShape       = lazyRegexp(`^[A-Za-z][A-Za-z0-9_.:-]{0,95}$`)
	idShape         = lazyRegexp(idWord)
)

func textIfValid(word string, is bool) *value {
	if !is {
		return nil
	}
	return newText(word)
}

func parseAgentName(s string) *value {
	s = strings.ReplaceAll(collapseSpaces(strings.ToLower(s)), " ", "-")
	return textIfValid(s, agentShape().MatchString(s))
}

// parseBoolean parses the usual spellings of yes and no. Some flags also accept a flag's name as yes.
func parseBoolean(word, own string) *value {
	itself := own == "global_gate" || own == "bound"
	switch {
	case slices.Contains([]string{"1", "true", "yes", "y"}, word), itself && (word == "global_gate" || word == "global-gate"),
		own == "no_followup" && (word == "no_followup" || word == "no-followup"):
		return &value{kind: boolean, printed: "true"}
	case slices.Contains([]string{"0", "false", "no", "n"}, word):
		return &value{kind: boolean, printed: "false"}
	}
	return nil
}

func parseScope(token string) *value {
	parts := strings.SplitN(strings.ToLower(token), ":", 3)
	for i := range parts {
		parts[i] = collapseSpaces(parts[i])
	}
	m := scopeShape().FindStringSubmatch(strings.Join(parts, ":"))
	if m == nil {
		return nil
	}
	return objectOf("schema_version", newText("decision_scope_v0"), "kind", newText(m[1]), "granularity", newText(m[2]), "scope_key", newText(m[3]))
}

// parseList parses a list of values, dropping invalid and duplicate parts. It returns nil for an empty list.
func parseList(kind, token string) (*value, bool) {
	separators := ",;|"
	if kind == "agents" || kind == "outcomes" {
		separators = ","
	}
	var found []*value
	for _, part := range strings.FieldsFunc(token, func(r rune) bool { return strings.ContainsRune(separators, r) }) {
		if kind == kIDs && (!idShape().MatchString(collapseSpaces(part)) || strings.HasSuffix(collapseSpaces(part), "-")) {
			return nil, false // LoopX finds ids in any text
		}
		v := parseListPart(kind, collapseSpaces(part))
		if v == nil {
			continue
		}
		same := slices.IndexFunc(found, func(f *value) bool { return deduplicationKey(kind, f) == deduplicationKey(kind, v) })
		if same >= 0 {
			found[same] = v
			continue
		}
		found = append(found, v)
	}
	if kind == "agents" {
		slices.SortFunc(found, func(a, b *value) int { return strings.Compare(a.str, b.str) })
	}
	if found == nil {
		return nil, kind != kIDs
	}
	return newList(found), true
}

// deduplicationKey returns the key by which duplicate parts of a list are recognized.
func deduplicationKey(kind string, v *value) string {
	if kind == "outcomes" {
		return v.member("decision_scope").canonical()
	}
	return v.canonical()
}

func parseListPart(kind, part string) *value {
	switch kind {
	case "agents":
		return parseAgentName(part)
	case kIDs:
		return newText(part)
	case kScopes:
		return parseScope(part)
	case "nodes":
		return textIfValid(part, nodeShape().MatchString(part))
	case "capabilities":
		part = strings.NewReplacer("-", "_", " ", "_").Replace(strings.ToLower(part))
		return textIfValid(part, capability().MatchString(part))
	case "paths":
		usable := part != "" && utf8.RuneCountInString(part) <= 160 && !strings.HasPrefix(part, "/") && !strings.HasPrefix(part, "~") &&
			!strings.Contains("/"+part+"/", "/../") && !strings.ContainsAny(part, "<> ")
		return textIfValid(part, usable)
	}
	parts := strings.SplitN(part, "|", 3)
	if len(parts) != 3 {
		return nil
	}
	outcome, of, by := strings.ToLower(collapseSpaces(parts[0])), parseScope(parts[1]), strings.ToLower(collapseSpaces(parts[2]))
	if !slices.Contains([]string{"approve", "reject", "cancel"}, outcome) || of == nil || !idShape().MatchString(by) {
		return nil
	}
	return objectOf("schema_version", newText("todo_decision_scope_outcome_v0"), "outcome", newText(outcome), "decision_scope", of, "source_todo_id", newText(by))
}
