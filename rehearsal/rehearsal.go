package rehearsal

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/evidence/findings"
	"github.com/loopx-project/loopx-migrate/internal/evidence/independent"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// witnessReader reads the arms with code that is independent of the stores' own. It also tests itself, by
// planting differences in copies and checking that it finds them.
type witnessReader interface {
	Testify(ctx context.Context, arms []independent.Arm) (independent.Report, error)
}

// run is a rehearsal in progress.
type run struct {
	settings
	dir    string
	report *evidence.Rehearsal
	source driver.Ref // the store of the base copy
	// copiedTo is the source's last commit when it was copied.
	copiedTo          authority.Bookmark
	copiedHead        authority.Digest
	hasProjectionHead bool
	copiedFiles       fileStates
	sourceTodos       map[string]bool // by id
	kind              authority.Kind
	files             goalCopy      // the source's files, unchanged
	base              goalCopy      // what the arms are copied from
	remote            *remoteSource // nil unless the source is in PostgreSQL
	sessions          *sessions
	private           evidence.Private // the source's texts, which must not appear in the result
	arms              []*arm
	workload          Workload
	fit               markdownFit
	ignoredHolds      map[string]evidence.NotChecked // by CODE:RECORD
	fileHolds         []hold.Hold                    // of the source's Markdown files
	// mayBeHealedByMove says that LoopX may find the Goal healthier after the move.
	mayBeHealedByMove  bool
	hasRepeatedSection bool
	orphanedWaiters    []string // see check.FindOrphanedWaiters
	rowsWithoutRole    []string // see check.FindArchivedWithoutRole
	// leasedTodos are the Todos with active leases in Markdown files. clockOffset is how far the clock is
	// advanced for the migrations and rollbacks of their copies, so that those leases have expired.
	leasedTodos []string
	clockOffset time.Duration
	// importCursor is the cursor of the commit that imported the Markdown files.
	importCursor  authority.Cursor
	loopxRegistry []byte // the content of the source's registry
	installed     *loopx.Installation
	historySize   loopx.HistorySize // of each arm after the workload
	program       loopx.Program
	hookProblem   string // why exec would refuse this LoopX
	readerCopies  readerCopies
	readers       *backgroundStep // nil until startReadCommands has run
	// adapterDatabase is set only in the branch that checks LoopX's PostgreSQL adapter on its own schema.
	adapterDatabase *adapterDatabase
	// runCommands is set if LoopX's commands are to be checked: LoopX is installed, and its store code
	// gave no wrong answer.
	runCommands bool
}

// runWithSettings runs a rehearsal. Differences and failed steps are in the report. An error means that there is no
// report, because the rehearsal was refused or interrupted. kept is the folder of the copies, if settings.Keep is set.
func runWithSettings(ctx context.Context, c settings) (_ *evidence.Rehearsal, kept string, err error) {
	if err := c.validate(); err != nil {
		return nil, "", err
	}
	if err := c.setDefaults(); err != nil {
		return nil, "", err
	}
	r := &run{
		settings:     c,
		ignoredHolds: map[string]evidence.NotChecked{},
		sessions:     &sessions{hooked: map[string]*loopx.Session{}},
	}
	r.report = &evidence.Rehearsal{
		SchemaVersion: evidence.RehearsalSchemaV3,
		RehearsalID:   c.ID,
		GoalID:        c.Place.GoalID(),
		StartedAt:     r.now(),
		Environment:   c.Environment,
	}
	if err := r.checkNotProduction(); err != nil {
		return nil, "", err
	}
	if r.dir, err = os.MkdirTemp(c.Parent, "loopx-migrate-rehearsal-"); err != nil {
		return nil, "", err
	}
	if c.Keep {
		kept = r.dir
	} else {
		defer func() { err = errors.Join(err, system.RemoveAll(r.dir)) }()
	}
	if r.dir, err = filepath.EvalSymlinks(r.dir); err != nil {
		return nil, kept, err
	}
	defer r.closeViews()
	defer func() { err = errors.Join(err, r.sessions.close()) }()
	defer func() { r.readers.stop() }()
	steps := r.listSteps()
	for i, stages := range steps {
		r.Watch = numberProgress(c.Watch, i+1, len(steps))
		for _, stage := range stages {
			if err := stage(ctx); err != nil {
				return nil, kept, err
			}
		}
	}
	return r.report, kept, r.finish(ctx)
}

