package decisions

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

// LoopX tells each new agent to register itself, which changes only its own host's registry. Such an agent stays in
// the local registry until the service has either added it to the owner's list or refused it.

const (
	keyCoordination = "coordination"
	keyAgents       = "registered_agents"
	keyAgentModel   = "agent_model"
	peerModel       = "peer_v1"
	// undoneAgents is the key in followRecord.Undone for registrations that the service refused.
	undoneAgents = "agents"
)

// listedAgents lists the agents of an entry or a policy, as LoopX reads them.
func listedAgents(entry registry.Object) []string {
	const id = "goal"
	entry = slices.Clone(entry)
	entry.SetText("id", id)
	registered, _ := markdown.RegistryEntry([]byte(`{"goals": [`+string(entry.JSON())+`]}`), id, "")
	return registered.Agents
}

func subtract(agents, others []string) []string {
	return slices.DeleteFunc(slices.Clone(agents), func(agent string) bool { return slices.Contains(others, agent) })
}

// withAgents appends the agents that an entry lacks, as loopx register-agent does.
func withAgents(entry registry.Object, agents []string) registry.Object {
	if len(agents) > 0 {
		agents = subtract(agents, listedAgents(entry))
	}
	if len(agents) == 0 {
		return entry
	}
	coordination, _ := registry.ParseObject(entry.Get(keyCoordination))
	var listed []json.RawMessage
	if value := coordination.Get(keyAgents); value != nil && json.Unmarshal(value, &listed) != nil {
		listed = []json.RawMessage{value} // LoopX treats a single value as a list of one
	}
	for _, agent := range agents {
		listed = append(listed, registry.Quote(agent))
	}
	coordination.Set(keyAgents, registry.List(listed))
	if coordination.Get(keyAgentModel) == nil {
		coordination.SetText(keyAgentModel, peerModel) // LoopX's default, which it writes with the first agent
	}
	entry = slices.Clone(entry)
	entry.Set(keyCoordination, coordination.JSON())
	return entry
}

// withoutAgentRegistrations returns policy without the changes that loopx register-agent has made to it since former.
func withoutAgentRegistrations(policy, former registry.Object) registry.Object {
	coordination, err := registry.ParseObject(policy.Get(keyCoordination))
	if err != nil || len(subtract(listedAgents(former), listedAgents(policy))) > 0 {
		return policy
	}
	before, _ := registry.ParseObject(former.Get(keyCoordination))
	if coordination = withKeysOf(coordination, before, keyAgents); coordination.Text(keyAgentModel) == peerModel {
		coordination = withKeysOf(coordination, before, keyAgentModel)
	}
	policy = slices.Clone(policy)
	policy.Set(keyCoordination, coordination.JSON())
	if len(coordination) == 0 && before == nil {
		policy.Delete(keyCoordination)
	}
	return policy
}

// RegisterAgents adds agents to this host's registries. The service calls it on behalf of joined hosts. A joined host
// calls it if its service runs release 0.4, which sends only the list of agents.
func (h Host) RegisterAgents(ctx context.Context, agents []string) error {
	registration, err := fence.ReadRegistry(h.Registry, h.Place.GoalID())
	if agents = subtract(agents, registration.Agents); err != nil || len(agents) == 0 {
		return err
	}
	_, err = h.editEntries(ctx, registration, true, func(entry registry.Object) registry.Object { return withAgents(entry, agents) }, nil)
	return err
}

// RoomForAgents returns how many agents can still be added on the serving host. The limit keeps the policy far below
// the size at which settings are withheld.
func (h Host) RoomForAgents() (int, error) {
	const perAgent = 100 // the longest id, quoted and indented
	r, err := registry.Read(h.Registry)
	return (maxPolicy/2 - len(r.Entry(h.Place.GoalID()).JSON())) / perAgent, err
}

// NewAgents lists the agents that were registered on this host and that the owner's list lacks.
func (h Host) NewAgents(u Update) []string {
	r, err := h.newSyncRound(u, false)
	if err != nil {
		return nil // Install reports the error
	}
	local, _ := registry.Read(r.registration.Path) // Install reports this error too
	return r.newAgents(local.Entry(h.Place.GoalID()))
}

// newAgents returns the agents that only the local entry lists, except those that the owner has just removed. It
// returns none before the first installation, when a new agent looks like one that the owner removed long ago.
func (r *syncRound) newAgents(local registry.Object) []string {
	if r.formerPolicy == nil || settingsDigest(local) == r.Installed[partPolicy] {
		return nil
	}
	owners, _ := registry.ParseObject([]byte(r.Set.Policy))
	return subtract(listedAgents(local), slices.Concat(listedAgents(r.formerPolicy), listedAgents(owners)))
}

// reportRefusedAgents reports the agents of a local entry that the service refused, in one notice for each reason.
func (r *syncRound) reportRefusedAgents(local registry.Object) {
	byReason := map[string][]string{}
	for _, agent := range r.newAgents(local) {
		if reason, refused := r.update.Refused[agent]; refused {
			byReason[reason] = append(byReason[reason], agent)
		}
	}
	for _, reason := range slices.Sorted(maps.Keys(byReason)) {
		names := strings.Join(byReason[reason], ", ")
		r.recordOverwrittenChange(undoneAgents, "this host's registration of "+names+" ("+reason+")", "")
		r.notify("the registration of " + names + " on this host was undone, because " + reason + ". " +
			AskOwnerToRegister(r.Place.GoalID(), r.update.ServingHost, byReason[reason]))
	}
}

// AskOwnerToRegister returns the advice to print for agents that the service does not add.
func AskOwnerToRegister(goal, servingHost string, agents []string) string {
	words := []string{"loopx", "register-agent", "--goal-id", goal}
	for _, agent := range agents {
		words = append(words, "--agent-id", agent)
	}
	return "Ask the owner to run `" + cmdline.Shell(append(words, "--execute")) + "` on " + servingHostLabel(servingHost) + "."
}
