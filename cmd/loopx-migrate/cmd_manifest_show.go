package main

import (
	"cmp"
	"context"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/discovery"
	"github.com/loopx-project/loopx-migrate/internal/goal/history"
	"github.com/loopx-project/loopx-migrate/internal/status/health"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// goalHistory is the history of one Goal.
type goalHistory struct {
	Goal     string            `json:"goal_id"`
	Attempts []history.Attempt `json:"history"`
	// Unread is the reason code of the first record that could not be read. Attempts may then be missing.
	Unread string `json:"history_incomplete,omitempty"`

	err error
}

// manifestShow prints the Goal's history, and the steps of its latest migration.
func (e *env) manifestShow(ctx context.Context, c *cli.Context, g globals) (*output.Answer, error) {
	if c.Bool("all") {
		return e.showAllHistories(ctx, g)
	}
	flow, err := e.openFlow(g)
	if err != nil {
		return nil, err
	}
	found := e.readHistory(flow.Place)
	table := screen.Table{Title: "History of " + found.Goal, Head: history.Headings()}
	for _, attempt := range found.Attempts {
		table.Add(attempt.Cells()...)
	}
	a := &output.Answer{Status: output.Done}
	a.Fact("history", found.Attempts, "history_incomplete", found.Unread)
	a.Show(table)
	m, err := loadManifest(flow)
	if err != nil { // programs rely on a manifest with exit status 0
		return a, err
	}
	a.Fact("manifest", m)
	a.Show(incompleteHistories([]goalHistory{found}))
	a.Show(summarizeManifest(m))
	return a, nil
}

// summarizeManifest says who ran the steps of a migration, what they accepted, and what went wrong.
func summarizeManifest(m *manifest.Manifest) screen.Table {
	t := screen.Table{Title: "Latest migration, " + m.MigrationID + ": " + strings.ReplaceAll(string(m.Phase), "_", " ")}
	for _, s := range m.Steps {
		text := s.Command + " by " + s.Principal
		if s.FinishedBy != "" {
			text += ", finished by " + s.FinishedBy
		}
		t.Add("Step", text+", "+s.FinishedAt.Format(human.TimeLayout))
	}
	for _, row := range render.Migration(health.Status{Manifest: m}).Rows {
		if row.Failing {
			t.Rows = append(t.Rows, row)
		}
	}
	for _, row := range render.Accepted(m).Rows {
		t.Add(human.AcceptedLabel, row.Cells[0])
	}
	return t
}

// readHistory reads the migration folder, and opens no store.
func (e *env) readHistory(place authority.Place) goalHistory {
	records, err := history.Read(manifest.Open(place))
	records.SourceLost = isRetiredFileGone(place, records.Current)
	found := goalHistory{Goal: place.GoalID(), Attempts: records.Attempts(e.now()), err: err}
	if err != nil {
		found.Unread = failure.AsRefusal(err).Reason
	}
	return found
}

// isRetiredFileGone reports whether the file that a rollback of m needs was deleted. m may be nil.
func isRetiredFileGone(place authority.Place, m *manifest.Manifest) bool {
	if m == nil || len(m.Tripwires) == 0 || m.Source.Kind == authority.KindPostgreSQL || m.Source.Elsewhere {
		return false
	}
	return !pathname.Exists(filepath.Join(place.Root(), filepath.FromSlash(m.Tripwires[0].Where)))
}

func incompleteHistories(all []goalHistory) screen.Table {
	table := screen.Table{Title: "Attempts may be missing"}
	for _, h := range all {
		if h.err != nil {
			table.Add(h.Goal + ": " + screen.Coded(failure.AsRefusal(h.err).Sentence, h.Unread))
		}
	}
	return table
}

// showAllHistories prints one history for all Goals of the machine, also those that were handed over.
func (e *env) showAllHistories(ctx context.Context, g globals) (*output.Answer, error) {
	for _, name := range []string{"goal-id", "state-file"} {
		if e.typed.Has(name) {
			return nil, usageError("flags_exclude", "--%s applies to one Goal and cannot be combined with --all", name)
		}
	}
	g.GoalID = "" // a configured default Goal does not limit --all
	g.StateFile = ""
	selected, others, err := e.selectGoalsFor(discovery.ToPreserve, g.Choice)
	if err != nil {
		return e.answerWithOtherGoals(others), err
	}
	all := []goalHistory{}
	for _, found := range selected {
		if found.Set == nil {
			others = append(others, found)
		} else {
			all = append(all, e.readHistoryOfFound(found))
		}
	}
	table := mergeHistories(all)
	a := &output.Answer{Status: output.Done}
	leadWith(a, human.Count(len(table.Rows), "attempt")+" on "+human.Count(len(all), "Goal")+".")
	a.Fact("goals", all)
	a.Show(table, incompleteHistories(all))
	e.nameOtherGoals(a, others)
	return a, ctx.Err()
}

func (e *env) readHistoryOfFound(found discovery.Found) goalHistory {
	home, err := found.Set.Home(found.ID)
	if err != nil {
		return goalHistory{Goal: found.ID, Attempts: []history.Attempt{}, Unread: failure.AsRefusal(err).Reason, err: err}
	}
	return e.readHistory(home.Place)
}

// mergeHistories lists the attempts of all Goals, oldest first.
func mergeHistories(all []goalHistory) screen.Table {
	type row struct {
		goal string
		history.Attempt
	}
	var rows []row
	for _, h := range all {
		for _, attempt := range h.Attempts {
			rows = append(rows, row{h.Goal, attempt})
		}
	}
	slices.SortStableFunc(rows, func(a, b row) int { return cmp.Or(a.At.Compare(b.At), cmp.Compare(a.goal, b.goal)) })
	table := screen.Table{Head: slices.Insert(history.Headings(), 1, "goal")}
	for _, r := range rows {
		table.Add(slices.Insert(r.Cells(), 1, r.goal)...)
	}
	return table
}
