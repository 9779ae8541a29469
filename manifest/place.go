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
	"github.com/loopx-project/loopx-migrate/internal/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// Place says which runtime root a record belongs to. A database server knows a root by the ID, and
// changes who may write to a Goal only for the one that leads it there. A copy of the folder has the
// same text and another file beside it: it is not that root.
type Place struct {
	ID    string    `json:"id"`   // 32 hexadecimal digits
	Name  string    `json:"name"` // for people: host and beginning of the ID, and no path, since other hosts see it
	Inode uint64    `json:"inode,string"`
	Born  int64     `json:"born,string"` // of that inode, in nanoseconds since 1970; 0 for unknown
	Host  string    `json:"host,omitempty"`
	At    time.Time `json:"at"`
}

// markerPath is the file that a place is known by. It is empty, and written once.
func (f *Folder) markerPath() string { return filepath.Join(f.dir, "place") }

// Here reports whether the folder is where it was bound, and not a copy. One that was never bound is
// where it is.
func (f *Folder) Here(h Host) (bool, error) {
	if h.Place == nil {
		return true, nil
	}
	inode, born, err := system.Born(f.markerPath())
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil && inode == h.Place.Inode && born == h.Place.Born && sameHost(h.Place.Host, hostID()), err
}

// Root is the runtime root as a server knows it, and whether this folder is in a copy of it. It is the
// zero value for a Goal that never touched a server.
func (f *Folder) Root() (root Place, copied bool, err error) {
	host, err := f.LoadHost()
	if err != nil || host.Place == nil {
		return root, false, err
	}
	here, err := f.Here(host)
	return *host.Place, !here, err
}

// Bind gives the folder a place of its own, unless it has one. Whoever calls it saves the host.
func (f *Folder) Bind(h *Host, at time.Time) error {
	if here, err := f.Here(*h); err != nil || here && h.Place != nil {
		return err
	}
	if err := atomicfile.MkdirAll(f.dir, 0o700); err != nil {
		return err
	}
	if err := atomicfile.Create(f.markerPath(), 0o600, nil); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	inode, born, err := system.Born(f.markerPath())
	if err != nil {
		return err
	}
	name, err := os.Hostname()
	id := randomID()
	h.Place = &Place{ID: id, Name: name + ":" + id[:8], Inode: inode, Born: born, Host: hostID(), At: at}
	return err
}

func randomID() string {
	var digits [16]byte
	_, _ = rand.Read(digits[:]) // documented never to fail
	return hex.EncodeToString(digits[:])
}

// hostID is a hash of what names this machine, empty where nothing does.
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

// sameHost compares host ids. Earlier releases recorded the kernel build on macOS, which says
// nothing about the machine: for such a record, inode and birth time decide alone.
func sameHost(recorded, now string) bool {
	outdated := strings.HasPrefix(now, hostV2) && !strings.HasPrefix(recorded, hostV2)
	return recorded == now || recorded == "" || now == "" || outdated
}

// Lead is how far a record knows what a database server knows of the Goal: the last change there that
// is on record, and the id of the one that comes next. It is on record before that change is made, so
// that a run which died is told from a record that was restored.
type Lead struct {
	Epoch uint64 `json:"epoch,string"`
	Step  string `json:"step"`

	unsavedEpoch uint64 // a change that was made and is not on record yet
}

// Served reports whether a migration touches a database server, which other hosts may use, too.
func (m *Manifest) Served() bool { return m != nil && m.Source.Tenant+m.Target.Tenant != "" }

// Knows reports whether a record has an operation, finished or not. There may be no record.
func (m *Manifest) Knows(principal, operation string) bool {
	if m == nil {
		return false
	}
	begun := m.Intent != nil && m.Intent.Principal == principal && m.Intent.OperationID == operation
	return begun || m.StepOf(principal, operation) != nil
}

// Leads gives a record that touches a server its lead, and reports whether it had none.
func (m *Manifest) Leads() bool {
	if m.Lead != nil || !m.Served() {
		return false
	}
	m.Lead = NewLead()
	return true
}

// Renamed is the record after a database was given another identity: wherever the old one stands, in
// revisions too, but for the steps that were done under it.
func (m *Manifest) Renamed(old, now authority.Identity) (*Manifest, error) {
	steps, renamed := m.Steps, *m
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

// NewLead begins to lead.
func NewLead() *Lead { return &Lead{Step: randomID()} }

// Knows reports whether a record is not behind the last change in a server, as the functions there
// judge it: it knows that change, or had written down its step. A claim leaves no step.
func (l *Lead) Knows(epoch uint64, step string) bool {
	return step == "" || l != nil && (l.Epoch == epoch || l.Step == step)
}

// Done takes the epoch of a change that was made.
func (l *Lead) Done(epoch uint64) { l.unsavedEpoch = epoch }

// nextForManifest is the lead as the next record has it.
func (l *Lead) nextForManifest() *Lead {
	if l == nil || l.unsavedEpoch == 0 {
		return l
	}
	return &Lead{Epoch: l.unsavedEpoch, Step: randomID()}
}
