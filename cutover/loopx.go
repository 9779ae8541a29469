package cutover

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/head"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// installation is LoopX as it resolves in the Goal's project.
func (f *Flow) installation() *loopx.Installation { return f.LoopX.In(f.Registration.Project) }

// checker finds the installed LoopX. Its Release is empty if there is none.
func (f *Flow) checker(ctx context.Context) (check.Checker, error) {
	program, err := f.installation().Find(ctx)
	if err != nil && ctx.Err() == nil {
		err = &hold.Refusal{Kind: hold.KindRefused, Reason: loopx.NotUsable, Err: err,
			Sentence: "the program that --loopx names cannot be used: " + hold.FirstLine(err)}
	}
	return check.Checker{Program: program, Installation: f.installation(), Goal: f.Goal()}, err
}

// liveForLoopX plans over a live source, with the holds of the installed LoopX.
func (a asked) liveForLoopX(ctx context.Context) (Plan, error) {
	c, err := a.f.checker(ctx)
	if err != nil {
		return Plan{}, err
	}
	if c.Release == "" {
		return a.live(ctx)
	}
	plain, files := a, a.f.traits(a.now).Files
	defer c.AskAhead(ctx, a.r.To.Kind)()
	a.prepareCheck(ctx, c, a.r.To.Kind)
	if c.Release.IgnoresSelector() && !files {
		plain.r.WritersStopped = false // live refuses it for a store; addProblem takes it
	}
	p, err := plain.live(ctx)
	if err != nil {
		return p, err
	}
	projection, err := a.liveHead(ctx, p)
	if err != nil && Held(p) == nil { // else a hold says why the files have no head
		return p, err
	}
	l := loopx.Layout{Kind: p.Target.Kind, Selected: true, Fence: a.now.Observation.WriterFence.Schema}
	if files && c.Release.NeedsOldestFormats() && projection != nil {
		l.Fence, projection = fence.WriterFenceSchema, head.WithOldestContract(projection)
		p.Effects = []string{"write the writer fence and the list of Todo fields as LoopX reads them before 1.4"}
	}
	problem, err := judgeLoopX(ctx, c, &p, l, projection, files)
	a.addProblem(&p, c.Release, problem)
	return p, err
}

// prepareCheck has LoopX's background process start while a history is verified and copied.
// Markdown files have no history, and move in less time than that start would save.
func (a asked) prepareCheck(ctx context.Context, c check.Checker, to authority.Kind) {
	whole := a.r.Command == CommandCutover || a.r.Command == CommandRollback
	target := c.Goal.Store(&manifest.Manifest{Source: manifest.Binding{Kind: to}}, side.Source)
	if whole && a.r.Execute && a.f.InStore(a.now) && !target.Traits().Files {
		c.Prepare(ctx, to)
	}
}

// liveForCopy plans a copy beside a live source. No agent works on that yet, so LoopX adds no hold,
// but its trial lifts the one about added Todo fields.
func (a asked) liveForCopy(ctx context.Context) (Plan, error) {
	p, err := a.live(ctx)
	if err != nil || !slices.ContainsFunc(p.Holds, addedFields) {
		return p, err
	}
	c, err := a.f.checker(ctx)
	if err != nil || c.Release == "" {
		return p, err
	}
	projection, err := a.liveHead(ctx, p)
	if err == nil {
		_, err = judgeLoopX(ctx, c, &p, loopx.Layout{Kind: p.Target.Kind, Selected: true, Fence: a.now.Observation.WriterFence.Schema}, projection, false)
	}
	return p, err
}

// addedFields reports whether a hold stands for Todo fields that a newer LoopX added.
func addedFields(h hold.Hold) bool {
	return h.Code == "contract_unknown" && h.Acceptable && !h.Accepted
}

