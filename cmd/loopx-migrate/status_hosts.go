package main

import (
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/sharing/gateway"
)

// showServiceAndHosts adds the service and its hosts to the status of a serving host. The Goal's health has the warnings.
func showServiceAndHosts(a *answer.Answer, place authority.Place, now time.Time) {
	members, _ := gateway.Members(place) // the Goal's health reports an unreadable file
	var names []string
	var facts []map[string]any
	for _, m := range members {
		if m.HasAccess() {
			names, facts = append(names, m.Name+" ("+describeLastSeen(m, now)+")"), append(facts, memberFacts(m, now))
		}
	}
	if names == nil {
		return
	}
	state := gateway.ServiceState(place.Root())
	a.Fact("service", state, "hosts", facts)
	lead := map[string]string{gateway.ServiceRunning: "The service is running. ",
		gateway.ServiceUnknown: "The service was last started with release 0.4.0, which does not say whether it runs or when hosts call. "}[state]
	a.Night.Notes = append(a.Night.Notes, screen.Clean(lead+"Hosts: "+strings.Join(names, ", ")+"."))
}

func describeLastSeen(m gateway.Member, now time.Time) string {
	switch {
	case m.State(now) == gateway.StateInvited:
		return "invited"
	case m.LastSeen.IsZero():
		return "joined " + m.JoinedAt.Local().Format(screen.TimeLayout)
	}
	return "last seen " + m.LastSeen.Local().Format(screen.TimeLayout)
}

func memberFacts(m gateway.Member, now time.Time) map[string]any {
	facts := map[string]any{"name": m.Name, "state": m.State(now), "locked_out": m.LockedOut}
	if !m.LastSeen.IsZero() {
		facts["last_seen_at"] = m.LastSeen
	}
	return facts
}
