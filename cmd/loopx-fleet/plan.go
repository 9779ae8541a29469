package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/board"
	"github.com/loopx-project/loopx-migrate/internal/fleet/control"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
	"github.com/loopx-project/loopx-migrate/internal/fleet/wave"
	"github.com/loopx-project/loopx-migrate/internal/store/downtime"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

func (e *env) planCommand() *cli.Command {
	return &cli.Command{
		Name: "plan", Usage: "choose Goals, and see what would block their move", ArgsUsage: "PLAN",
		Description: "With --to it makes the plan: the agents preview each Goal, and nothing moves. Without, it shows what they found. " +
			"Until the plan starts, --max-stall and the flags below it can be changed. " +
			"Goals that are in the target already, in another plan or no whole Goals are left out.",
		Flags: []cli.Flag{
			&cli.StringFlag{
				Name:  "to",
				Usage: "make the plan, for moves to this kind of store `sqlite|journal|postgresql`",
			},
			&cli.StringFlag{Name: "host", Usage: "only Goals of this `HOST`"},
			&cli.StringFlag{Name: "registry", Usage: "only Goals of the registry with this `NAME`"},
			&cli.StringFlag{
				Name:  "authority",
				Usage: "only Goals in this kind of store `markdown|journal|sqlite|postgresql`",
			},
			&cli.StringFlag{Name: "state", Usage: "only Goals in this `STATE`, as goals prints it"},
			&cli.StringSliceFlag{Name: "goal", Usage: "only this `HOST/REGISTRY/GOAL`; may be given more than once"},
			&cli.DurationFlag{Name: "max-stall", Value: time.Second, Usage: "undo a move when writers have to wait for longer than this `TIME`"},
			&cli.DurationFlag{Name: "soak", Value: 24 * time.Hour, Usage: "watch a moved Goal for this `TIME` when its agents do not write"},
			&cli.StringFlag{Name: "hours", Usage: "begin moves between these `HOURS` only, in UTC, as 22:00-05:00"},
			&cli.StringFlag{Name: "waves", Usage: "wave `SIZES`: numbers, percentages or rest; an approval covers them (default " + wave.Default + ")"},
			&cli.BoolFlag{Name: "rehearse", Usage: "have the agents rehearse each migration on copies first; PostgreSQL asks for it"},
			&cli.BoolFlag{Name: "second-person", Usage: "somebody else has to approve the plan before it starts"},
			&cli.BoolFlag{Name: "writers-stopped", Usage: "for Goals in Markdown files: you say that no LoopX 0.5.1, editor or script writes to them"},
			&cli.StringFlag{
				Name:  "handoff-mode",
				Usage: "for Goals in Markdown files that have not chosen a handoff mode `auto|soft_claim|hard_lease`",
			},
			&cli.BoolFlag{Name: "again", Usage: "let the agents preview all Goals of the plan again"},
		},
		Action: e.withLedger(e.plan),
	}
}

// selectionFlags choose the Goals of a plan. limitFlags set the conditions under which they move.
var (
	selectionFlags = []string{"host", "registry", "authority", "state", "goal"}
	limitFlags     = []string{"max-stall", "soak", "hours", "waves", "rehearse", "second-person", "writers-stopped", "handoff-mode"}
)

func (e *env) plan(ctx context.Context, c *cli.Context, l *ledger.Ledger) error {
	name := c.Args().First()
	switch {
	case c.IsSet("to") && c.Bool("again"):
		return failure.Refuse(failure.KindUsage, "flag_without_effect", "--again is for a plan that exists, and --to makes a new one")
	case c.IsSet("to"):
		return e.draftPlan(ctx, c, l, name)
	case slices.ContainsFunc(selectionFlags, c.IsSet):
		return failure.Refuse(failure.KindUsage, "flag_without_effect", "the Goals of a plan are chosen when it is made, with --to; skip takes some out")
	case slices.ContainsFunc(limitFlags, c.IsSet):
		e.answer.addNextCommand("plan", name)
		e.answer.sentence = "The plan is changed. The agents look at every Goal again."
		return control.Limit(ctx, l, name, func(old fleet.Limits) (fleet.Limits, error) { return applyLimitFlags(c, old) })
	case c.Bool("again"):
		e.answer.addNextCommand("plan", name)
		e.answer.sentence = "The agents look at every Goal of the plan again."
		return control.Again(ctx, l, name)
	}
	return e.showPlan(ctx, l, name)
}

