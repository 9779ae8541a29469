//go:build interop && linux

package interop

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// The commands that configure leaves in the Goal, one in each place that can hold one. None of them does anything.
const (
	probeCommand      = "true next-probe"
	validationCommand = "true validation"
	gateCommand       = "true approved-gate"
	acceptanceCommand = "true acceptance"
)

// configure bootstraps a Goal in the computer's project and configures it with LoopX's own commands. The short form has
// one setting in each place where LoopX keeps a part of a Goal; the long form (fixture.Long) has one of each kind.
// The agents are agent-north and agent-south.
func (u user) configure() {
	u.T.Helper()
	do := func(command string, flags ...string) clitest.Result {
		u.T.Helper()
		return u.loopx(slices.Concat(strings.Fields(command), []string{"--goal-id", goalID}, flags)...).OK(u.T)
	}
	clitest.Must(u.T, os.WriteFile(filepath.Join(u.Dir, "GOAL.md"), []byte("# Lift containers\n"), 0o600))
	do("bootstrap", "--project", ".", "--objective", "Ship it", "--display-name", "Harbour crane", "--domain", "harbour",
		"--goal-doc", "GOAL.md", "--next-probe", probeCommand, "--write-scope", "src/**")
	settings := []string{"--execute", "--registered-agent", "agent-north", "--registered-agent", "agent-south",
		"--write-scope", "docs/**", "--quota-compute", "0.5", "--quota-window-hours", "12", "--execution-turn-granularity", "fine",
		"--self-repair-enabled", "--spawn-allowed", "--max-children", "2",
		"--boundary-authority-scope", "deploy/**", "--boundary-authority-source", "owner", "--boundary-authority-decision-id", "deploy-1"}
	do("configure-goal", settings...)
	todo := do("todo add", "--role", "agent", "--text", "[P1] Grease the winch", "--task-class", "advancement_task",
		"--validation-command", validationCommand, "--operation-id", "add-winch").Str("todo_id")

	document, err := json.Marshal(map[string]any{"objective": "Ship it", "non_goals": []string{"Paint it"},
		"scope":    map[string]any{"kind": "all_advancement"},
		"criteria": []any{map[string]any{"id": "lifts", "description": "It lifts", "validation_argv": strings.Fields(acceptanceCommand)}},
		"bindings": []any{map[string]any{"todo_id": todo, "criterion_ids": []string{"lifts"}}}})
	clitest.Must(u.T, err)
	file := filepath.Join(u.T.TempDir(), "acceptance.json")
	clitest.Must(u.T, os.WriteFile(file, document, 0o600))
	do("goal-acceptance configure", "--document", file, "--execute", "--operation-id", "accept-1",
		"--expected-provider-revision", do("goal-acceptance inspect").Str("provider_revision"))

	do("automation-cadence", "--min-interval-minutes", "45", "--expected-revision", "0", "--owner-reference", "chat:1", "--execute")
	revision := "none"
	instruct := func(verb, key string, flags ...string) {
		u.T.Helper()
		revision = do("semantic-preference agent "+verb, append(flags, "--agent-id", "agent-north", "--key", key, "--source-ref", "chat:2",
			"--source-quote", "about "+key, "--expected-revision", revision, "--operation-id", verb+"-"+key, "--execute")...).Str("current", "revision")
	}
	instruct("remember", "loads", "--statement", "Never lift over people")
	do("operator-gate", "--decision", "approve", "--reason-summary", "Go ahead", "--agent-command", gateCommand)
	u.editProse("## Non-Goals\n", "## Non-Goals\n\n- Never touch the brakes.\n")
	if !fixture.Long() {
		return
	}

	instruct("remember", "nights", "--statement", "Work at night", "--expires-at", "2099-01-01T00:00:00Z")
	instruct("remember", "paint", "--statement", "Paint it red")
	instruct("retire", "paint")
	do("configure-goal", "--execute", "--agent-model", "peer_v1", "--agent-work-mode", "agent-south=monitor_only",
		"--agent-profile-json", `{"agent_id":"agent-north","profile_role":"mechanic","scope_summary":"Winches and ropes."}`,
		"--todo-lifecycle-authority-json", `{"agent_id":"agent-north","actions":["complete"],"requires_reason":true}`,
		"--peer-task-coordinator", "agent-north", "--supervisor-agent", "agent-north", "--waiting-on", "codex",
		"--execution-replan-after-todos", "3", "--explore-graph-enabled", "--change-quality-enabled", "--pr-review-order", "reverse",
		"--progress-review-mode", "shadow", "--allowed-domain", "docs")
	do("register-authority-source", "--source-id", "manual", "--source-ref", "docs/manual.md", "--source-kind", "doc",
		"--role", "reference", "--freshness", "current", "--topic", "lifting")
	do("automation-cadence", "--agent-id", "agent-north", "--min-interval-minutes", "90", "--expected-revision", "1", "--owner-reference", "chat:3", "--execute")
	do("goal-lifecycle", "--operation", "stop", "--actor-kind", "owner", "--reason", "storm", "--execute")
	do("goal-lifecycle", "--operation", "resume", "--actor-kind", "owner", "--reason", "calm", "--execute")
	do("refresh-state", "--agent-id", "agent-north")
	do("reward", "--actor-kind", "owner", "--decision", "continue_route", "--reward", "positive", "--reason-summary", "Well done", "--write-active-state-summary")
	u.editProse("## Operating Contract\n", "## Operating Contract\n\n- Sound the horn first.\n")
	clitest.Must(u.T, os.WriteFile(filepath.Join(filepath.Dir(u.stateFile()), "notes.md"), []byte("The rope is new.\n"), 0o600))
}

