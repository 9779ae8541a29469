package rehearsal

import (
	"context"
	"errors"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/evidence/findings"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/format/jsondiff"
	"github.com/loopx-project/loopx-migrate/internal/format/notchecked"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/parity"
)

// byLoopX marks a check that was made by the installed LoopX.
const byLoopX = "loopx"

// Names of the checks that use the installed LoopX, other than those of its readers.
const (
	checkHook  = "loopx_hook"  // whether the exec command would accept this LoopX
	checkReads = "loopx_reads" // compares LoopX's list of Todos with the arm's head
)

// checkLoopXReadsSource has LoopX list the base copy before any arm is created. It refuses a LoopX that
// cannot, unless the cause is a wrong answer from its store code.
func (r *run) checkLoopXReadsSource(ctx context.Context, known *loopx.Installation) (err error) {
	if r.LoopX == nil {
		return nil
	}
	if r.loopxRegistry, err = system.ReadFile(r.LoopX.Registry); err != nil {
		return &fence.RegistryError{Reason: "registry_unreadable", Detail: "the registry cannot be read"}
	}
	r.installed = r.LoopX.installation(r.Registration.Project).Knowing(known)
	r.installed = r.installed.ForGoal(r.Registration.StateFile, r.historySize)
	if r.program, err = r.installed.Find(ctx); err != nil {
		return explainLoopXError(ctx, err)
	}
	if r.program.Release == "" {
		return notUsableError(r.program.Missing, nil)
	}
	r.report.Environment.LoopX = string(r.program.Release)
	r.checkHookCompatible()
	if !r.loopxCanRead(ctx, r.kind, "source") {
		return nil
	}
	t, err := r.newTrial(ctx, r.base, r.kind, "source", "source", nil)
	if err != nil {
		return err
	}
	defer t.remove()
	if r.Watch != nil {
		r.Watch(progress.Report{Act: "loopx", Arm: r.report.Environment.LoopX})
	}
	list, err := t.List(ctx)
	if err == nil && t.Refusal(list) == "" {
		return t.compareTodoList(ctx, checkReads, list)
	}
	run, is := errors.AsType[*loopx.RunError](err)
	hasAnswered := err == nil || is && run.Unreadable
	if hasAnswered && t.storeCodeMisreadsCopy(ctx) {
		return nil // the store check of the control arm reports this
	}
	if err != nil {
		return explainLoopXError(ctx, err)
	}
	why := "LoopX " + r.report.Environment.LoopX + " cannot read the Goal: todo list answered " + t.Refusal(list)
	if r.kind == authority.KindLegacy { // a Todo's text can crash LoopX's reader of Markdown
		return notUsableError(why, nil).WithRemedy(repairStateFile)
	}
	return notUsableError(why, nil)
}

const repairStateFile = "correct what that answer names in the state file, such as the path or link of a `.md` document; repair LoopX only if it lists no other Goal either"

// checkHookCompatible fails a rehearsal with PostgreSQL if the hook does not fit the installed LoopX, which exec
// would then refuse.
func (r *run) checkHookCompatible() {
	if r.Server == nil {
		return
	}
	if problem := (check.Checker{Program: r.program}).Hook(); problem != nil {
		v := newVerdict(checkHook, string(authority.KindPostgreSQL))
		v.Compared++
		d := parity.Difference{Code: problem.Code}
		r.hookProblem = problem.Detail
		if tooOld := r.program.Release.Problem(loopx.Layout{Kind: authority.KindPostgreSQL}); tooOld != nil {
			d.Field = findings.ReleaseField
			r.hookProblem = tooOld.Detail
		}
		d.Values = map[string]string{byLoopX: r.hookProblem}
		v.addArmDifference(d)
		r.report.Verdicts = append(r.report.Verdicts, v.CheckVerdict)
	}
}

// loopxCanRead reports whether the installed LoopX can read a copy. If not, that is only noted and fails
// nothing, because a format that LoopX no longer reads is a reason to migrate.
func (r *run) loopxCanRead(ctx context.Context, kind authority.Kind, armName string) bool {
	why := ""
	isAdded := slices.ContainsFunc(r.arms, func(a *arm) bool { return a.isAdded && a.kind == kind })
	switch {
	case isAdded:
		why = r.whyLoopXCannotOpenNewStore(ctx, kind)
	case kind == authority.KindPostgreSQL && gateway.Supported() != nil:
		why = systemLacksGateway
	case kind == authority.KindPostgreSQL:
		why = r.hookProblem
	case kind == authority.KindLegacy && !r.program.Release.ReadsLegacy():
		why = r.program.Release.Problem(loopx.Layout{Kind: kind}).Detail
	}
	if why != "" {
		r.noteUncheckedOnce(notchecked.ReadingOfCopy(string(kind), armName), why)
	}
	return why == ""
}