// applyLimitFlags returns l with the values of those limit flags that were given.
func applyLimitFlags(c *cli.Context, l fleet.Limits) (fleet.Limits, error) {
	if c.IsSet("max-stall") {
		l.Stall = c.Duration("max-stall")
	}
	if c.IsSet("soak") {
		l.Soak = c.Duration("soak")
	}
	if c.IsSet("second-person") {
		l.Second = c.Bool("second-person")
	}
	if c.IsSet("writers-stopped") {
		l.Stopped = c.Bool("writers-stopped")
	}
	if c.IsSet("handoff-mode") {
		l.Handoff = c.String("handoff-mode")
	}
	if c.IsSet("rehearse") {
		l.Rehearse = c.Bool("rehearse")
	}
	if c.IsSet("waves") {
		l.Waves = c.String("waves")
	}
	if l.Second {
		l.Waves = cmp.Or(l.Waves, wave.Default)
	}
	if c.IsSet("max-stall") && l.Stall <= 0 || l.Soak < 0 {
		return l, failure.Refuse(failure.KindUsage, "flag_value", "--max-stall must be greater than zero, and --soak cannot be less")
	}
	if !c.IsSet("hours") {
		return l, nil
	}
	var err error
	if l.From, l.Until, err = fleet.ParseHours(c.String("hours")); err != nil {
		err = failure.Refuse(failure.KindUsage, "flag_value", "--hours: %v", err)
	}
	return l, err
}

func (e *env) draftPlan(ctx context.Context, c *cli.Context, l *ledger.Ledger, name string) error {
	limits, err := applyLimitFlags(c, fleet.Limits{Stall: c.Duration("max-stall"), Soak: c.Duration("soak")})
	if err != nil {
		return err
	}
	filter := fleet.Filter{Host: c.String("host"), Registry: c.String("registry"), Authority: c.String("authority"), State: c.String("state")}
	var named []fleet.Key
	for _, text := range c.StringSlice("goal") {
		key, err := parseGoalKey(text)
		if err != nil {
			return err
		}
		named = append(named, key)
	}
	if named != nil && filter != (fleet.Filter{}) {
		return failure.Refuse(failure.KindUsage, "flag_without_effect", "--goal names the Goals, so --host, --registry, --authority and --state would have no effect")
	}
	d, err := control.Draft(ctx, l, fleet.Plan{Name: name, Target: c.String("to"), Limits: limits}, filter, named)
	if err != nil {
		return err
	}
	e.answer.addFact("plan", name)
	e.answer.addFact("drafted", d)
	e.answer.sentence = fmt.Sprintf("The plan has %s%s. Their agents preview each one; nothing moves.", fleet.Goals(d.Goals), d.Without())
	e.answer.addNextCommand("plan", name)
	return nil
}

func parseGoalKey(text string) (fleet.Key, error) {
	key, err := fleet.ParseKey(text)
	if err != nil {
		return key, failure.Refuse(failure.KindUsage, "argument_value", "%v", err)
	}
	return key, nil
}

// showPlan shows a plan and the results of the agents' previews.
func (e *env) showPlan(ctx context.Context, l *ledger.Ledger, name string) error {
	p, found, err := control.Look(ctx, l, name)
	if err != nil {
		return err
	}
	e.answer.addFact("plan", p)
	e.answer.addFact("found", found)
	count := func(n int) string {
		if n == 0 {
			return ""
		}
		return strconv.Itoa(n)
	}
	facts := screen.Pairs("", "plan", p.Name, "target", p.Target, "phase", strings.TrimSuffix(string(p.Phase)+", "+p.Why, ", "), "made by", p.MadeBy, "approved by", p.Approved,
		"digest", p.Digest)
	for _, term := range board.Terms(p, found.Accepted) {
		facts.Add(term[0], term[1])
	}
	facts.Add("Goals left", strconv.Itoa(found.Goals))
	for _, state := range fleet.States {
		if n := count(found.States[state]); n != "" {
			facts.Add("  "+fleet.Word(state), n)
		}
	}
	if found.Bytes > 0 {
		facts.Add("space", fmt.Sprintf("%s in all, the largest store has %s", board.Size(found.Bytes), board.Size(found.Largest)))
	}
	if found.Stall != nil {
		facts.Add("write stall", fmt.Sprintf("up to %d ms, by the previews and earlier moves", *found.Stall))
	}
	e.answer.tables = append(e.answer.tables, facts)
	if p.Phase == fleet.Draft && p.Limits.Waves != "" {
		lots, err := control.Waves(ctx, l, name)
		if err != nil {
			return err
		}
		e.answer.tables = append(e.answer.tables, waveTable(lots))
	}
	if len(found.Holds) > 0 {
		holds := screen.Table{Head: []string{"what holds them", "Goals", "records", "can be accepted", "for example"}}
		for _, h := range found.Holds {
			may := "no"
			switch {
			case h.Acceptable && hold.ByRecord(h.Code):
				may = "on its host"
			case h.Acceptable:
				may = "yes"
			}
			holds.Add(h.Code, strconv.Itoa(h.Goals), count(h.Records), may, h.Sentence)
		}
		e.answer.tables = append(e.answer.tables, holds)
	}
	if p.Phase == fleet.Draft && found.Slow > 0 {
		if err := e.showGoalsOverLimit(ctx, l, p); err != nil {
			return err
		}
	}
	if err := e.showRehearsedChanges(ctx, l, name); err != nil {
		return err
	}
	e.suggestNextSteps(p, found)
	return nil
}