// tryAddedFields lifts that hold from an inspection where a plan would lift it.
func (f *Flow) tryAddedFields(ctx context.Context, seen *Inspection) error {
	live := slices.IndexFunc(seen.Stores, func(s StoreInspection) bool { return s.Authority })
	if live < 0 || !slices.ContainsFunc(seen.Holds, addedFields) {
		return nil
	}
	c, err := f.checker(ctx)
	if err != nil || c.Release == "" {
		return err
	}
	p := Plan{Holds: slices.Clone(seen.Holds)}
	l := loopx.Layout{Kind: seen.Stores[live].Kind, Selected: true, Fence: seen.Observation.WriterFence.Schema}
	if _, err = judgeLoopX(ctx, c, &p, l, seen.Stores[live].Head.Projection, false); len(p.Holds) < len(seen.Holds) {
		seen.Holds = p.Holds
		seen.held(slices.DeleteFunc(seen.sight.Holds, addedFields))
	}
	return err
}

func (a asked) liveHead(ctx context.Context, p Plan) (authority.Canonical, error) {
	if p.proved != nil && len(p.proved.Head) > 0 {
		return p.proved.Head, nil
	}
	ref, err := a.f.Goal().Store(&manifest.Manifest{Source: a.now.Authority(), Mode: p.Mode}, side.Source).Ref(side.OwnPlace, side.AccessUntouched)
	if err != nil {
		return nil, err
	}
	return a.f.headAt(ctx, ref)
}

func (f *Flow) headAt(ctx context.Context, ref side.Ref) (authority.Canonical, error) {
	h, err := f.load(ctx, ref)
	return h.Projection, err
}

// promotionForLoopX judges again, since LoopX may have been replaced after the freeze.
func (a asked) promotionForLoopX(ctx context.Context, p *Plan, source side.Ref) error {
	c, err := a.f.checker(ctx)
	if err != nil || c.Release == "" {
		return err
	}
	projection, err := a.f.headAt(ctx, source)
	if err != nil && Held(*p) == nil {
		return err
	}
	m := a.now.Snapshot.Manifest
	problem, err := judgeLoopX(ctx, c, p, loopx.Layout{Kind: p.Target.Kind, Selected: true, Fence: a.now.Observation.WriterFence.Schema},
		projection, a.f.Goal().Store(m, side.Source).Traits().Files)
	if problem != nil && !waived(m, c.Release, problem.Code) {
		a.addProblem(p, c.Release, problem)
	}
	return err
}

// rollbackForLoopX adds the holds of the installed LoopX against the returning source.
func (a asked) rollbackForLoopX(ctx context.Context, c check.Checker, p *Plan, onto manifest.Binding, projection authority.Canonical) error {
	if c.Release == "" {
		return nil
	}
	a.prepareCheck(ctx, c, onto.Kind)
	// This hold is raised for any LoopX as long as none is known.
	p.Holds = slices.DeleteFunc(p.Holds, func(h hold.Hold) bool { return h.Code == loopx.LegacyReadOnly })
	problem, err := judgeLoopX(ctx, c, p, loopx.Layout{Kind: onto.Kind, Format: onto.Format, Selected: a.now.Snapshot.Manifest.Selector.Present,
		Fence: a.now.Observation.WriterFence.Schema}, projection, false)
	a.addProblem(p, c.Release, problem)
	return err
}

