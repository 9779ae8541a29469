//go:build unix

package gateway

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func (r *serviceRig) registryPath() string { return filepath.Join(r.root, "registry.json") }

func readText(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(text)
}

func agentsIn(t *testing.T, path string) string {
	t.Helper()
	registration, err := fence.ReadRegistry(path, "shop")
	require.NoError(t, err)
	return strings.Join(registration.Agents, " ")
}

// setAgents replaces the list, as loopx configure-goal and register-agent do.
func setAgents(t *testing.T, path string, agents ...string) {
	t.Helper()
	list, err := json.Marshal(agents)
	require.NoError(t, err)
	require.NoError(t, registry.Edit(t.Context(), path, time.Minute, func(r *registry.Registry) {
		entry := r.Entry("shop")
		entry.Set("coordination", fmt.Appendf(nil, `{"registered_agents": %s, "agent_model": "peer_v1"}`, list))
		r.Put(entry.JSON())
	}))
}

func (r *serviceRig) requestRegistration(token string, agents ...any) fields {
	r.Helper()
	return r.post(shopCall, token, 0, r.body("register", fields{"agents": agents}))
}

func (f follower) warnings() string {
	return fmt.Sprint(errors.Join(FollowDecisions(f.Context(), f.place.Root(), "shop")...))
}

func TestAgentsOfJoinedHostsReachAllHosts(t *testing.T) {
	t.Parallel()
	r := newServiceRig(t, time.Minute)
	var hosts []follower
	for _, name := range []string{"bench", "crane", "dock"} {
		f := r.newFollower(name)
		f.follows()
		hosts = append(hosts, f)
		setAgents(t, f.registry, "ana", name+"-1")
	}
	var running sync.WaitGroup
	for _, f := range hosts {
		running.Go(func() { FollowDecisions(t.Context(), f.place.Root(), "shop") }) // under load, one may have to ask again
	}
	running.Wait()
	for _, f := range slices.Concat(hosts, hosts) {
		f.follows()
	}
	want := agentsIn(t, r.registryPath())
	if sorted := slices.Sorted(strings.FieldsSeq(want)); fmt.Sprint(sorted) != "[ana bench-1 crane-1 dock-1]" {
		t.Fatalf("the serving host has %s", want)
	}
	for _, f := range hosts {
		if report, err := CompareDecisions(t.Context(), f.place); agentsIn(t, f.registry) != want || err != nil || report.Warnings != nil {
			t.Errorf("a host has %s, and warns of %q (%v)", agentsIn(t, f.registry), report.Warnings, err)
		}
	}
	if got, err := AgentsByHost(r.place, strings.Fields(want)); err != nil || fmt.Sprint(got) != "map[bench:[bench-1] crane:[crane-1] dock:[dock-1]]" {
		t.Errorf("the service has recorded %v, %v", got, err)
	}
	r.expectTrail("laptop joined", "bench joined", "crane joined", "dock joined")
}

func TestAHostCanOnlyAddAgentIDs(t *testing.T) {
	t.Parallel()
	const owners = `{"goals": [{"id": "other"}, {"id": "shop", "guards": ["/api is frozen"], "next_probe": "make", "coordination": {"write_scope": ["src"],
		"agent_model": "peer_v1", "agent_profiles": {"ana": {"scope": "docs"}}, "registered_agents": %s}}]}`
	r := newServiceRig(t, time.Minute)
	expectAgents := func(list string) {
		t.Helper()
		var got, want any
		require.NoError(t, errors.Join(json.Unmarshal([]byte(readText(t, r.registryPath())), &got), json.Unmarshal(fmt.Appendf(nil, owners, list), &want)))
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("the registry is %v, want %v", got, want)
		}
	}
	put(t, r.registryPath(), fmt.Sprintf(owners, `["ana", {"id": "ben", "note": "kept"}]`))
	for _, invalid := range []any{"", "Ana", "a b", "1st", "cy\n", `cy", "dee`, strings.Repeat("a", 81), nil, 7, []any{"cy"}, fields{"id": "cy", "role": "primary"}} {
		r.expect(r.requestRegistration(r.token, "cy", invalid), fields{"reason_code": "gateway_request_invalid"})
	}
	r.expect(r.requestRegistration(r.token, numberedAgents("cy", 0, 101)...), fields{"reason_code": "gateway_request_invalid"})
	r.expect(r.post(shopCall, r.token, 0, r.body("register", fields{"agents": []any{"cy"}, "goal_id": "other"})), fields{"reason_code": "gateway_goal_not_served"})
	r.expect(r.requestRegistration(r.token), fields{"status": "registered"})
	r.expect(r.requestRegistration(r.token, "ben"), fields{"status": "registered"})
	expectAgents(`["ana", {"id": "ben", "note": "kept"}]`)

	r.expect(r.ask("register", fields{"agents": []any{"cy", "cy"}, "registered_agents": []any{"cy"}, "guards": []any{},
		"coordination": fields{"write_scope": []any{"**"}}}), fields{"status": "registered"})
	expectAgents(`["ana", {"id": "ben", "note": "kept"}, "cy"]`)

	put(t, r.registryPath(), fmt.Sprintf(owners, `"ana"`)) // LoopX reads this as a list
	r.expect(r.requestRegistration(r.token, "dee"), fields{"status": "registered"})
	expectAgents(`["ana", "dee"]`)
}

