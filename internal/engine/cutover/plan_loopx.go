package cutover

import (
	"cmp"
	"context"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
	"github.com/loopx-project/loopx-migrate/internal/status/health"
	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// planWithLoopXCheck is planFromLiveSource for a freeze or a cutover. It adds a hold if the
// installed LoopX could not use the target.
func (pl planner) planWithLoopXCheck(ctx context.Context) (Plan, error) {
	c, err := pl.f.env().FindLoopX(ctx)
	if err != nil {
		return Plan{}, err
	}
	if c.Release == "" {
		return pl.planFromLiveSource(ctx)
	}
	unattested := pl
	files := pl.f.env().AuthorityTraits(pl.seen).IsMarkdown
	defer c.AskAhead(ctx, pl.r.To.Kind)()
	pl.startLoopXEarly(ctx, c, pl.r.To.Kind)
	if c.Release.IgnoresSelector() && !files {
		// planFromLiveSource allows this flag only for Markdown files; addLoopXProblemHold handles it here.
		unattested.r.WritersStopped = false
	}
	p, err := unattested.planFromLiveSource(ctx)
	if err != nil {
		return p, err
	}
	projection, err := pl.loadLiveHead(ctx, p)
	if err != nil && CheckHolds(p) == nil { // otherwise a hold already explains why the files cannot be read
		return p, err
	}
	layout := selectedLayout(p.Target.Kind, pl.seen.Observation)
	if files && c.Release.NeedsOldestFormats() && projection != nil {
		layout.Fence = fence.WriterFenceSchema
		projection = head.WithOldestContract(projection)
		p.Effects = append(p.Effects,
			"write the writer fence and the list of Todo fields in the formats that LoopX before 1.4 reads")
	}
	if !files && projection != nil && !hold.TakesMode(canonical.Text(canonical.Member(projection, "handoff_mode"))) {
		text := "the mode stays legacy, in which LoopX 2 refuses claims. " +
			"To change it after the move, " + c.AdviseOnRetiredMode(projection)
		p.Notes = append(p.Notes, Note{"Handoff", text})
	}
	if files && p.Mode == nil && c.Release.UpdateNeedsLease() && hasHardLeases(projection) {
		p.Notes = append(p.Notes, updateNeedsLeaseNote)
	}
	problem, err := findLoopXProblem(ctx, c, &p, layout, projection, files)
	pl.addLoopXProblemHold(&p, c.Release, problem)
	importsFiles := files && projection != nil
	if importsFiles && problem == nil && err == nil {
		err = pl.forecastTurn(ctx, c, &p, layout, projection)
	}
	return p, err
}

// selectedLayout describes a Goal whose selector names a store of that kind, and which keeps its present writer fence.
func selectedLayout(kind authority.Kind, now fence.Observation) loopx.Layout {
	return loopx.Layout{Kind: kind, Selected: true, Fence: now.WriterFence.Schema}
}

// updateNeedsLeaseNote is for a Goal that keeps its handoff mode. The preview of a change of mode explains the new one.
var updateNeedsLeaseNote = Note{"Handoff",
	"in a store, this LoopX refuses `todo update` unless the agent holds the Todo's lease; LoopX 2 does not"}

func hasHardLeases(projection authority.Canonical) bool {
	return canonical.Text(canonical.Member(projection, "handoff_mode")) == "hard_lease"
}

// startLoopXEarly starts LoopX's background process, which the check after a move needs. Its start-up then
// overlaps with verifying and copying the history. Moves from or to Markdown files are skipped, because they
// finish too quickly for an early start to save time.
func (pl planner) startLoopXEarly(ctx context.Context, c check.Checker, to authority.Kind) {
	whole := pl.r.Command == request.CommandCutover || pl.r.Command == request.CommandRollback
	target := c.Goal.Endpoint(&manifest.Manifest{Source: manifest.Binding{Kind: to}}, storeops.Source)
	executesMove := whole && pl.r.Execute
	if executesMove && pl.f.InStore(pl.seen) && !target.Traits().IsMarkdown {
		c.Prepare(ctx, to)
	}
}

func (pl planner) loadLiveHead(ctx context.Context, p Plan) (authority.Canonical, error) {
	if p.verifiedStore != nil && len(p.verifiedStore.Head) > 0 {
		return p.verifiedStore.Head, nil
	}
	source := pl.f.Goal().Endpoint(&manifest.Manifest{Source: pl.seen.Authority(), Mode: p.Mode}, storeops.Source)
	ref, err := source.Ref(storeops.DefaultLocation, driver.AccessReadOnly)
	if err != nil {
		return nil, err
	}
	return pl.f.loadHeadState(ctx, ref)
}

func (f *Flow) loadHeadState(ctx context.Context, ref driver.Ref) (authority.Canonical, error) {
	h, err := f.env().LoadHead(ctx, ref)
	return h.Projection, err
}

// addPromotionLoopXHolds checks the installed LoopX again for promote, since it may have been
// replaced after the freeze.
func (pl planner) addPromotionLoopXHolds(ctx context.Context, p *Plan, source driver.Ref) error {
	c, err := pl.f.env().FindLoopX(ctx)
	if err != nil || c.Release == "" {
		return err
	}
	projection, err := pl.f.loadHeadState(ctx, source)
	if err != nil && CheckHolds(*p) == nil {
		return err
	}
	m := pl.seen.Snapshot.Manifest
	layout := selectedLayout(p.Target.Kind, pl.seen.Observation)
	fromMarkdown := pl.f.Goal().Endpoint(m, storeops.Source).Traits().IsMarkdown
	problem, err := findLoopXProblem(ctx, c, p, layout, projection, fromMarkdown)
	if problem != nil && !observe.IsLoopXHoldAccepted(m, c.Release, problem.Code) {
		pl.addLoopXProblemHold(p, c.Release, problem)
	}
	return err
}

// addRollbackLoopXHolds adds a hold if the installed LoopX could not use the source after a
// rollback.
func (pl planner) addRollbackLoopXHolds(
	ctx context.Context,
	c check.Checker,
	p *Plan,
	onto manifest.Binding,
	projection authority.Canonical,
) error {
	if c.Release == "" {
		return nil
	}
	pl.startLoopXEarly(ctx, c, onto.Kind)
	// The hold about read-only Markdown files was raised without knowing which LoopX is installed.
	// Remove it; the check below adds it again if it applies to this release.
	p.Holds = slices.DeleteFunc(p.Holds, func(h hold.Hold) bool { return h.Code == loopx.LegacyReadOnly })
	problem, err := findLoopXProblem(ctx, c, p, pl.layoutAfterRollback(onto), projection, false)
	if problem != nil && problem.Code == loopx.TooOld && c.Release.WritesLegacy() {
		inSQLite := selectedLayout(authority.KindSQLite, pl.seen.Observation)
		if !check.CanUse(c.Release, inSQLite, projection) {
			problem.Detail += health.AdviseExport(p.GoalID)
		}
	}
	pl.addLoopXProblemHold(p, c.Release, problem)
	return err
}

func (pl planner) layoutAfterRollback(onto manifest.Binding) loopx.Layout {
	return loopx.Layout{
		Kind:     onto.Kind,
		Format:   onto.Format,
		Selected: pl.seen.Snapshot.Manifest.Selector.Present,
		Fence:    pl.seen.Observation.WriterFence.Schema,
	}
}

// findLoopXProblem returns why the installed LoopX could not use the given head in the planned kind of store,
// or nil. A known release is judged by the table of releases. An untested release is also run on a disposable
// copy of the head. That trial may add a note to p.
func findLoopXProblem(
	ctx context.Context,
	c check.Checker,
	p *Plan,
	layout loopx.Layout,
	projection authority.Canonical,
	imported bool,
) (*loopx.Problem, error) {
	problem, err := c.Planned(ctx, layout, projection)
	if problem != nil || err != nil || projection == nil {
		return problem, err
	}
	if !c.Tries(layout.Kind) {
		return nil, nil
	}
	if slices.ContainsFunc(p.Holds, func(h hold.Hold) bool { return h.Code == hold.ModeUnsaid }) {
		// LoopX 2 refuses work in the present mode, which the move will replace.
		members := canonical.MapOf(projection)
		members.SetText("handoff_mode", "hard_lease")
		projection = members.Spell()
	}
	trial, err := c.Try(ctx, layout, projection, imported)
	if trial.Problem != nil || err != nil {
		return trial.Problem, err
	}
	if trial.Untried != "" {
		p.Notes = append(p.Notes, Note{Label: "Trial", Text: trial.Untried})
	}
	return nil, nil
}

// addLoopXProblemHold adds a hold for a problem with the installed LoopX. The hold can be accepted,
// since agents may use another installation.
func (pl planner) addLoopXProblemHold(p *Plan, release loopx.Release, problem *loopx.Problem) {
	if problem == nil {
		return
	}
	p.Holds = append(p.Holds, hold.Hold{
		Code:       problem.Code,
		Record:     observe.LoopXHoldSubject(problem.Code, release, p.GoalID),
		Detail:     problem.Detail,
		Remedy:     problem.Remedy(),
		Acceptable: true,
	})
	asksForAttestation := slices.ContainsFunc(p.Holds, func(h hold.Hold) bool { return h.Code == hold.WritersRunning })
	if release.IgnoresSelector() && !asksForAttestation {
		h := hold.Hold{
			Code:   hold.WritersRunning,
			Record: "operator",
			Detail: "LoopX " + string(release) + " can write to a frozen Goal",
			Remedy: "stop every agent that uses it, then add `--writers-stopped`",
		}
		pl.acceptIfWritersStopped(p, &h)
		p.Holds = append(p.Holds, h)
	}
	hold.Sort(p.Holds)
}

// sourceAfterRollback describes the source as a rollback will restore it. If the installed LoopX
// needs another journal format, the journal gets that format and is rewritten from its first row.
func sourceAfterRollback(m *manifest.Manifest, r request.Request, release loopx.Release) (manifest.Binding, error) {
	b, err := storeops.RollbackBinding(m, r.UpgradeJournal)
	journal := b.Format == authority.FormatFileV0 || b.Format == authority.FormatFileV1
	if format := cmp.Or(release.Journal(), b.Format); journal && !r.UpgradeJournal && format != b.Format {
		b.Format = format
		b.Cursor = 0
		b.Revision = ""
		b.Bytes = 0
	}
	return b, err
}

// chooseStoreFileFormats records in the manifest which file formats the command will write, so that
// a resumed command writes the same ones even if LoopX was replaced.
func (r *run) chooseStoreFileFormats() {
	release := r.f.env().LoopXOfProject().Found()
	intent := r.m.Intent
	switch {
	case release == "" || intentGivesUpTarget(r.m) || r.m.Export != nil:
	case intent.Command == request.CommandRollback:
		if onto, err := sourceAfterRollback(r.m, r.request, release); err == nil && onto.Format != r.m.Source.Format {
			intent.UpgradeJournal = onto.Format == authority.FormatFileV1
			intent.OldestFormats = onto.Format == authority.FormatFileV0
		}
	case movingCommands[intent.Command] == storeops.OutOfServer:
		intent.OldestFormats = r.g.Endpoint(r.m, storeops.Source).Traits().IsMarkdown && release.NeedsOldestFormats()
	}
}
