package transfer

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/google/uuid"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/head"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/backup"
	"github.com/loopx-project/loopx-migrate/internal/faultio"
	"github.com/loopx-project/loopx-migrate/internal/registry"
	"github.com/loopx-project/loopx-migrate/internal/screen"
	"github.com/loopx-project/loopx-migrate/internal/transfer/record"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// restore is one preview or execution. Planning fills it in.
type restore struct {
	f    *cutover.Flow
	r    cutover.Request
	id   string
	file *backup.File
	goal backup.Goal
	plan cutover.Plan

	rootMissing bool

	stage    backup.Stage
	contents backup.Contents
	history  history
	here     destination
	store    side.Ref // the staged one; an execution fills it

	entry     registry.Object
	stateFile string
	state     []byte
	// suggestedMode completes the next command where Markdown files need a handoff mode.
	suggestedMode string

	// open is the record once it may be on disk. Until then the stage is disposable.
	open *record.Record
}

// Restore previews or executes the restore of the Flow's Goal from a backup.
func Restore(ctx context.Context, f *cutover.Flow, r cutover.Request, file *backup.File) (cutover.Result, error) {
	if f.Registration.Path == "" || filepath.Base(f.Registration.Path) == registry.Global {
		return cutover.Result{}, hold.Refuse(hold.KindUsage, "registry_required", "restore needs the project's registry: run it in the project's folder")
	}
	x := &restore{f: f, r: r, file: file, id: idOf("restore", f.Principal, r.OperationID)}
	var err error
	if x.rootMissing, err = checkRoot(f.Registration, f.Place); err != nil { // before once makes the root
		return cutover.Result{}, err
	}
	result, err := x.once(ctx, cutover.Deed{
		Found: func(ctx context.Context, op cutover.Operation) (result *cutover.Result, err error) {
			x.open, result, err = begun(ctx, f, op, x.id)
			return result, err
		},
		Plan: func(ctx context.Context) (cutover.Plan, error) {
			err := x.makePlan(ctx)
			return x.plan, err
		},
		Do: x.execute,
	})
	if x.open == nil && x.stage.Dir != "" {
		err = errors.Join(err, faultio.RemoveAll(x.stage.Dir))
	}
	if x.suggestedMode != "" && len(result.Next) > 0 {
		result.Next[0].Do.HandoffMode = x.suggestedMode
	}
	if !r.Execute || err != nil {
		return result, err
	}
	if x.open == nil { // the outcome was replayed
		if x.open, err = record.Closed(f.Folder, x.id); x.open == nil {
			return result, err
		}
	}
	return checked(ctx, f, x.open, result, nil)
}

// once runs the deed. A new machine has no runtime root, whose owner would hold the first grant:
// it is made if this user owns the folder above it, and otherwise left to the user who runs LoopX.
func (x *restore) once(ctx context.Context, deed cutover.Deed) (cutover.Result, error) {
	f, root := x.f, x.f.Place.Root()
	nearest := side.Nearest(root)
	if owner, _ := manifest.OwnerOf(nearest); nearest == root || owner != f.Principal {
		return f.Once(ctx, x.r, deed)
	}
	if x.r.Execute {
		if err := atomicfile.MkdirAll(root, 0o700); err != nil {
			return cutover.Result{}, err
		}
		return f.Once(ctx, x.r, deed)
	}
	plan, err := deed.Plan(ctx)
	if err != nil {
		return cutover.Result{}, err
	}
	result, err := f.PreviewCopy(x.r, plan)
	if refusal := hold.AsRefusal(err); err != nil && len(refusal.Holds) > 0 {
		result.Next = x.here.status.Position.After(x.r, refusal.Reason, refusal.Holds...).Ways()
	}
	return result, err
}

