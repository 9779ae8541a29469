package rehearsal

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/format/coordination"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// WorkloadSchema is the schema_version of a workload file. The file has JSON lines: a header, and then one
// [Operation] on each line.
const WorkloadSchema = "loopx_migrate_workload_v2"

// Operations that are not commands of package coordination. They test how a store handles retries,
// conflicting retries, commits on an outdated revision, and readers that have fallen behind.
const (
	Replay           Verb = "replay"            // repeats the operation Of
	ContentConflict  Verb = "content_conflict"  // reuses the id of operation Of for another request
	RevisionConflict Verb = "revision_conflict" // commits on the revision before the last
	Lag              Verb = "lag"               // reads the last Rows commits in pages of size Page
	CommitAgain      Verb = "commit_again"      // commits the content of the commit at Cursor again
)

// Operation is one line of a workload.
type Operation struct {
	ID     string `json:"operation_id"`
	Verb   Verb   `json:"op"`
	Agent  string `json:"agent,omitempty"`
	TodoID string `json:"todo_id,omitempty"`
	// With has the command's other fields, as in loopx_command_v0. Those that an agent would read from the
	// head can be omitted: the Todo's revision, and the agent's latest lease.
	With   json.RawMessage  `json:"with,omitempty"`
	Of     string           `json:"of,omitempty"`
	Rows   uint64           `json:"rows,omitempty"`
	Page   int              `json:"page,omitempty"`
	Cursor authority.Cursor `json:"cursor,omitempty"`

	// Arguments of the verbs of format v1.
	Text   string          `json:"text,omitempty"`
	Role   string          `json:"role,omitempty"`
	Key    string          `json:"idempotency_key,omitempty"`
	TTL    int64           `json:"ttl_seconds,omitempty"`
	Record json.RawMessage `json:"record,omitempty"`
}

// envelope builds the request for an operation, given the Todo's revision and the agent's latest lease on
// it. The error is a *coordination.Refusal.
func (o Operation) envelope(goal string, revision int64, lease coordination.Receipt) (coordination.Envelope, error) {
	command := canonical.Map{}
	if len(o.With) > 0 {
		with, err := canonical.Append(nil, o.With)
		if err != nil {
			return coordination.Envelope{}, err
		}
		command = canonical.MapOf(with)
	}
	seen := canonical.Map{
		"expected_todo_revision": fmt.Append(nil, revision),
		"expected_preconditions": []byte("{}"),
		"no_followup":            []byte("false"),
		"successor_todo_ids":     []byte("[]"),
		"set":                    []byte("{}"),
		"clear":                  []byte("[]"),
	}
	if lease.LeaseID == "" && o.Verb == coordination.RenewWork { // a placeholder, so that the renewal is refused
		lease = coordination.Receipt{LeaseID: "none", LeaseEpoch: 1}
	}
	if lease.LeaseID != "" && command["lease_id"] == nil {
		seen.SetText("lease_id", lease.LeaseID)
		seen["expected_lease_epoch"] = fmt.Append(nil, lease.LeaseEpoch)
	}
	for key, value := range seen {
		if command[key] == nil && o.Verb.Takes(key) {
			command[key] = value
		}
	}
	command.SetText("type", string(o.Verb))
	if o.TodoID != "" {
		command.SetText("todo_id", o.TodoID)
	}
	actor := canonical.Map{}
	envelope := canonical.Map{"command": command.Spell()}
	actor.SetText("agent_id", o.Agent)
	actor.SetText("device_id", "rehearsal")
	envelope["actor"] = actor.Spell()
	envelope.SetText("schema_version", coordination.CommandSchema)
	envelope.SetText("operation_id", o.ID)
	envelope.SetText("goal_id", goal)
	return coordination.ParseEnvelope(envelope.Spell())
}

// Workload is the list of operations that runs on every arm. Operation i takes place i minutes after
// Begins. To validate one that was built in Go, pass the result of Encode to [ReadWorkload].
type Workload struct {
	Name       string
	Origin     string // built_in, recorded or file
	Begins     time.Time
	Delegates  []string // agents that may transfer the claims of others
	Operations []Operation

	lines []int // of each operation in its file; nil without one
}

const builtInOrigin = "built_in"

// timeOf returns the simulated time of operation i, which is the same on every arm.
func (w Workload) timeOf(i int) time.Time { return w.Begins.Add(time.Duration(i) * time.Minute) }

// WorkloadError reports an invalid line of a workload file. Line is counted from 1.
type WorkloadError struct {
	Line   int
	Reason string
}

// Error names the line.
func (e *WorkloadError) Error() string { return fmt.Sprintf("workload, line %d: %s", e.Line, e.Reason) }

// Encode returns the workload in its file format.
func (w Workload) Encode() ([]byte, error) {
	var out bytes.Buffer
	enc := json.NewEncoder(&out)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(workloadHeader{w.schema(), w.Name, w.Begins, w.Delegates}); err != nil {
		return nil, err
	}
	for _, o := range w.Operations {
		if err := enc.Encode(o); err != nil {
			return nil, err
		}
	}
	return out.Bytes(), nil
}

