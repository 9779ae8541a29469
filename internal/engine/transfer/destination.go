package transfer

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/format/parts"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/status/health"
	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// destination is this host's state of the Goal before a restore.
type destination struct {
	status     health.Status
	handedOver *transferlog.Record
	registry   registry.Registry   // the project's registry
	entry      registry.Object     // in the project's registry, or nil
	global     registry.Object     // in the machine's registry, or nil
	synced     registry.Object     // same as global, if that was copied from this project's entry
	state      []byte              // nil without a state file
	head       authority.Canonical // head of the store that was last the authority, if it is intact

	copies            []reconcile.Copy // the stores that verify, including retired ones
	damaged           bool             // a store at a default location fails verification
	damagedVerifiedTo authority.Cursor // that store's last commit before its first defect
	server            *serverGoal      // nil unless the Goal is open in PostgreSQL
	// unrelatedStore says that the live store shares no commit with the backup: it is another Goal with the same
	// id.
	unrelatedStore  bool
	hasLaterCommits bool // this host has seen commits that continue the backup
	laterCommits    int  // how many commits with agents' work only the live store has

	// recordedHead is the newest head in the manifest, or in the record of a hand-over or restore. highestCursor is the
	// highest cursor of which this host has any evidence.
	recordedHead  manifest.Binding
	highestCursor authority.Cursor
	seen          manifest.Seen
	epochs        map[string]int64

	lostServer *reconcile.LostServer // the Goal's server, if the restore gives it up
	lastServer manifest.Binding      // where the Goal is or was in PostgreSQL, if this host knows
}

func (d *destination) noteCursorAndEpochs(cursor authority.Cursor, epochs map[string]int64) {
	d.highestCursor = max(d.highestCursor, cursor)
	for todo, epoch := range epochs {
		d.epochs[todo] = max(d.epochs[todo], epoch)
	}
}

// projectOrGlobalEntry returns the project's registry entry or, if that is lost, its copy in the machine's registry.
func (d *destination) projectOrGlobalEntry() registry.Object {
	if d.entry == nil {
		return d.synced
	}
	return d.entry
}

func (d *destination) currentAuthority() manifest.Binding {
	if d.server != nil {
		return d.server.binding
	}
	return observe.State{Observation: d.status.Observation, Verdict: d.status.Observation.Authority()}.Authority()
}

// liveStore returns the selected store if it verifies and agents can write to it, or nil.
func (d *destination) liveStore() *reconcile.Copy {
	if d.server != nil {
		return &d.server.Copy
	}
	i := slices.IndexFunc(d.copies, func(c reconcile.Copy) bool { return c.Selected })
	if i < 0 || d.handedOver != nil || !d.status.Position.Live() {
		return nil
	}
	return &d.copies[i]
}

// isStoreUnused reports whether the live store has only the commit with which LoopX created the Goal.
func (d *destination) isStoreUnused() bool {
	live := d.liveStore()
	return live != nil && d.server == nil && live.End() == 1 && strings.HasPrefix(live.Operations[0], "goal-create:")
}

// examineDestination fills in x.here with this host's state of the Goal. It refuses a Goal to which no backup may
// be restored.
func (x *restore) examineDestination(ctx context.Context, open *transferlog.Record) (err error) {
	d := &x.here
	d.epochs = map[string]int64{}
	if open != nil && open.Ends != "" { // this restore replaces one that cannot be finished
		if open, err = loadEndedHandOver(x.f, open); err != nil {
			return err
		}
	}
	if open != nil && open.State == transferlog.HandedOver {
		d.handedOver = open
	}
	if err := x.readRegistryEntries(); err != nil {
		return err
	}
	if err := x.locateStateFile(); err != nil {
		return err
	}
	if d.state, err = markdown.ReadState(x.stateFile); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if d.status, err = x.f.Status(ctx); err != nil {
		return err
	}
	if err = x.findServer(ctx); err == nil && d.server == nil && d.lostServer == nil {
		err = x.checkNotInServer(ctx)
	}
	if err := errors.Join(err, x.checkIDNotTaken()); err != nil {
		return err
	}
	if x.plan.Limits["replaces"], err = destinationFingerprint(ctx, x.f, x.stateFile); err != nil {
		return err
	}
	if err := x.readCopies(ctx); err != nil {
		return err
	}
	if isDamaged := d.damaged || d.hasDamagedServer(); isDamaged && d.status.Position.Live() {
		// The quick checks have missed the damage, and so cannot say what adopt would save.
		if d.status, err = x.f.Status(reconcile.Thoroughly(ctx)); err != nil {
			return err
		}
	}
	d.seen, err = x.f.Folder.Seen()
	if _, damaged := errors.AsType[*manifest.TamperedError](err); damaged {
		x.addHold("seen_unreadable", "seen.json", "the file is damaged, so commits that the backup lacks cannot be detected")
	} else if err != nil {
		return err
	}
	d.recordedHead = x.findRecordedHead()
	d.lastServer = storeops.LocateInServer(x.f.Goal(), d.status.Manifest)
	d.noteCursorAndEpochs(max(d.seen.Cursor, d.recordedHead.Cursor, reconcile.ShownCursor(d.state)), d.seen.Epochs)
	d.noteCursorAndEpochs(0, reconcile.EpochsInLeaseFiles(x.f.Place, x.stateFile))
	return x.checkNotFrozen()
}

