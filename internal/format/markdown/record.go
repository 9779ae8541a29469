package markdown

import (
	"strconv"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
)

// Record returns the row as a head stores it: those fields of [head.LegacyContract] that it has, none of
// them null, with the full text. It omits what LoopX computes only for listings, such as resume_ready and
// links to files. An archived row of unknown role has no record; see RoleKnown.
func (r *Row) Record() authority.Canonical { return r.record().Spell() }

func (r *Row) record() canonical.Map {
	role, _ := r.RoleKnown()
	state := "active"
	if r.Archived {
		state = "archive"
	}
	m := canonical.Map{
		"schema_version": jsonString(head.ItemLegacy), "todo_id": jsonString(r.TodoID), "role": jsonString(string(role)),
		"status": jsonString(r.Status), "done": jsonBool(r.Done), "text": jsonString(r.Text),
		"archive_state": jsonString(state), "source_section": jsonString(r.Section), "index": []byte(decimal(r.Index)),
	}
	if priority, title := Priority(Later, r.Text); priority != "" {
		m["priority"], m["title"] = jsonString(priority), jsonString(title)
	}
	for key, value := range r.Fields {
		if _, set := m[key]; !set && !fieldOf(Later, key).private {
			m[key] = value
		}
	}
	if m["task_class"] == nil && !r.firstRules {
		m.SetText("task_class", inferTaskClass(r.Fields.Text("action_kind"), r.Text))
	}
	if digest := r.Validation().Digest(); digest != "" {
		m["completion_validation_required"] = jsonBool(true)
		m["completion_validation_sha256"] = jsonString(digest)
		m["completion_validation_revision"] = []byte("0")
		m["completion_validation_revision_history"] = []byte("[]")
	}
	return m
}

func jsonBool(b bool) []byte { return strconv.AppendBool(nil, b) }

// Patterns for the label in brackets that gives a Todo its priority. LoopX 0.5.1 allows anything after
// the digit; later releases require a blank or a hyphen.
var (
	priority051   = lazyRegexp(`(?is)^\[(P[0-4][^\]]*)\](.+)$`)
	priorityLater = lazyRegexp(`(?is)^\[(P[0-4](?:[-\s\x{1c}-\x{1f}\x{85}\p{Z}][^\]]*)?)\](.+)$`)
)

// Priority splits a text into its priority, in upper case, and its title. priority is "" if the text does
// not begin with a label that the grammar knows.
func Priority(reading Reading, text string) (priority, title string) {
	if len(text) > len("[P0]") && hasPrefix(text, "[P") && '0' <= text[2] && text[2] <= '4' && text[3] == ']' {
		return text[1:3], strip(text[4:]) // the usual label needs no regular expression
	}
	label := priorityLater
	if reading == Release051 {
		label = priority051
	}
	m := label().FindStringSubmatch(stripLeft(text))
	if m == nil {
		return "", ""
	}
	return strings.ToUpper(m[1]), strip(m[2])
}

// Validation is a Todo's validation command, which LoopX runs before it completes the Todo. It stays on
// its host; a record has only its digest. The values are decoded, and "" if not set.
type Validation struct {
	Command, Argv, Label, TimeoutSeconds string
}

// Validation returns the row's validation command, or the zero value if it has none.
func (r *Row) Validation() Validation {
	return Validation{Command: r.Fields.Text("validation_command"), Argv: r.Fields.Text("validation_command_argv"),
		Label: r.Fields.Text("validation_label"), TimeoutSeconds: r.Fields.Text("validation_timeout_seconds")}
}

var secondsPattern = lazyRegexp(`^0*([0-9]{1,15})$`)

// Digest returns the SHA-256 of LoopX's canonical form of the declaration, or "" for the zero value. In
// that form the arguments are a list, the time limit is a number, and unset values are null.
func (v Validation) Digest() string {
	if v == (Validation{}) {
		return ""
	}
	m := canonical.Map{"validation_command": orNull(strip(v.Command)), "validation_label": orNull(v.Label),
		"validation_command_argv": orNull(strip(v.Argv)), "validation_timeout_seconds": orNull(v.TimeoutSeconds)}
	if argv, err := canonical.Append(nil, []byte(v.Argv)); err == nil {
		m["validation_command_argv"] = argv
	}
	if seconds := secondsPattern().FindStringSubmatch(strip(v.TimeoutSeconds)); seconds != nil {
		m["validation_timeout_seconds"] = readGeneration(seconds[1])
	}
	return authority.DigestOf(m.Spell()).String()
}

// normalized returns the declaration as LoopX renders it: the argument list as canonical JSON, and the
// time limit without leading zeros.
func (v Validation) normalized() Validation {
	if argv, err := canonical.Append(nil, []byte(v.Argv)); err == nil && canonical.Kind(argv) == canonical.Array {
		v.Argv = string(argv)
	}
	if seconds := secondsPattern().FindStringSubmatch(strip(v.TimeoutSeconds)); seconds != nil {
		v.TimeoutSeconds = string(readGeneration(seconds[1]))
	}
	return v
}

func orNull(s string) []byte {
	if s == "" {
		return []byte("null")
	}
	return jsonString(s)
}
