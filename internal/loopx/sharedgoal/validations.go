package sharedgoal

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/format/validation"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Offer is a validation command from another host, whose digest matches the one in the Todos that need it.
type Offer struct {
	validation.Need
	Command validation.Command
}

// Validations are the validation commands that this host lacks.
type Validations struct {
	Offered     []Offer
	Unavailable []validation.Need
	// serviceCanDeliver is set if a service can pass on the unavailable commands later.
	serviceCanDeliver bool
	// blocksNoTodo is set if all Todos of the unavailable commands are finished.
	blocksNoTodo bool
	// acceptCommand installs the offered commands.
	acceptCommand string
}

// validationSource is a joined host's store, which can fetch validation commands from the service.
type validationSource interface {
	Validations(ctx context.Context, wanted []string) (map[string]validation.Command, error)
}

// FindValidations compares a head with this host's commands, and asks the service for the missing ones.
func FindValidations(ctx context.Context, g *storeops.Goal, projection authority.Canonical) (v Validations, err error) {
	needs := validation.Needs(projection)
	if len(needs) == 0 {
		return v, nil
	}
	installed, err := validation.Installed(g.Place, g.Registration.StateFile)
	if needs = validation.Missing(needs, installed); err != nil || len(needs) == 0 {
		return v, err
	}
	var offered map[string]validation.Command
	if gateway.Joined(g.Place) {
		err = g.With(ctx, livePostgresRef(g, gateway.ServiceTenant), func(store authority.History) (err error) {
			if service, is := store.(validationSource); is {
				offered, err = service.Validations(ctx, validation.Digests(needs))
			}
			return err
		})
		if v.serviceCanDeliver = !errors.Is(err, gateway.ErrServiceOutdated); !v.serviceCanDeliver {
			err = nil
		}
	} else { // a restored host can have offers before it serves any other host
		v.serviceCanDeliver = hasInvitedHosts(g.Place)
		offered, err = gateway.OfferedValidations(g.Place, validation.Digests(needs))
	}
	for _, need := range needs {
		if command, is := offered[need.Digest]; is {
			v.Offered = append(v.Offered, Offer{need, command})
		} else {
			v.Unavailable = append(v.Unavailable, need)
		}
	}
	todos := head.Of(projection).Todos
	v.blocksNoTodo = !slices.ContainsFunc(Validations{Unavailable: v.Unavailable}.todos(), func(id string) bool {
		return todos.Of(id).Text("status") != "done"
	})
	v.acceptCommand = cmdline.GoalCommand(ctx, g.Place.GoalID(), "project --confirm")
	return v, err
}

// notices returns the warning that the owner may be unable to end: LoopX sets no command of a finished Todo again.
func (v Validations) notices(directory string) []string {
	if !v.blocksNoTodo {
		return nil
	}
	v.Offered = nil
	return v.warnings(directory)
}

func livePostgresRef(g *storeops.Goal, tenant string) driver.Ref {
	return g.Live(manifest.Binding{Kind: authority.KindPostgreSQL, Tenant: tenant}, driver.AccessReadOnly)
}

// hasInvitedHosts reports whether other hosts were ever invited to the Goal.
func hasInvitedHosts(place authority.Place) bool {
	hosts, _ := gateway.LoadHosts(place) // status reports an unusable file in its list of hosts
	return len(hosts.Hosts) > 0
}

// todos lists the Todos whose command is missing, offered or not.
func (v Validations) todos() (todos []string) {
	for _, offer := range v.Offered {
		todos = append(todos, offer.Todos...)
	}
	for _, need := range v.Unavailable {
		todos = append(todos, need.Todos...)
	}
	return todos
}

// warnings describes the missing commands. directory is the folder of the commands, relative to the runtime root.
func (v Validations) warnings(directory string) (warnings []string) {
	if len(v.Offered) > 0 {
		// Do not print the commands: they may hold passwords, and the output of status ends up in logs.
		warnings = append(warnings, "Other hosts offer the validation command of "+abbreviateList(Validations{Offered: v.Offered}.todos())+
			". Review and accept it with "+v.acceptCommand+". Until then LoopX can neither complete such a Todo here nor update the state file.")
	}
	if len(v.Unavailable) > 0 {
		remedy := "Review the commands in " + directory + " under the other host's runtime root, then copy them here."
		if v.serviceCanDeliver {
			remedy = "The host that has it offers it when it next runs loopx-migrate exec, in release 0.5 or later."
		}
		warnings = append(warnings, "This host lacks the validation command of "+abbreviateList(Validations{Unavailable: v.Unavailable}.todos())+
			", so LoopX can neither complete such a Todo here nor update the state file. "+remedy)
	}
	return warnings
}

func abbreviateList(names []string) string {
	const shown = 5
	text := strings.Join(names[:min(shown, len(names))], ", ")
	if len(names) > shown {
		text += fmt.Sprintf(" and %d more", len(names)-shown)
	}
	return text
}