// showRehearsedChanges lists what LoopX will answer differently after each Goal's move, as far as it was rehearsed.
func (e *env) showRehearsedChanges(ctx context.Context, l *ledger.Ledger, plan string) error {
	changes, err := control.RehearsedChanges(ctx, l, plan)
	table := screen.Table{Head: []string{"Goal", "after the move"}}
	for _, goal := range slices.Sorted(maps.Keys(changes)) {
		for _, change := range changes[goal] {
			table.Add(goal, change)
		}
	}
	if len(changes) > 0 {
		e.answer.addFact("changes", changes)
		e.answer.tables = append(e.answer.tables, table)
	}
	return err
}

// showGoalsOverLimit names each Goal whose expected stall exceeds the plan's limit, and a limit that fits it.
func (e *env) showGoalsOverLimit(ctx context.Context, l *ledger.Ledger, p fleet.Plan) error {
	var items []fleet.Item
	err := l.View(ctx, p.Name, func(v *ledger.View) (err error) {
		items, err = v.Open(ctx, nil, fleet.States...)
		return err
	})
	if err != nil {
		return err
	}
	table := screen.Table{Head: []string{"over the limit", "expected stall", "limit that fits"}}
	for _, item := range items {
		if ms := item.Progress.Expected; ms != nil && *ms > p.Limits.Stall.Milliseconds() {
			table.Add(item.String(), fmt.Sprint(*ms, " ms"), fittingLimit(*ms))
		}
	}
	e.answer.tables = append(e.answer.tables, table)
	return nil
}

// fittingLimit returns a value for --max-stall that has room for an expected stall.
func fittingLimit(expectedMillis int64) string {
	return human.FlagDuration(downtime.LimitFor(time.Duration(expectedMillis) * time.Millisecond))
}

// suggestNextSteps adds to the answer what the plan is waiting for, and the commands to run next.
func (e *env) suggestNextSteps(p fleet.Plan, found fleet.Forecast) {
	waiting := found.States[fleet.Waiting]
	switch {
	case p.Phase != fleet.Draft && found.States[fleet.Held] > 0:
		e.answer.sentence = "What is held waits for a person, and the next wave with it."
		e.suggestHoldRemedies(p, found.Holds)
	case p.Phase != fleet.Draft:
		e.answer.addNextCommand("status", p.Name)
	case waiting > 0:
		e.answer.sentence = fmt.Sprintf("%s must still be previewed. Look again in a moment.", fleet.Goals(waiting))
		e.answer.addNextCommand("plan", p.Name)
	case found.States[fleet.Later] > 0:
		e.answer.sentence = fmt.Sprintf("The preview of %s failed for the reason above. The agents retry it; after a repair, --again does so at once.", fleet.Goals(found.States[fleet.Later]))
		e.answer.addNextCommand("plan", p.Name, "--again")
		e.answer.addNextCommand("plan", p.Name)
	case len(found.Clashes) > 0:
		e.answer.sentence = fmt.Sprintf("%s and %s have the same id, and one PostgreSQL tenant cannot hold both.", found.Clashes[0], found.Clashes[1])
		e.answer.addNextCommand("skip", p.Name, found.Clashes[1].String(), "--reason", human.ReasonToFill)
	case found.States[fleet.Ready] < found.Goals:
		e.answer.sentence = "It can start when every Goal is ready. Resolve what holds the others, on their hosts or with these commands, or skip them."
		e.suggestHoldRemedies(p, found.Holds)
	case found.Slow > 0:
		e.answer.sentence = fmt.Sprintf("%s would exceed the limit of the write stall, and so undo the move.", fleet.Goals(found.Slow))
		e.answer.addNextCommand("plan", p.Name, "--max-stall", fittingLimit(*found.Stall))
	case p.Limits.Second && p.Approved == "":
		e.answer.sentence = "Every Goal is ready. An operator who neither made nor changed the plan has to approve it."
		e.answer.addNextCommand("approve", p.Name, "--digest", p.Digest)
	default:
		e.answer.sentence = "Every Goal is ready."
		e.answer.addNextCommand("start", p.Name, "--waves", cmp.Or(p.Limits.Waves, wave.Default))
	}
}