type stage func(context.Context) error

// listSteps returns the stages of a rehearsal, grouped into the steps that its progress counts.
func (r *run) listSteps() [][]stage {
	steps := [][]stage{
		{r.copySource, r.inspectSource, r.refuseKnownGap, r.createArms},
		{r.migrateArms, r.copyForLoopX},
		{r.runWorkloads},
		{r.startReadCommands, r.compareAllArms},
		{r.runIndependentReaders, r.locateMarkdownDifferences},
	}
	if r.LoopX != nil {
		steps = append(steps, []stage{r.checkLoopXStoreCode},
			[]stage{r.awaitReadCommands, r.noteLostTurns, r.checkLoopXCommands})
	}
	return append(steps, []stage{r.rollBackArms})
}

// numberProgress returns a callback that adds the step's number to each report for watch. It is nil if watch is.
func numberProgress(watch func(progress.Report), step, steps int) func(progress.Report) {
	if watch == nil {
		return nil
	}
	return func(p progress.Report) {
		p.Step = step
		p.Steps = steps
		watch(p)
	}
}

func (r *run) now() time.Time { return r.Clock().UTC().Truncate(time.Millisecond) }

// elapsedMillis returns the time since the rehearsal started.
func (r *run) elapsedMillis() int64 { return r.now().Sub(r.report.StartedAt).Milliseconds() }

// checkNotProduction refuses a working folder, output file or server that could be production. It runs
// before anything is created.
func (r *run) checkNotProduction() error {
	r.Guard.Paths = append(r.Guard.Paths, loopx.ListGoalPaths(r.Place, r.Registration)...)
	if err := errors.Join(r.Guard.Folder(r.Parent), r.Guard.Output(r.Output)); err != nil {
		return err
	}
	if r.Server == nil {
		return nil
	}
	return r.Guard.Server(r.Server.At)
}

// runPhase runs one step of an arm and adds it to the report's timeline. A failure marks the arm as failed,
// and is returned as an error only if the rehearsal was interrupted.
func (r *run) runPhase(ctx context.Context, a *arm, name string, do func() error) error {
	return r.reportPhase(ctx, a, r.timePhase(a, name, do))
}

// timePhase runs a step and returns its times and its error. It is safe for concurrent use.
func (r *run) timePhase(a *arm, name string, do func() error) evidence.Phase {
	p := evidence.Phase{Arm: a.name, Name: name, StartMillis: r.elapsedMillis()}
	p.Err = do()
	p.DurationMillis = r.elapsedMillis() - p.StartMillis
	return p
}

// reportPhase adds the result of timePhase to the report, as runPhase describes.
func (r *run) reportPhase(ctx context.Context, a *arm, p evidence.Phase) error {
	err := p.Err
	p.Failed = err != nil
	refusal := failure.AsRefusal(err)
	p.Differs = err != nil && refusal.Kind == failure.KindDiffers
	if err == nil || ctx.Err() != nil {
		r.report.Phases = append(r.report.Phases, p)
		return err
	}
	a.failed = true
	why := refusal.Reason + ": " + refusal.Sentence
	cause := ""
	if refusal.Err != nil && diagnosis.Of(refusal.Err).What == "" && !strings.Contains(why, refusal.Err.Error()) {
		cause = ": " + refusal.Err.Error()
	}
	p.Error = why + cause
	why = r.shareableMessage(p.Error, r.shareableMessage(why, refusal.Reason))
	for _, h := range refusal.Holds {
		why += "; " + h.Code + " " + h.Record
	}
	r.reportHolds(ctx, a, refusal.Holds)
	r.report.Phases = append(r.report.Phases, p)
	r.noteUnchecked(findings.After(a.name, p.Name), why)
	return nil
}