func (u user) stateFile() string {
	return filepath.Join(u.Dir, ".loopx", "goals", goalID, "ACTIVE_GOAL_STATE.md")
}

// editProse replaces text in the state file, as a person does with an editor.
func (u user) editProse(before, after string) {
	u.T.Helper()
	text, err := os.ReadFile(u.stateFile())
	clitest.Must(u.T, err)
	if !strings.Contains(string(text), before) {
		u.T.Fatalf("the state file lacks %q:\n%s", before, text)
	}
	clitest.Must(u.T, os.WriteFile(u.stateFile(), []byte(strings.Replace(string(text), before, after, 1)), 0o600))
}

// A comparison says which of LoopX's answers must be equal on two computers.
type comparison int

const (
	afterHandOver comparison = iota // also after a restore
	onJoinedHost
)

// answers maps "reader: path of a field" to its value, with places and revisions masked.
type answers map[string]string

// maskedFields differ between two copies of a Goal, at any depth of an answer.
var maskedFields = []string{"projection_envelope", "rollout_event", "provider_revision", "source_authority", "authority_read",
	"next_action_basis", "source_runtime_route", "age_days"}

// answers asks LoopX about a Goal that configure made. prefix is the command under which LoopX runs, such as
// "loopx-migrate exec --" on a joined host. The short form asks for one agent, the long form for both.
func (u user) answers(compared comparison, prefix ...string) answers {
	u.T.Helper()
	found := answers{}
	ask := func(reader string) clitest.Result {
		u.T.Helper()
		a := u.RunJSON(slices.Concat(prefix, []string{installed.loopx, "--format", "json"}, strings.Fields(reader), []string{"--goal-id", goalID})...)
		if reader == "status" { // it answers, but exits 1 where git tracks the registry
			return a
		}
		return a.OK(u.T)
	}
	// keep records the fields at the given paths, or all fields without a path. A path that an answer lacks fails the test.
	keep := func(reader string, a clitest.Result, paths ...string) {
		u.T.Helper()
		if len(paths) == 0 {
			u.flatten(found, reader+": ", a.Fields)
		}
		for _, path := range paths {
			value := a.At(strings.Split(strings.TrimSuffix(path, "?"), ".")...)
			if value == nil && !strings.HasSuffix(path, "?") {
				u.T.Fatalf("%s has no %s\n%s", reader, path, a)
			}
			u.flatten(found, reader+": "+strings.TrimSuffix(path, "?"), value)
		}
	}
	drop := func(pattern string) {
		matches := regexp.MustCompile(pattern).MatchString
		maps.DeleteFunc(found, func(path, _ string) bool { return matches(path) })
	}

	keep("configure-goal", ask("configure-goal"))
	keep("goal-acceptance", ask("goal-acceptance inspect"))
	keep("todo list", ask("todo list"), "todos")
	keep("automation-cadence", ask("automation-cadence"), "enabled", "min_interval_minutes")
	goals, _ := ask("status").At("run_history", "goals").([]any)
	if len(goals) != 1 {
		u.T.Fatalf("status lists %d Goals", len(goals))
	}
	keep("status", clitest.Result{Fields: goals[0].(map[string]any)}, "display_name", "authority_registry")
	agents := []string{"agent-north"}
	if fixture.Long() {
		agents = append(agents, "agent-south")
	}
	for _, agent := range agents {
		quota := "quota should-run --agent-id " + agent
		if compared == onJoinedHost {
			keep(quota, ask(quota), "decision", "should_run", "effective_action", "goal_boundary?", "execution_profile?", "control_plane?",
				"selected_todo?", "agent_identity?", "quota.compute", "quota.window_hours", "quota.allowed_slots?")
			continue
		}
		keep(quota, ask(quota))
		keep("preferences of "+agent, ask("semantic-preference agent read --agent-id "+agent), "current.items")
	}
	if compared == afterHandOver {
		keep("history", ask("history"))
		drop(`^quota .*\bwork_context\b|^preferences .*(recorded_at|operation_id)$|^history: generated_at$`)
		// The digests cover absolute paths. The storage target names the Goal's creation, which loopx connect refuses at another path.
		drop(`^history: goals\[0\]\.(index_digest$|registry_goal_digest$|coordination\.storage_target\.)`)
	}
	u.keepProse(found, compared)
	return found
}

