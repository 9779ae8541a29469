package decisions

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func (h *testHost) expectNotice(want string) (line string) {
	h.Helper()
	lines := h.TakeNotices(h.Context())
	if line = strings.Join(lines, "\n"); want == "" && line != "" || want != "" && (len(lines) != 1 || !strings.Contains(line, want)) {
		h.Errorf("the notices are %q, want %q", lines, want)
	}
	return line
}

func TestEachUndoneChangeIsReportedOnce(t *testing.T) {
	const cadence = `{"schema_version": "automation_cadence_store_v2", "revision": 1, "rules": [{"min_interval_minutes": 5, "revision": 1, "owner_reference": "NAME"}]}`
	for name, c := range map[string]struct {
		change     func(*testHost)
		says, kept string
	}{
		"a setting": {func(h *testHost) { h.set("guards", `["Mine"]`) }, "settings (guards)", "Mine"},
		"a removed agent": {func(h *testHost) { h.set("coordination", `{"registered_agents": []}`) },
			"settings (coordination)", "registered_agents"},
		"a new agent's profile": {func(h *testHost) {
			h.set("coordination", `{"registered_agents": ["ana", "cy"], "agent_profiles": {"cy": "Mine"}}`)
		}, "settings (coordination)", "Mine"},
		"prose":             {func(h *testHost) { h.editState("- Initialized.", "- Mine.") }, "prose", "Mine"},
		"a cadence":         {func(h *testHost) { h.write(cadencePath(h.Place), strings.Replace(cadence, "NAME", "Mine", 1)) }, "cadence", "Mine"},
		"a removed cadence": {func(h *testHost) { require.NoError(h.T, os.Remove(cadencePath(h.Place))) }, "cadence", "rules"},
		"a resume":          {func(h *testHost) { h.set("activation", activation("active", "Mine")) }, "resume of the Goal", ""},
	} {
		t.Run(name, func(t *testing.T) {
			desk, laptop := newTeam(t)
			desk.set("activation", activation("stopped", "storm"))
			desk.write(cadencePath(desk.Place), cadence)
			desk.editState("Ship it", "Ship it soon")
			laptop.follow(desk)
			laptop.expectNotice("")

			var live []string
			laptop.OnUndo = func(line string) { live = append(live, line) }
			c.change(laptop)
			desk.set("quota", `{"compute": 0.5}`) // the owner's change is not named as this host's
			u := laptop.updateWith(desk.decisions())
			u.ServingHost = "desk\x1b\n"
			require.NoError(t, laptop.Install(t.Context(), u))
			line := laptop.expectNotice("Goal shop: the serving host's version replaced this host's " + c.says + ".")
			if !slices.Equal(live, []string{line}) || !strings.Contains(line, "on the serving host, desk") || strings.ContainsAny(line, "\x1b\n") {
				t.Errorf("got %q, and at the time %q", line, live)
			}
			if found := regexp.MustCompile(`A copy is in (.*)\. Make`).FindStringSubmatch(line); c.kept != "" && (found == nil || !strings.Contains(laptop.read(found[1]), c.kept)) {
				t.Errorf("it names no copy: %s", line)
			}
			laptop.follow(desk)
			laptop.expectNotice("")
		})
	}
}

// An agent can register at any moment, also after its host has asked the service and before it installs the answer.
func TestANewAgentStaysUntilTheServiceHasAnswered(t *testing.T) {
	for name, former := range map[string]string{"others": `{"registered_agents": ["ana"]}`, "the first": ""} {
		t.Run(name, func(t *testing.T) {
			desk, laptop := newTeam(t)
			desk.set("coordination", former)
			laptop.follow(desk)
			laptop.set("coordination", `{"registered_agents": ["ana", "cy", "dee"], "agent_model": "peer_v1"}`)
			desk.set("coordination", `{"registered_agents": ["ana", "ben"], "write_scope": ["src"]}`)
			laptop.follow(desk)
			laptop.expect("coordination", `{"registered_agents": ["ana", "ben", "cy", "dee"], "write_scope": ["src"], "agent_model": "peer_v1"}`)
			laptop.expectNotice("")

			desk.set("coordination", `{"registered_agents": ["ana", "cy"]}`)
			u := laptop.updateWith(desk.decisions())
			if got := laptop.NewAgents(u); !slices.Equal(got, []string{"dee"}) {
				t.Errorf("the host would ask for %q", got)
			}
			u.Refused = map[string]string{"dee": "it says so", "ana": "it was not asked"}
			require.NoError(t, laptop.Install(t.Context(), u))
			laptop.expect("coordination", `{"registered_agents": ["ana", "cy"]}`)
			laptop.expectNotice("the registration of dee on this host was undone, because it says so.")
			laptop.warns(desk, "registration of dee (it says so)")
		})
	}
}

func TestAHostThatHasInstalledNothingAsksForNoAgent(t *testing.T) {
	desk, laptop := newHost(t, "desk"), newHost(t, "laptop")
	laptop.set("coordination", `{"registered_agents": ["ana", "removed-long-ago"]}`)
	if got := laptop.NewAgents(laptop.updateWith(desk.decisions())); got != nil {
		t.Errorf("it would ask for %q", got)
	}
	laptop.follow(desk)
	laptop.expectNotice("settings (coordination)")
}

func TestTheFormatOfNotices(t *testing.T) {
	const stored = "{\n  \"schema_version\": \"loopx_migrate_service_notices_v1\",\n  \"goal_id\": \"shop\",\n  \"lines\": [\n    \"Earlier.\"LATER\n  ]\n}\n"
	desk, laptop := newTeam(t)
	desk.set("activation", activation("stopped", "storm"))
	laptop.follow(desk)
	laptop.write(laptop.noticesPath(), strings.Replace(stored, "LATER", "", 1))
	laptop.set("activation", "")
	laptop.follow(desk)
	const later = ",\n    \"Goal shop: the serving host's version replaced this host's resume of the Goal. Make such changes on the serving host.\""
	if got := laptop.read(laptop.noticesPath()); got != strings.Replace(stored, "LATER", later, 1) {
		t.Errorf("got\n%s", got)
	}
}
