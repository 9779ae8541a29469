package sharing

import (
	"cmp"
	"context"
	"regexp"
	"time"

	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

// Invite holds the arguments of the invite command.
type Invite struct {
	Name     string
	Address  string // of the service, as that host reaches it
	Agents   []string
	Lifetime time.Duration
}

// Check validates the arguments, without reading the Goal.
func (i Invite) Check() error {
	switch {
	case !regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`).MatchString(i.Name):
		return failure.Refuse(failure.KindUsage, "argument_invalid", "%q is not a host's name: use up to 63 letters, digits and ._-", i.Name)
	case i.Address == "":
		return failure.Refuse(failure.KindUsage, "flag_value", "give --address HOST:PORT, at which the other host reaches this one's gateway --listen")
	case i.Lifetime <= 0 || i.Lifetime > 7*24*time.Hour:
		return failure.Refuse(failure.KindUsage, "flag_value", "--expires must be greater than zero and at most 168h")
	}
	return cmp.Or(gateway.CheckAddress(i.Address), CheckAgents(i.Agents))
}

// Run registers the host's agents and returns its invitation, which is stored nowhere.
func (i Invite) Run(ctx context.Context, f *cutover.Flow, l LoopX) (word string, expires time.Time, err error) {
	if err := cmp.Or(i.Check(), storeops.Authorize(f.Goal(), f.Principal)); err != nil {
		return "", expires, err
	}
	if f.Registration.Path == "" {
		return "", expires, failure.Refuse(failure.KindUsage, "usage", "the Goal's agents are listed in LoopX's registry; run invite in the project, or give --registry")
	}
	if fence.ReadWriterFence(f.Place).State == fence.WriterFenceAbsent {
		return "", time.Time{}, failure.Refuse(failure.KindRefused, "gateway_goal_not_served",
			"the Goal is in Markdown files, and only a Goal in a store can be shared").
			WithRemedy("migrate it with " + cmdline.GoalCommand(ctx, f.Place.GoalID(), "cutover --to sqlite --confirm") +
				", and then invite the host")
	}
	if _, err := gateway.Servable(f.Place, f.Server); err != nil {
		return "", expires, toRefusal(err)
	}
	invitation := gateway.Invitation{Endpoint: gateway.Endpoint{Address: i.Address}, GoalID: f.Place.GoalID()}
	if invitation.Pin, err = gateway.Pin(f.Place.Root()); err != nil {
		return "", expires, err
	}
	// LoopX replaces the whole list of agents, so register them under the lock of the hosts file too.
	err = gateway.UpdateHosts(ctx, f.Place, f.LockWait, func(hosts *gateway.Hosts) (err error) {
		hosts.Registry = f.Registration.Path
		if err := hosts.Free(i.Name); err != nil {
			return err
		}
		if err := l.registerAgents(ctx, f.Place, hosts.Registry, i.Agents); err != nil {
			return err
		}
		invitation.Secret, err = hosts.Invite(gateway.Host{Name: i.Name, Agents: append([]string{}, i.Agents...), InvitedBy: f.Principal}, i.Lifetime)
		expires = hosts.Named(i.Name).ExpiresAt
		return err
	})
	if err != nil {
		return "", expires, err
	}
	word, err = invitation.Encode()
	return word, expires, err
}

// Revoke previews or executes the revoke command, which ends the access of the host that r.Principal names.
func Revoke(ctx context.Context, f *cutover.Flow, r request.Request) (cutover.Result, error) {
	findActiveHost := func(hosts *gateway.Hosts) (*gateway.Host, error) {
		if host := hosts.Named(r.Principal); host != nil && host.RevokedAt.IsZero() {
			return host, nil
		}
		return nil, failure.Refuse(failure.KindRefused, "no_such_grant", "no host named %s has access", r.Principal)
	}
	return f.Once(ctx, r, cutover.Action{
		Plan: func(context.Context) (cutover.Plan, error) {
			plan := cutover.Plan{SchemaVersion: cutover.PlanSchema, Command: r.Command, GoalID: f.Place.GoalID(), OperationID: r.OperationID,
				Principal: r.Principal, Source: cutover.PlanSide{Place: request.Target{Path: f.Place.Root()}.LocationDigest()},
				Effects: []string{"the service refuses the host " + r.Principal + " from its next call",
					"its agents stay registered, and their leases run until they expire"}}
			hosts, err := gateway.LoadHosts(f.Place)
			if err != nil {
				return plan, err
			}
			host, err := findActiveHost(&hosts)
			if err == nil {
				plan.Grants = host.Invitation // so that the plan does not match a later host of that name
			}
			return plan, err
		},
		Do: func(ctx context.Context, _ cutover.Operation) (cutover.Result, error) {
			return cutover.Result{Facts: map[string]string{"principal": r.Principal, "grant": "withdrawn"}},
				gateway.UpdateHosts(ctx, f.Place, f.LockWait, func(hosts *gateway.Hosts) error {
					host, err := findActiveHost(hosts)
					if err == nil {
						host.RevokedAt = f.Now()
					}
					return err
				})
		},
	})
}