// findRecordedHead returns the newest commit of the Goal whose digest this host has recorded, or the zero value.
func (x *restore) findRecordedHead() manifest.Binding {
	d := &x.here
	switch m := d.status.Manifest; {
	case d.handedOver != nil:
		return d.handedOver.Store
	case m != nil && m.Rollback != nil && m.Rollback.RolledBackFrom.Cursor != 0:
		return m.Rollback.RolledBackFrom
	case m != nil:
		return m.Source
	case d.liveStore() != nil:
		return manifest.Binding{}
	}
	for _, earlier := range transferlog.History(x.f.Folder) {
		if earlier.ReplacedStore() && earlier.Store.Identity == d.seen.Identity {
			return earlier.Store
		}
	}
	return manifest.Binding{}
}

func (x *restore) readRegistryEntries() (err error) {
	d, at := &x.here, x.f.Registration
	if d.registry, err = readRegistry(at.Path); err != nil {
		return err
	}
	machine, _ := registry.Read(filepath.Join(x.f.Place.Root(), registry.Global)) // ignore a damaged registry, which LoopX cannot use either
	d.entry, d.global = d.registry.Entry(x.goal.ID), machine.Entry(x.goal.ID)
	if pathname.Same(pathname.Resolve(d.global.Text("source_registry"), at.Project), at.Path) {
		d.synced = d.global
	}
	return nil
}

// checkNotInServer refuses a Goal whose authority is a server or a service. The exceptions are a lost or damaged
// server, which the Goal's owner may give up, a server that may be behind, and a hand-over from a service that this
// host had joined.
func (x *restore) checkNotInServer(ctx context.Context) error {
	d, g := &x.here, x.f.Goal()
	if away := d.handedOver; away != nil {
		return x.checkServerOfHandOver(ctx, away)
	}
	if x.file.HandOver && gateway.Joined(x.f.Place) {
		return x.confirmHandOverWithService(ctx)
	}
	m := d.status.Manifest
	var err error
	if d.lostServer, err = reconcile.FindLostServer(ctx, g, m, x.r.Accept); err != nil || d.lostServer != nil {
		return err
	}
	if err := x.findDamagedServer(ctx); err != nil || d.lostServer != nil {
		return err
	}
	if err := x.findBlockedServer(ctx); err != nil || d.server != nil {
		return err
	}
	selected, _ := states.LoadedManifest{}.Stores(d.status.Observation)
	served := selected.Tenant != "" || registry.IsRemote(d.projectOrGlobalEntry()) || mayBeInServer(m)
	if there := storeops.LocateInServer(g, m); !served && there.Tenant != "" {
		now, err := x.f.Stores.Glance(ctx, g.Live(there, driver.AccessReadOnly))
		// If the server is unreachable, only this runtime root's own manifests can show that the Goal has left it.
		closed, _ := x.f.Folder.Closed()
		if err != nil && !errors.Is(err, authority.ErrMissing) && m == nil && len(closed) == 0 {
			return err
		}
		served = err == nil && now.Open && now.End.Cursor > 0
	}
	if served {
		return failure.Refuse(failure.KindRefused, "goal_in_server", "the authority of Goal %s is a server or a service, and a restore would make a second one", x.goal.ID).
			WithRemedy("its owner can restore it only if that server is lost or damaged, as docs/lost-server.md describes")
	}
	return nil
}

