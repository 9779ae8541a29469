package main

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/internal/cli/argparse"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/board"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

func (e *env) statusCommand() *cli.Command {
	return &cli.Command{
		Name: "status", Usage: "show problems and the progress of plans", ArgsUsage: "[PLAN]",
		Category: argparse.ChangesNoGoal,
		Description: "It exits with status 6 if a Goal has been frozen for over a minute, has moved and is not live in its target, failed a health check, could be neither moved nor reverted, " +
			"or was being moved or checked when its agent stopped reporting.",
		Flags:  []cli.Flag{&cli.BoolFlag{Name: "watch", Usage: "keep it up to date until Ctrl-C; in a pipe print what changes"}},
		Action: e.withLedger(e.status),
	}
}

func (e *env) status(ctx context.Context, c *cli.Context, l *ledger.Ledger) error {
	plan := c.Args().First()
	switch {
	case !c.Bool("watch"):
		return e.showStatusOnce(ctx, l, plan)
	case c.String("output") == "json":
		return failure.Refuse(failure.KindUsage, "watch_needs_table", "--watch prints more than one answer and JSON is one object; run status again instead")
	}
	return e.watchStatus(ctx, l, plan)
}

// watchStatus keeps the status screen up to date until Ctrl-C, and returns the result of the last check.
func (e *env) watchStatus(ctx context.Context, l *ledger.Ledger, plan string) error {
	follower := screen.Follow(e.stdout)
	err := e.showStatusOnce(ctx, l, plan)
	for ticks := time.Tick(2 * time.Second); len(e.answer.headlines) > 0; {
		var text bytes.Buffer
		if failed := e.writeText(&text, &text, nil); failed != nil {
			return failed
		}
		if failed := follower.Show(strings.Split(strings.TrimRight(text.String(), "\n"), "\n")); failed != nil {
			return failed
		}
		select {
		case <-ctx.Done():
			*e.answer = answer{command: "status"}
			if failed := follower.End(); failed != nil {
				return failed
			}
			return err
		case <-ticks:
		}
		last := *e.answer
		*e.answer = answer{command: "status"}
		next := e.showStatusOnce(ctx, l, plan)
		if len(e.answer.headlines) > 0 {
			err = next
			continue
		}
		*e.answer = last // keep the last screen: the database may become reachable again
		if ctx.Err() == nil {
			e.answer.sentence = "The last refresh failed: " + failure.AsRefusal(next).Sentence + "."
		}
	}
	return err
}

// showStatusOnce reads the state of the fleet and fills in the answer.
func (e *env) showStatusOnce(ctx context.Context, l *ledger.Ledger, plan string) error {
	s, err := l.Snapshot(ctx, plan)
	if err != nil {
		return err
	}
	a := e.answer
	a.addFact("fleet", s)
	for _, n := range board.Notices(s) {
		a.headlines = append(a.headlines, strings.TrimSpace(n.Title+". "+n.Text))
		if n.See != nil {
			a.addNextCommand(goalsCommandFor(*n.See)...)
		}
		a.next = append(a.next, n.Next...)
	}
	if len(s.Plans) > 0 {
		a.tables = append(a.tables, planTable(s, plan != ""))
	}
	if len(s.Trouble) > 0 {
		trouble := screen.Table{Head: []string{"problem", "state", "Goals", "one of them"}}
		var meanings screen.Table
		for _, t := range s.Trouble {
			trouble.Add(t.Code, fleet.Word(t.State), strconv.Itoa(t.Goals), t.Goal.String())
			meanings.Add(t.Goal.String() + ": " + screen.Coded(cmp.Or(t.Sentence, reason.Of(t.Code).Meaning), t.Code))
		}
		a.tables = append(a.tables, trouble, meanings)
	}
	if n := s.Stalls.Total(); n > 0 {
		a.sentence = fmt.Sprintf("Write stalls: %d. Median %d ms, 95th percentile %d ms, longest %d ms.", n, s.Stalls.Median, s.Stalls.P95, s.Stalls.Longest)
		if s.Stalls.Over > 0 {
			a.sentence += fmt.Sprintf(" %d exceeded the plan's limit, for example %s.", s.Stalls.Over, s.Stalls.One)
		}
	}
	return board.Alarm(s)
}

// goalsCommandFor returns the goals command that lists the Goals of a filter's plan and state.
func goalsCommandFor(f fleet.Filter) []string {
	words := []string{"goals"}
	if f.Plan != "" {
		words = append(words, "--plan", f.Plan)
	}
	if f.State != "" {
		words = append(words, "--state", f.State)
	}
	return words
}

// planTable returns a table with a row for each plan or, if waves is set, for each wave.
func planTable(s fleet.Snapshot, waves bool) screen.Table {
	table := screen.Table{Head: []string{"plan", "phase", "Goals", "progress"}}
	for _, p := range s.Plans {
		if !waves {
			all := fleet.Wave{States: p.States()}
			table.Add(p.Name, string(p.Phase), strconv.Itoa(all.Goals()), board.Summary(all.States))
			for _, w := range p.Waves {
				if w.Verb == fleet.Rollback && p.Reverts == "" {
					table.Add(p.Name, board.WaveName(w), strconv.Itoa(w.Goals()), board.Summary(w.States))
				}
			}
			continue
		}
		for _, w := range p.Waves {
			table.Add(p.Name, board.WaveName(w), strconv.Itoa(w.Goals()), board.Summary(w.States), board.Gate(p, w, s.At))
		}
	}
	if waves {
		table.Head = []string{"plan", "wave", "Goals", "progress", "gate"}
	}
	return table
}

func (e *env) listHosts(ctx context.Context, _ *cli.Context, l *ledger.Ledger) error {
	s, err := l.Snapshot(ctx, "")
	if err != nil {
		return err
	}
	table := screen.Table{Head: []string{"host", "Goals", "agent"}}
	for _, h := range s.Hosts {
		problem := board.HostProblem(h, s.At)
		said := problem
		if problem == "" {
			said = "works, " + h.Version
		}
		goals := s.Count(func(c fleet.GoalCount) bool { return c.Host == h.Host })
		table.Mark(problem != "", h.Host, strconv.Itoa(goals), said)
	}
	e.answer.addFact("hosts", s.Hosts)
	e.answer.sentence = fmt.Sprintf("Hosts: %d.", len(s.Hosts))
	if len(s.Hosts) > 0 {
		e.answer.tables = []screen.Table{table}
	}
	return nil
}
