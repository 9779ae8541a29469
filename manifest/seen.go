package manifest

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/atomicfile"
)

// Seen is the newest commit that this host has seen in a database. A standby that took over, a backup that
// was put back, or a copy's database may lack it, and says nothing of that.
type Seen struct {
	Identity authority.Identity `json:"store_identity"`
	Cursor   authority.Cursor   `json:"cursor"`
	Mark     string             `json:"mark,omitempty"` // digest of the commit, where the store keeps one
	// Operations are the ids of the last commits in a server, the newest first.
	Operations []string `json:"operations,omitempty"`
	// Epochs are those of the last lease of each Todo: a store that goes on without them would give them out again.
	Epochs map[string]int64 `json:"lease_epochs,omitempty"`
}

// Covers reports whether a commit is no newer than this one.
func (s Seen) Covers(other Seen) bool {
	same := s.Cursor == other.Cursor && (other.Mark == "" || other.Mark == s.Mark)
	return s.Identity == other.Identity && (same || s.Cursor > other.Cursor)
}

// Known is what a folder knows of the server that its Goal is in.
type Known struct {
	Root        Place // this runtime root as the server knows it, the zero value where it never touched one
	Copied      bool  // the folder is in a copy of that root
	Seen        Seen
	SeenDamaged bool // Seen is the zero value then
	Adopting    bool // adopt has begun to switch stores
	Left        Left // the zero value for a host that left nothing
}

// Known reads it.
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
	return k, err
}

const seenFile = "seen.json"

func (f *Folder) seenPath() string { return filepath.Join(f.dir, seenFile) }

// seenDocument is seen.json. Earlier releases wrote it without a version.
type seenDocument struct {
	SchemaVersion string `json:"schema_version,omitempty"`
	Seen
}

// Seen reads what was remembered last, the zero value for nothing.
func (f *Folder) Seen() (Seen, error) {
	var d seenDocument
	err := seenFormat.read(f.seenPath(), &d)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return Seen{}, nil
	case err != nil:
		return Seen{}, err
	}
	return d.Seen, nil
}

// Remember keeps a commit that is newer than the last one. Without a folder there is nothing to keep it in.
func (f *Folder) Remember(s Seen) error {
	before, err := f.Seen()
	if err == nil && before.Covers(s) {
		return nil
	}
	if _, err := os.Stat(f.dir); err != nil {
		return err
	}
	return f.Forget(s)
}

// Forget replaces the record of the last seen commit with s, even if a later commit was seen before.
func (f *Folder) Forget(s Seen) error {
	return seenFormat.write(f.seenPath(), seenDocument{seenSchema, s})
}

// clearSeenCommit drops what was seen in a store that a new migration is about to fill again. That happens where the Goal
// was in legacy files meanwhile, of which nothing is remembered.
func (f *Folder) clearSeenCommit(target authority.Identity) error {
	if seen, err := f.Seen(); err == nil && seen.Cursor != 0 && seen.Identity == target {
		return atomicfile.Remove(f.seenPath())
	}
	return nil
}

// FactPreviousOwner names, in the outcome of an adoption, the runtime root that it took ownership from.
const FactPreviousOwner = "previous_owner"

// Supersedes reports whether root took ownership from the runtime root with the id other. A server that
// names that one as the owner again may have been restored.
func (f *Folder) Supersedes(root Place, other string) bool {
	if root.ID == "" || other == "" {
		return false
	}
	outcomes, _ := f.Outcomes() // Verify reports those that cannot be read
	return slices.ContainsFunc(outcomes, func(o Outcome) bool { return o.Facts[FactPreviousOwner] == other && o.Facts["leads"] == root.Name })
}
