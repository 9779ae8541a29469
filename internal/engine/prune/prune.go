// Package prune lists the old stores and files of a Goal, and removes those whose commits are all in the authority.
package prune

import (
	"context"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/fact"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// CommandPrune is the command that removes stores which migrations took out of use.
const CommandPrune = "prune"

const holdRollbackGivenUp = "rollback_given_up"

// pruning is one run of the prune command.
type pruning struct {
	*leftoverSurvey
	req    request.Request
	chosen []Leftover
	plan   cutover.Plan
}

// Run previews or executes the removal of the named leftovers. If any belongs to the current
// migration, the removal is recorded in the manifest before the first file is deleted. After a
// crash, a new preview lists what remains. Naming the original Markdown files or rows in PostgreSQL
// gives up the rollback to them, but does not delete them.
func Run(ctx context.Context, f *cutover.Flow, r request.Request, names []string) (cutover.Result, error) {
	r.Command, r.Free = CommandPrune, slices.Compact(slices.Sorted(slices.Values(names)))
	p := &pruning{leftoverSurvey: &leftoverSurvey{flow: f}, req: r}
	return f.Once(ctx, r, cutover.Action{Plan: p.makePlan, Found: p.resumeAfterKill, Do: p.execute})
}

func (p *pruning) makePlan(ctx context.Context) (plan cutover.Plan, err error) {
	plan = cutover.Plan{SchemaVersion: cutover.PlanSchema, Command: p.req.Command, GoalID: p.flow.Place.GoalID(), OperationID: p.req.OperationID,
		// Valid in this runtime root only, not in a copy.
		Source: cutover.PlanSide{Place: request.Target{Path: p.flow.Place.Root()}.LocationDigest()}}
	if err := p.selectLeftovers(ctx); err != nil {
		return plan, err
	}
	for _, name := range p.req.Free {
		switch {
		case slices.ContainsFunc(p.chosen, func(l Leftover) bool { return l.Name == name }):
		case strings.HasPrefix(name, frozenDir+"/"):
			return plan, failure.Refuse(failure.KindRefused, "leftover_needed", "%s cannot be removed: Markdown files have text that no store has, and are always kept", name)
		default:
			return plan, failure.Refuse(failure.KindRefused, "leftover_unknown", "there is no %s", name)
		}
	}
	for _, l := range p.chosen {
		effect := "remove " + l.Name + ", " + strconv.FormatInt(l.Bytes, 10) + " bytes, permanently"
		if l.folder == frozenDir {
			effect = "give up the rollback; the original Markdown files stay in " + l.Name
		}
		if l.InServer {
			effect = "give up the rollback; any rows in PostgreSQL stay there"
		}
		plan.Effects = append(plan.Effects, effect)
		if l.Hold != "" {
			plan.Holds = []hold.Hold{{Code: l.Hold, Record: l.id, Acceptable: true,
				Detail: "the migration from " + l.migration.Source.Kind.Called() + " can never be rolled back; the authority has all its commits"}}
		}
	}
	plan.Accepted, err = hold.Accept(plan.Holds, p.req.Accept)
	p.plan = plan
	return plan, err
}

// selectLeftovers examines the named leftovers, and refuses if one is needed for anything but a
// rollback.
func (p *pruning) selectLeftovers(ctx context.Context) error {
	s, err := newLeftoverSurvey(ctx, p.flow)
	if err != nil {
		return err
	}
	p.leftoverSurvey = s
	if p.chosen, err = s.listLeftovers(ctx, func(name string) bool { return slices.Contains(p.req.Free, name) }); err != nil {
		return err
	}
	for _, l := range p.chosen {
		if l.Needed != "" && l.Hold == "" {
			return failure.Refuse(failure.KindRefused, "leftover_needed", "%s cannot be removed: %s", l.Name, l.Needed)
		}
	}
	return nil
}

// resumeAfterKill finishes a prune that was killed after it recorded its step in the manifest, and
// verifies the remaining files again first. It returns nil if the manifest has no step for the
// operation.
func (p *pruning) resumeAfterKill(ctx context.Context, op cutover.Operation) (*cutover.Result, error) {
	snap, err := p.flow.Folder.Load()
	if err != nil || snap.Manifest == nil {
		return nil, err
	}
	step := snap.Manifest.StepOf(op.Principal, op.OperationID)
	if step == nil {
		return nil, nil
	}
	if step.Fingerprint != op.Fingerprint {
		return nil, failure.Refuse(failure.KindConflict, "operation_identity_mismatch", "the operation id %s was already used for a different %s", op.OperationID, step.Command)
	}
	p.req.Free = fact.Pruned(step.Facts)
	if err := p.selectLeftovers(ctx); err != nil {
		return nil, err
	}
	return &cutover.Result{Facts: step.Facts}, p.removeFiles()
}

func (p *pruning) execute(_ context.Context, op cutover.Operation) (cutover.Result, error) {
	var freed int64
	for _, l := range p.chosen {
		freed += l.Bytes
	}
	facts := map[string]string{"freed_bytes": strconv.FormatInt(freed, 10), "removed": strings.Join(p.req.Free, " ")}
	if len(p.plan.Holds) > 0 {
		facts["rollback"] = "given up"
	}
	if p.current != nil && slices.ContainsFunc(p.chosen, func(l Leftover) bool { return l.migration == p.current }) {
		if err := p.recordInManifest(op, facts); err != nil {
			return cutover.Result{}, err
		}
	}
	return cutover.Result{Facts: facts}, p.removeFiles()
}

func (p *pruning) recordInManifest(op cutover.Operation, facts map[string]string) error {
	m, now := p.current, p.flow.Now()
	for _, accepted := range p.plan.Accepted {
		accepted.OperationID = op.OperationID
		m.Accepted, m.Tripwires = append(m.Accepted, accepted), nil
	}
	err := m.AddStep(manifest.Step{Command: CommandPrune, OperationID: op.OperationID, Fingerprint: op.Fingerprint, Principal: op.Principal,
		Actor: p.flow.Actor, Phase: m.Phase, StartedAt: now, FinishedAt: now, Facts: facts,
		Evidence: map[string]string{"plan": strings.TrimPrefix(p.req.PlanDigest, "sha256:")}})
	if err == nil {
		_, err = p.flow.Folder.Save(p.observed.Snapshot, m)
	}
	return err
}

func (p *pruning) removeFiles() error {
	for _, l := range p.chosen {
		for _, path := range l.files {
			if err := atomicfile.Remove(path); err != nil {
				return err
			}
		}
		for _, dir := range l.dirs {
			entries, err := os.ReadDir(dir)
			if err == nil && len(entries) == 0 {
				err = atomicfile.Remove(dir)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}
