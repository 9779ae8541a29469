package gateway

import (
	"cmp"
	"context"
	"os"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/side"
)

// describe says what a joined host shows in its status, and what a joining one needs.
func (g *served) describe(ctx context.Context, c caller) (Description, error) {
	registration, err := g.registration(c.hosts)
	if err != nil {
		return Description{}, err
	}
	name, _ := os.Hostname() // only for people
	d := Description{Host: c.name, Agents: registration.Agents, Skew: c.skew,
		Glance: authority.Glance{Identity: c.hosts.Alias, Open: true, Lead: string(c.hosts.Alias), LeadName: cmp.Or(name, "the serving host"), LeadAt: c.hosts.Since}}
	if c.invited {
		d.Objective = objectiveOf(registration.StateFile)
	}
	err = g.with(ctx, "load", func(ref side.Ref, store authority.Store) error {
		head, err := store.Load(ctx)
		d.Store, d.Glance.End = ref.Kind, authority.Applied{Cursor: head.Cursor, Revision: head.Revision}
		return err
	})
	return d, err
}