// confirmHandOverWithService lets a joined host restore a hand-over if its service confirms that it has handed the
// Goal over.
func (x *restore) confirmHandOverWithService(ctx context.Context) error {
	service := x.f.Goal().Live(storeops.LocateInServer(x.f.Goal(), nil), driver.AccessReadOnly)
	_, err := storeops.Query(ctx, x.f.Stores, service, authority.History.Load)
	if err == nil {
		return failure.Refuse(failure.KindRefused, "goal_in_server", "the service that this host has joined still serves Goal %s, so this hand-over was taken back or is an old one", x.goal.ID).
			WithRemedy("go on using the service, or restore a newer hand-over")
	}
	if _, reason := authority.ReasonOf(err); reason != "handed_over" {
		x.addHold("handed_over", "service", "the service that this host has joined does not confirm the hand-over, and may still serve the Goal")
		x.addNote("Service", failure.FirstLine(err))
	}
	return ctx.Err()
}

// mayBeInServer reports whether a manifest, which may be nil, leaves the Goal in a server, or has an unfinished
// step that involves one.
func mayBeInServer(m *manifest.Manifest) bool {
	switch {
	case !m.UsesServer():
		return false
	case m.Phase.Closed():
		return m.Source.Tenant != ""
	case m.Phase == manifest.PhasePromoted && m.Intent == nil:
		return m.Target.Tenant != ""
	}
	return true
}

// checkIDNotTaken refuses a Goal id that another project uses under this runtime root.
func (x *restore) checkIDNotTaken() error {
	other, err := fence.ReadRegistry(filepath.Join(x.f.Place.Root(), registry.Global), x.goal.ID)
	if err != nil || x.here.handedOver != nil || pathname.Same(other.Project, x.f.Registration.Project) || !pathname.Exists(other.StateFile) {
		return nil //nolint:nilerr // the machine's registry does not have it
	}
	if source := x.here.global.Text("source_registry"); source != "" {
		if theirs, err := registry.Read(pathname.Resolve(source, other.Project)); err == nil && theirs.Entry(x.goal.ID) == nil {
			return nil // that project no longer has the Goal
		}
	}
	return failure.Refuse(failure.KindRefused, "goal_exists", "the project %s has a Goal %s under this runtime root", other.Project, x.goal.ID).
		WithRemedy("restore it there, give another --runtime-root, or remove the Goal from that project's .loopx/registry.json if it does not belong there")
}

// checkNotFrozen refuses a frozen Goal that resume or abort can unfreeze.
func (x *restore) checkNotFrozen() error {
	d := &x.here
	switch frozen := d.status.Observation.Selector.Frozen; {
	case frozen == nil, d.handedOver != nil, d.lostServer != nil:
	case frozen.From == authority.KindLegacy && d.entry != nil && d.state != nil,
		d.status.Position.Record == states.ManifestGood && !d.damaged && len(d.copies) > 0:
		return failure.Refuse(failure.KindRefused, "goal_exists",
			"Goal %s is frozen by a migration, and its store is intact", x.goal.ID).
			WithRemedy(reason.DecideToUndoMove)
	}
	return nil
}

// keepsAuthority reports whether this host keeps its authority regardless of the backup's history. A backup of
// Markdown files has no commits to compare, so the only live authority that it replaces is outdated Markdown files
// or an unused store, unless --take asks for its history.
func (x *restore) keepsAuthority(ctx context.Context) (bool, error) {
	d, ofMarkdown := &x.here, x.contents.Kind == authority.KindLegacy
	if d.server != nil && x.choices.history && ofMarkdown {
		return false, refuseToReplaceServer(x.goal.ID)
	}
	if d.liveStore() != nil {
		return ofMarkdown && !d.isStoreUnused() && !x.choices.history, nil
	}
	switch {
	case d.handedOver != nil, !wasUsedOnThisHost(x.f), d.state == nil, d.status.Observation.WriterFence.State != fence.WriterFenceAbsent,
		d.status.Observation.Selector.Frozen != nil, reconcile.ShownCursor(d.state) > 0 && d.status.Manifest == nil:
		return false, nil
	case ofMarkdown && x.choices.history:
		return false, failure.Refuse(failure.KindUsage, "flag_value", "Markdown files have no history; --take backup:prose takes the backup's Todos")
	case x.choices.history:
		x.givesUp = "this host's Markdown files keep no history, so any work in them that the backup lacks is given up"
		x.givesUpAfter = d.highestCursor
	case ofMarkdown:
		return !x.isOldCheckout(ctx), nil
	case d.entry != nil:
		return false, failure.Refuse(failure.KindRefused, "goal_exists", "Goal %s is here, in Markdown files", x.goal.ID).
			WithRemedy("if its state file is only a leftover, move that away; to replace the files by the backup's store, add --take " + TakeHistory)
	}
	return false, nil
}