func (x *restore) makePlan(ctx context.Context) (err error) {
	open, err := record.Open(x.f.Folder)
	switch {
	case err != nil:
		return err
	case open == nil, open.State == record.HandedOver:
	case open.State != record.Restoring:
		return open.Refusal()
	case resumable(ctx, x.f, open) && open.SHA256 != x.file.SHA256:
		return open.Refusal()
	case resumable(ctx, x.f, open):
		x.open, x.plan = open, planToFinish(x.f, x.r, open)
		return nil
	}
	if x.goal, err = x.file.Goal(x.f.Place.GoalID()); err != nil {
		return err
	}
	x.plan = newPlan(x.f, x.r)
	x.plan.Source = cutover.PlanSide{Kind: kindBackup, Place: x.file.SHA256.String()}
	x.plan.Target = cutover.PlanSide{Kind: authority.KindSQLite, Place: cutover.Target{Path: x.f.Registration.Path}.Place()}
	if x.rootMissing {
		x.hold("runtime_root_lost", x.goal.ID, "the runtime root that the project's registry names does not exist; if it is only unmounted, the Goal may be healthy there")
	}
	if err := x.examine(ctx, open); err != nil {
		return err
	}
	if err := x.unpack(ctx); err != nil {
		return err
	}
	if err := errors.Join(x.chooseEntry(), x.listCommands()); err != nil {
		return err
	}
	asked := x.r.Accept
	if read, err := x.readHistory(ctx); err != nil {
		return err
	} else if !read { // the other holds cannot be known yet
		asked = raised(asked, x.plan.Holds)
	} else if err := x.judge(ctx); err != nil {
		return err
	}
	hold.Sort(x.plan.Holds)
	x.describe()
	x.plan.Accepted, err = hold.Accept(x.plan.Holds, asked)
	return err
}

// judge finds what stands against restoring the history that was read.
func (x *restore) judge(ctx context.Context) error {
	if err := x.reconcile(); err != nil {
		return err
	}
	if err := x.chooseState(); err != nil {
		return err
	}
	x.forgetCreation()
	room, err := x.f.Goal().Room(manifest.Binding{Kind: authority.KindSQLite}, x.history.Lineage)
	if x.plan.Holds = append(x.plan.Holds, room...); err != nil {
		return err
	}
	return x.askLoopX(ctx)
}

// raised keeps the acceptances of the kinds of these holds.
func raised(asked []manifest.Accepted, holds []hold.Hold) []manifest.Accepted {
	return slices.DeleteFunc(slices.Clone(asked), func(a manifest.Accepted) bool {
		return !slices.ContainsFunc(holds, func(h hold.Hold) bool { return h.Code == a.Hold })
	})
}

func (x *restore) hold(code, record, detail string) {
	x.plan.Holds = append(x.plan.Holds, hold.Hold{Code: code, Record: record, Detail: detail, Acceptable: true})
}

func (x *restore) note(label, text string) { x.plan.Notes = append(x.plan.Notes, note(label, text)) }

// stages is where restores of a Goal unpack. It is on the file system of the store.
func stages(f *cutover.Flow) string { return filepath.Join(f.Folder.Dir(), "restoring") }

func stageOf(f *cutover.Flow, id string) (backup.Stage, error) {
	return backup.NewStage(filepath.Join(stages(f), id), f.Place.GoalID())
}

// unpack extracts the Goal. A preview may not write to the runtime root, and uses the temporary folder.
func (x *restore) unpack(ctx context.Context) (err error) {
	if x.r.Execute {
		if err := faultio.RemoveAll(stages(x.f)); err != nil { // of runs that died before their intent
			return err
		}
		x.stage, err = stageOf(x.f, x.id)
	} else {
		x.stage, err = scratch(os.TempDir(), x.goal.ID)
	}
	if err == nil {
		err = atomicfile.MkdirAll(x.stage.Dir, 0o700)
	}
	if err == nil {
		x.contents, err = x.file.Extract(ctx, x.goal, x.stage)
	}
	return err
}

func scratch(dir, goal string) (backup.Stage, error) {
	dir, err := filepath.Abs(filepath.Join(dir, "loopx-migrate-restore-"+uuid.NewString()))
	if err != nil {
		return backup.Stage{}, err
	}
	return backup.NewStage(dir, goal)
}

