package sharing

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/manifest"
)

const leaveQuarantine = "before-leave"

// Leave previews or executes the removal of a joined Goal from this host. It works even if the service is unreachable.
func Leave(ctx context.Context, f *cutover.Flow, r request.Request) (cutover.Result, error) {
	result, err := f.Once(ctx, r, cutover.Action{
		Plan: func(context.Context) (cutover.Plan, error) { return planLeave(f, r) },
		Do:   func(ctx context.Context, _ cutover.Operation) (cutover.Result, error) { return leave(ctx, f) },
	})
	if r.Execute && err == nil {
		result.Next, result.Idle = nil, true // no Goal is left to advise on
	}
	return result, err
}

// FindEarlierLeave finds the Goal of a repeated leave command, which the registries no longer list. That Goal has the
// stored outcome of r, or its leave was interrupted. goal is empty if the flags name none.
func FindEarlierLeave(root, goal string, r request.Request) (authority.Place, bool) {
	if root == "" || !r.Execute {
		return authority.Place{}, false
	}
	for _, o := range findOutcomes(root, r.OperationID) {
		if place, err := authority.NewPlace(root, o.GoalID); err == nil && o.Command == r.Command && cmp.Or(goal, o.GoalID) == o.GoalID {
			return place, true
		}
	}
	for _, place := range gateway.JoinedGoals(root) {
		link, _ := gateway.LoadLink(place) // without a link, the plan does not match
		plan, err := planLeave(&cutover.Flow{Place: place, Folder: manifest.Open(place)}, r)
		if err == nil && cutover.CheckSamePlan(plan, r) == nil &&
			!registryListsGoal(link.Registry, place.GoalID()) && cmp.Or(goal, place.GoalID()) == place.GoalID() {
			return place, true
		}
	}
	return authority.Place{}, false
}

func planLeave(f *cutover.Flow, r request.Request) (cutover.Plan, error) {
	plan := cutover.Plan{SchemaVersion: cutover.PlanSchema, Command: r.Command, GoalID: f.Place.GoalID(), OperationID: r.OperationID,
		Source: cutover.PlanSide{Place: request.Target{Path: f.Place.Root()}.LocationDigest()}}
	if !gateway.Joined(f.Place) {
		return plan, failure.Refuse(failure.KindRefused, "wrong_phase", "this host has not joined %s with an invitation, and leave removes no other Goal", f.Place.GoalID()).
			WithRemedy("check the Goal id, and run leave on the host that has joined")
	}
	if localStores(f) != nil { // without the selector, LoopX would use that store as the authority
		return plan, failure.Refuse(failure.KindRefused, "place_taken", "a local store of %s is here, as after an interrupted join", f.Place.GoalID()).
			WithRemedy("run join again first")
	}
	link, _ := gateway.LoadLink(f.Place) // a host that has lost its token can leave too
	plan.Grants = link.Invitation        // so that the plan does not match a later join
	plan.Effects = []string{human.StepLeaveRegistries, human.StepEndServiceAccess}
	plan.Notes = []cutover.Note{
		{Label: "Stays", Text: "the state file and the run history here, and the Goal on the serving host"},
		{Label: "Kept", Text: "a copy of the project's registry, in " + f.Place.Rel(f.Folder.Quarantine(leaveQuarantine))},
		{Label: "Agents", Text: "can no longer work on the Goal here; their leases run until they expire"},
		{Label: "Undo", Text: "join, with a new invitation"},
	}
	return plan, nil
}

// leave removes a joined Goal from this host, and can be repeated after an interruption. It removes the registry
// entries first, so that LoopX never treats the state file as the authority, and the selector last.
func leave(ctx context.Context, f *cutover.Flow) (result cutover.Result, err error) {
	goal := f.Place.GoalID()
	link, unlinked := gateway.LoadLink(f.Place)
	for _, path := range slices.Compact([]string{filepath.Join(f.Place.Root(), registry.Global), link.Registry, f.Registration.Path}) {
		if err := unregister(ctx, f, path); err != nil {
			return result, err
		}
	}
	result.Facts = map[string]string{"access": "ended"}
	if unlinked != nil || !isAccessRevoked(link.Leave(ctx)) {
		result.Facts["access"] = "not ended"
		result.Notes = []cutover.Note{{Label: "Warning", Text: "the service did not end this host's access: it is unreachable, or of release 0.4.0. " +
			"If it still has " + goal + ", run there: " + cmdline.PortableGoalCommand(goal, "revoke "+cmp.Or(link.Host, "NAME")+" --confirm")}}
	}
	held, err := fence.Lock(ctx, f.Place, fence.LockRequest{Wait: f.LockWait, Operation: "loopx-migrate leave"})
	if err != nil {
		return result, err
	}
	defer func() { err = errors.Join(err, held.Release()) }()
	if err := cmp.Or(gateway.RemoveLink(f.Place), f.Folder.ResetSeen(manifest.Seen{})); err != nil {
		return result, err
	}
	if err := atomicfile.Remove(f.Place.WriterFence()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return result, err
	}
	return result, fence.Restore(f.Place, manifest.Selector{})
}

// unregister removes the Goal from a registry. It skips a registry that now names another runtime root, whose Goal is
// a different one.
func unregister(ctx context.Context, f *cutover.Flow, path string) error {
	if !pathname.Exists(path) {
		return nil
	}
	if at, err := fence.ReadRegistry(path, f.Place.GoalID()); err == nil && at.RuntimeRoot != "" && !pathname.Same(at.RuntimeRoot, f.Place.Root()) {
		return nil
	}
	// Keep a copy: the entry has this host's own paths and commands, which a later join would not restore.
	if registryListsGoal(path, f.Place.GoalID()) && filepath.Base(path) != registry.Global {
		kept := filepath.Join(f.Folder.Quarantine(leaveQuarantine), f.Now().Format(folderTimeLayout))
		if err := atomicfile.MkdirAll(kept, 0o700); err != nil {
			return err
		}
		if err := atomicfile.Copy(path, filepath.Join(kept, filepath.Base(path))); err != nil {
			return err
		}
	}
	return registry.Edit(ctx, path, f.LockWait, func(r *registry.Registry) { r.Remove(f.Place.GoalID()) })
}

func isAccessRevoked(err error) bool {
	_, reason := authority.ReasonOf(err)
	return err == nil || reason == "token_refused"
}

// findOutcomes returns an operation's outcomes in a runtime root, whatever their Goals.
// It only finds the Goal; the flow verifies the outcome.
func findOutcomes(root, operation string) (found []manifest.Outcome) {
	for _, path := range pathname.Glob(root, "authority-transition/loopx-migrate/*/outcomes/*.json") {
		var sealed struct{ Body manifest.Outcome }
		text, err := system.ReadFile(path)
		if err == nil && json.Unmarshal(text, &sealed) == nil && sealed.Body.OperationID == operation {
			found = append(found, sealed.Body)
		}
	}
	return found
}
