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
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/pathname"
	"github.com/loopx-project/loopx-migrate/internal/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/registry"
	"github.com/loopx-project/loopx-migrate/internal/screen"
	"github.com/loopx-project/loopx-migrate/internal/transfer/record"
	"github.com/loopx-project/loopx-migrate/legacy"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/position"
	"github.com/loopx-project/loopx-migrate/side"
)

// destination is what this host has of the Goal before a restore.
type destination struct {
	status     cutover.Status
	handedOver *record.Record
	entry      registry.Object // in the project's registry, or nil
	state      []byte          // nil without a state file

	copies   []reconcile.Copy // those that verify, also retired ones
	damaged  bool             // a store at a default location does not
	verifies authority.Cursor // before its first defect

	// recorded is the newest head in the manifest or the hand-over, and seen the highest cursor that anything shows.
	recorded manifest.Binding
	seen     authority.Cursor
	epochs   map[string]int64
}

func (d *destination) saw(cursor authority.Cursor, epochs map[string]int64) {
	d.seen = max(d.seen, cursor)
	for todo, epoch := range epochs {
		d.epochs[todo] = max(d.epochs[todo], epoch)
	}
}

// examine gathers what this host has and knows. It refuses a Goal that is not lost.
func (x *restore) examine(ctx context.Context, open *record.Record) (err error) {
	d := &x.here
	d.epochs = map[string]int64{}
	if open != nil && open.Ends != "" { // this restore replaces one that cannot be finished
		if open, err = reopened(x.f, open); err != nil {
			return err
		}
	}
	if open != nil && open.State == record.HandedOver {
		d.handedOver, d.recorded = open, open.Store
	}
	if err := x.chooseStateFile(); err != nil {
		return err
	}
	if d.state, err = legacy.ReadState(x.stateFile); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if d.status, err = x.f.Status(ctx); err != nil {
		return err
	}
	if err := errors.Join(x.notServed(ctx), x.notShared()); err != nil {
		return err
	}
	if x.plan.Limits["replaces"], err = fingerprint(ctx, x.f, x.stateFile); err != nil {
		return err
	}
	if err := x.readCopies(ctx); err != nil {
		return err
	}
	if m := d.status.Manifest; m != nil && d.handedOver == nil {
		if d.recorded = m.Source; m.Rollback != nil && m.Rollback.RolledBackFrom.Cursor != 0 {
			d.recorded = m.Rollback.RolledBackFrom
		}
	}
	seen, err := x.f.Folder.Seen()
	if _, damaged := errors.AsType[*manifest.TamperedError](err); damaged {
		x.hold("seen_unreadable", "seen.json", "the file is damaged, so commits that the backup lacks cannot be detected")
	} else if err != nil {
		return err
	}
	d.saw(max(seen.Cursor, d.recorded.Cursor, shownCursor(d.state)), seen.Epochs)
	return x.notHealthy()
}

// notServed refuses a Goal whose authority is a server or a service. Whether that answers makes no difference.
func (x *restore) notServed(ctx context.Context) error {
	d, g := &x.here, x.f.Goal()
	if away := d.handedOver; away != nil {
		return stillFenced(ctx, x.f, away)
	}
	m := d.status.Manifest
	selected, _ := position.Record{}.Stores(d.status.Observation)
	served := selected.Tenant != "" || remote(d.entry) || mayBeInServer(m)
	if there := side.InServer(g, m); !served && there.Tenant != "" {
		now, err := x.f.Stores.Glance(ctx, g.Live(there, side.AccessUntouched))
		// Only this root's own manifests can prove that the Goal has left a server that does not answer.
		closed, _ := x.f.Folder.Closed()
		if err != nil && !errors.Is(err, authority.ErrMissing) && m == nil && len(closed) == 0 {
			return err
		}
		served = err == nil && now.Open && now.End.Cursor > 0
	}
	if served {
		return hold.Refuse(hold.KindRefused, "goal_in_server", "the authority of Goal %s is a server or a service, and a restore would make a second one", x.goal.ID)
	}
	return nil
}

// mayBeInServer reports whether a manifest, which may be nil, ends in a server or has a step open that involves one.
func mayBeInServer(m *manifest.Manifest) bool {
	switch {
	case !m.Served():
		return false
	case m.Phase.Closed():
		return m.Source.Tenant != ""
	case m.Phase == manifest.PhasePromoted && m.Intent == nil:
		return m.Target.Tenant != ""
	}
	return true
}

// notShared refuses an id that another project uses under this runtime root.
func (x *restore) notShared() error {
	other, err := fence.ReadRegistry(filepath.Join(x.f.Place.Root(), registry.Global), x.goal.ID)
	if err != nil || x.here.handedOver != nil || pathname.Same(other.Project, x.f.Registration.Project) || !pathname.Exists(other.StateFile) {
		return nil //nolint:nilerr // the machine's registry does not have it
	}
	return hold.Refuse(hold.KindRefused, "goal_exists", "the project %s has a Goal %s under this runtime root; restore it there, or give another --runtime-root", other.Project, x.goal.ID)
}

