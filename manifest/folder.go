package manifest

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
)

// ErrStale reports that a manifest was not replaced, because it changed after it was read.
var ErrStale = errors.New("the manifest changed since it was read")

// Folder is one Goal's migration folder.
type Folder struct {
	dir  string
	goal string
}

// Open returns the migration folder of a Goal. Nothing is created before the first write.
func Open(place authority.Place) *Folder {
	return &Folder{dir: place.Migration(), goal: place.GoalID()}
}

// checkPlace refuses the folder of the zero Place. It lies in the working directory, so the Goal would seem never to
// have been migrated, and no command would find what is written there.
func (f *Folder) checkPlace() error {
	if f.goal == "" {
		return errors.New("manifest.Open needs a Place from authority.NewPlace")
	}
	return nil
}

// setGoalID gives a document the folder's Goal if it names none. A document of another Goal could not be read again.
func (f *Folder) setGoalID(goalID *string) error {
	*goalID = cmp.Or(*goalID, f.goal)
	if *goalID != f.goal {
		return fmt.Errorf("the document's GoalID is %q, but the folder belongs to %q", *goalID, f.goal)
	}
	return nil
}

func (f *Folder) readDocument(in format, path string, document any) error {
	if err := f.checkPlace(); err != nil {
		return err
	}
	return in.read(path, document)
}

func (f *Folder) writeDocument(in format, path string, document any) error {
	if err := f.checkPlace(); err != nil {
		return err
	}
	return in.write(path, document)
}

// Dir returns the folder's path.
func (f *Folder) Dir() string { return f.dir }

// OperatorLock returns the path of the lock that loopx-migrate commands take to exclude each other.
func (f *Folder) OperatorLock() string { return filepath.Join(f.dir, "operator") }

// Staging returns the folder in which a migration's candidate is built.
func (f *Folder) Staging(migration string) string { return filepath.Join(f.dir, "staging", migration) }

// Retired returns the folder to which a promotion moves the source store.
func (f *Folder) Retired(migration string) string { return filepath.Join(f.dir, "retired", migration) }

// Frozen returns the folder that keeps a copy of the Markdown files as they were at the freeze.
func (f *Folder) Frozen(migration string) string { return filepath.Join(f.dir, "frozen", migration) }

// Retained returns the path of the archive that keeps the history, up to a cursor, after a rollback to
// Markdown files.
func (f *Folder) Retained(migration string, through authority.Cursor) string {
	return filepath.Join(f.dir, "retained", migration, through.String()+".archive.jsonl")
}

// Quarantine returns the folder for stores that an abort or a rollback took out of use, and for the empty database
// and the selector of a Goal that was created for SQLite.
func (f *Folder) Quarantine(migration string) string {
	return filepath.Join(f.dir, "quarantine", migration)
}

// TranslationFile returns the path of the file that lists the source's provider revision for every cursor.
func (f *Folder) TranslationFile(migration string) string {
	return filepath.Join(f.dir, "translation", migration+".jsonl")
}

// Snapshot is a manifest as it was read, with the digest that Save needs to detect concurrent changes.
// Manifest is nil for a Goal that was never migrated.
type Snapshot struct {
	Manifest *Manifest
	Digest   authority.Digest
}

// Phase returns the manifest's phase, or PhaseNone if there is no manifest.
func (s Snapshot) Phase() Phase {
	if s.Manifest == nil {
		return PhaseNone
	}
	return s.Manifest.Phase
}

// Ownership returns the manifest's Ownership, or nil if there is none.
func (s Snapshot) Ownership() *Ownership {
	if s.Manifest == nil {
		return nil
	}
	return s.Manifest.Lead
}

// ForPlanDigest returns the part of the snapshot that a plan digest covers. It omits the progress of a candidate
// that follows a live source, because that changes constantly.
func (s Snapshot) ForPlanDigest() Snapshot {
	if s.Manifest == nil || s.Manifest.Following == nil || s.Manifest.Phase != PhasePlanned {
		return s
	}
	m := *s.Manifest
	to := s.Manifest.Target
	m.Target = Binding{Kind: to.Kind, Identity: to.Identity, Tenant: to.Tenant, Elsewhere: to.Elsewhere}
	m.Copied = nil
	m.Following = nil
	m.Verdicts = nil
	m.Lead = nil
	digest, err := DigestOf(m)
	if err != nil {
		return s
	}
	return Snapshot{Manifest: &m, Digest: digest}
}

// Load reads and verifies the current manifest.
func (f *Folder) Load() (Snapshot, error) {
	return f.load(filepath.Join(f.dir, "manifest.json"))
}

// LoadClosed reads and verifies the manifest of an earlier migration.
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

