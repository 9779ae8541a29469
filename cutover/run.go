package cutover

import (
	"bytes"
	"cmp"
	"context"
	"errors"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
	"github.com/loopx-project/loopx-migrate/internal/trial"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// command is one that walks the line: how it is planned, and how it is done.
type command struct {
	// plan says what would be done, from a fresh look. It changes nothing.
	plan func(asked, context.Context) (Plan, error)
	// prepare does the long reading before any lock is taken. It is nil where there is none.
	prepare func(*walk, context.Context) error
	// locked says that LoopX's writers are kept out before the intent is recorded.
	locked bool
	// perform walks, or sees that it is done already. The intent stands in the record when it is
	// called; what it leaves in the walk is recorded.
	perform func(*walk, context.Context) error
}

// planned is the plan with what the request accepts of its holds, and what it means to others in a server.
func (c command) planned(ctx context.Context, a asked) (Plan, error) {
	p, err := c.plan(a, ctx)
	if err != nil {
		return p, err
	}
	accepted, err := hold.Accept(p.Holds, a.r.Accept)
	p.Accepted = append(accepted, p.Accepted...)
	if err != nil {
		return p, err
	}
	from := manifest.Binding{}
	if selected := a.now.Observation.Selector.Selection; selected != nil && leaving[a.r.Command] == side.Leaves {
		from = manifest.Binding{Kind: selected.Provider, Tenant: selected.TenantID}
	}
	met, err := side.Bystanders(ctx, a.f.Goal(), from, manifest.Binding{Kind: a.r.To.Kind, Tenant: a.r.To.Tenant})
	p.Effects = append(p.Effects, met...)
	p.Notes = append(p.Notes, a.notes()...)
	for _, text := range met {
		p.Notes = append(p.Notes, Note{"Server", text})
	}
	return p, err
}

// commands are those that walk the line, in the order of events.
func commands() map[string]command {
	return map[string]command{
		CommandFreeze:   {plan: asked.freeze, prepare: (*walk).readSource, locked: true, perform: (*walk).toBound},
		CommandImport:   {plan: asked.imports, perform: (*walk).imports},
		CommandCompare:  {plan: asked.compare, perform: (*walk).compare},
		CommandPromote:  {plan: asked.promote, prepare: (*walk).proveBoth, locked: true, perform: (*walk).promote},
		CommandAbort:    {plan: asked.abort, locked: true, perform: (*walk).abort},
		CommandCutover:  {plan: asked.cutover, perform: (*walk).whole},
		CommandRollback: {plan: asked.rollback, perform: (*walk).whole},
	}
}

// leaving is which store a command takes out of use, or into it, and has to be able to.
var leaving = map[string]side.Moves{CommandFreeze: side.Leaves, CommandCutover: side.Leaves, CommandRollback: side.Leaves, CommandPromote: side.Enters}

// Run previews or executes one command of the line, and says which ways lead on then.
func (f *Flow) Run(ctx context.Context, r Request) (Result, error) {
	c, known := commands()[r.Command]
	if !known {
		return Result{}, hold.Refuse(hold.KindUsage, "unknown_command", "there is no step %q", r.Command)
	}
	if err := f.admit(r); err != nil {
		return Result{}, err
	}
	if err := f.reconciled(ctx, r); err != nil {
		return f.answered(ctx, r, err)
	}
	if beside, err := f.besideRecord(ctx, r); beside != nil || err != nil {
		if err != nil {
			return f.addNext(ctx, r, Result{}, err)
		}
		return f.Once(ctx, r, *beside)
	}
	ctx, endLoopX := check.Share(ctx)
	var result Result
	var err error
	if r.Execute {
		result, err = f.guarded(ctx, r, func(op Operation) (Result, error) {
			return op.execute(ctx, c, r)
		})
	} else {
		result, err = f.preview(ctx, c, r)
	}
	result, err = f.addNext(ctx, r, result, err)
	result, err = f.withLoopX(ctx, r, result, err)
	if left := endLoopX(); left != nil {
		result.Notes = append(result.Notes, Note{Label: "Warning", Text: "could not clean up after LoopX: " + hold.FirstLine(left)})
	}
	return result, err
}

func (f *Flow) preview(ctx context.Context, c command, r Request) (Result, error) {
	now, err := f.Look(ctx)
	if err != nil {
		return Result{}, err
	}
	if err := f.mayBegin(r, now); err != nil {
		return Result{}, err
	}
	plan, err := c.planned(ctx, asked{f, now, r})
	if err != nil {
		return Result{}, err
	}
	denied, err := side.Denied(f.Goal(), f.Principal)
	if err != nil {
		return Result{}, err
	}
	plan.Summary = asked{f, now, r}.summary(plan)
	result, err := f.previewed(r, plan, denied...)
	result.Phase = now.Snapshot.Phase()
	if len(result.Next) > 0 && plan.Manifest.IsZero() {
		result.Next[0].Do.Through, result.Next[0].Do.MaxStall = max(plan.live().Cursor, plan.Target.Copied), cmp.Or(plan.stall, r.MaxStall)
	}
	return result, err
}

// guarded lets an executed command through once: a principal without a grant is
// refused whatever is stored, a stored outcome is the answer, and two commands of this
// tool never work on one Goal at a time. Both are asked again under the lock, which a
// withdrawal takes too: what holds there holds until the command ends.
func (f *Flow) guarded(ctx context.Context, r Request, do func(Operation) (Result, error)) (Result, error) {
	op, err := f.identify(r)
	if err != nil {
		return Result{}, err
	}
	if err := f.authorize(); err != nil {
		return Result{}, op.denied(ctx, err)
	}
	if result, done, err := op.replay(ctx); done {
		return result, err
	}
	unlock, err := f.operatorLock(ctx, r.Command)
	if err != nil {
		return Result{}, err
	}
	if err := f.authorize(); err != nil { // it was withdrawn while this command waited
		return Result{}, errors.Join(op.decidedNow(ctx, err), unlock())
	}
	if result, done, err := op.replay(ctx); done {
		return result, errors.Join(err, unlock())
	}
	result, err := do(op)
	return result, errors.Join(err, unlock())
}

// operatorLock keeps other commands of this tool out of the Goal's folder.
func (f *Flow) operatorLock(ctx context.Context, operation string) (func() error, error) {
	if err := atomicfile.MkdirAll(f.Folder.Dir(), 0o700); err != nil {
		return nil, err
	}
	lock, err := lockfile.AcquireKernel(ctx, f.Folder.OperatorLock(), f.LockWait, "loopx-migrate "+operation)
	if err != nil {
		return nil, err
	}
	if operation == CommandAbort || operation == CommandResume || operation == "prune" {
		return lock.Release, nil // they have to work on a disk that fails or is full
	}
	if err := trial.Ensure(ctx, f.Folder.Dir()); err != nil {
		return nil, errors.Join(err, lock.Release())
	}
	return lock.Release, nil
}

// execute walks, records what came of it, and answers. An error that leaves no intent is one
// that changed nothing or was taken back: if it was decided, it is the outcome.
func (op Operation) execute(ctx context.Context, c command, r Request) (result Result, err error) {
	w, err := op.begin(ctx, c, r)
	if w != nil {
		defer func() { result.begun = op.OperationID }()
	}
	if err != nil && w != nil && !hold.AsRefusal(err).Kind.Decided() {
		return Result{}, err
	}
	if err != nil {
		return Result{}, op.ended(ctx, err, w)
	}
	if step := w.m.StepOf(op.Principal, r.OperationID); step != nil { // it died between its record and its outcome
		if step.Command != r.Command || step.Fingerprint != op.Fingerprint {
			return Result{}, hold.Refuse(hold.KindConflict, "operation_identity_mismatch",
				"operation %s was a %s with other content", r.OperationID, step.Command)
		}
		if err := op.sameStore(ctx, w.m, step.Facts); err != nil {
			return Result{}, err
		}
		w.facts = step.Facts
		return op.finish(ctx, w, step.Phase)
	}
	if w.m.Leads() { // the record is an earlier program's
		err = errors.Join(w.rememberHost(), w.save())
	}
	if err == nil {
		err = c.perform(w, ctx)
	}
	if err := errors.Join(err, w.unlock()); err != nil {
		return Result{Report: w.report, Facts: w.facts}, op.ended(ctx, err, w)
	}
	if err := op.record(w); err != nil {
		return Result{}, op.ended(ctx, err, w)
	}
	return op.finish(ctx, w, w.m.Phase)
}

// ended says what an error comes to. While an intent stands no refusal can be the outcome:
// the same command, or resume, goes on from it.
func (op Operation) ended(ctx context.Context, err error, w *walk) error {
	err = w.nameFullDisk(err)
	if w == nil || w.m == nil || w.m.Intent == nil {
		return op.keepDecided(ctx, err)
	}
	refusal := hold.AsRefusal(err)
	if refusal.Kind == hold.KindInterrupted {
		return refusal
	}
	left := &hold.Refusal{Kind: hold.KindUnproved, Reason: refusal.Reason, Sentence: refusal.Sentence, Holds: refusal.Holds, Err: err}
	switch {
	case refusal.Kind == hold.KindUnproved:
	case w.thawed:
		left.Sentence = w.request.Command + " did not finish (" + refusal.Sentence + "); the Goal is back in " +
			w.leg().kind.Called() + ", and only the clean-up is left"
	default:
		left.Sentence = w.request.Command + " did not finish (" + refusal.Sentence + "); its outcome is unknown"
	}
	return left
}

// begin brings the record to the point where the command's intent stands in it and the
// locks it needs are held: either an earlier run of the same operation left the
// intent, or the plan is made again, is the one that was previewed, and nothing
// holds it. An error leaves no lock and no new intent; it comes with the walk where the
// intent of an earlier run stands.
func (op Operation) begin(ctx context.Context, c command, r Request) (*walk, error) {
	now, err := op.f.Look(ctx)
	if err != nil {
		return nil, err
	}
	recorded, err := op.recorded(now)
	if err != nil {
		return nil, err
	}
	if recorded.Manifest != nil {
		return op.f.walk(recorded, r), nil
	}
	if err := op.f.filesKnown(now, r); err != nil {
		return nil, err
	}
	w := op.f.walk(now.Snapshot, r)
	if m := now.Snapshot.Manifest; m != nil && m.Intent != nil && !overrides(r, m.Intent) {
		side.TakeUp(ctx, w.g, m)
		if err := errors.Join(sameIntent(m.Intent, r, op.Fingerprint), w.syncUnfinished(m)); err != nil {
			return nil, err
		}
		if err := w.requireFrozen(ctx); err != nil {
			return w, err
		}
		w.resumed = op.f.Now()
		return w, w.ready(ctx, c)
	}
	plan, err := op.f.agreed(ctx, c, r, now)
	if err != nil {
		return nil, err
	}
	w.old, w.report = plan.proved, plan.report
	if w.m == nil || w.m.MigrationID != plan.MigrationID {
		w.m = opened(plan, now.Snapshot)
	}
	if err := w.ready(ctx, c); err != nil {
		return nil, err
	}
	err = errors.Join(op.f.checkAuthority(ctx, now), w.syncUnfinished(now.Snapshot.Manifest))
	if err == nil {
		if err = w.intend(plan, op.Fingerprint); err != nil && r.Command == CommandAbort {
			err = w.abortUnrecorded(ctx, plan, err)
		}
	}
	if err != nil {
		return nil, errors.Join(err, w.unlock())
	}
	return w, nil
}

// opened is the record of a migration that a plan opens.
func opened(plan Plan, before manifest.Snapshot) *manifest.Manifest {
	bind := func(s PlanSide) manifest.Binding {
		return manifest.Binding{Kind: s.Kind, Identity: s.Identity, Tenant: s.Tenant, Elsewhere: s.Elsewhere}
	}
	return &manifest.Manifest{SchemaVersion: manifest.SchemaVersion, MigrationID: plan.MigrationID, GoalID: plan.GoalID, Lead: before.Lead(),
		Phase: manifest.PhasePlanned, Source: bind(plan.Source), Previous: previousPromotion(before), Target: bind(plan.Target),
		Retained: plan.retained}
}

// agreed makes the plan again and returns it if it is the one that was previewed
// and nothing holds it.
func (f *Flow) agreed(ctx context.Context, c command, r Request, now Seen) (Plan, error) {
	if err := f.mayBegin(r, now); err != nil {
		return Plan{}, err
	}
	plan, err := c.planned(ctx, asked{f, now, r})
	if err != nil {
		return Plan{}, err
	}
	return plan, errors.Join(Held(plan), SamePlan(plan, r))
}

// SamePlan refuses to execute another plan than the previewed one.
func SamePlan(p Plan, r Request) error {
	digest, err := p.Digest()
	if err != nil || digest == r.PlanDigest {
		return err
	}
	return hold.Refuse(hold.KindConflict, "plan_changed",
		"the plan is now %s, not the one that was previewed", digest)
}

// checkAuthority refuses to go on if the authority changed while the plan was made.
func (f *Flow) checkAuthority(ctx context.Context, before Seen) error {
	now, err := f.Look(ctx)
	if err != nil {
		return err
	}
	if now.Verdict.Row != before.Verdict.Row || now.Verdict.Identity != before.Verdict.Identity ||
		!bytes.Equal(now.Observation.Selector.Text, before.Observation.Selector.Text) {
		return hold.Refuse(hold.KindConflict, "authority_changed",
			"the authority was %q and is now %q", before.Verdict.Row, now.Verdict.Row)
	}
	return nil
}

// overrides reports whether a command may begin although another one died: giving
// up undoes whatever that one did.
func overrides(r Request, intent *manifest.Intent) bool {
	return r.Command == CommandAbort && intent.Command != CommandAbort
}

func sameIntent(intent *manifest.Intent, r Request, fingerprint authority.Digest) error {
	if intent.OperationID == r.OperationID && intent.Fingerprint == fingerprint {
		return nil
	}
	return hold.Refuse(hold.KindUnproved, "step_unfinished", "%s was begun by operation %s and did not finish",
		intent.Command, intent.OperationID)
}

// Unfinished refuses a command while another one is not finished; nil for none, and no record.
func Unfinished(m *manifest.Manifest) error {
	if m == nil || m.Intent == nil {
		return nil
	}
	return sameIntent(m.Intent, Request{}, authority.Digest{})
}

// mayBegin refuses a command that the record does not allow now.
func (f *Flow) mayBegin(r Request, now Seen) error {
	if err := f.Recordless(now.Snapshot.Manifest); err != nil {
		return err
	}
	m := now.Snapshot.Manifest
	if m != nil && m.Intent != nil && r.Command != CommandAbort {
		return Unfinished(m)
	}
	// What froze the Goal can be given up whatever the record says, and so can a way back that was begun.
	undoable := m != nil && (ours(now.Observation.Selector, m) || m.Intent != nil && m.Intent.Command == CommandRollback)
	if may(r.Command, now.Snapshot.Phase()) || r.Command == CommandAbort && undoable {
		return f.filesKnown(now, r)
	}
	return hold.Refuse(hold.KindRefused, "wrong_phase", "%s is not possible now: %s", r.Command, now.Snapshot.Phase().Means())
}

// record closes the command: chained into the record, the intent gone.
func (op Operation) record(w *walk) error {
	started := op.f.Now()
	if w.m.Intent != nil {
		started = w.m.Intent.At
		w.evidence["plan"] = w.m.Intent.PlanDigest.String()
	}
	if w.request.Command == CommandCutover && w.m.Fence != nil {
		w.facts["fence_id"] = w.m.Fence.ID
	}
	for _, kept := range w.m.Quarantine {
		if kept.Kind == w.m.Target.Kind && (w.request.Command == CommandRollback || w.request.Command == CommandAbort) {
			w.facts["quarantine"] = kept.Where
		}
	}
	finisher := ""
	if op.Principal != op.f.Principal {
		finisher = op.f.Principal
	}
	step := manifest.Step{Command: w.request.Command, OperationID: w.request.OperationID, Fingerprint: op.Fingerprint,
		Principal: op.Principal, FinishedBy: finisher, Actor: op.f.Actor, Phase: w.m.Phase, StartedAt: started, FinishedAt: op.f.Now(),
		ResumedAt: w.resumed, MaxStall: w.request.MaxStall.Milliseconds(), Facts: w.facts, Evidence: w.evidence}
	if err := w.m.AddStep(step); err != nil {
		return err
	}
	return w.dropIntent()
}