func TestOnlyAJoinedHostOfAServedGoalAddsAgents(t *testing.T) {
	t.Parallel()
	r := newServiceRig(t, time.Minute)
	bench := r.join("shop", "bench")
	r.update("shop", func(h *Hosts) error { h.Named("bench").RevokedAt = time.Now(); return nil })
	for _, secret := range []string{bench, "unknown", r.invite("shop", "dock", time.Hour).Secret, r.join("other", "crane")} {
		r.expect(r.requestRegistration(secret, "cy"), fields{"reason_code": "token_refused"})
	}
	require.NoError(t, fence.Freeze(r.place, fence.Frozen{MigrationID: "away", FenceID: "fence"}))
	r.expect(r.requestRegistration(r.token, "cy"), fields{"reason_code": "goal_frozen"})
	if got := agentsIn(t, r.registryPath()); got != "ana" {
		t.Errorf("the agents are %s", got)
	}
}

// cy was added by the host, and dee by the owner.
func TestAnAgentThatTheOwnerRemovedStaysRemoved(t *testing.T) {
	t.Parallel()
	r := newServiceRig(t, time.Minute)
	f := r.newFollower("bench")
	setAgents(t, r.registryPath(), "ana", "dee")
	f.follows()
	r.expect(r.requestRegistration(r.token, "cy"), fields{"status": "registered"})
	setAgents(t, r.registryPath(), "ana")
	f.follows()

	setAgents(t, f.registry, "ana", "dee", "cy", "eve") // an old copy of the registry, and a new agent
	const want = "the registration of dee, cy on this host was undone, because the owner has removed it from the Goal. " +
		"Ask the owner to run `loopx register-agent --goal-id shop --agent-id dee --agent-id cy --execute` on the serving host"
	if got := f.warnings(); !strings.Contains(got, want) || strings.Contains(got, "\n") {
		t.Errorf("the command says %q", got)
	}
	if f.follows(); agentsIn(t, f.registry) != "ana eve" || agentsIn(t, r.registryPath()) != "ana eve" {
		t.Errorf("the host has %s, and the owner %s", agentsIn(t, f.registry), agentsIn(t, r.registryPath()))
	}
	setAgents(t, r.registryPath(), "ana", "cy")
	if f.follows(); agentsIn(t, f.registry) != "ana cy" {
		t.Errorf("after the owner has registered it again, the host has %s", agentsIn(t, f.registry))
	}
}

func numberedAgents(prefix string, from, to int) (agents []any) {
	for i := from; i < to; i++ {
		agents = append(agents, fmt.Sprint(prefix, i))
	}
	return agents
}

func TestTheLimitsOfRegistration(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newServiceRig(t, time.Minute)
	for from := 0; from < 1000; from += 100 {
		if answer := r.requestRegistration(r.token, numberedAgents("cy", from, from+100)...); fmt.Sprint(answer["refused"]) != "map[]" {
			t.Fatalf("from %d: %v", from, answer)
		}
	}
	if got := fmt.Sprint(r.requestRegistration(r.token, "dee")["refused"]); !strings.Contains(got, "dee:this host has reached its limit of 1000 agents; `loopx configure-goal") {
		t.Errorf("beyond the limit: %s", got)
	}
	r.requestRegistration(r.join("shop", "bench"), "eve")
	if got := agentsIn(t, r.registryPath()); !strings.HasSuffix(got, " cy999 eve") {
		t.Errorf("another host has its own limit: ...%s", got[len(got)-30:])
	}
	setAgents(t, r.registryPath(), "ana")
	if r.requestRegistration(r.token, "dee"); agentsIn(t, r.registryPath()) != "ana dee" {
		t.Errorf("after the remedy: %s", agentsIn(t, r.registryPath()))
	}

	// A list that is too large would not follow, and nor would the write scope beside it.
	put(t, r.registryPath(), `{"goals": [{"id": "shop", "coordination": {"write_scope": ["`+strings.Repeat("x", 255<<10)+`"]}}]}`)
	if got := fmt.Sprint(r.requestRegistration(r.token, numberedAgents("fay", 0, 100)...)["refused"]); !strings.Contains(got, "no room") || agentsIn(t, r.registryPath()) != "" {
		t.Errorf("beside large settings: %.200s", got)
	}
}

