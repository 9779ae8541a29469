package rehearsal

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/evidence"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/failures"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
	"github.com/loopx-project/loopx-migrate/witness"
)

// Config is a rehearsal to be run.
type Config struct {
	// Place and Registration are the source. It is only read.
	Place        authority.Place
	Registration fence.Registration
	Stores       side.Stores
	// SourceServer is the URL of a source in PostgreSQL. If empty, its migration names it.
	SourceServer string
	// Flow makes a migration over a copy, for the principal who rehearses.
	Flow  func(place authority.Place, registration fence.Registration) (*cutover.Flow, error)
	Clock func() time.Time
	// ID names the rehearsal.
	ID string
	// Arms are the kinds to be rehearsed; the source's own kind is always one of them.
	Arms []authority.Kind
	// Server is where a PostgreSQL arm works, nil without one.
	Server *Server
	// Database opens a pool of pgx connections to that server, on which LoopX's own adapter runs its
	// statements. If it is nil, the gateway is checked in the adapter's place.
	Database func(url string) (*sql.DB, error)
	// NoKV is where an arm of NoKV works, nil without one.
	NoKV  *Workbench
	Guard *Guard
	// Workload is what is driven through every arm, for the head that the source has.
	Workload Source
	// MaxStall is the budget for the write stall of the promotion.
	MaxStall time.Duration
	// Parent is the folder to make the copies in; Keep leaves them there.
	Parent string
	Keep   bool
	// Output is where the result will be written, empty for nowhere; it may not be production.
	Output string
	Watch  func(side.Progress)
	// LoopX reads copies of the arms and works there; nil for none.
	LoopX *Program
	// Witness proves the arms a second time; nil leaves the rehearsal incomplete.
	Witness     Witness
	Environment evidence.Environment
}

// Server is a disposable place in a database server.
type Server struct {
	URL    string // without a password
	Tenant string
	At     Whereabouts
}

// Witness reads the arms with code of its own, plants differences on copies and looks
// for them.
type Witness interface {
	Testify(ctx context.Context, arms []Standing) (Testimony, error)
}

// Standing is a store that stands where LoopX would find it, on a copy.
type Standing struct {
	Name string
	Ref  side.Ref
	// View is of the same state, proved by the store's own reader; nil where none is open.
	View authority.View
	// Earlier are legacy files before the last operation that changed them, nil for stores.
	Earlier *witness.Files
}

// Testimony is what a witness found.
type Testimony struct {
	Verdicts   []evidence.CheckVerdict `json:"checks"`
	Planted    []evidence.Planted      `json:"planted_differences"`
	NotChecked []evidence.NotChecked   `json:"not_checked"`
	// Logical are the logical digests of two stores that were compared.
	Logical map[string]string `json:"logical_sha256,omitempty"`
}

// run is a rehearsal in progress.
type run struct {
	Config
	dir    string
	report *evidence.Rehearsal
	source side.Ref // of the base copy
	// copiedTo is where the source ended when it was copied.
	copiedTo      authority.Bookmark
	kind          authority.Kind
	files         goalCopy      // the source's files, unchanged
	base          goalCopy      // what the arms are copied from
	remote        *remoteSource // nil unless the source is in PostgreSQL
	sessions      *sessions
	private       evidence.Private // the source's texts
	arms          []*arm
	workload      Workload
	acceptedHolds map[string]bool // accepted on copies, as CODE:RECORD
	// leasedTodos are the Todos with active leases in legacy files, and ahead is how far the clock is put
	// forward by which their copies are migrated.
	leasedTodos []string
	clockOffset time.Duration
	// importCursor is the row in which an import of legacy files says what it was.
	importCursor  authority.Cursor
	loopxRegistry []byte // the source's
	installed     *loopx.Installation
	program       loopx.Program
	hookProblem   string // why exec would refuse that program
	readerCopies  readerCopies
	readers       *backgroundStep // nil until they are started
	// runCommands is set if LoopX's commands are to be tried: there is a LoopX, and its store code gave no wrong answer.
	runCommands bool
}

// Run rehearses. Differences and failed steps are in the report; an error means that
// there is none: the rehearsal was refused before it began, or interrupted.
func Run(ctx context.Context, c Config) (_ *evidence.Rehearsal, kept string, err error) {
	r := &run{Config: c, acceptedHolds: map[string]bool{}, sessions: &sessions{hooked: map[string]*loopx.Session{}}}
	r.report = &evidence.Rehearsal{SchemaVersion: evidence.RehearsalSchema, RehearsalID: c.ID, GoalID: c.Place.GoalID(), StartedAt: r.now(),
		Environment: c.Environment}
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
	for _, act := range []func(context.Context) error{r.copySource, r.inspectSource, r.createArms, r.migrateArms, r.copyForLoopX, r.runWorkloads, r.compareAllArms, r.runWitness,
		r.startReaders, r.checkStores, r.awaitReaders, r.checkLoopXCommands, r.rollBackArms} {
		if err := act(ctx); err != nil {
			return nil, kept, err
		}
	}
	return r.report, kept, r.finish(ctx)
}

