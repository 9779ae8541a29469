package reconcile

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/export"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Copy is one copy of a Goal, in a store, an archive or Markdown files, with its verified history.
type Copy struct {
	History
	Ref        driver.Ref       // includes the store's actual identity
	Operations []string         // the operation id of each commit, from cursor 1
	Epochs     map[string]int64 // the lease epochs in its head, by Todo
	Selected   bool             // LoopX on this host uses it
	// Unfenced marks Markdown files that writers can change. They keep no commits, so History ends with a digest
	// that no store has, which represents whatever was written to them.
	Unfenced bool
	Format   authority.Format // empty where it cannot be read
	Claimed  authority.Cursor // the last cursor that the store itself reports
	Endless  bool             // the store cannot report it, so Claimed is the last verified cursor
	// Damaged marks a copy that does not verify. History then has the rows that were verified before the
	// first defect, and Loads is set for a database whose head can still be read.
	Damaged, Loads bool
	// Fence is the id under which a copy in a server is closed, or "". GivenUp is set if the owner has given that copy up.
	Fence   string
	GivenUp bool

	rewritten bool  // see Separate
	defect    error // why a damaged copy does not verify
}

// Read verifies a store from its first commit.
func Read(ctx context.Context, g *storeops.Goal, ref driver.Ref) (c Copy, err error) {
	c.Ref = ref
	err = g.With(ctx, ref, func(store authority.History) error { return c.readHistory(ctx, store) })
	return c, err
}

// Defect returns why a damaged copy does not verify, or nil.
func (c Copy) Defect() error { return c.defect }

// isEmptyFile reports whether a store's file has zero length, as after a power loss. SQLite takes such a file for
// a database of an unknown format.
func isEmptyFile(ref driver.Ref) bool {
	info, err := os.Stat(ref.Path)
	return err == nil && info.Size() == 0
}

// Examine is like Read, but reports damage in the returned Copy instead of as an error.
func Examine(ctx context.Context, g *storeops.Goal, ref driver.Ref) (Copy, error) {
	c, err := Read(ctx, g, ref)
	frozen := diagnosis.IsDamagedWhileFrozen(err) && fence.ReadSelector(g.Place).State == fence.SelectorFrozen
	if c.Damaged = diagnosis.IsDamaged(err) || frozen || err != nil && isEmptyFile(ref); !c.Damaged {
		return c, err
	}
	c.defect = err
	now, err := g.Stores.Glance(ctx, ref)
	if c.Endless = err != nil; !c.Endless {
		c.Claimed, c.Ref.Identity = now.End.Cursor, now.Identity
	}
	c.Claimed = max(c.Claimed, c.End())
	_ = g.With(ctx, c.Ref, func(store authority.History) (err error) { // if the head cannot be read, its fields stay unset
		var newest authority.Head
		if journal, is := store.(driver.Peeker); is {
			c.Format, newest.Projection, err = journal.Peek(ctx)
			c.Ref.Identity, _ = store.Identity(ctx)
		} else {
			newest, err = store.Load(ctx)
			c.Loads = err == nil
		}
		if err == nil {
			c.Epochs = head.Of(newest.Projection).Epochs()
		}
		return err
	})
	return c, ctx.Err()
}

func (c *Copy) readHistory(ctx context.Context, store authority.Auditor) error {
	rows := authority.NewLogicalHash()
	var newest authority.Canonical
	lineage, err := store.Audit(ctx, nil, func(row authority.Row) error {
		rows.Add(row)
		c.History, c.Operations = append(c.History, rows.Digest()), append(c.Operations, row.OperationID)
		newest = append(newest[:0], row.Projection...)
		return nil
	})
	if err == nil && len(newest) > 0 {
		c.Ref.Identity, c.Epochs = cmp.Or(lineage.Identity, c.Ref.Identity), head.Of(newest).Epochs()
		c.Format, c.Claimed = cmp.Or(lineage.Format, c.Format), c.End()
	}
	return err
}

// Local reads the copies in the runtime root: those at the default locations, and those that the manifest, which
// may be nil, retired, staged or quarantined. It includes damaged stores. A store that fails for another reason is
// left out, but is an error at a default location, where it may have the newest commits.
func Local(ctx context.Context, g *storeops.Goal, m *manifest.Manifest, o fence.Observation) (copies []Copy, err error) {
	refs, err := copyLocations(g, m)
	if err != nil {
		return nil, err
	}
	live := o.Authority()
	if o.WriterFence.State == fence.WriterFenceAbsent {
		files, err := markdownCopy(ctx, g, m)
		if err != nil {
			return nil, err
		}
		files.Selected = !live.Blocked
		copies = append(copies, files)
		refs = slices.DeleteFunc(refs, func(ref driver.Ref) bool { return Traits(g, ref.Kind).IsMarkdown })
	}
	for _, ref := range refs {
		if there, err := storeops.Exists(ref.Path); err != nil {
			return nil, err
		} else if !there {
			continue
		}
		c, err := Examine(ctx, g, ref)
		c.Selected = !live.Blocked && live.Kind == ref.Kind && InPlace(g, ref)
		switch {
		case err != nil && (c.Selected || ctx.Err() != nil || failure.AsRefusal(err).Kind == failure.KindUnreachable):
			return nil, err
		case err != nil && ref.Path == g.Ref(ref.Kind, ref.Access).Path:
			return nil, &failure.Refusal{Kind: failure.KindUnproved, Reason: "store_not_as_bound", Err: err,
				Sentence: g.Where(ref) + " does not verify and may have the newest commits",
				Remedy:   adviseOnUnverifiedStore(ref, refs)}
		case err == nil && (c.Damaged && !Traits(g, ref.Kind).IsMarkdown || !c.Damaged && c.End() > 0):
			copies = append(copies, c)
		}
	}
	return copies, nil
}