func TestAnAgentWaitsWhileTheServiceCannotAddIt(t *testing.T) {
	t.Parallel()
	for says, cause := range map[string]func(*serviceRig) string{
		"registry.json.lock":     func(r *serviceRig) string { return r.registryPath() + ".lock" },
		"registered-agents.json": func(r *serviceRig) string { return recordPath(r.place, agentLogName) },
	} {
		t.Run(says, func(t *testing.T) {
			t.Parallel()
			r := newServiceRig(t, time.Minute)
			f := r.newFollower("bench")
			f.follows()
			r.setState("stopped")
			directoryAt(t, cause(r))
			setAgents(t, f.registry, "ana", "cy")
			if got := f.warnings(); !strings.Contains(got, "has not registered cy yet") || !strings.Contains(got, says) ||
				!f.has(f.registry, "stopped") || agentsIn(t, f.registry) != "ana cy" {
				t.Errorf("the command says %q, and the registry is %s", got, readText(t, f.registry))
			}
			require.NoError(t, os.Remove(cause(r)))
			if report, err := CompareDecisions(t.Context(), f.place); err != nil || !strings.Contains(fmt.Sprint(report.Warnings), "not registered cy") ||
				agentsIn(t, r.registryPath()) != "ana" {
				t.Errorf("a comparison only reports: %q, %v", report.Warnings, err)
			}
			if f.follows(); agentsIn(t, r.registryPath()) != "ana cy" {
				t.Errorf("afterwards the serving host has %s", agentsIn(t, r.registryPath()))
			}
		})
	}
}

// invite reads the list, and has LoopX replace it.
func TestNoAgentIsAddedDuringAnInvitation(t *testing.T) {
	t.Parallel()
	r := newServiceRig(t, time.Minute)
	r.update("shop", func(*Hosts) error {
		r.expect(r.requestRegistration(r.token, "cy"), fields{"reason_code": "gateway_busy"})
		return nil
	})
}

func TestATurnAndACommitRegisterTheirAgentFirst(t *testing.T) {
	t.Parallel()
	r := newServiceRig(t, time.Minute)
	f := r.newFollower("bench")
	f.follows()
	setAgents(t, f.registry, "ana", "cy")
	if refusal := f.asksForTurn(Config{}, now()); refusal != "" || agentsIn(t, r.registryPath()) != "ana cy" {
		t.Errorf("the turn: %q, with %s on the serving host", refusal, agentsIn(t, r.registryPath()))
	}
	setAgents(t, f.registry, "ana", "cy", "dee")
	for _, c := range [][2]string{{"eve", `"agent_not_listed"`}, {"dee", `"applied"`}} {
		line, err := io.ReadAll(r.body("commit", nextStateFields(fields{"claimed_by": c[0]}, lease("ana", 3, 5))))
		commit, unparsed := parseRequest(line)
		require.NoError(t, errors.Join(err, unparsed))
		var answer strings.Builder
		if err = newServer(Config{}).relayToService(t.Context(), &answer, f.place, commit); err != nil || !strings.Contains(answer.String(), c[1]) {
			t.Errorf("the claim of %s: %s, %v", c[0], answer.String(), err)
		}
	}
}

func TestTheFormatOfTheAgentLog(t *testing.T) {
	t.Parallel()
	const stored = `{
  "schema_version": "loopx_migrate_service_registered_agents_v1",
  "goal_id": "shop",
  "listed": [
    "gone"%s
  ],
  "requests": {%s}
}
`
	r := newServiceRig(t, time.Minute)
	put(t, recordPath(r.place, "registered-agents.json"), fmt.Sprintf(stored, "", ""))
	r.requestRegistration(r.token, "gone", "cy")
	got := regexp.MustCompile(`"\d{4}-[^"]*Z"`).ReplaceAllString(readText(t, recordPath(r.place, "registered-agents.json")), "TIME")
	if want := fmt.Sprintf(stored, ",\n    \"cy\"", "\n    \"cy\": {\n      \"host\": \"laptop\",\n      \"at\": TIME\n    }\n  "); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
