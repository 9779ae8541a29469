package transfer

import (
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"uuid"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/format/validation"
	"github.com/loopx-project/loopx-migrate/internal/goal/backup"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// restore is the state of one preview or execution of a restore. makePlan fills it in.
type restore struct {
	f    *cutover.Flow
	r    request.Request
	id   string
	file *backup.File
	goal backup.Goal
	plan cutover.Plan

	rootMissing bool

	stage       backup.Stage
	contents    backup.Contents
	backupState []byte // nil if the backup has no state file
	history     backupHistory
	here        destination

	// keepsStore says that this host's authority stays. Otherwise an execution fills the staged store.
	keepsStore bool
	store      driver.Ref
	// catchesUp says that the authority, which stays, is a server that gets the backup's later commits.
	catchesUp bool
	// longerBackup is a local copy, or a file beside the backup, that has commits which this host has lost, or "".
	longerBackup string
	// givesUp describes the work that --take backup:history leaves behind, after the cursor givesUpAfter, or is "".
	givesUp      string
	givesUpAfter authority.Cursor
	// givenUpInServers lists the copies in former servers that the hold for the loss names.
	givenUpInServers []transferlog.FencedHead
	// revived counts the backup's commits that the owner has given up before.
	revived int
	// head is the authority's head after the restore. It is nil for Markdown files.
	head authority.Canonical

	choices takeChoices
	// earlierRestore is the record of an earlier restore of the same file on this host, or nil.
	earlierRestore *transferlog.Record
	isOwnHandOver  bool     // the file is this host's own hand-over, which has since ended
	restoredKinds  []string // the kinds of part that are written
	differences    []difference
	diffCount      int // how many differences include a diff
	// unrestorable describes something in the backup that cannot be restored to this host, or is "".
	unrestorable  string
	wasGivenUp    bool          // that is because the owner has accepted their loss
	warnings      []string      // for the preview and the result
	writesNothing bool          // the restore was refused because it would write nothing
	notRestored   []string      // the parts that both this host and the backup lack
	otherBackups  []otherBackup // the files beside the backup that have them
	stateFile     string
	// The parts to write. entry and state are nil if this host's versions stay untouched.
	entry                 registry.Object
	state                 []byte
	overwrites            []string
	removes               map[string]bool
	instructions          []transferlog.Instruction
	projectRecord, offers string
	counters              *registry.Counters
	// unchosen holds the versions that were not chosen, by their paths in the quarantine. It excludes the files of
	// the Goal's folders.
	unchosen map[string][]byte
	offered  map[string]validation.Command // the offered commands after the restore, by digest
	// suggestedMode is the handoff mode to put in the suggested next command, if Markdown files need one.
	suggestedMode string
	// serverToAdopt is the server that has the Goal, if the restore was refused because this host has not selected
	// it.
	serverToAdopt *manifest.Binding
	// betterRecovery replaces the steps of a refused restore, as when a former server's copy has more commits.
	betterRecovery []states.NextStep

	// open is the restore's record, from the moment that it may be on disk. Until then the stage is disposable.
	open *transferlog.Record
}

// Restore previews or executes the restore of the Flow's Goal from a backup.
func Restore(ctx context.Context, f *cutover.Flow, r request.Request, file *backup.File) (cutover.Result, error) {
	if f.Registration.Path == "" || filepath.Base(f.Registration.Path) == registry.Global {
		return cutover.Result{}, failure.Refuse(failure.KindUsage, "registry_required", "restore needs the project's registry: run it in the project's folder")
	}
	x := &restore{f: f, r: r, file: file, id: recordID("restore", f.Principal, r.OperationID), unchosen: map[string][]byte{}, removes: map[string]bool{}}
	var err error
	if x.choices, err = parseChoices(r.Take); err != nil {
		return cutover.Result{}, err
	}
	if x.rootMissing, err = checkRuntimeRoot(f.Registration, f.Place); err != nil { // before runOnce creates the root
		return cutover.Result{}, err
	}
	result, err := x.runOnce(ctx, cutover.Action{
		Found: func(ctx context.Context, op cutover.Operation) (result *cutover.Result, err error) {
			x.open, result, err = finishIfRecorded(ctx, f, op, x.id)
			return result, err
		},
		Plan: func(ctx context.Context) (cutover.Plan, error) {
			err := x.makePlan(ctx)
			return x.plan, err
		},
		Do: func(ctx context.Context, op cutover.Operation) (cutover.Result, error) {
			result, err := x.execute(ctx, op)
			if err != nil {
				return result, err
			}
			return x.reportChoices(result), nil
		},
	})
	if x.open == nil && x.stage.Dir != "" {
		err = errors.Join(err, faultio.RemoveAll(x.stage.Dir))
	}
	if x.suggestedMode != "" && len(result.Next) > 0 {
		result.Next[0].Do.HandoffMode = x.suggestedMode
	}
	if x.serverToAdopt != nil {
		result.Next = adoptServerCommand(f, *x.serverToAdopt)
	}
	if x.betterRecovery != nil {
		result.Next = x.betterRecovery
	}
	if x.writesNothing {
		result = x.adviseOtherBackups(x.explainNothingMissing(result))
	}
	if err != nil {
		result.Next = x.addBetterWays(result.Next, failure.AsRefusal(err))
	}
	if refusal, is := errors.AsType[*failure.Refusal](err); is && refusal.Err == nil && x.here.hasDamagedServer() {
		refusal.Err = x.here.lostServer.Err // so that the Goal's health takes the damage into account
	}
	if !r.Execute || err != nil {
		return result, err
	}
	if NewProject(x.plan) { // --yes --output json prints no preview
		result.Notes = append(result.Notes, newProjectWarning(f.Registration.Project))
	}
	if x.open == nil { // the outcome was replayed, or this host kept its store
		if x.open, err = transferlog.Closed(f.Folder, x.id); x.open == nil {
			return result, err
		}
	}
	if CaughtUpServer(result) {
		if steps, err := x.adviseAfterCatchUp(ctx); err != nil || steps != nil {
			result.Next = x.askForAnotherFile(steps)
			result.Idle = false
			return result, err
		}
	}
	if result, err = checkRestoreWithLoopX(ctx, f, x.open, result, nil); err != nil {
		return result, err
	}
	if steps := x.adviseLongerBackup(); steps != nil && !x.needsToSelectServer() {
		result.Next = steps
		result.Idle = false
	}
	return x.adviseOtherBackups(result), nil
}

// runOnce runs the command through Flow.Once. A new machine has no runtime root yet, whose owner would hold the
// first grant. The root is created if this user owns the nearest existing folder above it, and is otherwise left
// to the user who runs LoopX.
func (x *restore) runOnce(ctx context.Context, action cutover.Action) (cutover.Result, error) {
	f, root := x.f, x.f.Place.Root()
	nearest := storeops.NearestExistingDir(root)
	if owner, _ := manifest.OwnerOf(nearest); nearest == root || owner != f.Principal {
		return f.Once(ctx, x.r, action)
	}
	if x.r.Execute {
		if err := atomicfile.MkdirAll(root, 0o700); err != nil {
			return cutover.Result{}, err
		}
		return f.Once(ctx, x.r, action)
	}
	plan, err := action.Plan(ctx)
	if err != nil {
		return cutover.Result{}, err
	}
	result, err := f.PreviewCopy(x.r, plan)
	if refusal := failure.AsRefusal(err); err != nil && len(refusal.Holds) > 0 {
		result.Next = x.here.status.Position.After(x.r, refusal.Reason, refusal.Holds...).NextSteps()
	}
	return result, err
}

func (x *restore) makePlan(ctx context.Context) (err error) {
	open, err := transferlog.Open(x.f.Folder)
	switch {
	case err != nil:
		return err
	case open == nil, open.State == transferlog.HandedOver:
	case open.State != transferlog.Restoring:
		return open.Refusal()
	case canResumeRestore(ctx, x.f, open) && open.SHA256 != x.file.SHA256:
		return open.Refusal()
	case canResumeRestore(ctx, x.f, open):
		x.open, x.plan = open, planToFinish(x.f, x.r, open)
		return nil
	}
	if x.goal, err = x.file.Goal(x.f.Place.GoalID()); err != nil {
		return err
	}
	if registry.IsRemote(x.goal.Entry) {
		return failure.Refuse(failure.KindRefused, "backup_lacks_history", "the backup's registry says that another host had the authority of Goal %s", x.goal.ID).
			WithRemedy("restore a backup that was made on that host")
	}
	x.plan, x.earlierRestore = newPlan(x.f, x.r), x.findEarlierRestore()
	x.plan.Source = cutover.PlanSide{Kind: kindBackup, Place: x.file.SHA256.String()}
	location := request.Target{Path: x.f.Registration.Path}.LocationDigest()
	x.plan.Target = cutover.PlanSide{Kind: authority.KindSQLite, Place: location}
	if x.rootMissing {
		x.addHold("runtime_root_lost", x.goal.ID, "the runtime root that the project's registry names does not exist; if it is only unmounted, the Goal may be healthy there")
	}
	if err := x.examineDestination(ctx, open); err != nil {
		return err
	}
	err = runInOrder(ctx, x.unpack, x.chooseHistory, x.checkServerIsUsable, x.holdUnseenCommits,
		x.choosePartVersions, x.findPartsInOtherBackups)
	if err != nil {
		return err
	}
	if err := x.choices.checkAllKnown(); err != nil {
		return err
	}
	if err := runInOrder(ctx, x.refuseIfNothingToRestore, x.listCommands, x.holdIfEntryStopsOtherGoals); err != nil {
		return err
	}
	asked := x.r.Accept
	if x.importIsHeld() { // the other holds are unknown until the import succeeds
		asked = acceptancesFor(asked, x.plan.Holds)
	} else if err := x.checkNewStore(ctx); err != nil {
		return err
	}
	hold.Sort(x.plan.Holds)
	x.describePlan()
	x.plan.Accepted, err = hold.Accept(x.plan.Holds, asked)
	return err
}

func runInOrder(ctx context.Context, steps ...func(context.Context) error) error {
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// importIsHeld reports whether holds prevent the import of the backup's Markdown files.
func (x *restore) importIsHeld() bool { return !x.keepsStore && x.head == nil }

// chooseHistory decides whether this host's authority stays, or the backup's history replaces it.
func (x *restore) chooseHistory(ctx context.Context) (err error) {
	if x.keepsStore, err = x.keepsAuthority(ctx); err != nil {
		return err
	}
	if !x.keepsStore {
		if read, err := x.readHistory(ctx); !read {
			return err
		}
		x.isOwnHandOver = x.isOwnEndedHandOver()
		if err := x.compareHistories(ctx); err != nil {
			return err
		}
		x.findLongerBackup(ctx)
	}
	x.head = x.history.head
	if x.catchesUp {
		x.plan.Target = cutover.PlanSide{Kind: authority.KindPostgreSQL, Identity: x.here.server.binding.Identity}
	} else if x.keepsStore {
		x.head, x.plan.Target.Kind = x.here.head, x.here.currentAuthority().Kind
		if x.head != nil && x.contents.Kind == authority.KindLegacy {
			if lacking := markdown.Unknown(x.backupState, x.head); len(lacking) > 0 {
				x.unrestorable = "the backup's Markdown files have " + human.Count(len(lacking), "Todo") + " that the store lacks, such as " + lacking[0]
			}
		}
	}
	return nil
}

// choosePartVersions chooses a version of every part except the history.
func (x *restore) choosePartVersions(ctx context.Context) error {
	steps := []func(context.Context) error{x.prepareFiles, x.chooseRegistryEntry, x.chooseProjectRecord,
		x.chooseOfferedValidations, x.chooseFiles, x.chooseInstructions, x.chooseCounters}
	if !x.importIsHeld() {
		steps = slices.Insert(steps, 4, x.chooseStateFile)
	} else {
		x.choices.sourceOf(nameProse) // accept the name in --take; the prose is chosen once the holds are cleared
	}
	if err := runInOrder(ctx, steps...); err != nil {
		return err
	}
	x.plan.Limits["parts"] = x.nonStorePartsDigest()
	if !x.keepsStore {
		return nil
	}
	// Agents keep working during this restore, so the plan depends on the state file only if it replaces that
	// file.
	delete(x.plan.Limits, "replaces")
	if x.state != nil {
		x.plan.Limits["state_file"] = authority.DigestOf(x.here.state).String()
	}
	return nil
}

// finalEntry is the Goal's entry after the restore.
func (x *restore) finalEntry() registry.Object {
	if x.entry == nil {
		return x.here.entry
	}
	return x.entry
}

// checkNewStore raises the holds that apply when the restore creates a new store.
func (x *restore) checkNewStore(ctx context.Context) error {
	if x.keepsStore {
		return nil
	}
	if err := x.addHoldIfFromUnknownServer(ctx); err != nil {
		return err
	}
	room, err := x.f.Goal().TargetHolds(manifest.Binding{Kind: authority.KindSQLite}, x.history.Lineage)
	x.plan.Holds = append(x.plan.Holds, room...)
	if err != nil {
		return err
	}
	return x.checkLoopXCompatibility(ctx)
}

// acceptancesFor returns the acceptances whose code matches one of the holds.
func acceptancesFor(asked []manifest.Accepted, holds []hold.Hold) []manifest.Accepted {
	return slices.DeleteFunc(slices.Clone(asked), func(a manifest.Accepted) bool {
		return !slices.ContainsFunc(holds, func(h hold.Hold) bool { return h.Code == a.Hold })
	})
}

func (x *restore) addHold(code, record, detail string) {
	x.plan.Holds = append(x.plan.Holds, hold.Hold{Code: code, Record: record, Detail: detail, Acceptable: true})
}

func (x *restore) hasHold(codes ...string) bool {
	return slices.ContainsFunc(x.plan.Holds, func(h hold.Hold) bool { return slices.Contains(codes, h.Code) })
}

func (x *restore) addNote(label, text string) {
	x.plan.Notes = append(x.plan.Notes, newNote(label, text))
}

// stagesDir returns the folder into which restores of a Goal unpack. It is on the same file system as the store.
func stagesDir(f *cutover.Flow) string { return filepath.Join(f.Folder.Dir(), "restoring") }

func stageOf(f *cutover.Flow, id string) (backup.Stage, error) {
	return backup.NewStage(filepath.Join(stagesDir(f), id), f.Place.GoalID())
}

// unpack extracts the Goal. A preview may not write to the runtime root, and uses the temporary folder.
func (x *restore) unpack(ctx context.Context) (err error) {
	if x.r.Execute {
		if err := faultio.RemoveAll(stagesDir(x.f)); err != nil { // left by runs that died before recording their intent
			return err
		}
		x.stage, err = stageOf(x.f, x.id)
	} else {
		x.stage, err = temporaryStage("loopx-migrate-restore-", x.goal.ID)
	}
	if err == nil {
		err = atomicfile.MkdirAll(x.stage.Dir, 0o700)
	}
	if err == nil {
		x.contents, err = x.file.Extract(ctx, x.goal, x.stage)
	}
	if err == nil && pathname.Exists(x.stage.StateFile()) {
		x.backupState, err = markdown.ReadState(x.stage.StateFile())
	}
	return err
}

func temporaryStage(prefix, goal string) (backup.Stage, error) {
	dir, err := filepath.Abs(filepath.Join(os.TempDir(), prefix+uuid.NewV4().String()))
	if err != nil {
		return backup.Stage{}, err
	}
	return backup.NewStage(dir, goal)
}

// intentRecord returns the record of this restore, with everything that resume needs.
func (x *restore) intentRecord(op cutover.Operation, store manifest.Binding) transferlog.Record {
	r := newIntentRecord(x.f, op, x.id, x.plan.Accepted)
	r.File, r.SHA256, r.Store, r.Replaces = x.file.Path, x.file.SHA256, store, x.plan.Limits["replaces"]
	r.Registry, r.Entry, r.Project, r.StateFile = x.f.Registration.Path, string(x.finalEntry().JSON()), x.f.Registration.Project, x.stateFile
	r.FileID, r.Counters = x.fileID(), x.counters
	r.Overwrites, r.Instructions, r.Before = x.overwrites, x.instructions, x.stateBeforeRestore()
	r.Removes, r.OtherVersions, r.ProjectRecord, r.Offers = slices.Sorted(maps.Keys(x.removes)), x.takeValuesToReverseChoices(), x.projectRecord, x.offers
	return r
}

// execute builds the new store, and installs it once the intent is recorded.
func (x *restore) execute(ctx context.Context, op cutover.Operation) (cutover.Result, error) {
	if x.open != nil {
		return runInstallation(ctx, x.f, x.open)
	}
	if x.catchesUp {
		return x.catchUpServer(ctx, op)
	}
	if x.keepsStore {
		return x.installNonStoreParts(ctx, op)
	}
	store, err := x.stageFilesForInstall(ctx, op)
	if err != nil {
		return cutover.Result{}, err
	}
	err = withLoopXLocks(ctx, x.f, x.stateFile, CommandRestore, func() error {
		if now, err := destinationFingerprint(ctx, x.f, x.stateFile); err != nil {
			return err
		} else if now != x.plan.Limits["replaces"] {
			return failure.Refuse(failure.KindConflict, "plan_changed", "the Goal's store or state file changed while the backup was read").
				WithRemedy("stop this host's agents")
		}
		if lost := x.here.lostServer; lost != nil {
			if err := lost.CheckHasNotGrown(ctx, x.f.Goal()); err != nil {
				return err
			}
			if err := lost.GiveUp(x.f.Goal(), x.plan.Accepted); err != nil {
				return err
			}
		}
		open := x.intentRecord(op, store)
		open.GivenUp = append([]transferlog.FencedHead{}, x.givenUpInServers...) // nil would mean an earlier release
		if away := x.here.handedOver; away != nil {
			open.Ends = away.ID
			if err := away.Keep(x.f.Folder, transferlog.Returned); err != nil {
				return err
			}
		}
		err := open.Save(x.f.Folder, transferlog.Restoring)
		// A write that reports an error may still have taken effect, and resume then needs the stage.
		if saved, unread := transferlog.Open(x.f.Folder); err == nil || unread != nil || saved != nil && saved.ID == open.ID {
			x.open = &open
		}
		if err != nil {
			return err
		}
		return freezeSelector(x.f, x.open) // freeze before the locks are released to writers
	})
	switch {
	case x.open == nil:
		return cutover.Result{}, err
	case err != nil:
		return installation{x.f, x.open, x.stage}.undoAfterError(ctx, err)
	}
	return runInstallation(ctx, x.f, x.open)
}

// stagedStore returns the reference to the new store in the stage.
func stagedStore(stage backup.Stage, identity authority.Identity) driver.Ref {
	return driver.Ref{Kind: authority.KindSQLite, Goal: stage.Place.GoalID(), Path: filepath.Join(stage.Dir, "restored.sqlite"), Identity: identity}
}