// adviseOnUnverifiedStore offers to do without a store only if another copy exists.
func adviseOnUnverifiedStore(store driver.Ref, all []driver.Ref) string {
	isOtherCopy := func(ref driver.Ref) bool { return ref.Path != store.Path && pathname.Exists(ref.Path) }
	if slices.ContainsFunc(all, isOtherCopy) {
		return "restore it, or move it away to continue without it"
	}
	return "restore it from a backup"
}

// Traits returns the properties of a kind of store.
func Traits(g *storeops.Goal, kind authority.Kind) storeops.StoreTraits {
	return g.Endpoint(&manifest.Manifest{Source: manifest.Binding{Kind: kind}}, storeops.Source).Traits()
}

// InPlace reports whether a local copy is at the default location for its kind.
func InPlace(g *storeops.Goal, ref driver.Ref) bool {
	return Traits(g, ref.Kind).IsMarkdown || ref.Path != "" && ref.Path == g.Ref(ref.Kind, ref.Access).Path
}

func copyLocations(g *storeops.Goal, m *manifest.Manifest) ([]driver.Ref, error) {
	refs := []driver.Ref{g.Ref(authority.KindFile, driver.AccessReadOnly), g.Ref(authority.KindSQLite, driver.AccessReadOnly)}
	adoptions, _ := os.ReadDir(g.Folder.Quarantine("")) // the folder may not exist
	for _, adoption := range adoptions {
		rebuilt := refs[1]
		rebuilt.Path = filepath.Join(g.Folder.Quarantine(adoption.Name()), verifiedDir, filepath.Base(rebuilt.Path))
		if pathname.Exists(rebuilt.Path) {
			refs = append(refs, rebuilt)
		}
	}
	recorded, err := locationsInManifest(g, m)
	return append(refs, recorded...), err
}

// locationsInManifest returns where the migration m, which may be nil, has retired, staged or quarantined a store.
func locationsInManifest(g *storeops.Goal, m *manifest.Manifest) (refs []driver.Ref, _ error) {
	if m == nil {
		return nil, nil
	}
	for _, at := range []struct {
		end    storeops.Role
		place  storeops.Location
		counts bool
	}{
		{storeops.Source, storeops.Retired, true},
		// An aborted target may have failed verification.
		{storeops.Target, storeops.Quarantine, m.Rollback != nil || mayPredateRollback(m)},
		{storeops.Target, storeops.Staged, !m.Target.Elsewhere},
		{storeops.Source, storeops.Staged, !Traits(g, m.Source.Kind).IsMarkdown},
	} {
		ref, err := g.Endpoint(m, at.end).Ref(at.place, driver.AccessReadOnly)
		if err != nil {
			return nil, err
		}
		ref.Proved = 0
		if at.counts && ref.Path != "" {
			refs = append(refs, ref)
		}
	}
	if m.Export != nil && m.Export.Replaced != "" { // an export retires no store, but the migration before it has
		replaced, err := g.Folder.LoadClosed(m.Export.Replaced)
		if err != nil {
			return nil, err
		}
		earlier, err := locationsInManifest(g, replaced.Manifest)
		return append(refs, earlier...), err
	}
	if m.Previous == "" || m.Promotion != nil {
		return refs, nil
	}
	// Until this migration is promoted, the store that the previous migration retired may be the only other copy.
	previous, err := g.Folder.LoadClosed(m.Previous)
	if err != nil || previous.Manifest == nil {
		return refs, err
	}
	ref, err := g.Endpoint(previous.Manifest, storeops.Source).Ref(storeops.Retired, driver.AccessReadOnly)
	if ref.Path != "" && !Traits(g, ref.Kind).IsMarkdown {
		refs = append(refs, ref)
	}
	return refs, err
}

// markdownCopy returns the Copy for writable Markdown files. Its history comes from the archive that their last
// rollback left.
func markdownCopy(ctx context.Context, g *storeops.Goal, m *manifest.Manifest) (c Copy, err error) {
	kept := cmp.Or(findUnrecordedArchive(g, m), m.RetainedArchive())
	if m != nil && m.Rollback != nil && m.Rollback.Archive != nil {
		kept = m.Rollback.Archive
	}
	if kept != nil {
		c, err = ReadArchive(ctx, g, *kept)
	}
	c.Ref, c.Unfenced = driver.Ref{Kind: authority.KindLegacy}, true
	c.History = append(c.History, authority.Digest{})
	return c, err
}

// ReadArchive verifies the history that a rollback to Markdown files retained.
func ReadArchive(ctx context.Context, g *storeops.Goal, retained manifest.Archive) (c Copy, err error) {
	archive, err := export.OpenArchive(filepath.Join(g.Place.Root(), filepath.FromSlash(retained.Where)))
	if err != nil {
		return c, err
	}
	defer storeops.Closing(archive, &err)
	err = c.readHistory(ctx, archive)
	return c, err
}

// EpochsInLeaseFiles returns the epoch of each lease that was issued while the Goal was in Markdown files, by Todo.
func EpochsInLeaseFiles(place authority.Place, stateFile string) map[string]int64 {
	files, _ := markdown.LoadUnlimited(place, stateFile, nil) // files that cannot be read must not prevent their replacement
	epochs := map[string]int64{}
	for _, lease := range markdown.Inspect(markdown.Files{Goal: files.Goal, Leases: files.Leases}, time.Time{}).Leases {
		epochs[lease.TodoID] = lease.Epoch()
	}
	return epochs
}
