package qualify

import (
	"errors"
	"io/fs"
	"path/filepath"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/versioned"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Schema is the schema_version of a ledger.
const Schema = "loopx_migrate_qualification_v1"

// ledgerName and PageName are files in the folder of a qualification.
const (
	ledgerName = "ledger.json"
	PageName   = "ledger.html"
)

// Profile identifies the store, program and machine that were measured. Results apply only where every field is
// the same.
type Profile struct {
	Store      string `json:"store"` // kind and version
	Program    string `json:"program"`
	Platform   string `json:"platform"`
	Machine    string `json:"machine"` // the processor model
	CPUs       int    `json:"cpus"`
	FileSystem string `json:"file_system"` // the type, such as ext4
}

// Ledger holds all measurements of one profile, and the outcome of each budget.
type Ledger struct {
	SchemaVersion string    `json:"schema_version"`
	Profile       Profile   `json:"profile"`
	UpdatedAt     time.Time `json:"updated_at"`
	Result        Outcome   `json:"result"` // the worst outcome of any budget
	Budgets       []Budget  `json:"budgets"`
	Parts         []Part    `json:"parts"`
}

// Part holds the results of one part of the qualification.
type Part struct {
	Name         string             `json:"name"`
	About        string             `json:"about"`
	Transactions int                `json:"transactions"` // the history's length before the measurement
	Bytes        int                `json:"bytes"`        // the requested size of the Goal's state
	FinishedAt   time.Time          `json:"finished_at"`
	TookMillis   int64              `json:"took_ms"`
	Latencies    []evidence.Latency `json:"latencies"`
	Values       map[string]float64 `json:"values,omitempty"` // other measurements; a name ends with its unit, if it has one
}

// findLatency returns the latency of an operation; ok is false if it was not measured.
func (p Part) findLatency(operation string) (l evidence.Latency, ok bool) {
	for _, l := range p.Latencies {
		if l.Operation == operation {
			return l, true
		}
	}
	return l, false
}

// findPart returns the recorded results of the named part.
func (l *Ledger) findPart(name string) (Part, bool) {
	for _, p := range l.Parts {
		if p.Name == name {
			return p, true
		}
	}
	return Part{}, false
}

// putPart adds a part's results, and replaces any earlier results of that part.
func (l *Ledger) putPart(p Part) {
	for i := range l.Parts {
		if l.Parts[i].Name == p.Name {
			l.Parts[i] = p
			return
		}
	}
	l.Parts = append(l.Parts, p)
}

// openLedger reads the ledger in a folder, or returns an empty one if there is none. It refuses the ledger of
// another profile.
func openLedger(dir string, profile Profile) (*Ledger, error) {
	l := &Ledger{SchemaVersion: Schema, Profile: profile}
	text, err := system.ReadFile(filepath.Join(dir, ledgerName))
	if errors.Is(err, fs.ErrNotExist) {
		l.Judge()
		return l, nil
	}
	if err != nil {
		return nil, err
	}
	if err := manifest.CheckFormat(ledgerName, text, Schema); err != nil {
		return nil, err
	}
	found, readable := decodeLedger(text)
	if !readable {
		return nil, failure.Refuse(failure.KindRefused, "qualification_unreadable", "the folder has a %s that this program cannot read; use another --dir", ledgerName)
	}
	if found.Profile != profile {
		return nil, failure.Refuse(failure.KindRefused, "qualification_of_another_profile",
			"the folder has the ledger of another profile (%s, %s); use another --dir", found.Profile.Store, found.Profile.Program)
	}
	return found, nil
}

func decodeLedger(text []byte) (*Ledger, bool) {
	var l Ledger
	err := canonical.DecodeStrict(text, &l)
	return &l, err == nil && l.SchemaVersion == Schema
}

// Named reads the ledger that was given for a promotion, and evaluates its budgets again. The result says whether
// the ledger was measured on this machine and on the file system of root. It is nil if path is empty.
func Named(path, root string, here evidence.Environment) (*hold.Qualified, error) {
	if path == "" {
		return nil, nil
	}
	text, err := system.ReadFile(path)
	if err != nil {
		return nil, failure.Unreachable("qualification_unreachable", "the result of qualify cannot be read", err)
	}
	if err := manifest.CheckFormat(filepath.Base(path), text, Schema); err != nil {
		return nil, err
	}
	l, readable := decodeLedger(text)
	if !readable {
		return nil, failure.Refuse(failure.KindRefused, "qualification_invalid", "%s is no result of qualify", filepath.Base(path))
	}
	l.Judge()
	kind, _, _ := strings.Cut(strings.ToLower(l.Profile.Store), " ") // the rest is its version
	if l.Profile.FileSystem == serverFileSystem {
		root = ""
	}
	machine := Machine(l.Profile.Store, here, root)
	machine.Program = l.Profile.Program
	return &hold.Qualified{File: path, Digest: authority.DigestOf(text), Kind: authority.Kind(kind), Here: machine == l.Profile,
		Measured: l.Count(Missing) < len(l.Budgets), Exceeded: l.Result == Failed}, nil
}

// save writes the ledger as JSON and as an HTML page.
func (l *Ledger) save(dir string) error {
	page, err := l.renderPage()
	if err != nil {
		return err
	}
	if err := (versioned.Format{Schema: Schema}).Write(filepath.Join(dir, ledgerName), l); err != nil {
		return err
	}
	return atomicfile.Replace(filepath.Join(dir, PageName), 0o600, page)
}