// shareableMessage returns a message for the result, or substitute if the message contains a path, an address or
// text from the Goal.
func (r *run) shareableMessage(message, substitute string) string {
	if message = strings.ReplaceAll(message, r.dir, "COPIES"); r.private.Scan("", []byte(message)) != nil {
		return substitute
	}
	return message
}

// recordPhase adds a finished phase that concerns no single arm to the report's timeline.
func (r *run) recordPhase(arm, name string, start int64) {
	r.report.Phases = append(r.report.Phases,
		evidence.Phase{Arm: arm, Name: name, StartMillis: start, DurationMillis: r.elapsedMillis() - start})
}

// copySource makes the copy from which the arms are made.
func (r *run) copySource(ctx context.Context) (err error) {
	start := r.elapsedMillis()
	r.base, r.copiedFiles, err = cloneSource(ctx, r.Place, r.Registration, filepath.Join(r.dir, "base"))
	if err != nil {
		return err
	}
	r.files = r.base
	r.report.Source.TreeBefore, r.report.Source.Bytes = r.copiedFiles.tree()
	if err := r.copyRemoteSource(ctx); err != nil {
		return err
	}
	r.recordPhase("source", "copy", start)
	return r.Guard.Copy(r.base.dir)
}

// inspectSource inspects the base copy to find its authority, records what is being rehearsed, and builds
// the workload.
func (r *run) inspectSource(ctx context.Context) error {
	flow, err := r.openFlow(r.base)
	if err != nil {
		return err
	}
	flow.Watch = r.Watch
	seen, err := flow.Inspect(ctx)
	if err != nil {
		return err
	}
	if err := r.checkRehearsable(flow, seen); err != nil {
		return err
	}
	r.kind = seen.Verdict.Kind
	if seen.Legacy != nil {
		r.mayBeHealedByMove = check.MayBeHealedByMove(seen.Legacy)
		r.hasRepeatedSection = check.HasRepeatedSection(seen.Legacy)
		r.orphanedWaiters = check.FindOrphanedWaiters(seen.Legacy)
		r.rowsWithoutRole = check.FindArchivedWithoutRole(seen.Legacy)
	}
	r.source = r.storeRef(r.base, r.kind, driver.AccessReadOnly)
	store, err := r.Stores.Open(ctx, r.source)
	if err != nil {
		return err
	}
	defer func() { _ = store.Close() }() // it was only read
	lineage, err := r.sourceLineage(ctx, store, seen)
	if err != nil {
		return err
	}
	r.copiedTo = lineage.End
	r.report.Source.Format = lineage.Format
	r.report.Source.Transactions = lineage.Transactions
	r.report.Plan = evidence.RehearsedPlan{
		SourceKind:     r.kind,
		SourceIdentity: lineage.Identity,
		Cursor:         lineage.End.Cursor,
		Revision:       lineage.End.Revision,
		LogicalDigest:  lineage.Logical,
	}
	if r.workload, err = r.Workload(ctx, store); err != nil {
		return err
	}
	now, err := store.Load(ctx)
	if err != nil {
		return err
	}
	r.historySize = loopx.SizeOfHistory(uint64(now.Cursor)+uint64(len(r.workload.Operations)), len(now.Projection))
	r.copiedHead = authority.DigestOf(now.Projection)
	r.report.Plan.HandoffMode = canonical.MapOf(now.Projection).Text("handoff_mode")
	r.hasProjectionHead = canonical.MapOf(now.Projection).Text("schema_version") == head.Schema
	r.sourceTodos = map[string]bool{}
	for _, todo := range head.Of(now.Projection).Todos {
		r.sourceTodos[todo.TodoID] = true
	}
	r.private.Texts = evidence.TextsOf(now.Projection)
	if canonical.Member(now.Projection, "store_binding") != nil {
		r.noteUnchecked("binding of the head",
			"the arms worked as if it were bound to their stores; after the migration itself run rebind")
	}
	if r.report.Workload, err = r.workload.summary(); err != nil {
		return err
	}
	if err := r.noteHoldsOfSource(seen.Legacy); err != nil {
		return err
	}
	return r.checkLoopXReadsSource(ctx, flow.LoopX)
}

