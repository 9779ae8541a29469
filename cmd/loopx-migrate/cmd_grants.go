package main

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/manifest"
)

func (e *env) grantsCommand() *command {
	return &command{
		Name:          "grants",
		Usage:         "list who may change this Goal, and the invited hosts",
		Action:        e.newReadOnlyAction(e.grants),
		ChangesNoGoal: true,
	}
}

func (e *env) grants(_ context.Context, flow *cutover.Flow) (*output.Answer, error) {
	list, err := flow.Grants()
	if err != nil {
		return nil, err
	}
	a := &output.Answer{Status: output.Done}
	leadWith(a, "These users may change "+flow.Place.GoalID()+". You are "+flow.Principal+".")
	a.Fact("you_are", flow.Principal, "owner", list.Owner,
		"holders", append([]manifest.GrantChange{}, list.Holders...),
		"changes", append([]manifest.GrantChange{}, list.Changes...))
	a.Show(render.Grants(list.Owner, list.Holders))
	return a, showHosts(a, flow)
}

// showHosts adds the hosts that were invited to the service, and the latest events of its audit trail.
func showHosts(a *output.Answer, flow *cutover.Flow) error {
	const shownEvents = 10
	members, err := gateway.Members(flow.Place)
	if err != nil || len(members) == 0 {
		return err
	}
	events, err := gateway.Trail(flow.Place)
	if err != nil {
		return err
	}
	registered, err := gateway.AgentsByHost(flow.Place, flow.Registration.Agents)
	if err != nil {
		return err
	}
	counts := map[[2]string]int{}
	for _, event := range events {
		counts[[2]string{event.Host, event.Event}]++
	}
	table := screen.Table{Title: "Hosts", Head: []string{"host", "state", "agents", "commits", "refusals", "invited at"}}
	var facts []map[string]any
	for _, m := range members {
		state, commits, refusals := m.State(flow.Now()), counts[[2]string{m.Name, "commit"}], counts[[2]string{m.Name, "refused"}]
		if m.LockedOut {
			state = "locked out"
		}
		hasLeft := func(e gateway.Event) bool { return e.Host == m.Name && e.Event == "left" && !e.At.Before(m.RevokedAt) }
		if state == gateway.StateRevoked && slices.ContainsFunc(events, hasLeft) {
			state = "left"
		}
		table.Add(m.Name, state, summarizeAgents(m.Agents, registered[m.Name]), strconv.Itoa(commits), strconv.Itoa(refusals), m.InvitedAt.Format(human.TimeLayout))
		host := memberFacts(m, flow.Now())
		maps.Copy(host, map[string]any{
			"agents":            m.Agents,
			"registered_agents": append([]string{}, registered[m.Name]...),
			"commits":           commits,
			"refusals":          refusals,
			"invited_by":        m.InvitedBy,
			"invited_at":        m.InvitedAt,
		})
		facts = append(facts, host)
	}
	events = append([]gateway.Event{}, events[max(0, len(events)-shownEvents):]...)
	trail := screen.Table{Title: "Latest events", Head: []string{"at", "host", "event", "reason", "operation"}}
	for _, event := range events {
		trail.Add(event.At.Format(human.TimeLayout), event.Host, event.Event, string(event.Reason), event.OperationID)
	}
	a.Fact("hosts", facts, "trail", events)
	a.Show(table, trail)
	return nil
}

// summarizeAgents lists the agents named in a host's invitation, and the newest agents that the host has
// registered.
func summarizeAgents(invited, registered []string) string {
	const shown = 3
	hidden := max(0, len(registered)-shown)
	text := strings.Join(slices.Concat(invited, registered[hidden:]), ", ")
	if hidden > 0 {
		text += " and " + strconv.Itoa(hidden) + " more"
	}
	return text
}
