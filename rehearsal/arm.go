package rehearsal

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/coordination"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// role says how the rehearsal treats an arm.
type role int

const (
	control  role = iota // has the source's kind, and is never migrated
	migrated             // is promoted, runs the workload, and is rolled back
	copyOnly             // gets a copy of the history, in a store that LoopX's selector cannot name
	rendered             // is Markdown files made from the head of a store, and is never migrated
)

// arm is one disposable copy of the Goal, with its store and its results.
type arm struct {
	name     string
	kind     authority.Kind
	role     role
	isAdded  bool // nobody asked for this arm; it supplies a second history
	goalCopy goalCopy
	flow     *cutover.Flow
	base     authority.Cursor // the store's last cursor before the workload
	work     workloadResult
	failed   bool
	view     *storeops.Arm // open while the arms are compared, after the workload
	facts    evidence.RehearsedArm
	copyRate rateSampler
	files    *filesStore // what the workload wrote to Markdown files; nil for a store
	// beforeWorkload and afterWorkload are copies of the arm for LoopX to run on; nil if LoopX cannot read
	// the arm.
	beforeWorkload, afterWorkload *trial
	// forArchive is another copy from before the workload; nil if LoopX is not to archive on this arm.
	forArchive *trial
	// retryAnswer is the status with which LoopX's store code answered a repeated commit.
	retryAnswer string
}

// createArms prepares the base copy, and then copies it once for each arm.
func (r *run) createArms(ctx context.Context) error {
	if err := r.endShadowCapture(); err != nil {
		return err
	}
	if err := r.prepareMarkdownCopy(ctx); err != nil {
		return err
	}
	if err := r.checkWorkloadFitsSource(ctx); err != nil {
		return err
	}
	leased, err := r.advanceClockPastLeases(r.base)
	if err != nil {
		return err
	}
	for _, todo := range leased {
		r.noteUnchecked("lease of "+todo,
			"it is active in the source, and moved as it is with the copies; the migration itself waits for its end")
	}
	option := reason.Options(ctx).Arms
	added := r.chooseAddedArm(ctx)
	kinds := []authority.Kind{r.kind}
	order := []authority.Kind{
		authority.KindLegacy,
		authority.KindFile,
		authority.KindSQLite,
		authority.KindPostgreSQL,
		authority.KindNoKV,
	}
	for _, kind := range order {
		if kind == added || slices.Contains(r.Arms, kind) && kind != r.kind {
			kinds = append(kinds, kind)
		}
	}
	for _, kind := range kinds {
		a := &arm{name: string(kind), kind: kind, role: migrated, isAdded: kind == added}
		switch {
		case kind == r.kind:
			a.role = control
		case kind == authority.KindLegacy:
			a.role = rendered
		case kind == authority.KindPostgreSQL && r.Server == nil:
			return failure.Refuse(failure.KindUsage, "server_required",
				"a postgresql arm needs a server for copies")
		case !fence.Selects(kind):
			a.role = copyOnly
			if err := checkCopyOnlyArm(r.kind, kind); err != nil {
				return err
			}
		}
		r.arms = append(r.arms, a)
		if err := r.createArm(ctx, a); err != nil {
			return err
		}
		if a.role == copyOnly {
			if err := a.checkCapacity(ctx, r.source, r.storeRef(a.goalCopy, a.kind, driver.AccessReadOnly)); err != nil {
				return err
			}
		}
	}
	if len(r.migratedArms()) == 0 {
		return failure.Refuse(failure.KindUsage, "arm_required",
			"no arm would be migrated: %s names no store that the Goal can move to from %s", option, r.kind.Called()).
			WithRemedy("add " + nameOtherStores(r.kind) + " to " + option)
	}
	return nil
}

// nameOtherStores lists the arms that a Goal can move to.
func nameOtherStores(source authority.Kind) string {
	return cmp.Or(map[authority.Kind]string{
		authority.KindFile:       "sqlite or postgresql",
		authority.KindSQLite:     "journal or postgresql",
		authority.KindPostgreSQL: "journal or sqlite",
	}[source], "journal, sqlite or postgresql")
}

