package gateway

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/loopx/decisions"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
)

// With the method "register" a joined host asks the service to add agents to the Goal. That gives the host
// no new power, since a token can act as any agent.

const (
	methodRegister = "register"

	agentLogName   = "registered-agents.json" // on the serving host
	agentLogSchema = "loopx_migrate_service_registered_agents_v1"

	// maxHostAgents limits the agents that one host has added and that the Goal still lists. It is high because each
	// session of an agent may add one.
	maxHostAgents    = 1000
	maxAgentsPerCall = 100
	// registerLimit is shorter than fetchLimit, so that time remains to install the owner's stop of the Goal.
	registerLimit = 3 * time.Second
)

// agentID matches the ids that LoopX accepts without normalizing them.
var agentID = regexp.MustCompile(`^[a-z][a-z0-9_.:@-]{0,79}$`)

// IsAgentID reports whether LoopX would register an id as it is.
func IsAgentID(id string) bool { return agentID.MatchString(id) }

// agentLog is what the service remembers of a Goal's agents.
type agentLog struct {
	header
	// Listed has every agent that the service has seen in the registry. One that is no longer there was removed by the owner.
	Listed []string `json:"listed"`
	// Requests says, by agent id, which host asked to register the agent.
	Requests map[string]agentRequest `json:"requests"`
}

type agentRequest struct {
	Host string    `json:"host"`
	At   time.Time `json:"at"`
}

func loadAgentLog(place authority.Place) (l agentLog, err error) {
	err = readOptionalRecord(place, agentLogName, agentLogSchema, &l)
	l.header = (header{agentLogSchema, place.GoalID()})
	if l.Requests == nil {
		l.Requests = map[string]agentRequest{}
	}
	return l, err
}

// addListedAgents adds agents to Listed, and reports whether any of them was new.
func (l *agentLog) addListedAgents(agents []string) bool {
	known := make(map[string]bool, len(l.Listed))
	for _, agent := range l.Listed {
		known[agent] = true
	}
	before := len(l.Listed)
	for _, agent := range agents {
		if !known[agent] {
			known[agent], l.Listed = true, append(l.Listed, agent)
		}
	}
	return len(l.Listed) > before
}

// groupByHost groups agents by the host that registered them. Agents that no joined host registered are omitted.
func (l *agentLog) groupByHost(agents []string) map[string][]string {
	grouped := map[string][]string{}
	for _, agent := range agents {
		if request, asked := l.Requests[agent]; asked {
			grouped[request.Host] = append(grouped[request.Host], agent)
		}
	}
	return grouped
}

// AgentsByHost groups the given agents by the joined host that registered them. Other agents are omitted.
func AgentsByHost(place authority.Place, agents []string) (map[string][]string, error) {
	l, err := loadAgentLog(place)
	return l.groupByHost(agents), err
}

// withAgentLog calls use while it holds the lock of hosts.json. The invite command holds the same lock while LoopX
// replaces the whole list of agents.
func (g *servedGoal) withAgentLog(ctx context.Context, wait time.Duration, use func(*agentLog) error) (err error) {
	lock, err := lockfile.AcquireKernel(ctx, recordPath(g.place, hostsName), wait, "loopx-migrate gateway")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Release()) }()
	l, err := loadAgentLog(g.place)
	if err != nil {
		return err
	}
	return use(&l)
}

// recordListedAgents logs the agents that a host is about to receive, so that an old copy of that host's registry
// cannot register an agent again after the owner has removed it.
func (g *servedGoal) recordListedAgents(ctx context.Context, agents []string) {
	if l, err := loadAgentLog(g.place); err != nil || !l.addListedAgents(agents) {
		return // status reports an unreadable file
	}
	err := g.withAgentLog(ctx, 0, func(l *agentLog) error {
		l.addListedAgents(agents)
		return writeRecord(g.place, agentLogName, l)
	})
	if err != nil { // the next call tries again
		g.Log.Debug("cannot record the agents", "goal", g.place.GoalID(), "error", err)
	}
}

// registerHostAgents adds a host's agents, and answers with the reason for each one that it refuses.
func (g *servedGoal) registerHostAgents(ctx context.Context, c caller, arguments canonical.Map) (object, error) {
	var agents []string
	if json.Unmarshal(arguments["agents"], &agents) != nil || len(agents) > maxAgentsPerCall ||
		slices.ContainsFunc(agents, func(id string) bool { return !IsAgentID(id) }) {
		return nil, failedCallError("gateway_request_invalid", "the request needs a list of up to %d agent ids", maxAgentsPerCall)
	}
	if _, err := Servable(g.place, g.Server); err != nil { // a hand-over may have copied the registry already
		return nil, err
	}
	var refused map[string]string
	err := g.withAgentLog(ctx, registerLimit/2, func(l *agentLog) (err error) {
		refused, err = g.addAgents(ctx, c, l, agents)
		return err
	})
	if _, busy := errors.AsType[*lockfile.BusyError](err); busy {
		return nil, failedCallError(errBusy.Reason, "another command is changing the serving host's agents")
	} else if err != nil {
		return nil, failedCallError("service_file_unusable", "on the serving host, %s", Explain(err))
	}
	text, err := json.Marshal(refused)
	return newReply("registered").raw("refused", text), err
}