// wasUsedOnThisHost reports whether LoopX has worked on the Goal under this runtime root. If it has not, a
// registry entry and a state file merely come from a checkout of the project.
func wasUsedOnThisHost(f *cutover.Flow) bool {
	machine, _ := registry.Read(filepath.Join(f.Place.Root(), registry.Global)) // ignore a damaged registry, which LoopX cannot use either
	snapshot, _ := f.Folder.Load()                                              // status reports a damaged manifest
	// An undone restore leaves the run history behind.
	undone := slices.ContainsFunc(transferlog.History(f.Folder), func(r *transferlog.Record) bool { return r.State == transferlog.Abandoned })
	return machine.Entry(f.Place.GoalID()) != nil || snapshot.Manifest != nil || !undone && pathname.Exists(hostPath(f, parts.GoalFolder))
}

// AfterRefusal corrects the result of a restore that failed on a machine without the Goal. The engine would
// otherwise describe that machine as having the Goal in Markdown files.
func AfterRefusal(f *cutover.Flow, result cutover.Result) cutover.Result {
	if wasUsedOnThisHost(f) || Pending(f) || pathname.Exists(f.Place.Selector()) || pathname.Exists(f.Place.WriterFence()) {
		return result
	}
	result.Health, result.Agents = nil, states.AgentsNothing
	result.Next = slices.DeleteFunc(result.Next, func(w states.NextStep) bool { return w.Do.Command != CommandRestore })
	return result
}

// readCopies reads and verifies this host's copies of the Goal, the same ones that adopt would compare. Those in a
// former server are read later, and only if the history is to be replaced.
func (x *restore) readCopies(ctx context.Context) error {
	d, g := &x.here, x.f.Goal()
	if d.server != nil {
		d.copies = []reconcile.Copy{d.server.Copy}
		return x.readHead(ctx)
	}
	all, err := reconcile.Local(ctx, g, d.status.Manifest, d.status.Observation)
	if err != nil {
		return err
	}
	for _, c := range all {
		d.noteCursorAndEpochs(0, c.Epochs)
	}
	all = slices.DeleteFunc(all, func(c reconcile.Copy) bool { return c.Unfenced }) // keepsAuthority handles Markdown files
	sound, damaged := reconcile.Separate(d.status.Manifest, all)
	d.copies = sound
	if err := x.readHead(ctx); err != nil {
		return err
	}
	for _, c := range damaged {
		d.noteCursorAndEpochs(c.Claimed, nil)
		if reconcile.InPlace(g, c.Ref) {
			d.damaged, d.damagedVerifiedTo = true, max(d.damagedVerifiedTo, c.End())
			x.addNote("Replaces", "a damaged store, of which "+human.Count(c.End(), "commit")+" can be verified")
		}
	}
	return nil
}

// readHead loads the head of the live store, or of the local one that a hand-over has fenced.
func (x *restore) readHead(ctx context.Context) error {
	d, store := &x.here, x.here.currentAuthority()
	switch live := d.liveStore(); {
	case live != nil:
		d.noteCursorAndEpochs(live.End(), nil)
	case d.handedOver != nil:
		store = d.handedOver.Store
	default:
		return nil
	}
	now, err := storeops.Query(ctx, x.f.Stores, storeops.QuickReadRef(x.f.Goal(), store), authority.History.Load)
	d.head = now.Projection
	if d.handedOver != nil {
		return ctx.Err() // that store may be lost; its commands then count as new
	}
	return err
}

// destinationFingerprint returns a digest of the selector, state file and stores that a restore would replace. Any
// write to them changes it.
func destinationFingerprint(ctx context.Context, f *cutover.Flow, stateFile string) (string, error) {
	state, err := markdown.ReadState(stateFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	text := fmt.Appendf(nil, "%q %s", fence.ReadSelector(f.Place).Text, authority.DigestOf(state))
	for _, kind := range []authority.Kind{authority.KindSQLite, authority.KindFile} {
		// A store that cannot be read takes no commits.
		now, _ := f.Stores.Glance(ctx, f.Goal().Ref(kind, driver.AccessReadOnly))
		text = fmt.Appendf(text, " %s", now.End.Revision)
	}
	return authority.DigestOf(text).String(), nil
}
