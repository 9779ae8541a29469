package health

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// checkSharedGoal runs the health checks for a shared Goal. On a joined host, the selector names PostgreSQL
// although the host talks to a service. A failure to read the store is therefore reported as a problem with
// the service, the network or this host's token. On any other host, the function calls checkJoinedHosts.
func (x examination) checkSharedGoal() {
	h := &x.Health
	if h.Joined = gateway.Joined(x.env.Place); !h.Joined {
		x.checkJoinedHosts()
		return
	}
	if x.seen.Observation.SelectedErr == nil {
		if x.State == hold.CommitsMissing {
			h.Summary = "the service has lost commits of " + h.goal +
				" that this host has seen; agents may hold receipts or leases from them"
			x.suggestNextStep("restore the newer store on the serving host", request.Request{Command: "status"})
			x.Next = append(x.Next, x.Position.Remedy("", request.Request{Command: request.CommandAdopt}))
		}
		return
	}
	// This user cannot read the token, but the agents' user may.
	if errors.Is(x.seen.Observation.SelectedErr, fs.ErrPermission) {
		h.Answer = ""
		h.Live = false
		h.Agents = states.AgentsUnknown
		h.err = nil
		h.markUnexamined("the service", x.seen.Observation.SelectedErr)
		x.suggestNextStep("switch to the user that agents run as", request.Request{Command: "status"})
		return
	}
	refusal := failure.AsRefusal(x.seen.Observation.SelectedErr)
	cause := refusal.Sentence
	if answer, is := errors.AsType[*authority.Error](x.seen.Observation.SelectedErr); is {
		cause = cmp.Or(answer.Detail, cause)
	}
	const again = "get a new invitation from the serving host, and run loopx-migrate join"
	const elsewhere = "get an invitation from the machine that restored the Goal, and run loopx-migrate join"
	remedies := map[string]string{
		reason.GatewayUnreachable:  "start loopx-migrate gateway --listen on the serving host, or restore the network",
		reason.GoalFrozen:          "wait for the migration on the serving host",
		reason.TokenRefused:        again,
		reason.ServiceFileUnusable: again,
		states.HandedOver:          elsewhere,
		reason.CertificateMismatch: "find out why the service's key has changed; then " + again,
	}
	h.Answer = No
	h.Reason = refusal.Reason
	h.Live = false
	h.Agents = states.AgentsNothing
	h.Summary = "agents cannot work on " + h.goal + ": " + cause
	h.err = failure.Refuse(max(refusal.Kind, failure.KindUnproved), refusal.Reason, "%s", cause)
	status := cmdline.PortableGoalCommand(h.goal, "status")
	remedy := cmp.Or(remedies[refusal.Reason], "run "+status+" on the serving host, and follow its advice")
	x.suggestNextStep(remedy, request.Request{Command: "status"})
	if refusal.Reason != reason.GoalFrozen {
		x.Next = append(x.Next, x.Position.Remedy("", request.Request{Command: "leave"}))
	}
}

// checkJoinedHosts warns, on the host that serves a shared Goal, of problems that stop the other
// hosts' agents.
func (x examination) checkJoinedHosts() {
	h := &x.Health
	if !h.Live {
		return
	}
	members, err := gateway.Members(x.env.Place)
	if err != nil && !errors.Is(err, fs.ErrPermission) {
		h.warn(failure.AsRefusal(err).Reason, "the service's hosts cannot be listed: "+failure.AsRefusal(err).Sentence)
	}
	var lockedOut []string
	for _, m := range members {
		if m.LockedOut {
			lockedOut = append(lockedOut, m.Name)
		}
	}
	hasHosts := slices.ContainsFunc(members, gateway.Member.HasAccess)
	if hasHosts && gateway.ServiceState(x.env.Place.Root()) == gateway.ServiceStopped {
		h.warn(reason.GatewayUnreachable,
			"the service is not running, so no other host can work; start it with loopx-migrate gateway --listen")
		x.Idle = false
	}
	if lockedOut != nil {
		h.warn(reason.CertificateMismatch,
			"the service's key has changed, which locks out "+strings.Join(lockedOut, ", ")+
				"; restart it with the previous key, or revoke each host and invite it again")
		x.Idle = false
	}
}

// checkServiceLogin warns if the service cannot commit to PostgreSQL with its own login, although this host's agents
// can work.
func (x examination) checkServiceLogin(ctx context.Context) {
	h := &x.Health
	place := x.env.Place
	selected := x.seen.Observation.Selector.Selection
	if h.Answer != Yes || h.Joined || selected == nil || selected.TenantID == "" {
		return
	}
	members, _ := gateway.Members(place) // checkJoinedHosts reports an error
	hasHosts := slices.ContainsFunc(members, gateway.Member.HasAccess)
	if !hasHosts || gateway.ServiceState(place.Root()) != gateway.ServiceRunning {
		return
	}
	switch obstacle, err := gateway.AskServiceForObstacle(ctx, place, *selected); {
	case err != nil:
		const text = "the service's login to PostgreSQL was not tested: it runs an earlier release, as another user or in another container"
		h.Warnings = append(h.Warnings, Warning{Summary: text, NoRemedy: true})
	case obstacle != "":
		h.warn(string(authority.ReasonWriteUnavailable),
			"the service cannot use PostgreSQL, so no other host can work: "+human.Clean(obstacle))
		const remedy = "correct the service's login, or restart the service with the agents' URL in --postgres"
		x.suggestNextStep(remedy, request.Request{Command: "status"})
	}
}