func (g *servedGoal) addAgents(ctx context.Context, c caller, l *agentLog, agents []string) (refused map[string]string, err error) {
	registration, err := fence.ReadRegistry(c.hosts.Registry, g.place.GoalID())
	if err != nil {
		return nil, err
	}
	owner := decisions.Host{Place: g.place, Registry: c.hosts.Registry}
	room, err := owner.RoomForAgents()
	if err != nil {
		return nil, err
	}
	const makeRoom = "; `loopx configure-goal --registered-agent` on the serving host removes those that no longer work"
	var added []string
	refused, allowance := map[string]string{}, maxHostAgents-len(l.groupByHost(registration.Agents)[c.name])
	for _, agent := range agents {
		switch {
		case slices.Contains(registration.Agents, agent), slices.Contains(added, agent):
		case slices.Contains(l.Listed, agent):
			refused[agent] = "the owner has removed it from the Goal"
		case len(added) >= allowance:
			refused[agent] = fmt.Sprintf("this host has reached its limit of %d agents", maxHostAgents) + makeRoom
		case len(added) >= room:
			refused[agent] = "the Goal's settings have no room for more agents" + makeRoom
		default:
			added, l.Requests[agent] = append(added, agent), agentRequest{c.name, timestamp()}
		}
	}
	if added == nil {
		return refused, nil
	}
	// Log the request before registering the agent, and mark the agent as listed only afterwards. A crash in between
	// then neither loses the host's name nor looks like a removal by the owner.
	if err := writeRecord(g.place, agentLogName, l); err != nil {
		return nil, err
	}
	if err := owner.RegisterAgents(ctx, added); err != nil {
		return nil, err
	}
	g.Log.Info("agents registered", "goal", g.place.GoalID(), "host", c.name, "agents", strings.Join(added, ","))
	l.addListedAgents(added)
	return refused, writeRecord(g.place, agentLogName, l)
}

// registerAgents asks the service to add agents. It returns the service's reason for each refused agent.
func (j joinedGoal) registerAgents(ctx context.Context, d Description, agents []string) (refused map[string]string, err error) {
	// The next poll sends the remaining agents.
	agents, refused = agents[:min(len(agents), maxAgentsPerCall)], map[string]string{}
	if !d.AddsAgents {
		for _, agent := range agents {
			refused[agent] = reasonOlderService
		}
		return refused, nil
	}
	ctx, cancel := context.WithTimeout(ctx, registerLimit)
	defer cancel()
	list, _ := json.Marshal(agents) // strings can always be encoded
	answer, err := j.call(ctx, j.newRequest(methodRegister).raw("agents", list), "registered")
	if err == nil {
		err = json.Unmarshal(answer["refused"], &refused)
	}
	if err != nil {
		return nil, &unregisteredError{fmt.Sprintf("the serving host has not registered %s yet: %s. The next command asks again",
			strings.Join(agents, ", "), Explain(err))}
	}
	for agent, reason := range refused {
		refused[agent] = truncateText(reason)
	}
	return refused, nil
}

const reasonOlderService = "the service runs a release that adds no agents"

// unregisteredError says that agents of this host can get no lease or claim, because the serving host does not list them.
type unregisteredError struct{ text string }

func (e *unregisteredError) Error() string { return e.text }

// installAgentList installs the list of agents, which is all that a service of release 0.4 sends. Agents that only this
// host lists are kept, and are named in the error.
func (j joinedGoal) installAgentList(ctx context.Context, d Description) error {
	registration, err := j.host.ReadRegistration()
	if err == nil {
		err = j.host.RegisterAgents(ctx, d.Agents)
	}
	if err != nil {
		return err
	}
	unlisted := slices.DeleteFunc(registration.Agents, func(agent string) bool { return slices.Contains(d.Agents, agent) })
	if len(unlisted) == 0 {
		return nil
	}
	return &unregisteredError{fmt.Sprintf("the serving host does not list %s, and %s. %s", strings.Join(unlisted, ", "), reasonOlderService,
		decisions.AskOwnerToRegister(j.GoalID(), d.Glance.LeadName, unlisted))}
}

// commitWithRegistration sends a commit. If the service refuses it because of an unknown agent, it registers this
// host's new agents and retries. In a shell under exec, an agent can register and claim between two polls.
func (l Link) commitWithRegistration(ctx context.Context, place authority.Place, request canonical.Map) (text []byte, sent bool, err error) {
	text, sent, err = l.commit(ctx, place, request)
	if err != nil || parseObject(text).Text("reason_code") != reasonAgentNotListed {
		return text, sent, err
	}
	j, err := openJoinedGoal(place)
	if err != nil {
		return text, sent, nil
	}
	// Another process may have registered the agent meanwhile, so retry the commit even if this call registers none.
	if f, err := j.registerAndFetchDecisions(ctx, false); err != nil || !f.AddsAgents {
		return text, sent, nil
	}
	return l.commit(ctx, place, request)
}
