package sharing

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Join holds the arguments of the join command, which connects a project on this host to a Goal that another host serves.
type Join struct {
	Invitation gateway.Invitation
	LoopX      LoopX
	// Choice has the registry and the runtime root as the user gave them.
	Choice      locate.Choice
	Around      fence.Surroundings
	OperationID string
	// Open returns the flow of a Goal, which need not exist yet.
	Open func(locate.Home) *cutover.Flow

	member *Membership // set only for a repair, which needs no invitation
}

// Joined is the result of a join.
type Joined struct {
	Flow *cutover.Flow
	gateway.Description
	// Kept is the folder with the files that the join replaced, or empty.
	Kept string
	// Warnings are messages for the user.
	Warnings []string
	// Unfinished is set if a join failed after its first change.
	Unfinished bool
}

// joinRun is a join in progress.
type joinRun struct {
	Join
	project        project
	f              *cutover.Flow
	description    gateway.Description
	link           gateway.Link
	redeemed       bool // the service accepts the link's token
	installing     bool
	oldLink        gateway.Link  // of an earlier join, or zero
	seen           manifest.Seen // the newest commit seen at the old link's service, or in the old server
	leavesServer   bool          // this host has connected to PostgreSQL directly until now
	warnings       []string
	localHeads     []localHead
	stateFileTodos []string // the Todos of the state file
	keptDir        string   // where replaced files go
}

// folderTimeLayout is the time layout of the folder names in the quarantine.
const folderTimeLayout = "20060102T150405.000Z"

// Run joins the Goal. It redeems the invitation only after all other checks have passed, and an interrupted join can
// be repeated with the same invitation. On a host that has joined before, it replaces the address and the token.
func (j Join) Run(ctx context.Context) (Joined, error) {
	run := &joinRun{Join: j}
	if err := run.run(ctx); err != nil {
		return Joined{Unfinished: run.installing}, toRefusal(err)
	}
	joined := Joined{Flow: run.f, Description: run.description, Warnings: slices.Concat(run.warnings, run.project.warnOfTrackedFiles(ctx))}
	if pathname.Exists(run.keptDir) {
		joined.Kept = run.keptDir
	}
	return joined, nil
}

func (j *joinRun) run(ctx context.Context) (err error) {
	if err := gateway.CheckLoopX(j.LoopX.program()); err != nil {
		return err
	}
	if j.project, err = findProject(j.Invitation.GoalID, j.Choice, j.Around); err != nil {
		return err
	}
	if j.member != nil {
		if err := j.project.recoverEntry(j.member); err != nil {
			return err
		}
	}
	j.f = j.Open(j.project.Home)
	j.keptDir = filepath.Join(j.f.Folder.Quarantine("before-join"), j.f.Now().Format(folderTimeLayout))
	if err := j.contactService(ctx); err != nil {
		return err
	}
	if err := j.LoopX.checkTodoFields(ctx, j.project.Registration.Project, j.description.TodoFields); err != nil {
		return err
	}
	work, err := j.collectLocalWork(ctx)
	if err != nil {
		return err
	}
	if err := j.checkOldServer(ctx); err != nil {
		return err
	}
	t, err := j.project.prepareTemplate(ctx, j.LoopX, j.description.Objective)
	if err != nil {
		return err
	}
	if err := j.compareWithService(ctx, work); err != nil {
		return err
	}
	if err := j.install(ctx, t); err != nil {
		return err
	}
	if j.oldLink.Alias == j.link.Alias && j.oldLink.Token != j.link.Token {
		j.oldLink.Endpoint = j.link.Endpoint
		_ = j.oldLink.Leave(ctx) // this host no longer has that token; usually it was revoked already
	}
	return nil
}

// contactService fetches the Goal's description from the service. An invitation that this host has already redeemed
// works again after an interruption, and in a project that was deleted and created again.
func (j *joinRun) contactService(ctx context.Context) (err error) {
	if j.member != nil {
		j.oldLink, j.link, j.redeemed = j.member.link, j.member.link, true
		j.link.Registry = j.project.Registration.Path
		j.description, err = j.link.Describe(ctx)
		return err
	}
	invitation := authority.DigestOf([]byte(j.Invitation.Secret))
	if gateway.Joined(j.f.Place) {
		j.oldLink, _ = gateway.LoadLink(j.f.Place) // a new link replaces one that is lost
	}
	if j.link = gateway.PendingLink(j.f.Place); j.link.Invitation != invitation && !j.project.isRegistered() {
		j.link = j.oldLink
	}
	if j.link.Invitation == invitation {
		j.description, err = j.link.Describe(ctx)
		_, reason := authority.ReasonOf(err)
		j.redeemed = reason != "token_refused"
	} else {
		j.link = gateway.Link{Endpoint: j.Invitation.Endpoint, Invitation: invitation, Token: rand.Text()}
	}
	if !j.redeemed {
		j.description, err = j.Invitation.Preview(ctx)
	}
	j.link.GoalID, j.link.Registry = j.Invitation.GoalID, j.project.Registration.Path
	j.link.Host, j.link.Alias = j.description.Host, j.description.Glance.Identity
	return cmp.Or(err, CheckAgents(j.description.Agents))
}