// describe writes the plan's effects, and the notes that a person decides by.
func (x *restore) describe() {
	p, details := &x.plan, x.plan.Notes
	made := "a portable archive, which has no prose, agents or run history"
	if !x.file.Portable {
		made = "written " + strings.Replace(x.file.Created[:min(len(x.file.Created), len("2006-01-02T15:04"))], "T", " ", 1) + " UTC"
	}
	p.Notes = []cutover.Note{note("Backup", made), note("Project", x.f.Registration.Project), note("Runtime root", x.f.Place.Root())}
	p.Notes = append(p.Notes, details...)
	if len(x.history.head) > 0 {
		state := head.Of(x.history.head)
		p.Summary = cutover.Summary{Todos: len(state.Todos), Leases: len(state.Leases), Commits: x.history.Transactions,
			Bytes: x.history.Bytes, HeadBytes: int64(len(x.history.head))}
		for _, h := range hold.OpenWork(x.history.head, x.f.Now()) {
			if h.Code == hold.LeaseActive {
				x.note("Lease", h.Record+" stays leased to its holder")
			}
		}
	}
	if x.contents.Links > 0 {
		x.note("Warning", "the restore leaves out "+screen.Count(x.contents.Links, "link")+" among the Goal's files")
	}
	if earlier := x.restoredBefore(); earlier != nil {
		x.note("Warning", "this file was already restored here on "+earlier.At.Format("2006-01-02"))
	}
	x.note("Unknown", "whether the Goal had later commits or is live elsewhere; two copies cannot be merged")

	p.Effects = []string{"copy the history to a new SQLite store and verify the copy"}
	if x.contents.Kind == authority.KindLegacy {
		p.Effects = []string{"import the Todos and leases of the Markdown files into a new SQLite store, and compare both"}
	}
	if len(x.here.status.Observation.Stores()) > 0 || x.here.state != nil {
		p.Effects = append(p.Effects, "keep the files that it replaces in "+x.f.Place.Rel(x.f.Folder.Quarantine(x.id)))
	}
	if x.here.status.Manifest != nil {
		p.Effects = append(p.Effects, fmt.Sprintf("close migration %s, which can then no longer be rolled back", x.here.status.Manifest.MigrationID))
	}
	p.Effects = append(p.Effects, "write the state file, the run history and the registry entry", "select the new store, and check the Goal with LoopX")
}

// execute builds the new store, and installs it once the intent is recorded.
func (x *restore) execute(ctx context.Context, op cutover.Operation) (cutover.Result, error) {
	if x.open != nil {
		return install(ctx, x.f, x.open)
	}
	store, err := x.build(ctx, op)
	if err != nil {
		return cutover.Result{}, err
	}
	err = locked(ctx, x.f, x.stateFile, CommandRestore, func() error {
		if now, err := fingerprint(ctx, x.f, x.stateFile); err != nil {
			return err
		} else if now != x.plan.Limits["replaces"] {
			return hold.Refuse(hold.KindConflict, "plan_changed", "the Goal's store or state file changed while the backup was read; stop its agents")
		}
		open := intent(x.f, op, x.id, x.plan.Accepted)
		open.File, open.SHA256, open.Store, open.Replaces = x.file.Path, x.file.SHA256, store, x.plan.Limits["replaces"]
		open.Registry, open.Entry, open.Project, open.StateFile = x.f.Registration.Path, string(x.entry.JSON()), x.f.Registration.Project, x.stateFile
		if away := x.here.handedOver; away != nil {
			open.Ends = away.ID
			if err := away.Keep(x.f.Folder, record.Returned); err != nil {
				return err
			}
		}
		err := open.Save(x.f.Folder, record.Restoring)
		// A write that reports an error may still have taken effect, and resume then needs the stage.
		if saved, unread := record.Open(x.f.Folder); err == nil || unread != nil || saved != nil && saved.ID == open.ID {
			x.open = &open
		}
		if err != nil {
			return err
		}
		return freeze(x.f, x.open) // before a writer gets the locks back
	})
	switch {
	case x.open == nil:
		return cutover.Result{}, err
	case err != nil:
		return cutover.Result{}, unfinished(x.open, err)
	}
	return install(ctx, x.f, x.open)
}

// stagedStore is where the new store is built.
func stagedStore(stage backup.Stage, identity authority.Identity) side.Ref {
	return side.Ref{Kind: authority.KindSQLite, Goal: stage.Place.GoalID(), Path: filepath.Join(stage.Dir, "restored.sqlite"), Identity: identity}
}
