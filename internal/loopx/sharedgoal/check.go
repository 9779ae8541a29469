package sharedgoal

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/format/validation"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx/decisions"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/loopx/hook"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// maxSkew is the clock difference above which a warning is given. It is far more than a synchronized clock drifts,
// and far less than a lease lasts.
const maxSkew = 5 * time.Second

// Report is what this host lacks to work on a shared Goal.
type Report struct {
	// Reach says how agents reach shared Goals. The caller sets it, because only the caller knows which LoopX they use.
	Reach hook.Reach

	validations Validations
	directory   string        // of the validation commands, relative to the runtime root
	skew        time.Duration // the server's clock minus this host's; zero within maxSkew
	unhooked    bool          // agents would use a background process of LoopX that lacks the hook

	decisions       decisions.Report // on a joined host
	serviceOutdated bool
	outdatedHosts   []string  // on the serving host
	omissions       omissions // on the serving host
	unknowns        []string  // messages about checks that could not be made
}

// Check examines a Goal that is in PostgreSQL, joined or served. An unreachable store gives an empty report: the
// calling command reports that error itself.
func Check(ctx context.Context, g *storeops.Goal) (r Report) {
	var head authority.Head
	if s := fence.ReadSelector(g.Place).Selection; s != nil && s.Provider == authority.KindPostgreSQL {
		head = r.checkStore(ctx, g, livePostgresRef(g, s.TenantID))
		r.unhooked = gateway.Unhooked()
	} else if ref, err := gateway.Servable(g.Place, ""); err == nil && hasInvitedHosts(g.Place) {
		head = r.checkStore(ctx, g, ref)
	}
	var err error
	if head.Projection != nil && gateway.Joined(g.Place) {
		r.decisions, err = gateway.CompareDecisions(ctx, g.Place)
		r.serviceOutdated = errors.Is(err, gateway.ErrServiceOutdated)
		if gateway.IsDecisionsPending(err) {
			r.decisions.Obstacle = err
		} else if !r.serviceOutdated {
			r.addUnknown("Whether the owner's decisions are in force here", err)
		}
	} else if hasInvitedHosts(g.Place) {
		r.outdatedHosts, err = gateway.OutdatedHosts(g.Place)
		r.addUnknown("Whether all hosts follow the owner's decisions", err)
		r.omissions = findOmissions(g.Place, head.Projection)
	}
	return r
}

// CheckTenant is Check for a host that is about to connect to PostgreSQL.
func CheckTenant(ctx context.Context, g *storeops.Goal, tenant string) (r Report) {
	r.checkStore(ctx, g, livePostgresRef(g, tenant))
	return r
}

// checkStore returns the head, which is empty if the store was not reached.
func (r *Report) checkStore(ctx context.Context, g *storeops.Goal, ref driver.Ref) (head authority.Head) {
	err := g.With(ctx, ref, func(store authority.History) (err error) {
		if head, err = store.Load(ctx); err != nil {
			return err
		}
		if server, has := store.(driver.ClockSkewReader); has {
			if offset, err := server.ClockSkew(ctx); err == nil && offset.Abs() > maxSkew {
				r.skew = offset
			}
		}
		return nil
	})
	if err != nil {
		return authority.Head{}
	}
	r.directory = g.Place.Rel(validation.Dir(g.Place))
	r.validations, err = FindValidations(ctx, g, head.Projection)
	r.addUnknown("Whether this host has all validation commands", err)
	return head
}

func (r *Report) addUnknown(question string, err error) {
	if err != nil {
		r.unknowns = append(r.unknowns, question+" is unknown: "+gateway.Explain(err)+".")
	}
}

// DecisionsObstacle says why the owner's decisions cannot be in force on this joined host, or is nil.
func (r Report) DecisionsObstacle() error { return r.decisions.Obstacle }

// HasOffers reports whether the project command can install validation commands.
func (r Report) HasOffers() bool { return len(r.validations.Offered) > 0 }

// Warnings returns the report as messages for the user.
func (r Report) Warnings() []string {
	warnings := slices.Concat(r.decisions.Warnings, r.omissions.warnings(), r.validations.warnings(r.directory), r.unknowns)
	if r.serviceOutdated {
		warnings = append(warnings, "The service runs release 0.4, which sends only the list of agents. The owner's stops, settings, gates, "+
			"cadence and prose do not reach this host, nor do validation commands. Upgrade loopx-migrate on the serving host, and restart the service.")
	}
	if len(r.outdatedHosts) > 0 {
		warnings = append(warnings, "Release 0.4 runs on "+abbreviateList(r.outdatedHosts)+", and takes only the list of agents. Your stops, settings, gates, "+
			"cadence and prose do not apply there, and validation commands go neither way. Upgrade loopx-migrate there.")
	}
	if r.skew != 0 {
		direction := "behind"
		if r.skew < 0 {
			direction = "ahead of"
		}
		warnings = append(warnings, fmt.Sprintf("This host's clock is %s %s the server's. Each host expires leases by its own clock; synchronize them.",
			r.skew.Abs().Round(time.Second), direction))
	}
	if r.unhooked {
		warnings = append(warnings, "An agent that replaces NODE_OPTIONS has started LoopX's background process without the hook. "+
			"Agents that use that process fail until loopx-migrate exec runs again. Append to NODE_OPTIONS instead.")
	}
	for i, warning := range warnings {
		warnings[i] = human.Clean(warning) // warnings contain text from other hosts
	}
	return warnings
}

// IsNotice reports whether one of the Warnings asks nothing of this host's user: it describes a decision, a part that
// is withheld by design, or a difference that LoopX's next command ends.
func (r Report) IsNotice(warning string) bool {
	notices := slices.Concat(r.decisions.Notices, r.omissions.notices(), r.validations.notices(r.directory))
	return slices.ContainsFunc(notices, func(notice string) bool { return human.Clean(notice) == warning })
}

// Facts returns the report for JSON output, as alternating names and values.
func (r Report) Facts() (facts []any) {
	add := func(name string, value any, applies bool) {
		if applies {
			facts = append(facts, name, value)
		}
	}
	missing, offered := r.validations.todos(), Validations{Offered: r.validations.Offered}.todos()
	add("validation_missing", slices.Sorted(slices.Values(missing)), len(missing) > 0)
	add("validation_offered", offered, len(offered) > 0)
	add("decisions_pending", r.decisions.Pending, len(r.decisions.Pending) > 0)
	withheld := slices.Concat(r.decisions.Withheld, r.omissions.names())
	add("decisions_withheld", withheld, len(withheld) > 0)
	add("prose_withheld", r.omissions.Lines, len(r.omissions.Lines) > 0)
	add("stopped_on_this_host", true, r.decisions.OwnStop)
	add("service_outdated", true, r.serviceOutdated)
	add("hosts_outdated", r.outdatedHosts, len(r.outdatedHosts) > 0)
	add("server_clock_offset_ms", r.skew.Milliseconds(), r.skew != 0)
	add("hook", r.Reach.State, r.Reach.State != "")
	add("hook_missing", true, r.unhooked)
	return facts
}
