package manifest

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/fact"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
)

// Seen is the newest commit that this host has seen in a database. It is kept to detect lost commits: after
// a failover or a restore, or in a copy, the database may lack that commit without any sign.
type Seen struct {
	Identity authority.Identity `json:"store_identity"`
	Cursor   authority.Cursor   `json:"cursor"`
	Mark     string             `json:"mark,omitempty"` // digest of the commit, where the store keeps one
	// Operations are the operation ids of the last commits in a server, newest first.
	Operations []string `json:"operations,omitempty"`
	// Epochs has the epoch of each Todo's last lease. A store that continued without them would issue them
	// again.
	Epochs map[string]int64 `json:"lease_epochs,omitempty"`
}

// Covers reports whether other is the same commit as s, or an earlier one in the same store.
func (s Seen) Covers(other Seen) bool {
	same := s.Cursor == other.Cursor && (other.Mark == "" || other.Mark == s.Mark)
	return s.Identity == other.Identity && (same || s.Cursor > other.Cursor)
}

// Known is what the migration folder records about this host and the Goal's database server.
type Known struct {
	Root        RootIdentity // this runtime root's identity in the server; zero if it never used one
	Copied      bool         // the folder is in a copy of that root
	Seen        Seen
	SeenDamaged bool // seen.json is damaged, and Seen is zero
	Adopting    bool // adopt has begun to switch stores
	Left        Left // zero unless another host moved the Goal out of the server
	// LocalCopy is the file to which import --follow has copied the store of Seen, or empty.
	LocalCopy string
}

// Known reads what the folder records about this host and the Goal's server.
func (f *Folder) Known() (k Known, err error) {
	if k.Root, k.Copied, err = f.Root(); err != nil {
		return k, err
	}
	host, err := f.LoadHost()
	if err != nil {
		return k, err
	}
	if host.Left != nil {
		k.Left = *host.Left
	}
	if k.Adopting, err = f.isAdopting(); err != nil {
		return k, err
	}
	k.Seen, err = f.Seen()
	if _, k.SeenDamaged = errors.AsType[*TamperedError](err); k.SeenDamaged {
		return k, nil
	}
	k.LocalCopy = f.findLocalCopy(k.Seen.Identity)
	return k, err
}

const seenFile = "seen.json"

func (f *Folder) lastSeenCommitPath() string { return filepath.Join(f.dir, seenFile) }

// seenDocument is seen.json. Earlier releases wrote it without a version.
type seenDocument struct {
	SchemaVersion string `json:"schema_version,omitempty"`
	Seen
}

// Seen returns the commit that was last remembered, or the zero value if there is none.
func (f *Folder) Seen() (Seen, error) {
	var d seenDocument
	err := f.readDocument(seenFormat, f.lastSeenCommitPath(), &d)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return Seen{}, nil
	case err != nil:
		return Seen{}, err
	}
	return d.Seen, nil
}

// WithEpochs returns s with each Todo's lease epoch raised to at least the given one.
func (s Seen) WithEpochs(epochs map[string]int64) Seen {
	if len(epochs) == 0 {
		return s
	}
	raised := maps.Clone(epochs)
	for todo, epoch := range s.Epochs {
		raised[todo] = max(raised[todo], epoch)
	}
	s.Epochs = raised
	return s
}

// AdvanceSeen stores s unless the remembered commit already covers it. It lowers no lease epoch of the same store, and
// fails if the migration folder does not exist.
func (f *Folder) AdvanceSeen(s Seen) error {
	if _, err := os.Stat(f.dir); err != nil {
		return err
	}
	return f.withSeenLock(func() error {
		before, err := f.Seen()
		if err == nil && before.Covers(s) {
			return nil
		}
		if before.Identity == s.Identity {
			s = s.WithEpochs(before.Epochs)
		}
		return f.writeSeen(s)
	})
}

// UpdateSeen replaces the record with what change makes of it, under the lock that all its writers share. change must
// neither query a store nor modify its argument's map or slice. A damaged record is an error, and stays as it is.
func (f *Folder) UpdateSeen(change func(Seen) Seen) error {
	return f.withSeenLock(func() error {
		before, err := f.Seen()
		if err != nil {
			return err
		}
		if after := change(before); !reflect.DeepEqual(after, before) {
			return f.writeSeen(after)
		}
		return nil
	})
}

// ResetSeen replaces the record of the last seen commit with s, even if a later commit was seen before.
func (f *Folder) ResetSeen(s Seen) error {
	return f.overrideSeen(func() error { return f.writeSeen(s) })
}

func (f *Folder) writeSeen(s Seen) error {
	return f.writeDocument(seenFormat, f.lastSeenCommitPath(), seenDocument{seenSchema, s})
}

func (f *Folder) withSeenLock(do func() error) (err error) {
	const wait = 5 * time.Second
	if err := f.checkPlace(); err != nil {
		return err
	}
	lock, err := lockfile.AcquireFolderOf(context.Background(), f.lastSeenCommitPath(), wait, "loopx-migrate")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Release()) }()
	return do()
}

// overrideSeen is like withSeenLock, but goes on if the lock stays taken. A suspended reader must fail no command.
func (f *Folder) overrideSeen(do func() error) error {
	if _, err := os.Stat(f.dir); err != nil { // the write creates the folder durably, which the lock would not
		return do()
	}
	err := f.withSeenLock(do)
	if _, isBusy := errors.AsType[*lockfile.BusyError](err); isBusy {
		return do()
	}
	return err
}

// clearSeenCommit forgets the commit that was seen in a store which a new migration is about to fill again.
// That happens if the Goal was in Markdown files in between, for which no commit is remembered.
func (f *Folder) clearSeenCommit(target authority.Identity) error {
	if seen, err := f.Seen(); err == nil && seen.Cursor != 0 && seen.Identity == target {
		return f.overrideSeen(func() error { return atomicfile.Remove(f.lastSeenCommitPath()) })
	}
	return nil
}

// FactPreviousOwner is the key, in the facts of an adopt command's outcome, of the runtime root that owned
// the Goal before.
const FactPreviousOwner = "previous_owner"

// Supersedes reports whether root took ownership from the runtime root with the id other. If a server names
// other as the owner again, it may have been restored from a backup.
func (f *Folder) Supersedes(root RootIdentity, other string) bool {
	if root.ID == "" || other == "" {
		return false
	}
	outcomes, _ := f.Outcomes() // Verify reports those that cannot be read
	return slices.ContainsFunc(outcomes, func(o Outcome) bool {
		return fact.PreviousOwner(o.Facts) == other && fact.AdoptingRoot(o.Facts) == root.Name
	})
}
