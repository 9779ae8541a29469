package rehearsal

import (
	"cmp"
	"context"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/evidence/findings"
	"github.com/loopx-project/loopx-migrate/internal/format/jsondiff"
	"github.com/loopx-project/loopx-migrate/internal/format/notchecked"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
	"github.com/loopx-project/loopx-migrate/internal/loopx/commandcheck"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/parity"
)

// otherCommands are the commands of LoopX 2.1.1 that commit, and that no rehearsal runs.
const otherCommands = "a user action's completion, quota monitor-poll, handoff, handoff-mode, goal-acceptance, goal-direction, goal-amendment-proposal, team plans, bootstrap, coordination-shadow and authority-archive are not run"

// commandRun is the result of LoopX's commands on the copies of one arm.
type commandRun struct {
	*arm
	// work is nil for Markdown files.
	work *commandcheck.WorkResult
	// archive is nil if LoopX was not asked to archive. remaining has the Todos that it left, by role.
	archive   []commandcheck.Outcome
	remaining map[string][]string
}

// checkLoopXCommands runs LoopX's read and write commands on copies of each arm, as agents will after the
// migration.
func (r *run) checkLoopXCommands(ctx context.Context) error {
	if !r.runCommands {
		return nil
	}
	arms := slices.DeleteFunc(putMarkdownFirst(r.healthyArms()), func(a *arm) bool { return a.afterWorkload == nil })
	runs := make([]*commandRun, len(arms))
	err := r.runInParallel("loopx_commands", arms, func(r *run, a *arm) error {
		return r.runPhase(ctx, a, "loopx", func() (err error) {
			runs[slices.Index(arms, a)], err = r.runCommandsOnArm(ctx, a)
			return explainLoopXError(ctx, err)
		})
	})
	if err != nil {
		return err
	}
	runs = slices.DeleteFunc(runs, func(c *commandRun) bool { return c == nil })
	works := slices.DeleteFunc(slices.Clone(runs), func(c *commandRun) bool { return c.work == nil })
	archives := slices.DeleteFunc(runs, func(c *commandRun) bool { return c.archive == nil })
	probes, err := r.checkOnProbeCopy(ctx, works, archives)
	if err != nil {
		return explainLoopXError(ctx, err)
	}
	r.reportWork(ctx, works)
	r.reportArchives(archives)
	r.reportProbes(probes)
	r.noteCommandsNotRun()
	return ctx.Err()
}

func (r *run) runCommandsOnArm(ctx context.Context, a *arm) (_ *commandRun, err error) {
	t := *a.afterWorkload
	t.run = r
	typed := t // one command on each arm is started exactly as an agent would start it
	typed.Session = t.Session.AsTyped()
	if err := typed.checkTodoList(ctx, checkReads); err != nil {
		return nil, err
	}
	c := &commandRun{arm: a}
	if a.kind != authority.KindLegacy {
		work, err := t.commandCopy().Work(ctx)
		if err != nil {
			return nil, err
		}
		c.work = &work
	}
	if a.forArchive != nil {
		c.archive, c.remaining, err = a.forArchive.archive(ctx)
	}
	return c, err
}

// archive has LoopX archive on a copy, and then removes it.
func (t *trial) archive(ctx context.Context) ([]commandcheck.Outcome, map[string][]string, error) {
	defer t.remove()
	// LoopX may run out of its own time while it first verifies a long journal, and only a read can be repeated.
	if t.run.needsOwnSession(t.kind) {
		if _, err := t.List(ctx); err != nil {
			return nil, nil, err
		}
	}
	return t.commandCopy().Archive(ctx)
}

// reportWork adds a verdict on the everyday commands for each store. Refusals are compared with those on the first,
// which is the control if LoopX has worked there.
func (r *run) reportWork(ctx context.Context, runs []*commandRun) {
	for _, c := range runs {
		v := newVerdict(findings.CheckWorks, c.name)
		r.addOutcomes(v, slices.Concat(c.work.BasicOutcomes, c.work.OtherOutcomes))
		if m := c.work.Basic.Compare(r.findBasicReference(ctx, c, runs[0])); m != nil {
			r.addRefusalDifference(v, r.arms[0].name, *m)
		} else if untried := c.work.Basic.Untried(); untried != "" {
			r.noteUncheckedOnce("ordinary work by LoopX", r.shareableMessage(untried, "LoopX refuses it in every store"))
		}
		r.compareRefusals(v, runs[0].name, runs[0].work.OtherOutcomes, c.work.OtherOutcomes)
		r.report.Verdicts = append(r.report.Verdicts, v.CheckVerdict)
	}
}

// findBasicReference returns the outcomes that the life of a new Todo must have, or nil if every step must succeed.
func (r *run) findBasicReference(ctx context.Context, c, first *commandRun) *check.Work {
	if first.role == control {
		return &first.work.Basic // a refusal on the source's kind is the Goal's own policy
	}
	if r.kind == authority.KindLegacy || c.work.Basic.Refused() == nil {
		return nil
	}
	// This release cannot open the source.
	now, err := storeops.Query(ctx, r.Stores, r.storeRef(c.goalCopy, c.kind, driver.AccessReadOnly), authority.History.Load)
	if err != nil {
		return nil
	}
	goal := &storeops.Goal{Place: c.goalCopy.place, Registration: r.Registration, Stores: r.Stores}
	goal.Registration.Path = r.LoopX.Registry
	goal.Registration.StateFile = c.goalCopy.registration.StateFile
	checker := check.Checker{Program: r.program, Goal: goal}
	return checker.Control(ctx, c.afterWorkload.Session, loopx.Layout{Kind: c.kind}, now.Projection)
}