// collectLocalWork lists the Todos and commits in this host's own copy of the Goal. It refuses a copy that a join
// must not replace.
func (j *joinRun) collectLocalWork(ctx context.Context) (work gateway.Work, err error) {
	p := &j.project
	if pathname.Exists(p.Place.Root()) {
		if err := cmp.Or(storeops.Authorize(j.f.Goal(), j.f.Principal), checkLocalGoalReplaceable(j.f, j.link.Alias)); err != nil {
			return work, err
		}
	}
	if other := p.otherProject(p.Place.Root(), p.Place.GoalID()); other != "" {
		return work, goalIsHereError("run join in that project, or give another --runtime-root",
			"the project %s has a Goal %s in this user's runtime root", other, p.Place.GoalID())
	}
	if j.localHeads, err = readLocalHeads(ctx, j.f); err != nil {
		return work, err
	}
	for _, head := range j.localHeads {
		work.Commits, work.Todos = append(work.Commits, head.Mark), append(work.Todos, head.todos...)
	}
	if seen, err := j.f.Folder.Seen(); err == nil && j.changesService() && seen.Identity == j.oldLink.Alias {
		j.seen = seen
		if seen.Mark != "" { // a service that has this commit has the same Goal
			work.Commits = append(work.Commits, gateway.Mark{Cursor: seen.Cursor, Operation: seen.Mark})
		}
	}
	if p.state != nil && !j.onlyRenewsLink() {
		j.stateFileTodos, err = unarchivedTodoIDs(p.state, p.displayPath(p.Registration.StateFile))
	}
	work.Todos = slices.Compact(slices.Sorted(slices.Values(append(work.Todos, j.stateFileTodos...))))
	return work, err
}

// onlyRenewsLink reports whether the project already works on the service's Goal.
func (j *joinRun) onlyRenewsLink() bool {
	s := fence.ReadSelector(j.f.Place).Selection
	return s != nil && s.StoreIdentity == j.link.Alias && j.project.isRegistered()
}

// compareWithService refuses the join if this host has work that the service lacks. A service of 0.4.0 allows the
// comparison only with a token, so the invitation is then redeemed first. The pending link lets this host use that
// invitation again.
func (j *joinRun) compareWithService(ctx context.Context, work gateway.Work) error {
	if work.Todos == nil && work.Commits == nil {
		return j.refuseUnsharedWork(ctx, work)
	}
	lacked, err := gateway.Work{}, errors.ErrUnsupported
	if !j.redeemed {
		lacked, err = j.Invitation.Lacks(ctx, work)
	}
	if errors.Is(err, errors.ErrUnsupported) {
		if err = j.redeemInvitation(ctx); err == nil {
			lacked, err = j.link.Lacks(ctx, work)
		}
	}
	if err != nil {
		return err
	}
	return j.refuseUnsharedWork(ctx, lacked)
}

func (j *joinRun) redeemInvitation(ctx context.Context) error {
	err := j.link.SavePending(j.f.Place)
	if err == nil && !j.redeemed {
		err = j.Invitation.Redeem(ctx, j.link.Token)
		j.redeemed = err == nil
	}
	return err
}

// install makes the join's changes on this host, and can be repeated after an interruption. It writes the registry
// after the selector and the writer fence, so that LoopX never treats the state file as the authority.
func (j *joinRun) install(ctx context.Context, t template) (err error) {
	f, at := j.f, j.project.Registration
	if err := atomicfile.MkdirAll(f.Folder.Dir(), 0o700); err != nil {
		return err
	}
	lock, err := lockfile.AcquireKernel(ctx, f.Folder.OperatorLock(), f.LockWait, "loopx-migrate join")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Release()) }()
	if err := checkLocalGoalReplaceable(f, j.link.Alias); err != nil { // check again: another command may have run before the lock was taken
		return err
	}
	if err := j.redeemInvitation(ctx); err != nil {
		return err
	}
	j.installing = true
	if err := j.switchToService(ctx, t.state); err != nil {
		return err
	}
	if err := j.closeFormerOwnerRecords(ctx); err != nil {
		return err
	}
	if err := j.project.writeRegistryEntry(ctx, t.entry, f.LockWait); err != nil {
		return err
	}
	if f.Registration, err = fence.ReadRegistry(at.Path, f.Place.GoalID()); err != nil {
		return err
	}
	if !pathname.Same(at.Path, filepath.Join(f.Place.Root(), registry.Global)) {
		// No other project has the Goal, so a different entry for it in the machine's registry is stale.
		if err := j.LoopX.run(ctx, at.Project, at.Path, f.Place.Root(), "sync-global", "--goal-id="+f.Place.GoalID(), "--replace-state"); err != nil {
			return err
		}
	}
	f.Stores = gateway.Linked(f.Stores, f.Place)
	j.skipEpochsOfOldServer(ctx)
	_ = gateway.Follow(ctx, f.Place) // the next exec tries again, and status reports the error
	return gateway.EndJoin(f.Place)
}

