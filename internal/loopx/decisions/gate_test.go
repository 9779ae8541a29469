package decisions

import (
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func (h *testHost) addRuns(lines ...string) {
	old, _ := os.ReadFile(runIndexPath(h.Place))
	h.write(runIndexPath(h.Place), string(old)+strings.Join(lines, "\n")+"\n")
}

func gateRun(at, decision, more string) string {
	return `{"generated_at": "` + at + `", "classification": "` + classifications[decision] + `", "recommended_action": "as decided", "json_path": "/desk/gate.json",` +
		`"operator_gate": {"gate": "wind", "decision": "` + decision + `", "reason_summary": "because"` + more + `}}`
}

// hasRuns compares the classifications in the index, and checks that the newest run has its files.
func (h *testHost) hasRuns(want ...string) {
	h.Helper()
	text, _ := os.ReadFile(runIndexPath(h.Place))
	var got []string
	var last map[string]any
	for line := range strings.Lines(string(text)) {
		last = nil
		require.NoError(h.T, json.Unmarshal([]byte(line), &last))
		got = append(got, strings.TrimPrefix(last["classification"].(string), "operator_gate_"))
	}
	if !slices.Equal(got, want) {
		h.Fatalf("the runs are %v, want %v", got, want)
	}
	if path, _ := last["markdown_path"].(string); path != "" {
		h.read(path)
		h.read(last["json_path"].(string))
	}
}

func TestTheGateInForceFollows(t *testing.T) {
	desk, laptop := newTeam(t)
	laptop.hasRuns()
	desk.addRuns(gateRun("2026-01-05T12:00:00+02:00", "reject", ""), "torn line",
		`{"generated_at": "2026-01-05T11:00:00+00:00", "classification": "quota_slot_spent"}`,
		`{"generated_at": "2026-01-05T11:00:01+00:00", "classification": "state_refreshed", "json_path": "a", "progress_scope": "agent_lane"}`,
		`{"generated_at": "2026-01-05T11:00:01+00:00", "classification": "state_refreshed", "json_path": "a", "human_reward": {}}`,
		`{"generated_at": "2026-01-05T09:59:00+00:00", "classification": "state_refreshed"}`)
	laptop.follow(desk)
	laptop.hasRuns("rejected")

	// A run of this host does not lift the rejection, even with a time in the future.
	laptop.addRuns(gateRun("2999-01-01T00:00:00+00:00", "approve", ""))
	laptop.follow(desk)
	laptop.hasRuns("rejected", "approved", "rejected")
	laptop.warns(desk, "replaced this host's operator gate")

	desk.addRuns(`{"generated_at": "2026-01-06T10:00:00+00:00", "classification": "state_refreshed"}`)
	laptop.follow(desk)
	laptop.hasRuns("rejected", "approved", "rejected", "state_refreshed")
}

func TestAnApprovalFollowsOnceAndWithoutItsCommand(t *testing.T) {
	desk, laptop := newTeam(t)
	desk.addRuns(gateRun("2026-01-05T10:00:00+00:00", "approve", `, "agent_command": "make deploy"`))
	if text, err := json.Marshal(desk.decisions()); err != nil || strings.Contains(string(text), "make deploy") || strings.Contains(string(text), "/desk/") {
		t.Errorf("the service would send %s, %v", text, err)
	}
	laptop.follow(desk)
	laptop.warns(desk, "the operator gate's command")
	laptop.addRuns(gateRun("2999-01-01T00:00:00+00:00", "defer", ""))
	laptop.follow(desk)
	laptop.hasRuns("approved", "deferred")
}

// LoopX ignores waiting_on on a host without a run.
func TestAHostGetsARunIfTheServingHostHasOne(t *testing.T) {
	desk, laptop := newTeam(t)
	desk.addRuns(gateRun("2026-01-05T10:00:00+00:00", "reject", ""), `{"generated_at": "2026-01-05T10:00:00+00:00", "classification": "inspect_result"}`)
	laptop.follow(desk)
	laptop.hasRuns("state_refreshed")
}

func cadenceText(minutes, starts string) string {
	return `{"schema_version": "automation_cadence_store_v2", "goal_id": "shop", "revision": 1, "starts": [` + starts + `],
		"rules": [{"agent_id": null, "automation_id": null, "min_interval_minutes": ` + minutes + `, "revision": 1, "owner_reference": "chat:1"}]}`
}

func TestTheCadenceFollowsAndItsStartsStay(t *testing.T) {
	desk, laptop := newTeam(t)
	if _, err := os.Stat(cadencePath(laptop.Place)); err == nil {
		t.Error("a Goal without a cadence got a file")
	}
	desk.write(cadencePath(desk.Place), cadenceText("45", `{"request_id": "of the desk"}`))
	laptop.write(cadencePath(laptop.Place), cadenceText("7", `{"request_id": "of the laptop"}`))
	laptop.follow(desk)
	text := laptop.read(cadencePath(laptop.Place))
	if !strings.Contains(text, `"min_interval_minutes": 45`) || !strings.Contains(text, "of the laptop") || strings.Contains(text, "of the desk") {
		t.Errorf("the cadence is %s", text)
	}
	if laptop.warns(desk, "replaced this host's cadence"); !strings.Contains(laptop.copies(), `"min_interval_minutes":7`) {
		t.Errorf("kept: %s", laptop.copies())
	}
	desk.write(cadencePath(desk.Place), cadenceText("525601", ""))
	if laptop.follow(desk); laptop.read(cadencePath(laptop.Place)) != text {
		t.Error("a rule that LoopX refuses was installed")
	}
}