// keepProse records each section of the state file without the Todo regions.
func (u user) keepProse(found answers, compared comparison) {
	u.T.Helper()
	text, err := os.ReadFile(u.stateFile())
	clitest.Must(u.T, err)
	generated := regexp.MustCompile(`(?ms)^<!-- loopx:todo-region[^\n]* begin -->$.*?^<!-- loopx:todo-region[^\n]* end -->$|^updated_at:[^\n]*`)
	for i, section := range strings.Split(generated.ReplaceAllString(string(text), ""), "\n## ") {
		heading, _, _ := strings.Cut(section, "\n")
		if i == 0 {
			heading = "front matter"
		}
		if compared == afterHandOver || heading != "Next Action" && heading != "Progress Ledger" {
			u.flatten(found, "prose: "+heading, strings.TrimSpace(section))
		}
	}
}

func (u user) flatten(found answers, path string, value any) {
	object, _ := value.(map[string]any)
	for key, inner := range object {
		if !slices.Contains(maskedFields, key) {
			u.flatten(found, strings.ReplaceAll(path+"."+key, ": .", ": "), inner)
		}
	}
	list, _ := value.([]any)
	for i, inner := range list {
		u.flatten(found, fmt.Sprintf("%s[%d]", path, i), inner)
	}
	if len(object)+len(list) == 0 {
		found[path] = strings.NewReplacer(u.Dir, "PROJECT", u.Home, "HOME").Replace(fmt.Sprintf("%#v", value))
	}
}

// sameAnswers fails for each field that differs.
func sameAnswers(t testing.TB, want, got answers) {
	t.Helper()
	all := maps.Clone(want)
	maps.Copy(all, got)
	for _, path := range slices.Sorted(maps.Keys(all)) {
		if want[path] != got[path] {
			t.Errorf("%s\n\twant %s\n\tgot  %s", path, want[path], got[path])
		}
	}
}