// switchToService selects the service and sets the local stores aside, while LoopX's writers are kept out.
func (j *joinRun) switchToService(ctx context.Context, state []byte) (err error) {
	f, at, renews := j.f, j.project.Registration, j.onlyRenewsLink()
	request := fence.LockRequest{StateFile: at.StateFile, Wait: f.LockWait, Operation: "loopx-migrate join"}
	fenced := fence.ReadWriterFence(f.Place).State == fence.WriterFenceEngaged
	if !fenced && j.project.isRegistered() {
		request.Legacy = &fence.LegacyLocks{Registry: at.Path}
	}
	held, err := fence.Lock(ctx, f.Place, request)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, held.Release()) }()
	if err := j.checkNoNewLocalWork(ctx, renews); err != nil {
		return err
	}
	if !renews {
		if err := j.backUpProjectFiles(); err != nil {
			return err
		}
	}
	// A repair keeps this host's own stop, and its own sections of a state file that is still there.
	if !renews && (j.project.recoveredEntry == nil || j.project.state == nil) {
		if err := gateway.ForgetFollowed(f.Place); err != nil {
			return err
		}
	}
	if j.seen.Cursor != 0 { // so that status still reports commits that the new service lacks
		j.seen.Identity = j.link.Alias
		if err := f.Folder.ResetSeen(j.seen); err != nil {
			return err
		}
	}
	if err := j.selectService(fenced); err != nil {
		return err
	}
	for _, ref := range localStores(f) {
		if err := reconcile.Move(ctx, f.Goal(), ref, filepath.Join(j.keptDir, filepath.Base(ref.Path))); err != nil {
			return err
		}
	}
	if j.project.state != nil {
		return nil
	}
	return storeops.PutFile(at.StateFile, state)
}

// checkNoNewLocalWork refuses work that arrived after the comparison with the service.
func (j *joinRun) checkNoNewLocalWork(ctx context.Context, renews bool) error {
	stored, err := readLocalHeads(ctx, j.f)
	if err != nil {
		return err
	}
	state, err := markdown.ReadState(j.project.Registration.StateFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	sameCommit := func(a, b localHead) bool { return a.Mark == b.Mark }
	if !slices.EqualFunc(stored, j.localHeads, sameCommit) || !renews && !bytes.Equal(state, j.project.state) {
		return failure.Refuse(failure.KindConflict, "plan_changed", "the Goal on this host changed during the join").
			WithRemedy("stop this host's agents")
	}
	return nil
}

// backUpProjectFiles saves a copy of the state file, and of the registry if the join replaces its entry or runtime root.
func (j *joinRun) backUpProjectFiles() error {
	at := j.project.Registration
	for path, replaced := range map[string]bool{at.StateFile: j.project.state != nil, at.Path: j.project.entry != nil && !j.project.ownsEntry(j.project.entry) || j.project.changesRoot()} {
		if !replaced {
			continue
		}
		if err := atomicfile.MkdirAll(j.keptDir, 0o700); err != nil {
			return err
		}
		if err := atomicfile.Copy(path, filepath.Join(j.keptDir, filepath.Base(path))); err != nil {
			return err
		}
	}
	return nil
}

func (j *joinRun) selectService(fenced bool) error {
	place := j.f.Place
	for _, dir := range []string{filepath.Dir(place.Selector()), filepath.Dir(place.WriterFence())} {
		if err := atomicfile.MkdirAll(dir, 0o700); err != nil {
			return err
		}
	}
	if err := j.link.Save(place); err != nil {
		return err
	}
	if err := fence.Select(place, j.link.Selection()); err != nil || fenced {
		return err
	}
	return fence.ColdImport{OperationID: j.OperationID, Plan: j.link.Invitation}.EngageOldest(place)
}

// closeFormerOwnerRecords closes what remains from when this host owned the Goal: its manifest, the access of other hosts,
// and its hand-over.
func (j *joinRun) closeFormerOwnerRecords(ctx context.Context) error {
	f := j.f
	snap, err := f.Folder.Load()
	if err == nil {
		err = f.Folder.CloseMigration(snap)
	}
	if err == nil {
		err = gateway.RevokeAll(ctx, f.Place, f.LockWait)
	}
	if err != nil {
		return err
	}
	away, err := transferlog.Open(f.Folder)
	if away == nil {
		return err
	}
	return away.Close(f.Folder, transferlog.Returned)
}