// byteOrderMark is what some Windows programs put before UTF-8.
const byteOrderMark = "\uFEFF"

// ReadWorkload parses the format that Encode writes. It returns a *WorkloadError for an unknown field, an
// invalid command, a repeated id, or a reference to an operation that does not come earlier.
func ReadWorkload(in io.Reader) (Workload, error) {
	lines := bufio.NewScanner(in)
	const longest = 16 << 20
	lines.Buffer(nil, longest)
	w := Workload{Origin: "file"}
	known := map[string]bool{}
	n := 1
	for ; lines.Scan(); n++ {
		line := bytes.TrimPrefix(lines.Bytes(), []byte(byteOrderMark))
		if len(bytes.TrimSpace(line)) == 0 {
			continue
		}
		if !utf8.Valid(line) { // package json would replace such bytes silently
			return w, &WorkloadError{n, "its encoding is not UTF-8; save the file as UTF-8"}
		}
		if reason := describeMalformedLine(line); reason != "" {
			return w, &WorkloadError{n, reason}
		}
		if w.Name == "" {
			if err := manifest.CheckFormat("the workload", line, WorkloadSchema); err != nil {
				return w, err
			}
			h, reason := parseWorkloadHeader(line)
			if reason != "" {
				return w, &WorkloadError{n, reason}
			}
			w.Name = h.Name
			w.Begins = h.Begins.UTC()
			w.Delegates = h.Delegates
			continue
		}
		var o Operation
		if err := canonical.DecodeStrict(line, &o); err != nil {
			return w, &WorkloadError{n, "no operation: " + describeInvalidMember(err)}
		}
		if reason := o.invalidReason(known); reason != "" {
			return w, &WorkloadError{n, reason}
		}
		known[o.ID] = true
		w.Operations = append(w.Operations, o)
		w.lines = append(w.lines, n)
	}
	if err := lines.Err(); errors.Is(err, bufio.ErrTooLong) {
		return w, &WorkloadError{n, "it exceeds the limit of " + system.MiB(longest) + " a line"}
	} else if err != nil {
		return w, err
	}
	if len(w.Operations) == 0 {
		return w, &WorkloadError{1, "it has no operation"}
	}
	return w, nil
}

// invalidReason explains why an operation is invalid, or returns "". before has the ids of the earlier
// operations.
func (o Operation) invalidReason(before map[string]bool) string {
	if !canonical.ValidID(o.ID) || before[o.ID] {
		return "operation_id is missing, or occurs twice"
	}
	if o.isV1() {
		return o.invalidReasonV1()
	}
	hasV1Arguments := o.Text != "" || o.Role != "" || o.Key != "" || o.TTL != 0 || o.Record != nil
	if hasV1Arguments {
		return "the arguments of " + string(o.Verb) + " belong in with"
	}
	switch o.Verb {
	case Replay, ContentConflict:
		if !before[o.Of] {
			return "of names no operation before it"
		}
	case Lag:
		if o.Rows == 0 || o.Page < 1 {
			return "lag needs rows and page"
		}
	case CommitAgain:
		if o.Cursor == 0 {
			return "commit_again needs a cursor"
		}
	case RevisionConflict:
	default:
		if _, err := o.envelope("goal", 0, coordination.Receipt{LeaseID: "lease", LeaseEpoch: 1}); err != nil {
			return describeInvalidCommand(o.Verb, err)
		}
	}
	return ""
}

// summary describes the workload for the report.
func (w Workload) summary() (evidence.Workload, error) {
	text, err := w.Encode()
	f := evidence.Workload{
		Name:       w.Name,
		Origin:     w.Origin,
		SHA256:     authority.DigestOf(text),
		Operations: map[string]uint64{},
	}
	var todos, leases []string
	for _, o := range w.Operations {
		f.Operations[string(o.Verb)]++
		if o.TodoID != "" && !slices.Contains(todos, o.TodoID) {
			todos = append(todos, o.TodoID)
		}
		if (o.Verb == coordination.ClaimWork || o.Verb == LeaseAcquire) && !slices.Contains(leases, o.TodoID) {
			leases = append(leases, o.TodoID)
		}
	}
	f.Todos = uint64(len(todos))
	f.Leases = uint64(len(leases))
	return f, err
}

// describeInvalidCommand words the refusal of an operation in the terms of the workload file, whose members are not
// those of the command that it becomes.
func describeInvalidCommand(verb Verb, err error) string {
	invalid, is := errors.AsType[*coordination.Refusal](err)
	switch {
	case !is || invalid.Field == "":
		return err.Error()
	case invalid.Field == "command/type":
		return fmt.Sprintf("there is no op %q; the manual lists them under Workloads", verb)
	}
	field := strings.NewReplacer("command/", "", "actor/agent_id", "agent").Replace(invalid.Field)
	return fmt.Sprintf("%s of %s: %s", field, verb, invalid.Detail)
}
