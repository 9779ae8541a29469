package main

import (
	"context"
	"path/filepath"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/engine/adopt"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/goal/discovery"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx/hook"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/status/servertarget"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// openFlows opens each Goal once. It skips those that cannot be opened, have left, or belong to another location.
func (e *env) openFlows(g globals, all []discovery.Found) (flows []*cutover.Flow) {
	for _, found := range all {
		if found.Set == nil || found.IsHandedOver || found.IsOutside {
			continue
		}
		flow, err := e.flowOpener(g, found.Set)(found.ID)
		isSameGoal := func(f *cutover.Flow) bool { return f.Folder.Dir() == flow.Folder.Dir() }
		if err == nil && !slices.ContainsFunc(flows, isSameGoal) {
			flows = append(flows, flow)
		}
	}
	return flows
}

// findGoalsOfHost returns the Goals of the default location and of g's. The hook also works on a host without any.
func (e *env) findGoalsOfHost(g globals) (all []discovery.Found) {
	choices := []locate.Choice{g.Choice}
	if g.Choice != (locate.Choice{}) { // the hook also serves the Goals that the flags leave out
		choices = append(choices, locate.Choice{})
	}
	for _, choice := range choices {
		selected, others, err := e.selectGoals(choice)
		all = slices.Concat(all, selected, others)
		if err != nil && choice == (locate.Choice{}) {
			all = append(all, e.findGoalsWithoutDefaultRoot()...)
		}
	}
	return all
}

// listPlacesOfHost returns the Goals that may use the hook, which serves every runtime root.
func (e *env) listPlacesOfHost(g globals) (places []authority.Place) {
	all := e.findGoalsOfHost(g)
	if around, err := e.readSurroundings(); err == nil {
		all = append(all, discovery.SearchHome(around)...)
	}
	for _, found := range all {
		if found.Set == nil || found.IsHandedOver {
			continue
		}
		if place, err := authority.NewPlace(found.Set.Root, found.ID); err == nil && !slices.Contains(places, place) {
			places = append(places, place)
		}
	}
	return places
}

// findGoalsWithoutDefaultRoot returns the Goals of the enclosing project and of both of LoopX's runtime roots, for a
// machine on which LoopX cannot choose between those.
func (e *env) findGoalsWithoutDefaultRoot() (all []discovery.Found) {
	around, err := e.readSurroundings()
	if err != nil {
		return nil
	}
	for _, path := range []string{
		registry.Enclosing(around.Folder),
		filepath.Join(around.Home, ".loopx", registry.Global),
		filepath.Join(around.Home, ".codex", "loopx", registry.Global),
	} {
		if pathname.Exists(path) {
			selected, _, _ := e.selectGoals(locate.Choice{Registry: path}) // LoopX finds no Goal in an unreadable one
			all = append(all, selected...)
		}
	}
	return all
}

func listGoals(flows []*cutover.Flow) (all []*storeops.Goal) {
	for _, flow := range flows {
		all = append(all, flow.Goal())
	}
	return all
}

func planAddressChange(ctx context.Context, flows []*cutover.Flow, url string) (servertarget.AddressChange, error) {
	return servertarget.PlanAddressChange(ctx, listGoals(flows), hook.CurrentUser(), url)
}

// keepHookForOtherGoals also considers the Goals that the command's flags leave out.
func (e *env) keepHookForOtherGoals(g globals, change servertarget.AddressChange) servertarget.AddressChange {
	if change.Hook == "" {
		return change
	}
	var all []discovery.Found
	for _, choice := range []locate.Choice{{Registry: g.Registry, RuntimeRoot: g.RuntimeRoot}, {}} {
		selected, others, _ := e.selectGoals(choice) // the hook serves no Goal that cannot be found
		all = slices.Concat(all, selected, others)
	}
	return change.KeepHookForOthers(listGoals(e.openFlows(g, all)), hook.CurrentUser())
}

// dropAnsweringAddresses keeps only the changes without which a Goal's commands fail.
func dropAnsweringAddresses(change servertarget.AddressChange) servertarget.AddressChange {
	change.Goals = slices.DeleteFunc(change.Goals, func(one servertarget.GoalAddress) bool {
		return one.StillAnswers && !one.IsStandby
	})
	if len(change.Goals) == 0 && change.KeepsHookAddress() {
		change.Hook = ""
	}
	return change
}

// selectChangedFlows returns the flows of the Goals that get a new address.
func selectChangedFlows(flows []*cutover.Flow, change servertarget.AddressChange) []*cutover.Flow {
	return slices.DeleteFunc(slices.Clone(flows), func(flow *cutover.Flow) bool {
		isSameGoal := func(one servertarget.GoalAddress) bool { return one.Goal.Folder.Dir() == flow.Folder.Dir() }
		return !slices.ContainsFunc(change.Goals, isSameGoal)
	})
}

// selectFlowsWithMoreToAdopt returns the Goals for which a new address is not enough.
func selectFlowsWithMoreToAdopt(ctx context.Context, flows []*cutover.Flow) []*cutover.Flow {
	return slices.DeleteFunc(slices.Clone(flows), func(flow *cutover.Flow) bool {
		preview, _ := adopt.Run(ctx, flow, request.Request{Command: request.CommandAdopt, OperationID: "preview"})
		return preview.Plan == nil
	})
}

func checkAddressChange(ctx context.Context, flows []*cutover.Flow, change servertarget.AddressChange, url string) error {
	for _, flow := range selectChangedFlows(flows, change) {
		if err := flow.Permitted(ctx, request.Request{}); err != nil {
			return err
		}
	}
	return change.Check(ctx, url)
}

// adoptNewAddress previews or records the configured URL as the new address of the Goals' database. It returns nil, nil
// if there is none to record, or if one of those Goals has more to adopt than an address.
func (e *env) adoptNewAddress(ctx context.Context, g globals, r request.Request, flows []*cutover.Flow) (*output.Answer, error) {
	asksForMore := r.To.Kind != "" || r.Detach || r.TakeLead || len(r.Accept) > 0
	if g.postgres == "" || asksForMore {
		return nil, nil
	}
	change, err := planAddressChange(ctx, flows, g.postgres)
	if !e.typed.Has("postgres") { // the environment may just name another route to the database
		change = dropAnsweringAddresses(change)
	}
	change = e.keepHookForOtherGoals(g, change)
	if err != nil || change.IsEmpty() {
		return nil, ctx.Err() // the adoption reports a server that cannot be read
	}
	if len(selectFlowsWithMoreToAdopt(ctx, selectChangedFlows(flows, change))) > 0 {
		return nil, nil
	}
	if err := checkAddressChange(ctx, flows, change, g.postgres); err != nil {
		return nil, err
	}
	digest := "sha256:" + change.Digest().String()
	a := &output.Answer{Command: r.Command, Status: output.Preview, Sentence: "This was a preview. Nothing was changed."}
	a.Fact("operation_id", r.OperationID, "plan_digest", digest, "new_address_of", listGoalIDs(change))
	defer e.showNotes(a, "", noteKeptHook(change, g.postgres))
	switch {
	case !r.Execute:
		table := screen.Pairs("Record the database's new address")
		addAddressRows(&table, change)
		a.Show(table)
		a.Next = withExecutionFlags(e.retry().Without("operation-id"), r, digest)
		return a, nil
	case r.PlanDigest != digest:
		return nil, failure.Refuse(failure.KindConflict, "plan_changed", "the Goals have changed since the preview")
	}
	if err := change.Apply(ctx, hook.CurrentUser(), g.lockTimeout); err != nil {
		return &output.Answer{Effect: "The new address may be recorded for some Goals."}, err
	}
	a.Status = output.Done
	a.Sentence = "The new address is recorded. Also change it wherever you give a URL yourself: in LOOPX_MIGRATE_POSTGRES, " +
		"the configuration file and a gateway's --postgres."
	if hook.CurrentUser().Consented() { // a line of ~/.pgpass names the address
		url := change.Hook
		if len(change.Goals) > 0 {
			url = change.Goals[0].To
		}
		e.showNotes(a, "", e.servers().TryHookLogin(ctx, url).Notes())
	}
	return a, nil
}

// followAdoptedDatabase completes an adoption at a new address, whose answer is a. If the database has left the old
// one, the other Goals of flows and the hook get the new address too.
func (e *env) followAdoptedDatabase(ctx context.Context, g globals, a *output.Answer, flows []*cutover.Flow) {
	hook := hook.CurrentUser()
	isHookElsewhere := hook.Server("") != "" && !pgurl.SameProject(hook.Server(""), pgurl.Effective(g.postgres))
	if g.postgres == "" || !isHookElsewhere {
		return
	}
	if a.Status != output.Done {
		const text = "it gets this address too, if the database has left the old one with all of the hook's Goals"
		e.showNotes(a, "", []cutover.Note{{Label: "Hook", Text: text}})
		return
	}
	undecided := selectFlowsWithMoreToAdopt(ctx, flows)
	flows = slices.DeleteFunc(slices.Clone(flows), func(f *cutover.Flow) bool { return slices.Contains(undecided, f) })
	change, err := servertarget.PlanWithOwnPasswords(ctx, listGoals(flows), hook, g.postgres)
	change = e.keepHookForOtherGoals(g, dropAnsweringAddresses(change))
	if err == nil {
		err = checkAddressChange(ctx, flows, change, g.postgres)
	}
	if err == nil {
		err = change.Apply(ctx, hook, g.lockTimeout)
	}
	notes := noteKeptHook(change, g.postgres)
	switch {
	case err != nil:
		text := "the address is not recorded everywhere: " + failure.AsRefusal(err).Sentence + ". To finish, " +
			reconcile.AdviseRecordingAddress(pgurl.Conceal(g.postgres))
		notes = []cutover.Note{{Label: human.WarningLabel, Text: text}}
	case change.Hook != "":
		notes = e.servers().TryHookLogin(ctx, change.Hook).Notes()
		notes = append(notes, cutover.Note{Label: "Hook", Text: "now at " + change.Hook})
	case notes == nil:
		notes = []cutover.Note{{Label: "Hook", Text: "it stays at " + hook.Server("")}}
	}
	e.showNotes(a, "", notes)
}

func noteKeptHook(change servertarget.AddressChange, url string) []cutover.Note {
	if len(change.KeepHook) == 0 {
		return nil
	}
	text := "the hook keeps the old address for " + strings.Join(change.KeepHook, ", ") +
		", and all agents connect there. If the whole database has moved, " +
		reconcile.AdviseRecordingAddress(pgurl.Conceal(url))
	return []cutover.Note{{Label: human.WarningLabel, Text: text}}
}

func listGoalIDs(change servertarget.AddressChange) []string {
	ids := []string{}
	for _, one := range change.Goals {
		ids = append(ids, one.Goal.Place.GoalID())
	}
	return ids
}

func addAddressRows(table *screen.Table, change servertarget.AddressChange) {
	for _, one := range change.Goals {
		table.Add("Address", one.Goal.Place.GoalID()+": "+pgurl.Conceal(one.To)+", in place of "+pgurl.Conceal(one.From))
	}
	if change.Hook != "" {
		table.Add("Address", "the hook: "+change.Hook)
	}
	if slices.ContainsFunc(change.Goals, servertarget.GoalAddress.LeavesAnsweringAddress) {
		table.Add(human.WarningLabel,
			"the old address still answers. Agents and backups will depend on the new one, so it must not be temporary")
	}
}