// notHealthy refuses a Goal that works, or that resume or abort can unfreeze.
func (x *restore) notHealthy() error {
	d := &x.here
	o, p := d.status.Observation, d.status.Position
	markdown := o.WriterFence.State == fence.WriterFenceAbsent || o.Selector.Frozen != nil && o.Selector.Frozen.From == authority.KindLegacy
	whole := slices.ContainsFunc(d.copies, func(c reconcile.Copy) bool { return c.Selected })
	switch {
	case d.handedOver != nil:
	case markdown && d.entry != nil && d.state != nil && (shownCursor(d.state) == 0 || d.status.Manifest != nil):
		return hold.Refuse(hold.KindRefused, "goal_exists", "Goal %s is here, in Markdown files; if its state file is only a leftover, move that away", x.goal.ID)
	case whole && p.Live():
		return hold.Refuse(hold.KindRefused, "goal_exists", "Goal %s is here and healthy, and a restore replaces only a lost or damaged store", x.goal.ID)
	case o.Selector.Frozen != nil && p.Record == position.RecordGood && !d.damaged && len(d.copies) > 0:
		return hold.Refuse(hold.KindRefused, "goal_exists", "Goal %s is frozen by a migration, and its store is intact", x.goal.ID)
	}
	return nil
}

// readCopies verifies the copies that adopt would compare.
func (x *restore) readCopies(ctx context.Context) error {
	d, g := &x.here, x.f.Goal()
	all, err := reconcile.Local(ctx, g, d.status.Manifest, d.status.Observation)
	if err != nil {
		return err
	}
	all = slices.DeleteFunc(all, func(c reconcile.Copy) bool { return c.Unfenced }) // notHealthy judges Markdown files
	for _, c := range all {
		d.saw(0, c.Epochs)
	}
	sound, damaged := reconcile.Separate(d.status.Manifest, all)
	d.copies = sound
	for _, c := range damaged {
		if d.saw(c.Claimed, nil); reconcile.InPlace(g, c.Ref) {
			d.damaged, d.verifies = true, max(d.verifies, c.End())
			x.note("Replaces", "a damaged store, of which "+screen.Count(c.End(), "commit")+" can be verified")
		}
	}
	return nil
}

// fingerprint changes when anything is written to what the restore replaces.
func fingerprint(ctx context.Context, f *cutover.Flow, stateFile string) (string, error) {
	state, err := legacy.ReadState(stateFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	text := fmt.Appendf(nil, "%q %s", fence.ReadSelector(f.Place).Text, authority.DigestOf(state))
	for _, kind := range []authority.Kind{authority.KindSQLite, authority.KindFile} {
		now, _ := f.Stores.Glance(ctx, f.Goal().Ref(kind, side.AccessUntouched)) // one that does not answer takes no commit
		text = fmt.Appendf(text, " %s", now.End.Revision)
	}
	return authority.DigestOf(text).String(), nil
}

// reconcile compares the backup with every copy here and with every commit that this host saw.
func (x *restore) reconcile() error {
	d, file := &x.here, x.history.digests
	end := x.history.End.Cursor
	if len(d.copies) > 0 {
		histories := []reconcile.History{file}
		for _, c := range d.copies {
			histories = append(histories, c.History)
		}
		chosen, diverged := reconcile.Decide(histories, 0)
		if chosen != 0 {
			ahead := d.copies[chosen-1]
			return hold.Refuse(hold.KindRefused, "backup_outdated", "%s has every commit of the backup and %s more",
				x.f.Goal().Where(ahead.Ref), ahead.End()-end)
		}
		for _, i := range diverged {
			c := d.copies[i-1]
			shared := c.Shared(file)
			x.hold(hold.OtherCommits, c.End().String(), fmt.Sprintf("%s has %s commit(s) after cursor %s that are not in the backup; agents may hold receipts for them",
				x.f.Goal().Where(c.Ref), c.End()-shared, shared))
		}
		x.plan.Holds = hold.OncePerRecord(x.plan.Holds)
	}
	switch explained := slices.ContainsFunc(x.plan.Holds, func(h hold.Hold) bool { return h.Code == hold.OtherCommits }); {
	case d.seen > end:
		x.hold(hold.CommitsMissing, end.String(), fmt.Sprintf("the backup ends at cursor %s, and this host saw cursor %s; agents may hold receipts for the commits between", end, d.seen))
	case !explained && !file.Has(d.recorded.Cursor, d.recorded.LogicalDigest):
		x.hold(hold.CommitsMissing, end.String(), fmt.Sprintf("the backup has other commits up to cursor %s than this host recorded", d.recorded.Cursor))
	case d.damaged:
		x.note("Warning", "commits that only the damaged store has cannot be counted")
	}
	if d.verifies > end {
		x.note("Warning", "adopt can save more commits from the damaged store than the backup has")
	}
	if away := d.handedOver; away != nil {
		at := away.Store.Cursor.String()
		switch {
		case x.history.Identity == away.Store.Identity:
			x.hold("handed_over", at, "this backup was written here, and the Goal may be live where it was handed over to")
		case !x.file.HandOver:
			x.hold("handed_over", at, "this backup is no hand-over, so the Goal may still be live on the machine that wrote it")
		case x.restoredBefore() != nil:
			x.hold("handed_over", at, "this file ended an earlier hand-over, and the Goal may be live where it went since")
		}
	}
	return nil
}

// restoredBefore is the record of an earlier restore of the same file here, or nil.
func (x *restore) restoredBefore() *record.Record {
	for _, earlier := range record.History(x.f.Folder) {
		if earlier.State == record.Restored && earlier.SHA256 == x.file.SHA256 {
			return earlier
		}
	}
	return nil
}

// shownCursor is the cursor that a state file displays, or 0.
func shownCursor(state []byte) (cursor authority.Cursor) {
	marks, _ := legacy.Watermarks(state) // a file that cannot be read shows none
	for _, mark := range marks {
		parts := strings.Split(string(mark.Revision), ":")
		at := parts[len(parts)-1]
		if len(parts) > 1 && parts[0] == string(authority.KindFile) {
			at = parts[1]
		}
		if shown, err := authority.ParseCursor(at); err == nil {
			cursor = max(cursor, shown)
		}
	}
	return cursor
}
