package main

import (
	"context"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/fact"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/loopx/sharedgoal"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
)

func (e *env) adoptCommand() *command {
	return &command{
		Name:  "adopt",
		Usage: "join a Goal in PostgreSQL, or continue after a restore or failover",
		Description: "One runtime root owns a Goal in PostgreSQL, and only that root can migrate it.\n" +
			"With --to, another host joins the Goal. Otherwise adopt takes over a Goal that\n" +
			"has no owner or differs from the manifest; each difference is a hold to accept.\n" +
			"If a server that was given up is back, adopt closes it, and --to continues in it.\n" +
			"adopt --all --postgres URL records a database's new address on this host.",
		Flags: append(append([]cli.Flag{
			&cli.StringFlag{Name: "to", Usage: "the server in which this host is to use the Goal, a `STORE`"},
			&cli.BoolFlag{Name: "detach", Usage: "make this copy of a runtime root independent of the original"},
			&cli.BoolFlag{Name: "all", Usage: "every Goal that has something to adopt"},
			&cli.BoolFlag{
				Name:  "take-the-lead",
				Usage: "take over from an owning root that is gone; needs the owner of the tables",
			},
		}, holdFlags()...), executeFlags()...),
		Action: e.newMutatingAction(e.adopt),
	}
}

func (e *env) adopt(ctx context.Context, c *cli.Context, g globals, r request.Request) (*output.Answer, error) {
	if to := c.String("to"); to != "" {
		goal, err := e.openGoal(g)
		if err != nil {
			return nil, err
		}
		if r.To, err = goal.ParseTarget(to); err != nil {
			return nil, err
		}
	}
	if !storename.KeepsHistory(r.To.Kind) {
		return nil, usageError("store_url_invalid", "--to names a PostgreSQL server, and not the Markdown files")
	}
	if r.To.Server != "" && r.To.Tenant == "" {
		return nil, usageError(string(pgstore.ReasonTenant), "under which tenant does that server have the goal? give --tenant")
	}
	if r.To.Kind != "" && (r.To.Tenant == "" || r.Detach || r.TakeLead || c.Bool("all")) {
		return nil, usageError("flags_exclude", "--to names a PostgreSQL server, and goes with none of --detach, --take-the-lead and --all")
	}
	if c.Bool("all") {
		if r.Detach || r.TakeLead {
			return nil, usageError("flags_exclude", "--all goes with neither --detach nor --take-the-lead")
		}
		return e.adoptAll(ctx, g, r)
	}
	goal, err := e.openGoal(g)
	if err != nil {
		return nil, err
	}
	if a, err := e.adoptNewAddress(ctx, g, r, []*cutover.Flow{goal.Flow}); a != nil || err != nil {
		return a, err
	}
	result, err := goal.Run(ctx, r)
	var host sharedgoal.Report
	if r.To.Tenant != "" && (err == nil || len(failure.AsRefusal(err).Holds) > 0) {
		joined := goal.Flow.Goal()
		joined.Server = r.To.Server
		host = sharedgoal.CheckTenant(ctx, joined, r.To.Tenant)
		for _, note := range sharedgoal.Consequences() {
			if result.Plan != nil && !slices.Contains(result.Notes, cutover.Note(note)) {
				result.Notes = append(result.Notes, cutover.Note(note))
			}
		}
		for _, warning := range host.Warnings() {
			result.Notes = append(result.Notes, cutover.Note{Label: "Warning", Text: warning})
		}
	}
	a := e.resultAnswer(r, result)
	e.abridge(a)
	if r.To.Server != "" { // otherwise adopt may use any server that the Goal has left
		e.showDatabase(a, goal.Flow, r, result)
	}
	a.Fact(host.Facts()...)
	if err == nil && r.To.Kind == "" && !r.Detach {
		e.followAdoptedDatabase(ctx, g, a, []*cutover.Flow{goal.Flow})
	}
	if a.Status == output.Done && !fact.HasClosedServerCopy(result.Facts) {
		id, from := goal.Flow.Place.GoalID(), "from its current state"
		if store := result.Authority().Called(); store != "" {
			from = "in " + store
		}
		a.Sentence = id + " continues " + from + ". Run status before you start agents."
		if r.To.Kind != "" {
			a.Sentence = "This host has joined " + id + ". Its agents need loopx-migrate hook or exec."
		}
		if r.To.Kind != "" && result.Authority() == r.To.Kind {
			a.Sentence = id + " continues in PostgreSQL. This host's copy is in the quarantine."
		}
		if r.Detach {
			a.Sentence = "This copy of " + id + " is now independent; the runtime root that it was copied from is not affected."
		}
	}
	return a, err
}

// adoptionPlansTable lists what adopt --all does to each Goal. Some adoptions have no hold that would show it.
func adoptionPlansTable(plans []cutover.Plan) screen.Table {
	t := screen.Table{Title: "Changes"}
	for _, plan := range plans {
		for _, effect := range plan.Effects {
			t.Add(plan.GoalID, effect)
		}
		for _, note := range plan.Notes {
			t.Add(plan.GoalID, note.Text)
		}
	}
	return t
}
