package manifest

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// ErrStale refuses to replace a manifest that changed since it was read.
var ErrStale = errors.New("the manifest changed since it was read")

// Folder is the tool's own folder for one Goal.
type Folder struct {
	dir  string
	goal string
}

// Open names the folder of a Goal; nothing is made before the first write.
func Open(place authority.Place) *Folder {
	return &Folder{dir: place.Migration(), goal: place.GoalID()}
}

// Dir is the folder itself.
func (f *Folder) Dir() string { return f.dir }

// OperatorLock is the lock target of commands of this tool.
func (f *Folder) OperatorLock() string { return filepath.Join(f.dir, "operator") }

// Staging is where the candidate of a migration is built.
func (f *Folder) Staging(migration string) string { return filepath.Join(f.dir, "staging", migration) }

// Retired is where a promotion puts the journal it takes out of LoopX's place.
func (f *Folder) Retired(migration string) string { return filepath.Join(f.dir, "retired", migration) }

// Frozen is where the legacy files of a migration are kept as they were at the freeze.
func (f *Folder) Frozen(migration string) string { return filepath.Join(f.dir, "frozen", migration) }

// Retained is the archive of a history that went back, up to a cursor, to legacy files.
func (f *Folder) Retained(migration string, through authority.Cursor) string {
	return filepath.Join(f.dir, "retained", migration, through.String()+".archive.jsonl")
}

// Quarantine is where stores taken out of use are kept.
func (f *Folder) Quarantine(migration string) string {
	return filepath.Join(f.dir, "quarantine", migration)
}

// TranslationFile lists the old provider revision of every cursor.
func (f *Folder) TranslationFile(migration string) string {
	return filepath.Join(f.dir, "translation", migration+".jsonl")
}

// Snapshot is a manifest as it was read, with what is needed to replace it.
// A Goal that was never migrated has a nil Manifest.
type Snapshot struct {
	Manifest *Manifest
	Digest   authority.Digest
}

// Phase is the phase of the manifest, PhaseNone without one.
func (s Snapshot) Phase() Phase {
	if s.Manifest == nil {
		return PhaseNone
	}
	return s.Manifest.Phase
}

// Lead is what the manifest knows of a server, nil without one.
func (s Snapshot) Lead() *Lead {
	if s.Manifest == nil {
		return nil
	}
	return s.Manifest.Lead
}

// Bound is what a plan binds of the manifest. How far a candidate has come that follows a live source is no part
// of it: that changes all the time.
func (s Snapshot) Bound() Snapshot {
	if s.Manifest == nil || s.Manifest.Following == nil || s.Manifest.Phase != PhasePlanned {
		return s
	}
	m, to := *s.Manifest, s.Manifest.Target
	m.Target = Binding{Kind: to.Kind, Identity: to.Identity, Tenant: to.Tenant, Elsewhere: to.Elsewhere}
	m.Copied, m.Following, m.Verdicts, m.Lead = nil, nil, nil, nil
	digest, err := DigestOf(m)
	if err != nil {
		return s
	}
	return Snapshot{Manifest: &m, Digest: digest}
}

// Load reads and proves the current manifest.
func (f *Folder) Load() (Snapshot, error) {
	return f.load(filepath.Join(f.dir, "manifest.json"))
}

// LoadClosed reads and proves the manifest of an earlier migration.
func (f *Folder) LoadClosed(migration string) (Snapshot, error) {
	return f.load(filepath.Join(f.dir, "closed", migration+".json"))
}

// Closed lists the ids of earlier migrations.
func (f *Folder) Closed() ([]string, error) {
	names, err := f.listDocuments("closed")
	for i, name := range names {
		names[i] = strings.TrimSuffix(name, ".json")
	}
	return names, err
}

// listDocuments are the names of the documents in a folder of the folder, sorted. One that is
// not there holds none; one that cannot be read is an error, and not an empty one.
func (f *Folder) listDocuments(sub string) ([]string, error) {
	entries, err := os.ReadDir(filepath.Join(f.dir, sub))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var names []string
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), ".json") && !strings.HasPrefix(e.Name(), ".") { // macOS adds ._NAME files
			names = append(names, e.Name())
		}
	}
	return names, err
}

func (f *Folder) load(path string) (Snapshot, error) {
	var m Manifest
	digest, err := readManifest(path, &m)
	if errors.Is(err, fs.ErrNotExist) {
		return Snapshot{}, nil
	}
	if err != nil {
		return Snapshot{}, err
	}
	if m.GoalID != f.goal {
		return Snapshot{}, &TamperedError{File: filepath.Base(path), Detail: "it belongs to another goal"}
	}
	return Snapshot{Manifest: &m, Digest: digest}, m.VerifySteps()
}