// suggestHoldRemedies adds the commands that resolve, accept or skip the holds of a plan's Goals.
func (e *env) suggestHoldRemedies(p fleet.Plan, holds []fleet.HoldCount) {
	change, accept := []string{"plan", p.Name}, []string{"accept", p.Name}
	draft := p.Phase == fleet.Draft
	for _, h := range holds {
		if draft {
			change = append(change, reason.Of(h.Code).PlanFlags...)
		}
		if h.Acceptable && !hold.ByRecord(h.Code) && (draft || !p.Limits.Second) {
			accept = append(accept, h.Code)
		}
	}
	if len(change) > 2 {
		e.answer.addNextCommand(change...)
	}
	if len(accept) > 2 {
		e.answer.addNextCommand(append(accept, "--owner", human.OwnerToFill, "--reason", human.ReasonToFill)...)
	}
	e.answer.addNextCommand("skip", p.Name, "held", "--reason", human.ReasonToFill)
	if draft {
		e.answer.addNextCommand("plan", p.Name, "--again")
	} else {
		e.answer.addNextCommand("retry", p.Name, "held")
	}
}

func (e *env) acceptCommand() *cli.Command {
	return &cli.Command{
		Name: "accept", Usage: "accept holds of a plan", ArgsUsage: "PLAN CODE...",
		Description: "It accepts exactly the holds that the agents listed, and they preview these Goals again. " +
			"Holds that may stand for lost commits are accepted on their host only, one by one.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "owner", Usage: "who accepts it, a `NAME`; it goes on record"},
			&cli.StringFlag{Name: "reason", Usage: "why, in a few `WORDS`; it goes on record"},
		},
		Action: e.withLedger(func(ctx context.Context, c *cli.Context, l *ledger.Ledger) error {
			name := c.Args().First()
			a, err := control.Accept(ctx, l, name, c.Args().Tail(), c.String("owner"), c.String("reason"))
			if err != nil {
				return err
			}
			e.answer.addFact("accepted", a)
			e.answer.sentence = fmt.Sprintf("Accepted: %d of the holds, in %s. The agents preview again.", a.Holds, fleet.Goals(a.Goals))
			if a.Holds == 0 {
				e.answer.sentence = "Warning: no Goal of the plan has such a hold, so nothing was accepted."
			}
			e.answer.addNextCommand("plan", name)
			return nil
		}),
	}
}

func (e *env) approveCommand() *cli.Command {
	return &cli.Command{
		Name: "approve", Usage: "approve what somebody else planned", ArgsUsage: "PLAN",
		Description: "The digest, which plan prints, covers the Goals, waves, limits and accepted holds. Whoever made or changed the plan cannot approve it.",
		Flags:       []cli.Flag{digestFlag(), planDigestFlag()},
		Action: e.withLedger(func(ctx context.Context, c *cli.Context, l *ledger.Ledger) error {
			name := c.Args().First()
			digest, err := readDigestFlag(c)
			if err != nil {
				return err
			}
			if digest == "" {
				e.answer.addNextCommand("plan", name)
				return failure.Refuse(failure.KindUsage, "flag_required", "approve needs --digest, as plan prints it")
			}
			if err := control.Approve(ctx, l, name, digest); err != nil {
				return err
			}
			e.answer.sentence = "The plan is approved as it is now."
			e.answer.addNextCommand("start", name)
			return nil
		}),
	}
}
