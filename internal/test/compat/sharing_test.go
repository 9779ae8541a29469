//go:build compat && unix

package compat

import (
	"bufio"
	"crypto/rand"
	"encoding/json"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/released"
)

const (
	firstWithService   = "cdcd3163" // release 0.4.0
	firstWithDecisions = "dedd2185" // release 0.5.0
)

// sharingHost is a copy of the Goal on a host with its own home folder.
type sharingHost struct {
	*goal
	place            authority.Place
	registry, socket string
	stop             func()
}

func newSharingHost(t *testing.T, program string) *sharingHost {
	g := newGoal(t, program, route{"journal", "sqlite"})
	g.env = append(g.env, "HOME="+g.dir)
	place, err := authority.NewPlace(filepath.Join(g.dir, "runtime"), "harbour-crane")
	check(t, err)
	return &sharingHost{goal: g, place: place, registry: filepath.Join(g.dir, "project", ".loopx", "registry.json"), socket: filepath.Join(g.dir, "gateway.sock")}
}

func (h *sharingHost) await(what string, holds func() bool) {
	h.t.Helper()
	for end := time.Now().Add(2 * time.Minute); !holds(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			h.t.Fatalf("never: %s", what)
		}
	}
}

// startGateway returns the line that the gateway logs when it listens.
func (h *sharingHost) startGateway(flags ...string) (listening string) {
	h.t.Helper()
	log, err := os.Create(filepath.Join(h.dir, "gateway.log"))
	check(h.t, err)
	defer log.Close()
	command := exec.Command(h.program, append([]string{"gateway", "--socket", h.socket}, flags...)...)
	command.Env, command.Dir, command.Stderr = h.env, h.dir, log
	check(h.t, command.Start())
	h.stop = func() {
		_ = command.Process.Signal(os.Interrupt) // it may have been stopped already
		_ = command.Wait()
	}
	h.t.Cleanup(h.stop)
	h.await("the gateway listens", func() (complete bool) {
		_, rest, _ := strings.Cut(read(h.t, log.Name()), "msg=listening")
		listening, _, complete = strings.Cut(rest, "\n")
		return complete
	})
	return listening
}

// join leaves the files that the join of either release does. The command itself needs LoopX.
func (h *sharingHost) join(desk *sharingHost, address string) gateway.Link {
	h.t.Helper()
	invitation, err := gateway.ParseInvitation(string(desk.succeed("invite", "invite", "laptop", "--address", address).text))
	check(h.t, err)
	described, err := invitation.Preview(h.t.Context())
	check(h.t, err)
	link := gateway.Link{Endpoint: invitation.Endpoint, Alias: described.Glance.Identity, Host: "laptop", Token: rand.Text(), Registry: h.registry}
	link.GoalID = invitation.GoalID
	check(h.t, errors.Join(invitation.Redeem(h.t.Context(), link.Token), os.Remove(h.place.Journal()), link.Save(h.place), fence.Select(h.place, link.Selection())))
	return link
}

// call speaks to the host's gateway as LoopX's hook does.
func (h *sharingHost) call(link gateway.Link, method, status string, request map[string]any) (answer map[string]json.RawMessage) {
	h.t.Helper()
	conn, err := net.Dial("unix", h.socket)
	check(h.t, err)
	defer conn.Close()
	request["protocol"], request["method"], request["runtime_root"] = 1, method, h.place.Root()
	request["goal_id"], request["tenant_id"], request["store_identity"] = link.GoalID, gateway.ServiceTenant, link.Alias
	answers := json.NewDecoder(bufio.NewReader(conn))
	check(h.t, errors.Join(answers.Decode(&answer), json.NewEncoder(conn).Encode(request), answers.Decode(&answer)))
	if string(answer["status"]) != `"`+status+`"` {
		h.t.Fatalf("%s answers %s", method, answer)
	}
	return answer
}

func (h *sharingHost) statusSays(text string) bool {
	h.t.Helper()
	return strings.Contains(string(h.succeed("status", "status").text), text)
}