// Save replaces the manifest that was read as old by m, durably, and returns it as
// read back. The caller holds the operator lock; the digest catches a stranger.
func (f *Folder) Save(old Snapshot, m *Manifest) (Snapshot, error) {
	now, err := f.Load()
	if err != nil {
		return now, err
	}
	if now.Digest != old.Digest {
		return now, ErrStale
	}
	if now.Manifest != nil && now.Manifest.MigrationID != m.MigrationID {
		if err := manifestFormat.write(filepath.Join(f.dir, "closed", now.Manifest.MigrationID+".json"), now.Manifest); err != nil {
			return now, err
		}
	}
	if m.Phase == PhasePlanned && (now.Manifest == nil || now.Manifest.MigrationID != m.MigrationID) {
		if err := f.clearSeenCommit(m.Target.Identity); err != nil {
			return now, err
		}
	}
	if slices.Contains(Schemas(), m.SchemaVersion) {
		m.SchemaVersion = m.oldestSchema()
	}
	before := m.Lead
	m.Lead = before.nextForManifest()
	if err := manifestFormat.write(filepath.Join(f.dir, "manifest.json"), m); err != nil {
		m.Lead = before // a step that is not on record must reach no server
		return now, err
	}
	return f.Load()
}

// Host holds what must not leave this host.
type Host struct {
	SchemaVersion string            `json:"schema_version"` // loopx_migrate_host_v1
	RuntimeRoot   string            `json:"runtime_root"`
	Registry      string            `json:"registry,omitempty"`
	StateFile     string            `json:"state_file,omitempty"` // of a migration of legacy files
	Targets       map[string]string `json:"targets,omitempty"`    // migration id to a store elsewhere
	Postgres      string            `json:"postgres,omitempty"`   // URL of the server, without a password
	Place         *Place            `json:"place,omitempty"`      // of a Goal that lies in such a server, too
	Left          *Left             `json:"left,omitempty"`       // of a host that worked in it and does no more
}

// Left is a Goal in a server that another host took out of there.
type Left struct {
	Name   string `json:"name"` // of the root that leads it, for people
	Server string `json:"server"`
	Tenant string `json:"tenant_id"`
}

// LoadHost reads host.json; a Goal that was never migrated has an empty one.
func (f *Folder) LoadHost() (Host, error) {
	var h Host
	err := hostFormat.read(filepath.Join(f.dir, "host.json"), &h)
	if errors.Is(err, fs.ErrNotExist) {
		return Host{SchemaVersion: hostSchema}, nil
	}
	return h, err
}

// SaveHost replaces host.json when it changes.
func (f *Folder) SaveHost(h Host) error {
	h.SchemaVersion = hostSchema
	return hostFormat.write(filepath.Join(f.dir, "host.json"), h)
}

// WriteTranslation stores the list of old revisions; writing the same list again changes nothing.
func (f *Folder) WriteTranslation(migration string, list []byte) error {
	path := f.TranslationFile(migration)
	if old, err := system.ReadFile(path); err == nil && string(old) == string(list) {
		return nil
	}
	if err := atomicfile.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return atomicfile.Replace(path, 0o600, list)
}

// Verify reads every document of the folder, not only those a command needs: earlier
// manifests, outcomes, grants.json, host.json. It returns how many there are, and every
// one that is not as it was written.
func (f *Folder) Verify() (documents int, err error) {
	readers := map[string]func(path string) error{
		"host.json":   func(path string) error { return hostFormat.read(path, new(Host)) },
		"seen.json":   func(string) error { _, err := f.Seen(); return err },
		"grants.json": func(string) error { _, _, err := f.LoadGrants(); return err },
		"closed":      func(path string) error { return manifestFormat.read(path, new(Manifest)) },
		"outcomes":    func(path string) error { _, err := f.readOutcome(path); return err },
	}
	var errs []error
	for _, sub := range []string{"", "closed", "outcomes"} {
		names, err := f.listDocuments(sub)
		errs = append(errs, err)
		for _, name := range names {
			read := readers[sub]
			if sub == "" {
				read = readers[name]
			}
			if read == nil {
				continue // the manifest of the open migration, which every command reads
			}
			documents++
			errs = append(errs, read(filepath.Join(f.dir, sub, name)))
		}
	}
	return documents, errors.Join(errs...)
}

// Reinstate makes the promoted migration current again that was so before one that was given up: only
// the current one can be rolled back. Any other record stays as it is.
func (f *Folder) Reinstate(m *Manifest) error {
	if m.Phase != PhaseAborted || m.Previous == "" {
		return nil
	}
	current, err := f.Load()
	if err != nil || current.Manifest == nil || current.Manifest.MigrationID != m.MigrationID {
		return err // it was reinstated before this command was asked again
	}
	previous, err := f.LoadClosed(m.Previous)
	if err != nil || previous.Manifest == nil {
		return err
	}
	previous.Manifest.Lead = current.Manifest.Lead // the server counted the aborted steps too
	_, err = f.Save(current, previous.Manifest)
	return err
}

// Close ends the migration of the manifest that was read as old, as one that was given up. It is kept as the
// others before it, and the Goal has no open record. Writing the same again changes nothing.
func (f *Folder) Close(old Snapshot) error {
	now, err := f.Load()
	if err != nil || now.Manifest == nil {
		return err
	}
	if now.Digest != old.Digest {
		return ErrStale
	}
	closed := *now.Manifest
	closed.Phase, closed.Intent = PhaseAborted, nil
	closed.SchemaVersion = closed.oldestSchema()
	if err := manifestFormat.write(filepath.Join(f.dir, "closed", closed.MigrationID+".json"), &closed); err != nil {
		return err
	}
	return atomicfile.Remove(filepath.Join(f.dir, "manifest.json"))
}