// judgeLoopX says why LoopX could not work on a head in a layout: by what is known of its release, and
// for a release that is not tested by a trial. What the trial shows besides goes into the plan.
func judgeLoopX(ctx context.Context, c check.Checker, p *Plan, l loopx.Layout, projection authority.Canonical, imported bool) (*loopx.Problem, error) {
	problem, err := c.Planned(ctx, l, projection)
	if problem != nil || err != nil || projection == nil {
		return problem, err
	}
	added := slices.IndexFunc(p.Holds, addedFields)
	if added >= 0 {
		l = check.Local(l)
	}
	if !c.Tries(l.Kind) {
		return nil, nil
	}
	trial, err := c.Try(ctx, l, projection, imported)
	if trial.Problem != nil || err != nil {
		return trial.Problem, err
	}
	if trial.Untried != "" {
		p.Notes = append(p.Notes, Note{Label: "Trial", Text: trial.Untried})
	}
	if added >= 0 {
		p.Notes = append(p.Notes, Note{Label: "Fields", Text: strings.ReplaceAll(p.Holds[added].Record, ",", ", ") + " are copied unchanged; " +
			c.Name() + " reads them, and LoopX " + string(loopx.Newest) + " does not"})
		p.Holds = slices.Delete(p.Holds, added, added+1)
	}
	return nil, nil
}

// addProblem adds a hold that can be accepted, since agents may use another installation.
func (a asked) addProblem(p *Plan, release loopx.Release, problem *loopx.Problem) {
	if problem == nil {
		return
	}
	p.Holds = append(p.Holds, hold.Hold{Code: problem.Code, Record: holdRecord(problem.Code, release, p.GoalID), Detail: problem.Detail, Acceptable: true})
	if release.IgnoresSelector() && !slices.ContainsFunc(p.Holds, func(h hold.Hold) bool { return h.Code == hold.WritersRunning }) {
		h := hold.Hold{Code: hold.WritersRunning, Record: "operator",
			Detail: "LoopX " + string(release) + " can write to a frozen Goal: stop every agent that uses it, then confirm it with --writers-stopped"}
		if a.r.WritersStopped {
			h.Accepted, h.Detail = true, "attested with --writers-stopped"
			p.Accepted = append(p.Accepted, manifest.Accepted{Hold: h.Code, Record: h.Record, Owner: a.f.Principal, Reason: h.Detail})
		}
		p.Holds = append(p.Holds, h)
	}
	hold.Sort(p.Holds)
}

// holdRecord is the release, so that accepting one release accepts no other.
// Scripts already name the hold of the legacy files by the Goal.
func holdRecord(code string, release loopx.Release, goal string) string {
	if code == loopx.LegacyReadOnly {
		return goal
	}
	return string(release)
}

// waived reports whether a hold about a release was accepted for the migration's latest move.
func waived(m *manifest.Manifest, release loopx.Release, code string) bool {
	return m != nil && slices.ContainsFunc(m.Accepted, func(a manifest.Accepted) bool {
		return a.Hold == code && a.Record == holdRecord(code, release, m.GoalID) && (m.Rollback == nil || a.OperationID == m.Rollback.OperationID)
	})
}

// returning is the source as a rollback brings it back. A journal takes the
// format that the installed release opens, and is then written from its first row.
func returning(m *manifest.Manifest, r Request, release loopx.Release) (manifest.Binding, error) {
	b, err := side.Returning(m, r.UpgradeJournal)
	journal := b.Format == authority.FormatFileV0 || b.Format == authority.FormatFileV1
	if format := cmp.Or(release.Journal(), b.Format); journal && !r.UpgradeJournal && format != b.Format {
		b.Format, b.Cursor, b.Revision, b.Bytes = format, 0, "", 0
	}
	return b, err
}

// chooseFormats records in the intent what the plan chose, so that a resumed
// command writes the same whichever LoopX it finds.
func (w *walk) chooseFormats() {
	release, intent := w.f.installation().Found(), w.m.Intent
	switch {
	case release == "" || accepted(w.m, hold.TargetRewound):
	case intent.Command == CommandRollback:
		if onto, err := returning(w.m, w.request, release); err == nil && onto.Format != w.m.Source.Format {
			intent.UpgradeJournal, intent.OldestFormats = onto.Format == authority.FormatFileV1, onto.Format == authority.FormatFileV0
		}
	case leaving[intent.Command] == side.Leaves:
		intent.OldestFormats = w.g.Store(w.m, side.Source).Traits().Files && release.NeedsOldestFormats()
	}
}