func TestHostsAndServicesOfTwoReleases(t *testing.T) {
	t.Parallel()
	then, now := released.Program(t, firstWithService, "loopx-migrate"), fixture.Program(t, "loopx-migrate")
	for name, older := range map[string]string{"hosts_outdated": "laptop", "service_outdated": "desk"} {
		t.Run("older "+older, func(t *testing.T) {
			t.Parallel()
			desk, laptop := newSharingHost(t, now), newSharingHost(t, now)
			outdated, current := laptop, desk
			if older == "desk" {
				outdated, current = desk, laptop
			}
			outdated.program = then
			_, address, _ := strings.Cut(desk.startGateway("--listen", "127.0.0.1:0"), "address=")
			link := laptop.join(desk, address)
			laptop.startGateway()

			head := laptop.call(link, "load", "loaded", map[string]any{})
			laptop.call(link, "commit", "applied", map[string]any{"operation_id": "across-releases", "expected_provider_revision": head["provider_revision"],
				"next_projection": head["head"], "events": []any{}, "receipts": []any{}})
			if !strings.Contains(read(t, desk.place.Journal()), "across-releases") {
				t.Error("the serving host lacks the commit")
			}
			check(t, registry.Edit(t.Context(), desk.registry, time.Minute, func(r *registry.Registry) {
				entry := r.Entry(link.GoalID)
				entry.Set("coordination", []byte(`{"registered_agents": ["agent-north", "agent-south", "agent-review", "agent-new"]}`))
				entry.SetText("activation_state", "stopped")
				r.Put(entry.JSON())
			}))
			agents := laptop.registry
			if outdated == laptop { // it notes the list, and has LoopX register it
				agents = filepath.Join(filepath.Dir(gateway.LinkPath(laptop.place)), "agents.json")
			}
			laptop.await("the list of agents follows", func() bool {
				text, _ := os.ReadFile(agents)
				return strings.Contains(string(text), "agent-new")
			})
			if outdated.succeed("status", "status"); !current.statusSays(name) || !current.statusSays("stops, settings") {
				t.Errorf("the newer side does not say what the older one cannot do: %s", current.answers["status"].text)
			}
			if trail := read(t, filepath.Join(desk.place.Migration(), "service", "trail.jsonl")); strings.Contains(trail, "refused") {
				t.Errorf("the service has refused a call: %s", trail)
			}

			outdated.stop()
			if outdated.program = now; outdated == desk {
				desk.startGateway("--listen", address)
			} else {
				laptop.startGateway()
			}
			laptop.await("the stop follows after the upgrade", func() bool { return strings.Contains(read(t, laptop.registry), "stopped") })
			if current.statusSays(name) {
				t.Errorf("after the upgrade: %s", current.answers["status"].text)
			}
		})
	}
}

// editEntry changes keys of the Goal's entry, given as names before JSON values.
func (h *sharingHost) editEntry(pairs ...string) {
	h.t.Helper()
	check(h.t, registry.Edit(h.t.Context(), h.registry, time.Minute, func(r *registry.Registry) {
		entry := r.Entry(h.place.GoalID())
		for i := 0; i < len(pairs); i += 2 {
			entry.Set(pairs[i], []byte(pairs[i+1]))
		}
		r.Put(entry.JSON())
	}))
}

func (h *sharingHost) register(agents ...string) {
	h.t.Helper()
	list, err := json.Marshal(append([]string{"agent-north", "agent-south", "agent-review"}, agents...))
	check(h.t, err)
	h.editEntry("coordination", `{"agent_model": "peer_v1", "registered_agents": `+string(list)+`}`)
}

// follow does what the installed hook does before a command of LoopX, and returns the standard error.
func (h *sharingHost) follow() string {
	h.t.Helper()
	command := exec.Command(h.program, "--runtime-root="+h.place.Root(), "--goal-id="+h.place.GoalID(), "exec-gateway", "follow")
	command.Env = h.env
	said, err := command.CombinedOutput()
	check(h.t, err)
	return string(said)
}

