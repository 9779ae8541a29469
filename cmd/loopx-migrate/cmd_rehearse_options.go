package main

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/rehearsal"
)

// readRehearsalOptions reads the flags of rehearse.
func (e *env) readRehearsalOptions(c *cli.Context, g globals) (o migrate.RehearsalOptions, err error) {
	o = migrate.RehearsalOptions{
		Output:     c.String("out"),
		Server:     c.String("server"),
		Production: c.StringSlice("production"),
		MaxStall:   cmp.Or(c.Duration("max-stall"), -1), // with 0, each preview chooses
		WorkDir:    c.String("work-dir"),
		Keep:       c.Bool("keep"),
		Strict:     c.Bool("strict"),
	}
	if c.Duration("max-stall") < 0 {
		return o, usageError("flag_value", "--max-stall must not be negative")
	}
	if c.IsSet("arms") { // the default arms yield to the installed LoopX
		if o.Arms, o.NoKV, err = parseArms(c.Context, c.String("arms"), g.nokvConfig); err != nil {
			return o, err
		}
	}
	if o.Workload, err = chooseWorkload(c, e.now); err != nil {
		return o, err
	}
	if err := checkProductionURLs(o.Production); err != nil {
		return o, err
	}
	if o.Server == "" {
		return o, nil
	}
	return o, checkServerURL("--server", o.Server)
}

// writerProbesOfCopy returns the simulated writers for a copy, even if --loopx names a LoopX.
func (e *env) writerProbesOfCopy(flow *cutover.Flow) cutover.Probes {
	ofCopy := globals{Choice: locate.Choice{GoalID: flow.Place.GoalID()}, postgres: flow.Server}
	return e.writerProbes(ofCopy, locate.Home{Place: flow.Place, Registration: flow.Registration})
}

// checkProductionURLs refuses a password in --production, which the API would take.
func checkProductionURLs(places []string) error {
	for _, place := range places {
		if !pgurl.Is(place) {
			continue
		}
		if err := checkServerURL("--production", place); err != nil {
			return err
		}
	}
	return nil
}

// parseArms parses --arms. NoKV is given as nokv:WORKBENCH, as in a store's URL.
func parseArms(
	ctx context.Context,
	text, nokvConfig string,
) (arms []authority.Kind, nokv *rehearsal.Workbench, err error) {
	for name := range strings.SplitSeq(text, ",") {
		if at, err := stores.Parse(strings.TrimSpace(name)); err == nil && at.Workbench != "" {
			if nokvConfig == "" {
				return nil, nil, usageError("server_required", "an arm of NoKV needs --nokv-config FILE, which says how NoKV is reached")
			}
			arms, nokv = append(arms, at.Kind), &rehearsal.Workbench{Name: at.Workbench, Config: nokvConfig}
			continue
		}
		kind, err := rehearsal.ParseArm(ctx, strings.TrimSpace(name))
		if err != nil {
			return nil, nil, err
		}
		arms = append(arms, kind)
	}
	return arms, nokv, nil
}

// chooseWorkload returns the workload that the flags select. A workload file is read at once, so that an
// invalid one is refused before the rehearsal starts.
func chooseWorkload(c *cli.Context, now func() time.Time) (rehearsal.Source, error) {
	named, n := c.String("workload"), c.Int("operations")
	if n < 1 {
		return nil, usageError("flag_value", "--operations must be at least 1")
	}
	switch {
	case named == "recorded":
		return rehearsal.FromHistory(n, now), nil
	case named != "" && c.IsSet("operations"):
		return nil, usageError("flag_without_effect", "--operations goes with the built-in and the recorded workload only")
	case named != "":
		return rehearsal.FromFile(named)
	}
	return rehearsal.FromHead(n, now), nil
}