// reportArchives adds a verdict on each arm's archive, and compares the Todos that remain with those on the first arm.
func (r *run) reportArchives(runs []*commandRun) {
	var first *commandRun
	for _, c := range runs {
		v := newVerdict(findings.CheckArchive, c.name)
		r.addOutcomes(v, c.archive)
		if first != nil {
			r.compareRefusals(v, first.name, first.archive, c.archive)
		}
		if v.Compared+v.Total > 0 {
			r.report.Verdicts = append(r.report.Verdicts, v.CheckVerdict)
		}
		isRefused := hasRefusal(c.archive)
		switch {
		case first != nil && !isRefused:
			r.compareRemainingTodos(first, c)
		case first == nil && (!isRefused || c.kind != authority.KindLegacy): // a store may take what Markdown refuses
			first = c
		}
	}
}

func (r *run) compareRemainingTodos(first, other *commandRun) {
	v := newVerdict(findings.CheckArchiveOrder, first.name, other.name)
	for i, role := range commandcheck.Roles {
		want, got := first.remaining[role], other.remaining[role]
		v.Compared += uint64(len(want))
		at := 0
		for at < min(len(want), len(got)) && want[at] == got[at] {
			at++
		}
		if at == len(want) && at == len(got) {
			continue
		}
		wanted, found := idAt(want, at), idAt(got, at)
		v.addDifference(parity.Difference{
			Code:   "loopx_differs",
			TodoID: cmp.Or(wanted, found),
			Field:  notchecked.ArchiveCommands[i] + ": order",
			Values: map[string]string{"expected": cmp.Or(wanted, jsondiff.Absent), byLoopX: cmp.Or(found, jsondiff.Absent)},
		})
	}
	r.report.Verdicts = append(r.report.Verdicts, v.CheckVerdict)
}

func idAt(ids []string, i int) string {
	if i < len(ids) {
		return ids[i]
	}
	return ""
}

// addOutcomes adds the commands that ran and their differences to a verdict, and notes the others as not checked.
func (r *run) addOutcomes(v *verdict, outcomes []commandcheck.Outcome) {
	v.addFindings(outcomes)
	for _, o := range outcomes {
		if o.Unchecked == "" && !slices.Contains(v.Commands, o.Command) {
			v.Commands = append(v.Commands, o.Command)
			v.Notes = append(v.Notes, findings.RanCommand+o.Command)
		}
	}
	for _, o := range outcomes {
		isCoveredElsewhere := (o.IsSkipped || o.IsExcused) && slices.Contains(v.Commands, o.Command)
		if o.Unchecked == "" || isCoveredElsewhere {
			continue
		}
		need := required
		if o.IsExcused {
			need = excused
		}
		r.noteUncheckedCommand(o.Command, v.Arms[0], r.shareableMessage(o.Unchecked, "LoopX refused it"), need)
	}
}

// addFindings adds the differences and the notes of commands.
func (v *verdict) addFindings(outcomes []commandcheck.Outcome) {
	for _, o := range outcomes {
		v.Compared += o.Compared
		for _, note := range o.Notes {
			if !slices.Contains(v.Notes, note) {
				v.Notes = append(v.Notes, note)
			}
		}
		v.addFirstDifferences(o.Differences)
	}
}

// addFirstDifferences counts the differences of one command. It lists only a few, whatever the verdict already has, so
// that a command which harms every Todo does not hide the next one.
func (v *verdict) addFirstDifferences(all []parity.Difference) {
	const most = 3
	for _, d := range all[:min(most, len(all))] {
		d.Arm = v.Arms[0]
		v.Differences = append(v.Differences, d)
		v.Outcome = parity.Differs
	}
	v.Total += uint64(len(all))
}

// compareRefusals adds the first command that only one of two arms refused; later ones may be its consequences.
func (r *run) compareRefusals(v *verdict, reference string, want, got []commandcheck.Outcome) {
	for i := range min(len(want), len(got)) {
		if want[i].Code != got[i].Code {
			r.addRefusalDifference(v, reference, check.Mismatch{Got: got[i].Step, Want: want[i].Step})
			return
		}
	}
}

func (r *run) addRefusalDifference(v *verdict, reference string, m check.Mismatch) {
	want := r.shareableMessage(m.Want.Refusal, m.Want.Code)
	d := parity.Difference{
		Code:   "loopx_differs",
		Arm:    v.Arms[0],
		Field:  m.Got.Command,
		Values: map[string]string{"expected": want, byLoopX: r.shareableMessage(m.Got.Refusal, m.Got.Code)},
	}
	d.Readable = map[string]string{"expected": cmp.Or(m.Want.Refusal, "success"), byLoopX: m.Got.Refusal}
	if m.Got.Code == "" { // only the reference refused
		d.Arm = reference
		d.Values = map[string]string{"expected": "", byLoopX: want}
		d.Readable = map[string]string{"expected": "success", byLoopX: m.Want.Refusal}
	}
	v.addDifference(d)
}

// noteCommandsNotRun records the arms that LoopX did not write to, and the commands that it ran on none.
func (r *run) noteCommandsNotRun() {
	release := "LoopX " + r.report.Environment.LoopX
	for _, a := range r.healthyArms() {
		switch {
		case a.kind == authority.KindLegacy && !r.program.Release.WritesLegacy():
			r.noteUncheckedWork(a.name, release+" does not write to Markdown files", excused)
		case a.kind == authority.KindLegacy:
			r.noteUnchecked(notchecked.MarkdownWrites, "only the archive is compared with the stores")
		case a.afterWorkload != nil:
		case a.isAdded && r.program.Release.Known():
			r.noteUncheckedWork(a.name, release+" cannot open the store that was added", excused)
		default:
			r.noteUncheckedWork(a.name, release+" cannot open this store", required)
		}
	}
	r.noteUnchecked(notchecked.OtherCommands, otherCommands)
}