// sourceLineage returns the source's lineage from the inspection. Markdown files have none there, so they
// are audited here.
func (r *run) sourceLineage(
	ctx context.Context,
	store authority.History,
	seen cutover.Inspection,
) (authority.Lineage, error) {
	if r.remote != nil {
		return r.remote.lineage, nil // the copy has another identity and revision than the source
	}
	for _, s := range seen.Stores {
		if s.Kind == r.kind {
			return s.Lineage, s.Defect
		}
	}
	return store.Audit(ctx, nil, nil)
}

// checkRehearsable refuses a Goal that has no authority or no head, or whose migration is frozen or has an
// unfinished command.
func (r *run) checkRehearsable(flow *cutover.Flow, seen cutover.Inspection) error {
	refuse := func(reason, sentence string) error {
		return failure.Refuse(failure.KindRefused, reason, "%s", sentence)
	}
	snap, err := flow.Folder.Load()
	if err != nil {
		return err
	}
	phase := snap.Phase()
	hasIntent := snap.Manifest != nil && snap.Manifest.Intent != nil
	isUnderWay := !phase.Closed() && phase != manifest.PhasePlanned && phase != manifest.PhasePromoted
	switch {
	case seen.Verdict.Reason == "migration_frozen":
		return refuse(seen.Verdict.Reason, "a frozen Goal cannot be rehearsed")
	case seen.Verdict.Blocked:
		return refuse(seen.Verdict.Reason, "no store is the authority of this goal: "+seen.Verdict.Detail)
	case hasIntent || isUnderWay:
		return refuse("migration_open",
			"a migration of this goal is in phase "+string(phase)+": rehearse before the freeze")
	case seen.Legacy != nil:
		return checkMarkdownHasHead(seen.Legacy)
	case seen.Verdict.Kind == authority.KindLegacy && flow.Registration.StateFile == "":
		_, err := flow.Goal().AdmitFiles() // it says how to name the file; the store would call it damaged
		return err
	}
	return nil
}

// storeRef returns a reference to a copy's store of the given kind, at its default location.
func (r *run) storeRef(c goalCopy, kind authority.Kind, access driver.Access) driver.Ref {
	if kind == authority.KindNoKV {
		return r.NoKV.ref(c.place.GoalID(), r.ID, access)
	}
	ref := (&storeops.Goal{Place: c.place}).Ref(kind, access)
	switch kind {
	case authority.KindLegacy:
		ref.Live = driver.MarkdownFiles{
			Root:      c.place.Root(),
			StateFile: c.registration.StateFile,
			EventLogs: c.registration.EventLogs,
		}
	case authority.KindPostgreSQL:
		ref.Server = r.Server.URL
		ref.Tenant = cmp.Or(c.tenant, r.Server.Tenant)
	}
	return ref
}

// finish checks that only agents changed the source, and completes the report with the overall result.
func (r *run) finish(ctx context.Context) error {
	if err := r.recheckSource(ctx); err != nil {
		return err
	}
	for _, a := range r.arms {
		if a.facts.Name != "" { // an arm that failed before the workload has no facts
			r.report.Arms = append(r.report.Arms, a.facts)
		}
		if a.role == migrated && !a.isAdded {
			r.report.Plan.Targets = append(r.report.Plan.Targets, a.kind)
		}
	}
	if r.LoopX == nil {
		r.addUnchecked(uncheckedLoopX)
	}
	r.noteNewestTestedRelease()
	r.reportIgnoredHolds()
	r.describeOperations()
	if r.report.First = findings.First(r.report.Verdicts); r.report.First != nil {
		r.report.OddArm = r.report.First.Arm
	}
	r.report.FinishedAt = r.now()
	r.report.Result, r.report.Reasons = r.report.Judge()
	return nil
}
