package gateway

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"regexp"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/loopx/decisions"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// Arguments of describe. A service of release 0.4 ignores them, and a host of that release sends none.
const (
	argFollows = "follows" // true: the host installs the owner's decisions
	// argKnown is the digest of the decisions that the host has, or null for none. The service sends its decisions if
	// they differ.
	argKnown   = "known_decisions_sha256"
	argJoining = "joining" // true: the host also wants the local sections of the prose
)

func describeReply(d Description, err error) (object, error) {
	if err != nil {
		return nil, err
	}
	text, err := json.Marshal(d)
	return newReply("described").raw("description", text), err
}

// describe answers the describe method. It returns what a joined host needs to stay current and to show its status,
// and what an invited host needs to join.
func (g *servedGoal) describe(ctx context.Context, c caller, arguments canonical.Map) (Description, error) {
	registration, err := g.readRegistration(c.hosts)
	if err != nil {
		return Description{}, err
	}
	name, _ := os.Hostname() // for display only
	d := Description{Host: c.name, Agents: registration.Agents, Skew: c.skew,
		Glance: authority.Glance{Identity: c.hosts.Alias, Open: true, Lead: string(c.hosts.Alias), LeadName: cmp.Or(name, "the serving host"), LeadAt: c.hosts.Since}}
	if c.invited {
		d.Objective = objectiveOf(registration.StateFile)
	} else if err := g.recordHostOutdated(c.name, string(arguments[argFollows]) != "true"); err != nil && !g.throttleLog() {
		g.Log.Warn("cannot record which hosts are outdated", "goal", g.place.GoalID(), "error", err)
	}
	g.recordListedAgents(ctx, registration.Agents)
	var head authority.Head
	err = g.withStore(ctx, "load", func(ref driver.Ref, store authority.Store) (err error) {
		head, err = store.Load(ctx)
		d.Store, d.Glance.End = ref.Kind, authority.Applied{Cursor: head.Cursor, Revision: head.Revision}
		return err
	})
	if c.invited {
		d.TodoFields = declaredTodoFields(head.Projection)
	}
	if err != nil || string(arguments[argFollows]) != "true" || c.invited {
		return d, err
	}
	d.CarriesValidations, d.WantedValidations = true, g.missingValidationDigests(registration.StateFile, head)
	if arguments[argKnown] == nil {
		return d, nil
	}
	d.AddsAgents = true
	set := decisions.Read(g.place, registration)
	if d.DecisionsDigest = set.Digest(); d.DecisionsDigest != arguments.Text(argKnown) {
		d.Decisions = &set
	}
	if string(arguments[argJoining]) == "true" {
		d.InitialProse = decisions.InitialProse(registration.StateFile)
	}
	return d, nil
}

// objectiveOf reads the objective from a state file's front matter, where LoopX writes it as a JSON string.
func objectiveOf(stateFile string) (objective string) {
	state, _ := system.ReadFile(stateFile) // a joining host then gets LoopX's default
	found := regexp.MustCompile(`(?m)^objective: *(.*?)\r?$`).FindSubmatch(state)
	if found != nil && json.Unmarshal(found[1], &objective) != nil {
		return string(found[1])
	}
	return objective
}

const (
	outdatedName   = "outdated-hosts.json" // on the serving host
	outdatedSchema = "loopx_migrate_service_outdated_hosts_v1"
)

type outdatedHosts struct {
	header
	Hosts []string `json:"hosts"`
}

// recordHostOutdated records whether a host runs a release that does not install the owner's decisions.
func (g *servedGoal) recordHostOutdated(host string, outdated bool) error {
	g.recordsMu.Lock()
	defer g.recordsMu.Unlock()
	var list outdatedHosts
	_ = readRecord(g.place, outdatedName, outdatedSchema, &list) // if the file is unreadable, the hosts' next calls rebuild it
	if slices.Contains(list.Hosts, host) == outdated {
		return nil
	}
	list.Hosts = slices.DeleteFunc(list.Hosts, func(name string) bool { return name == host })
	if outdated {
		list.Hosts = append(list.Hosts, host)
	}
	list.header = header{outdatedSchema, g.place.GoalID()}
	return writeRecord(g.place, outdatedName, list)
}

// OutdatedHosts names the joined hosts that last called with release 0.4, which takes only the list of agents from
// the service.
func OutdatedHosts(place authority.Place) ([]string, error) {
	var list outdatedHosts
	if err := readRecord(place, outdatedName, outdatedSchema, &list); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	joined, err := JoinedHosts(place)
	return slices.DeleteFunc(joined, func(name string) bool { return !slices.Contains(list.Hosts, name) }), err
}