// whyLoopXCannotOpenNewStore returns "" if the installed LoopX can open a local store that a cutover creates, or if
// there is no LoopX.
func (r *run) whyLoopXCannotOpenNewStore(ctx context.Context, kind authority.Kind) string {
	if r.LoopX == nil {
		return ""
	}
	layout := loopx.Layout{Kind: kind, Selected: true}
	if kind == authority.KindFile {
		layout.Format = authority.FormatFileV1
	}
	problem := r.program.Release.Problem(layout)
	if problem == nil && kind == authority.KindSQLite {
		problem = r.installed.NodeProblem(ctx)
	}
	if problem == nil {
		return ""
	}
	return problem.Detail
}

// checkListAfterRollback has LoopX list a copy of the store that a rollback restored.
func (r *run) checkListAfterRollback(ctx context.Context, a *arm) error {
	if !r.loopxCanRead(ctx, r.kind, a.name) {
		return nil
	}
	t, err := r.newTrial(ctx, a.goalCopy, r.kind, a.name, "back-"+a.name, nil)
	if err != nil {
		return err
	}
	defer t.remove()
	if a.kind == authority.KindPostgreSQL { // LoopX reads the restored store, not the server
		return t.checkTodoList(ctx, checkReads+"_after_rollback")
	}
	return t.checkTodoList(ctx, checkReads)
}

func (t *trial) checkTodoList(ctx context.Context, name string) error {
	list, err := t.List(ctx)
	if err != nil {
		return explainLoopXError(ctx, err)
	}
	return t.compareTodoList(ctx, name, list)
}

// compareTodoList compares the output of LoopX's todo list with the head: the cursor, the digest of the
// records, and each Todo that is not archived.
func (t *trial) compareTodoList(ctx context.Context, name string, list loopx.Reply) error {
	now, err := t.loadHead(ctx)
	if err != nil {
		return err
	}
	v := newVerdict(name, t.arm)
	defer func() { t.run.report.Verdicts = append(t.run.report.Verdicts, v.CheckVerdict) }()
	v.compareValue("error_code", "", t.Refusal(list))
	if v.Total > 0 {
		return nil
	}
	h := head.Of(now.Projection)
	if t.kind != authority.KindLegacy {
		v.compareValue("cursor", now.Cursor.String(), list.Read.Cursor)
		v.compareValue("records_sha256", authority.DigestOf(h.Members["todos"]).String(), list.Read.Model.Digest)
	}
	said := list.Listed()
	for _, todo := range h.Todos {
		record, listed := canonical.MapOf(todo.Text), said[todo.TodoID]
		if record.Text("archive_state") == "archive" {
			continue
		}
		fields := loopx.ListedFields // the readers compare the other fields of Markdown files with a store's
		if t.kind != authority.KindLegacy && listed != nil {
			fields = loopx.FindMislistedFields(record, listed)
		}
		v.compareFields(todo.TodoID, record, listed, fields...)
	}
	return nil
}

// verdict collects the differences that a check by LoopX finds.
type verdict struct{ evidence.CheckVerdict }

// maxListedDifferences is how many differences a verdict lists.
const maxListedDifferences = 20

func newVerdict(name string, arms ...string) *verdict {
	return &verdict{evidence.CheckVerdict{By: byLoopX, Check: name, Arms: arms, Outcome: parity.Equal}}
}

// compareValue compares two values. They appear in the report, so they must not contain Todo text.
func (v *verdict) compareValue(field, want, got string) {
	v.Compared++
	if want != got {
		v.addArmDifference(parity.Difference{
			Code:   "loopx_differs",
			Field:  field,
			Values: map[string]string{"expected": want, byLoopX: got},
		})
	}
}

// compareFields compares the given fields of two records.
func (v *verdict) compareFields(todo string, want, got canonical.Map, fields ...string) {
	v.Compared++
	for _, field := range fields {
		if !loopx.SameField(want, got, field) {
			v.addArmDifference(parity.Difference{
				Code:   "loopx_differs",
				TodoID: todo,
				Field:  field,
				Values: map[string]string{
					"expected": jsondiff.Shareable(field, want[field]),
					byLoopX:    jsondiff.Shareable(field, got[field]),
				},
				Readable: jsondiff.ReadableByName("expected", byLoopX, want[field], got[field]),
			})
		}
	}
}

// addArmDifference adds a difference and attributes it to the verdict's only arm.
func (v *verdict) addArmDifference(d parity.Difference) {
	d.Arm = v.Arms[0]
	v.addDifference(d)
}

func (v *verdict) addDifference(d parity.Difference) {
	v.Outcome = parity.Differs
	if v.Total++; v.Total <= maxListedDifferences {
		v.Differences = append(v.Differences, d)
	}
}