// chooseAddedArm returns the local store to add if Markdown files would leave only one arm with receipts and scans to
// compare, and "" otherwise. It prefers one that the installed LoopX can open.
func (r *run) chooseAddedArm(ctx context.Context) authority.Kind {
	stores := slices.DeleteFunc(slices.Clone(r.Arms), func(kind authority.Kind) bool { return kind == r.kind })
	if r.kind != authority.KindLegacy || len(slices.Compact(stores)) != 1 {
		return ""
	}
	local := slices.DeleteFunc([]authority.Kind{authority.KindSQLite, authority.KindFile},
		func(kind authority.Kind) bool { return kind == stores[0] })
	for _, kind := range local {
		if r.whyLoopXCannotOpenNewStore(ctx, kind) == "" {
			return kind
		}
	}
	return local[0]
}

func (r *run) createArm(ctx context.Context, a *arm) (err error) {
	r.reportActivity("copy_arms", a)
	if a.role == rendered {
		return r.createRenderedArm(ctx, a)
	}
	if a.goalCopy, err = r.duplicateGoalCopy(ctx, r.base, r.kind, filepath.Join(r.dir, a.name)); err != nil {
		return err
	}
	if err := r.Guard.Copy(a.goalCopy.dir); err != nil {
		return err
	}
	if a.flow, err = r.openFlow(a.goalCopy); err != nil {
		return err
	}
	a.flow.LoopX = cmp.Or(a.flow.LoopX, r.installed)
	a.flow.Tenant = cmp.Or(a.goalCopy.tenant, a.flow.Tenant)
	if a.kind != authority.KindPostgreSQL && a.goalCopy.tenant == "" {
		// Otherwise it would mistake the PostgreSQL arm for another runtime root's copy of its Goal.
		a.flow.Server = ""
		a.flow.Tenant = ""
	}
	if err := closePlannedMigration(a.flow.Folder); err != nil {
		return err
	}
	a.flow.Clock = func() time.Time { return r.Clock().Add(r.clockOffset) }
	a.flow.Watch = func(p progress.Report) {
		a.copyRate.addSample(r.now(), p)
		if r.Watch != nil {
			r.Watch(p)
		}
	}
	return nil
}

// closePlannedMigration closes, in a copy of the Goal, a migration whose source is still live. Its
// candidate was not copied along, and may be in a production server.
func closePlannedMigration(folder *manifest.Folder) error {
	now, err := folder.Load()
	if err != nil || now.Phase() != manifest.PhasePlanned {
		return err
	}
	return folder.CloseMigration(now)
}

func (r *run) migratedArms() []*arm { return migrated.filter(r.arms) }

// healthyArms returns the arms in which no step has failed.
func (r *run) healthyArms() (all []*arm) {
	for _, a := range r.arms {
		if !a.failed {
			all = append(all, a)
		}
	}
	return all
}

// advanceClockPastLeases sets the arms' clock to a time when all active leases in a copy of Markdown files have
// expired, and returns their Todos. A promotion and a rollback wait for them, and no agent would release one on a copy.
func (r *run) advanceClockPastLeases(files goalCopy) (leased []string, err error) {
	if r.kind != authority.KindLegacy {
		return nil, nil
	}
	projection, err := files.headFromFiles()
	if err != nil {
		return nil, err
	}
	for _, found := range coordination.OpenWork(projection, r.now()) {
		if found.Code != hold.LeaseActive {
			continue
		}
		until, _ := coordination.Instant(head.Of(projection).Leases.Of(found.Record).Text("expires_at")).Time()
		r.clockOffset = max(r.clockOffset, until.Sub(r.now())+time.Second)
		leased = append(leased, found.Record)
	}
	r.leasedTodos = append(r.leasedTodos, leased...)
	return leased, nil
}

// migrateArms moves each arm to its store before the workload: by a real cutover or, if LoopX cannot select
// that store, by copying the history.
func (r *run) migrateArms(ctx context.Context) error {
	for _, a := range copyOnly.filter(r.arms) {
		r.noteUnchecked("promotion and rollback of arm "+a.name,
			"LoopX's selector does not take such a store: its history was copied there")
		r.noteUnchecked("witness of arm "+a.name, "it has no reader of its own for such a store")
		to := r.storeRef(a.goalCopy, a.kind, driver.AccessWrite)
		if err := r.runPhase(ctx, a, "copy", func() error { return a.copyFrom(ctx, r.source, to) }); err != nil {
			return err
		}
	}
	for _, a := range r.migratedArms() {
		to := request.Target{Kind: a.kind}
		if a.kind == authority.KindPostgreSQL {
			to.Server = r.Server.URL
			to.Tenant = r.Server.Tenant
			a.flow.Server = r.Server.URL
		}
		request := request.Request{
			Command:        request.CommandCutover,
			To:             to,
			MaxStall:       r.MaxStall,
			WritersStopped: r.kind == authority.KindLegacy,
		}
		if a.kind == authority.KindPostgreSQL { // this run is the rehearsal that the hold asks for
			request.Accept = []manifest.Accepted{acceptHoldOnCopy(hold.RehearsalMissing, string(a.kind))}
		}
		if err := r.runPhase(ctx, a, "cutover", func() error { return r.cutOver(ctx, a, request) }); err != nil {
			return err
		}
	}
	return nil
}

