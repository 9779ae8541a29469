package manifest

import (
	"bytes"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
)

// RootIdentity identifies the runtime root that a migration folder belongs to. A database server knows a root by
// its ID, and lets only the Goal's owner change who may write to the Goal. A copy of the folder has the
// same ID, but its marker file has another inode, so the copy does not count as that root.
type RootIdentity struct {
	ID    string    `json:"id"`   // 32 hexadecimal digits
	Name  string    `json:"name"` // for people: the host name and a prefix of ID; no path, because other hosts see it
	Inode uint64    `json:"inode,string"`
	Born  int64     `json:"born,string"` // the inode's creation time in nanoseconds since 1970; 0 if unknown
	Host  string    `json:"host,omitempty"`
	At    time.Time `json:"at"`
}

// rootMarkerPath returns the path of the empty file whose inode identifies the runtime root. It is created
// once.
func (f *Folder) rootMarkerPath() string { return filepath.Join(f.dir, "place") }

// IsOriginal reports whether the folder is the original that EnsureRootID identified, and not a copy. It returns
// true for a folder that was never bound.
func (f *Folder) IsOriginal(h Host) (bool, error) {
	if err := f.checkPlace(); err != nil {
		return false, err
	}
	if h.Place == nil {
		return true, nil
	}
	inode, born, err := system.Born(f.rootMarkerPath())
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	isSameFile := err == nil && inode == h.Place.Inode && born == h.Place.Born
	return isSameFile && sameHost(h.Place.Host, hostID()), err
}

// Root returns the runtime root's identity as a server knows it, and whether this folder is in a copy of
// that root. The identity is zero for a Goal that has never used a server.
func (f *Folder) Root() (root RootIdentity, copied bool, err error) {
	host, err := f.LoadHost()
	if err != nil || host.Place == nil {
		return root, false, err
	}
	here, err := f.IsOriginal(host)
	return *host.Place, !here, err
}

// EnsureRootID gives the folder its own identity in h.Place, unless it already has one. The caller must save h.
func (f *Folder) EnsureRootID(h *Host, at time.Time) error {
	if h == nil {
		return errors.New("Folder.EnsureRootID needs a Host")
	}
	if here, err := f.IsOriginal(*h); err != nil || here && h.Place != nil {
		return err
	}
	if err := atomicfile.MkdirAll(f.dir, 0o700); err != nil {
		return err
	}
	if err := atomicfile.Create(f.rootMarkerPath(), 0o600, nil); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	inode, born, err := system.Born(f.rootMarkerPath())
	if err != nil {
		return err
	}
	name, err := os.Hostname()
	id := randomID()
	h.Place = &RootIdentity{ID: id, Name: name + ":" + id[:8], Inode: inode, Born: born, Host: hostID(), At: at}
	return err
}

func randomID() string {
	var digits [16]byte
	_, _ = rand.Read(digits[:]) // documented never to fail
	return hex.EncodeToString(digits[:])
}

// hostID returns a hash of this machine's id, or "" if the system has none.
func hostID() string {
	text := system.Host()
	if text == "" {
		return ""
	}
	id := authority.DigestOf([]byte("loopx-migrate host\n" + strings.TrimSpace(text))).String()[:32]
	if text != system.FormerHost() {
		return hostV2 + id
	}
	return id
}

// hostV2 marks a host id that was made from a Mac's hardware UUID.
const hostV2 = "v2:"

// sameHost compares host ids. Earlier releases recorded the kernel build on macOS, which does not identify
// a machine. Such an id always matches, so that inode and creation time alone decide.
func sameHost(recorded, now string) bool {
	outdated := strings.HasPrefix(now, hostV2) && !strings.HasPrefix(recorded, hostV2)
	isUnknown := recorded == "" || now == ""
	return recorded == now || isUnknown || outdated
}

// Ownership keeps a manifest in step with a database server. Epoch is the last change of the Goal in the server
// that the manifest records, and Step is the id of the next change. That id is saved before the change is
// made, so that an interrupted run can be told apart from a manifest that was restored from a backup.
type Ownership struct {
	Epoch uint64 `json:"epoch,string"`
	Step  string `json:"step"`

	unsavedEpoch uint64 // the epoch of a change that was made, but is not in the manifest yet
}

// UsesServer reports whether the source or the target is in a database server, which other hosts may also use.
func (m *Manifest) UsesServer() bool { return m != nil && m.Source.Tenant+m.Target.Tenant != "" }

// Knows reports whether the manifest records an operation, finished or not. m may be nil.
func (m *Manifest) Knows(principal, operation string) bool {
	if m == nil {
		return false
	}
	begun := m.Intent != nil && m.Intent.Principal == principal && m.Intent.OperationID == operation
	return begun || m.StepOf(principal, operation) != nil
}

// EnsureOwnership gives the manifest an Ownership if it uses a server and has none yet. It reports whether it
// added one.
func (m *Manifest) EnsureOwnership() bool {
	if m.Lead != nil || !m.UsesServer() {
		return false
	}
	m.Lead = NewOwnership()
	return true
}

// Renamed returns a copy of the manifest for a database whose store identity has changed. The old identity
// is replaced everywhere, also inside revisions, except in the finished steps.
func (m *Manifest) Renamed(old, now authority.Identity) (*Manifest, error) {
	steps := m.Steps
	renamed := *m
	renamed.Steps = nil
	text, err := json.Marshal(&renamed)
	if err != nil {
		return nil, err
	}
	renamed = Manifest{}
	err = json.Unmarshal(bytes.ReplaceAll(text, []byte(old), []byte(now)), &renamed)
	renamed.Steps = steps
	return &renamed, err
}

// NewOwnership returns an Ownership with no recorded change and a random id for the first one.
func NewOwnership() *Ownership { return &Ownership{Step: randomID()} }

// Knows reports whether the manifest is up to date with the server's last change, by the same rule as the
// server's SQL functions: it has either that change's epoch or its step id. A claim of ownership has no
// step id, and always counts as known.
func (l *Ownership) Knows(epoch uint64, step string) bool {
	return step == "" || l != nil && (l.Epoch == epoch || l.Step == step)
}

// RecordEpoch notes the epoch of a change that was made in the server. The next Save records it.
func (l *Ownership) RecordEpoch(epoch uint64) { l.unsavedEpoch = epoch }

// nextForManifest returns the Ownership to save. After a change, it has that change's epoch and a new step id.
func (l *Ownership) nextForManifest() *Ownership {
	if l == nil || l.unsavedEpoch == 0 {
		return l
	}
	return &Ownership{Epoch: l.unsavedEpoch, Step: randomID()}
}
