package main

import (
	"context"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/cli/serversetup"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

func (e *env) inspectCommand() *command {
	return &command{
		Name:   "inspect",
		Usage:  "verify the Goal's stores and list its holds",
		Flags:  []cli.Flag{detailsFlag(), allFlag()},
		Action: e.newReadOnlyAction(e.inspect),

		ChangesNoGoal:     true,
		ActionForAll:      e.forSelectedGoals(e.examineAll),
		SharesConnections: true,
	}
}

// inspect verifies the Goal's stores and changes nothing. It exits with 0 if nothing blocks the next command
// that it prints, with 3 for a hold or a defect, and with 6 if no store is the authority or a migration's
// fence is missing.
func (e *env) inspect(ctx context.Context, flow *cutover.Flow) (*output.Answer, error) {
	hasDatabase, err := storeops.Exists(flow.Place.Database())
	needsNode := (hasDatabase && err == nil) || e.outputMode == outputJSON // JSON always has local_node
	local := startLocalProgramLookup(ctx, flow.LoopX, needsNode)
	seen, err := flow.Inspect(ctx)
	if err != nil {
		return nil, err
	}
	refused := checkNextStepPossible(ctx, flow, &seen)
	a := &output.Answer{Status: output.Done, Sentence: "Nothing blocks a migration of " + flow.Place.GoalID() + "."}
	if refused == nil && seen.Verdict.Kind == authority.KindLegacy && seen.Legacy == nil {
		a.Sentence = flow.Place.GoalID() + " is in Markdown files; nothing says where they are (--registry or --state-file)."
		seen.Next = nil // every next command needs the location of the files
	}
	if seen.Nothing {
		seen.Next = nil
	}
	if refused != nil && failure.AsRefusal(refused).Reason == serversetup.NotInstalled {
		seen.Next = nil // the remedy leads back to inspect, not to the rollback that it has previewed
	}
	e.outcome.Store = seen.Verdict.Kind
	a.Fact("authority", render.AuthorityFacts(seen.Verdict))
	a.Fact("writer_fence", map[string]any{
		"state":    seen.Observation.WriterFence.State,
		"fence_id": seen.Observation.WriterFence.ID,
		"schema":   seen.Observation.WriterFence.Schema,
	})
	a.Fact("selector", map[string]any{"state": seen.Observation.Selector.State})
	stores := make([]map[string]any, len(seen.Stores))
	for i, s := range seen.Stores {
		stores[i] = render.StoreFacts(s)
	}
	a.Fact("stores", stores, "holds", append([]hold.Hold{}, seen.Holds...))
	if seen.Legacy != nil {
		a.Fact("legacy", render.LegacyFacts(seen.Legacy))
	}
	found := local()
	if len(found) > 0 {
		a.Fact("local_programs", found)
	}
	if i := slices.IndexFunc(found, func(p loopx.FoundProgram) bool { return p.Name == loopx.NameNode }); i >= 0 {
		a.Fact("local_node", map[string]any{
			"version":           found[i].Version,
			"sqlite":            found[i].SQLite,
			"admitted_by_loopx": found[i].Reason == "",
		})
	}
	if e.details || len(seen.Verdict.Findings) > 0 {
		a.Show(render.Authority(flow.Place.Root(), seen.Verdict, seen.Observation))
	}
	if !e.details {
		found = slices.DeleteFunc(slices.Clone(found), func(p loopx.FoundProgram) bool { return p.Reason == "" })
	}
	a.Show(e.storeInspectionTables(seen)...)
	a.Show(render.Holds(seen.Holds, e.details), render.Programs(found))
	a.Headline = a.Sentence
	if refused != nil {
		a.Headline = ""
		if len(a.Tables) > 0 {
			a.Headline = flow.Place.GoalID() + " cannot be moved now."
		}
	}
	e.commandFormatter().SetNext(a, seen.Next, refused == nil && seen.Position.Row().Idle)
	return a, refused
}

// storeInspectionTables returns a table for each store. Without --details, it shows only the contents and any
// defects.
func (e *env) storeInspectionTables(seen cutover.Inspection) (tables []screen.Table) {
	for _, s := range seen.Stores {
		tables = append(tables, render.Store(s))
	}
	if seen.Legacy != nil {
		tables = append(tables, render.Legacy(seen.Legacy), render.Findings(seen.Legacy, e.globals.GoalID, e.details))
	}
	for i, t := range tables {
		if !e.details {
			tables[i] = withoutDetails(t)
		}
	}
	return tables
}

// checkNextStepPossible returns the error with which inspect fails, or nil if nothing blocks the next step. A
// defect of the Goal takes precedence over holds.
func checkNextStepPossible(ctx context.Context, flow *cutover.Flow, seen *cutover.Inspection) error {
	if err := render.CheckMigratable(*seen); err != nil {
		return err
	}
	if err := flow.PreviewNextStep(ctx, seen); err != nil || len(seen.Holds) == 0 {
		return err
	}
	return &failure.Refusal{
		Kind:     failure.KindRefused,
		Reason:   seen.Holds[0].Code,
		Holds:    seen.Holds,
		Sentence: "a migration is blocked by " + human.Count(len(seen.Holds), "hold"),
	}
}