func (r *run) now() time.Time { return r.Clock().UTC().Truncate(time.Millisecond) }

// elapsedMillis is the rehearsal's own clock, in milliseconds.
func (r *run) elapsedMillis() int64 { return r.now().Sub(r.report.StartedAt).Milliseconds() }

// checkNotProduction refuses what could be production before anything is made.
func (r *run) checkNotProduction() error {
	r.Guard.Paths = append(r.Guard.Paths, r.Place.Root())
	if state := r.Registration.StateFile; state != "" {
		r.Guard.Paths = append(r.Guard.Paths, filepath.Dir(state))
	}
	for _, path := range r.Registration.EventLogs {
		r.Guard.Paths = append(r.Guard.Paths, path)
	}
	if err := errors.Join(r.Guard.Folder(r.Parent), r.Guard.Output(r.Output)); err != nil {
		return err
	}
	if r.Server == nil {
		return nil
	}
	return r.Guard.Server(r.Server.At)
}

// runPhase does one step of an arm and puts it on the timeline. A step that fails ends its
// arm and is no error of the rehearsal, unless that was interrupted.
func (r *run) runPhase(ctx context.Context, a *arm, name string, do func() error) error {
	p := evidence.Phase{Arm: a.name, Name: name, StartMillis: r.elapsedMillis()}
	err := do()
	p.DurationMillis, p.Failed = r.elapsedMillis()-p.StartMillis, err != nil
	refusal := hold.AsRefusal(err)
	p.Differs = err != nil && refusal.Kind == hold.KindDiffers
	if err == nil || ctx.Err() != nil {
		r.report.Phases = append(r.report.Phases, p)
		return err
	}
	a.failed = true
	why, cause := refusal.Reason+": "+refusal.Sentence, ""
	if refusal.Err != nil && !strings.Contains(why, refusal.Err.Error()) {
		cause = ": " + refusal.Err.Error()
	}
	p.Error = why + cause
	why = r.shareable(p.Error, r.shareable(why, refusal.Reason))
	for _, h := range refusal.Holds {
		why += "; " + h.Code + " " + h.Record
		p.Error += "; " + strings.TrimSuffix(strings.TrimSpace(h.Code+" "+h.Record)+": "+h.Detail, ": ")
	}
	r.report.Phases = append(r.report.Phases, p)
	r.noteUnchecked(failures.After(a.name, name), why)
	return nil
}

// shareable returns a message for the result, or the substitute if it holds a path, an address or a text of the Goal.
func (r *run) shareable(message, substitute string) string {
	if message = strings.ReplaceAll(message, r.dir, "COPIES"); r.private.Scan("", []byte(message)) != nil {
		return substitute
	}
	return message
}

// recordPhase puts a phase that concerns no single arm on the timeline.
func (r *run) recordPhase(arm, name string, start int64) {
	r.report.Phases = append(r.report.Phases,
		evidence.Phase{Arm: arm, Name: name, StartMillis: start, DurationMillis: r.elapsedMillis() - start})
}

// noteUnchecked names what is not checked.
func (r *run) noteUnchecked(what, why string) {
	r.report.NotChecked = append(r.report.NotChecked, evidence.NotChecked{What: what, Why: why})
}

// noteUncheckedOnce is leave for what several arms or phases come upon.
func (r *run) noteUncheckedOnce(what, why string) {
	if !slices.Contains(r.report.NotChecked, evidence.NotChecked{What: what, Why: why}) {
		r.noteUnchecked(what, why)
	}
}

// copySource makes the copy from which the arms are made.
func (r *run) copySource(ctx context.Context) (err error) {
	start := r.elapsedMillis()
	r.base, r.report.Source.TreeBefore, r.report.Source.Bytes, err = cloneSource(ctx, r.Place, r.Registration, filepath.Join(r.dir, "base"))
	if err != nil {
		return err
	}
	r.files = r.base
	if err := r.copyRemoteSource(ctx); err != nil {
		return err
	}
	r.recordPhase("source", "copy", start)
	return r.Guard.Copy(r.base.dir)
}