func TestAnAgentRegistersAcrossReleases(t *testing.T) {
	t.Parallel()
	now := fixture.Program(t, "loopx-migrate")
	for _, commit := range []string{firstWithService, firstWithDecisions} {
		t.Run("service of "+commit, func(t *testing.T) {
			t.Parallel()
			desk, laptop := newSharingHost(t, now), newSharingHost(t, now)
			desk.register()
			desk.program = released.Program(t, commit, "loopx-migrate")
			_, address, _ := strings.Cut(desk.startGateway("--listen", "127.0.0.1:0"), "address=")
			laptop.join(desk, address)
			laptop.follow()

			laptop.register("agent-new")
			const ask = "Ask the owner to run `loopx register-agent --goal-id harbour-crane --agent-id agent-new --execute` on the serving host"
			if said := laptop.follow(); !strings.Contains(said, ask) || strings.Count(said, "\n") != 1 {
				t.Errorf("the agent is told %q", said)
			}
			if trail := read(t, filepath.Join(desk.place.Migration(), "service", "trail.jsonl")); strings.Contains(trail, "refused") {
				t.Errorf("the service has refused a call: %s", trail)
			}
			desk.register("agent-new")
			if said := laptop.follow(); said != "" || !strings.Contains(read(t, laptop.registry), "agent-new") {
				t.Errorf("after the owner has registered it: %q", said)
			}

			desk.stop()
			desk.program = now
			desk.startGateway("--listen", address)
			laptop.register("agent-new", "agent-newer")
			if said := laptop.follow(); commit == firstWithService { // the first installation cannot tell it from a removed agent
				if !strings.Contains(said, "replaced this host's settings (coordination)") {
					t.Errorf("after the upgrade: %q", said)
				}
				laptop.register("agent-new", "agent-newer")
				laptop.follow()
			}
			if !strings.Contains(read(t, desk.registry), "agent-newer") {
				t.Error("the upgraded service has not added the agent")
			}

			desk.stop()
			desk.program = released.Program(t, commit, "loopx-migrate")
			desk.startGateway("--listen", address)
			if desk.succeed("grants", "grants"); laptop.follow() != "" {
				t.Errorf("after a downgrade: %s", laptop.follow())
			}
		})
	}
}

// Release 0.5.0 shares its record with this one, and takes a guard for a path.
func TestAHostOfRelease050AndItsUpgrade(t *testing.T) {
	t.Parallel()
	then, now := released.Program(t, firstWithDecisions, "loopx-migrate"), fixture.Program(t, "loopx-migrate")
	desk, laptop := newSharingHost(t, now), newSharingHost(t, now)
	desk.register()
	_, address, _ := strings.Cut(desk.startGateway("--listen", "127.0.0.1:0"), "address=")
	link := laptop.join(desk, address)
	laptop.program = then
	laptop.startGateway()
	head := laptop.call(link, "load", "loaded", map[string]any{})
	laptop.call(link, "commit", "applied", map[string]any{"operation_id": "across-releases", "expected_provider_revision": head["provider_revision"],
		"next_projection": head["head"], "events": []any{}, "receipts": []any{}})
	laptop.stop()
	desk.editEntry("guards", `["/api/v1 is frozen", "No paint"]`)
	if said := laptop.follow(); said != "" || !strings.Contains(read(t, laptop.registry), "No paint") {
		t.Fatalf("the older host says %q, and has %s", said, read(t, laptop.registry))
	}

	laptop.program = now
	laptop.register("agent-new")
	if said := laptop.follow(); said != "" || !strings.Contains(read(t, laptop.registry), "/api/v1 is frozen") || !strings.Contains(read(t, desk.registry), "agent-new") {
		t.Errorf("after its upgrade the host says %q, and has %s", said, read(t, laptop.registry))
	}

	laptop.program = then
	desk.editEntry("activation_state", `"stopped"`)
	if said := laptop.follow(); said != "" || !strings.Contains(read(t, laptop.registry), "stopped") {
		t.Errorf("after a downgrade the host says %q, and has %s", said, read(t, laptop.registry))
	}
}