// listDocuments returns the sorted names of the documents in a subfolder. A missing subfolder counts as
// empty; an unreadable one is an error.
func (f *Folder) listDocuments(sub string) ([]string, error) {
	if err := f.checkPlace(); err != nil {
		return nil, err
	}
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
	if err := f.checkPlace(); err != nil {
		return Snapshot{}, err
	}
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

// Save durably replaces the manifest old with m, and returns m as it was read back. The caller must hold
// the operator lock. If another program has changed the file anyway, Save returns ErrStale. An empty SchemaVersion
// or GoalID is filled in.
func (f *Folder) Save(old Snapshot, m *Manifest) (Snapshot, error) {
	if m == nil {
		return Snapshot{}, errors.New("Folder.Save needs a manifest")
	}
	now, err := f.Load()
	if err != nil {
		return now, err
	}
	if now.Digest != old.Digest {
		return now, ErrStale
	}
	if err := f.setGoalID(&m.GoalID); err != nil {
		return now, err
	}
	m.SchemaVersion = cmp.Or(m.SchemaVersion, SchemaVersion)
	if now.Manifest != nil && now.Manifest.MigrationID != m.MigrationID {
		closed := filepath.Join(f.dir, "closed", now.Manifest.MigrationID+".json")
		if err := manifestFormat.write(closed, now.Manifest); err != nil {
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
		m.Lead = before // a step id that was not saved must never be sent to a server
		return now, err
	}
	return f.Load()
}

// Host is host.json: the paths and addresses that must not be shared outside this host.
type Host struct {
	SchemaVersion string            `json:"schema_version"` // loopx_migrate_host_v1
	RuntimeRoot   string            `json:"runtime_root"`
	Registry      string            `json:"registry,omitempty"`
	StateFile     string            `json:"state_file,omitempty"` // set for a migration of Markdown files
	Targets       map[string]string `json:"targets,omitempty"`    // paths of non-default targets, by migration id
	Postgres      string            `json:"postgres,omitempty"`   // URL of the server, without a password
	Place         *RootIdentity     `json:"place,omitempty"`      // set for a Goal in such a server
	Left          *Left             `json:"left,omitempty"`       // set if another host moved the Goal out of it
}

// Left records that another host moved the Goal out of a server in which this host used it.
type Left struct {
	Name   string `json:"name"` // the display name of the runtime root that owns the Goal
	Server string `json:"server"`
	Tenant string `json:"tenant_id"`
}

// LoadHost reads host.json. It returns an empty Host for a Goal that was never migrated.
func (f *Folder) LoadHost() (Host, error) {
	var h Host
	err := f.readDocument(hostFormat, filepath.Join(f.dir, "host.json"), &h)
	if errors.Is(err, fs.ErrNotExist) {
		return Host{SchemaVersion: hostSchema}, nil
	}
	return h, err
}

// SaveHost durably replaces host.json.
func (f *Folder) SaveHost(h Host) error {
	h.SchemaVersion = hostSchema
	return f.writeDocument(hostFormat, filepath.Join(f.dir, "host.json"), h)
}

// WriteTranslation stores the list of the source's provider revisions. Writing the same list again changes
// nothing.
func (f *Folder) WriteTranslation(migration string, list []byte) error {
	if err := f.checkPlace(); err != nil {
		return err
	}
	path := f.TranslationFile(migration)
	if old, err := system.ReadFile(path); err == nil && string(old) == string(list) {
		return nil
	}
	if err := atomicfile.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return atomicfile.Replace(path, 0o600, list)
}

// Verify checks all documents in the folder except the current manifest: earlier manifests, outcomes,
// grants.json, host.json and seen.json. It returns their number, and an error for each one that is damaged
// or was edited.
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
				continue // skip the current manifest, which every command reads anyway
			}
			documents++
			errs = append(errs, read(filepath.Join(f.dir, sub, name)))
		}
	}
	return documents, errors.Join(errs...)
}

// Reinstate makes the previous, promoted migration current again after m was aborted, because only the
// current migration can be rolled back. It does nothing if m is nil, is not aborted or has no previous migration.
func (f *Folder) Reinstate(m *Manifest) error {
	if m == nil || m.Phase != PhaseAborted || m.Previous == "" {
		return nil
	}
	current, err := f.Load()
	if err != nil || current.Manifest == nil || current.Manifest.MigrationID != m.MigrationID {
		return err // an earlier run of this command has already reinstated it
	}
	previous, err := f.LoadClosed(m.Previous)
	if err != nil || previous.Manifest == nil {
		return err
	}
	left, entered := previous.Manifest.Source, m.Target
	differ := left.Identity != entered.Identity || left.Tenant != entered.Tenant
	twoServers := left.Tenant != "" && entered.Tenant != "" && differ
	if !twoServers {
		previous.Manifest.Lead = current.Manifest.Lead // the server counted the aborted steps too
	}
	_, err = f.Save(current, previous.Manifest)
	return err
}

// CloseMigration marks the migration in old as aborted and moves its manifest to the closed ones, so that the Goal
// has no current manifest. Repeating it changes nothing.
func (f *Folder) CloseMigration(old Snapshot) error {
	now, err := f.Load()
	if err != nil || now.Manifest == nil {
		return err
	}
	if now.Digest != old.Digest {
		return ErrStale
	}
	closed := *now.Manifest
	closed.Phase = PhaseAborted
	closed.Intent = nil
	closed.Export = nil
	closed.SchemaVersion = closed.oldestSchema()
	if err := manifestFormat.write(filepath.Join(f.dir, "closed", closed.MigrationID+".json"), &closed); err != nil {
		return err
	}
	return atomicfile.Remove(filepath.Join(f.dir, "manifest.json"))
}