// inspectSource reads the copy: who is its authority, and what is rehearsed for.
func (r *run) inspectSource(ctx context.Context) error {
	flow, err := r.Flow(r.base.place, r.base.registration)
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
	r.source = r.storeRef(r.base, r.kind, side.AccessUntouched)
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
	r.report.Source.Format, r.report.Source.Transactions = lineage.Format, lineage.Transactions
	r.report.Plan = evidence.RehearsedPlan{SourceKind: r.kind, SourceIdentity: lineage.Identity, Cursor: lineage.End.Cursor,
		Revision: lineage.End.Revision, LogicalDigest: lineage.Logical}
	if r.workload, err = r.Workload(ctx, store); err != nil {
		return err
	}
	now, err := store.Load(ctx)
	if err != nil {
		return err
	}
	r.private.Texts = evidence.TextsOf(now.Projection)
	if canonical.Member(now.Projection, "store_binding") != nil {
		r.noteUnchecked("binding of the head", "the arms worked as if it were bound to their stores; after the migration itself run rebind")
	}
	if r.report.Workload, err = r.workload.summary(); err != nil {
		return err
	}
	return r.checkLoopXReadsSource(ctx, flow.LoopX)
}

// sourceLineage is what the inspection proved of the source; legacy files it only reads.
func (r *run) sourceLineage(ctx context.Context, store side.History, seen cutover.Inspection) (authority.Lineage, error) {
	if r.remote != nil {
		return r.remote.lineage, nil // identity and revision are not those of the copy
	}
	for _, s := range seen.Stores {
		if s.Kind == r.kind {
			return s.Lineage, s.Defect
		}
	}
	return store.Audit(ctx, nil, nil)
}

// checkRehearsable refuses a Goal that cannot be copied whole or is in the middle of something.
func (r *run) checkRehearsable(flow *cutover.Flow, seen cutover.Inspection) error {
	refuse := func(reason, sentence string) error {
		return hold.Refuse(hold.KindRefused, reason, "%s", sentence)
	}
	snap, err := flow.Folder.Load()
	if err != nil {
		return err
	}
	switch phase := snap.Phase(); {
	case seen.Verdict.Blocked:
		return refuse(seen.Verdict.Reason, "no store is the authority of this goal: "+seen.Verdict.Detail)
	case snap.Manifest != nil && snap.Manifest.Intent != nil || !slices.Contains([]manifest.Phase{manifest.PhaseNone, manifest.PhasePlanned, manifest.PhasePromoted, manifest.PhaseAborted, manifest.PhaseRolledBack}, phase):
		return refuse("migration_open", "a migration of this goal is in phase "+string(phase)+": rehearse before the freeze")
	}
	return nil
}

// storeRef is LoopX's own place for a kind of store in a copy.
func (r *run) storeRef(c goalCopy, kind authority.Kind, access side.Access) side.Ref {
	if kind == authority.KindNoKV {
		return r.NoKV.ref(c.place.GoalID(), r.ID, access)
	}
	ref := (&side.Goal{Place: c.place}).Ref(kind, access)
	switch kind {
	case authority.KindLegacy:
		ref.Live = side.LegacyFiles{Root: c.place.Root(), StateFile: c.registration.StateFile, EventLogs: c.registration.EventLogs}
	case authority.KindPostgreSQL:
		ref.Server, ref.Tenant = r.Server.URL, cmp.Or(c.tenant, r.Server.Tenant)
	}
	return ref
}

// finish closes the report: the source once more, and the answer over all.
func (r *run) finish(ctx context.Context) error {
	after, _, err := Tree(r.Place, r.Registration)
	if err != nil {
		return wrapCopyError(err)
	}
	if r.report.Source.TreeAfter = after; !r.report.Source.LeftAlone() {
		if r.report.Source.Meanwhile, r.report.Source.SameHistory, err = r.explainSourceChange(ctx); err != nil {
			return err
		}
	}
	for _, a := range r.arms {
		if a.facts.Name != "" { // one that ended before the work has nothing to say
			r.report.Arms = append(r.report.Arms, a.facts)
		}
		if a.role == migrated {
			r.report.Plan.Targets = append(r.report.Plan.Targets, a.kind)
		}
	}
	if r.LoopX == nil {
		r.noteUnchecked("LoopX's commands and store code", "no LoopX or no registry was found, or the checks were switched off")
	}
	for _, h := range slices.Sorted(maps.Keys(r.acceptedHolds)) {
		r.noteUnchecked("hold "+h, "it was accepted on the copies; you must accept it by name in the migration itself")
	}
	if r.report.First = failures.First(r.report.Verdicts); r.report.First != nil {
		r.report.OddArm = r.report.First.Arm
	}
	r.report.FinishedAt = r.now()
	r.report.Result, r.report.Reasons = r.report.Judge()
	return nil
}