func (r *run) cutOver(ctx context.Context, a *arm, request request.Request) error {
	r.reportActivity("cut_over", a)
	result, err := r.previewAndExecute(ctx, a, request)
	if err != nil {
		return err
	}
	snap, err := a.flow.Folder.Load()
	if err != nil {
		return err
	}
	m := snap.Manifest
	predicted, _ := strconv.ParseInt(result.Facts["predicted_stall_ms"], 10, 64) // 0 if there is no prediction
	stall := evidence.Stall{
		Arm:             a.name,
		Phase:           "cutover",
		StartMillis:     (m.Fence.FrozenAt.Sub(r.report.StartedAt) - r.clockOffset).Milliseconds(),
		DurationMillis:  m.Promotion.StallMillis,
		PredictedMillis: predicted,
		BudgetMillis:    r.MaxStall.Milliseconds(),
	}
	r.report.Stalls = append(r.report.Stalls, stall)
	if !a.isAdded {
		r.report.Plan.PlanDigest = cmp.Or(r.report.Plan.PlanDigest, result.PlanDigest)
	}
	return nil
}

// previewAndExecute runs a command on an arm as an operator would. It accepts the acceptable holds, which
// is harmless on a copy, and notes them for the report.
func (r *run) previewAndExecute(ctx context.Context, a *arm, request request.Request) (cutover.Result, error) {
	request.OperationID = r.ID + "-" + request.Command // the same in every arm, because an import stores it in its row
	preview, err := a.flow.Run(ctx, request)
	refusal, is := errors.AsType[*failure.Refusal](err)
	if is && len(refusal.Holds) > 0 && !slices.ContainsFunc(refusal.Holds, a.isEndedBy) {
		for _, h := range refusal.Holds {
			request.Accept = append(request.Accept, acceptHoldOnCopy(h.Code, h.Record))
			if !r.arisesOnlyOnCopy(h) && !a.isAdded {
				r.noteHoldOfCopy(h, request.Command)
			}
		}
		preview, err = a.flow.Run(ctx, request)
	}
	if err != nil {
		return preview, err
	}
	done, err := a.flow.Run(ctx, preview.Next[0].Do)
	done.PlanDigest = preview.PlanDigest
	return done, err
}

// arisesOnlyOnCopy reports whether a hold concerns a Todo that the workload has created, or a lease that the real
// command would wait for.
func (r *run) arisesOnlyOnCopy(h hold.Hold) bool {
	todo, _, _ := strings.Cut(h.Record, ".")
	isNew := strings.HasPrefix(todo, "todo_") && !r.sourceTodos[todo] && h.Code == markdown.CodeFieldNotHeld
	return isNew || strings.HasPrefix(todo, syntheticTodoPrefix) || slices.Contains(r.leasedTodos, h.Record)
}

func acceptHoldOnCopy(hold, record string) manifest.Accepted {
	return manifest.Accepted{Hold: hold, Record: record, Owner: "rehearsal", Reason: "on a disposable copy"}
}

// rateSampler records the rate at which rows are copied, over time.
type rateSampler struct {
	began, last time.Time
	rows        uint64
	points      [][2]float64
}

// addSample processes a progress report. It adds a point at most every quarter of a second.
func (c *rateSampler) addSample(now time.Time, p progress.Report) {
	if p.Act != "copy" {
		return
	}
	if c.began.IsZero() {
		c.began = now
		c.last = now
		c.rows = p.Done
		return
	}
	took := now.Sub(c.last).Seconds()
	if took < 0.25 || p.Done < c.rows {
		return
	}
	c.points = append(c.points, [2]float64{round(now.Sub(c.began).Seconds()), round(float64(p.Done-c.rows) / took)})
	c.last = now
	c.rows = p.Done
}

func round(x float64) float64 {
	short, err := strconv.ParseFloat(strconv.FormatFloat(x, 'f', 3, 64), 64)
	if err != nil {
		return x
	}
	return short
}
