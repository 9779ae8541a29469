package storeops

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/history"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// problemGone is the StoreCheck.Problem of a store that no longer exists.
const problemGone = "it is gone"

// ManifestCheck is the result of verifying a manifest against the stores that it describes.
type ManifestCheck struct {
	Manifest *manifest.Manifest
	Steps    int // number of steps in the manifest's verified chain
	// Documents counts the other records that were verified: stored outcomes and earlier manifests.
	Documents int
	Sides     []StoreCheck
	Files     []FileCheck
}

// StoreCheck is the result of verifying one store against the manifest.
type StoreCheck struct {
	Side string // "source", "target" or "quarantine"
	Kind authority.Kind
	// Where is the store's path relative to the runtime root, or "elsewhere" for a path that the
	// operator chose.
	Where string
	// RetainedPrefix is the last cursor up to which the commits were checked against the manifest.
	RetainedPrefix authority.Cursor
	// Later counts the commits after RetainedPrefix, which only the store's own checksums cover.
	Later uint64
	// Problem says how the store differs from the manifest. It is empty if they agree.
	Problem string
	// Gone is set if the problem is that the store no longer exists.
	Gone bool
	// Pruned is set if the manifest records that prune removed the store.
	Pruned bool
	// Unread is why the store could not be read, or nil. Nothing is then known about it.
	Unread error
}

// VerifyManifest verifies the chain of the manifest's steps. It then checks the source, the target, the
// quarantined stores and every other file that the manifest has a digest for. A store's commits up to the
// recorded cursor must have the recorded digest. Later commits, which LoopX wrote after a promotion, are
// verified and counted. A store with no recorded commit is skipped. If a store or file cannot be read,
// VerifyManifest verifies the others, and returns their results with the first error. It changes nothing.
func (g *Goal) VerifyManifest(ctx context.Context) (ManifestCheck, error) {
	snap, err := g.Folder.Load()
	if err != nil {
		return ManifestCheck{}, err
	}
	m := snap.Manifest
	if m == nil {
		return ManifestCheck{}, history.ManifestMissing(g.Folder)
	}
	verified := ManifestCheck{Manifest: m, Steps: len(m.Steps)}
	if verified.Documents, err = g.Folder.Verify(); err != nil {
		return verified, err
	}
	if m.Source.Cursor != 0 {
		verified.addStore("source", m.Source.Kind, func() (StoreCheck, error) {
			return verifySourceOrTarget(ctx, g, m, Source)
		})
	}
	if m.Target.Cursor != 0 {
		name := "target"
		if records.IsExport(m) {
			name = "source"
		}
		verified.addStore(name, m.Target.Kind, func() (StoreCheck, error) {
			return verifySourceOrTarget(ctx, g, m, Target)
		})
	}
	for _, q := range m.Quarantine {
		verified.addStore("quarantine", q.Kind, func() (StoreCheck, error) { return verifyQuarantinedStore(ctx, g, m, q) })
	}
	verified.Files = g.verifyRecordedFiles(ctx, m)
	return verified, verified.firstReadError()
}

// addStore adds the result of verify. It does not wait a second time for a server that could not be read.
func (p *ManifestCheck) addStore(side string, kind authority.Kind, verify func() (StoreCheck, error)) {
	for _, earlier := range p.Sides {
		if kind == authority.KindPostgreSQL && earlier.Kind == kind && earlier.Unread != nil {
			p.Sides = append(p.Sides, StoreCheck{Side: side, Kind: kind, Where: string(kind), Unread: earlier.Unread})
			return
		}
	}
	found, err := verify()
	if err != nil {
		found = StoreCheck{Where: found.Where, Unread: err}
	}
	found.Side = side
	found.Kind = kind
	p.Sides = append(p.Sides, found)
}

func (p *ManifestCheck) firstReadError() (err error) {
	for _, s := range p.Sides {
		err = cmp.Or(err, s.Unread)
	}
	for _, f := range p.Files {
		err = cmp.Or(err, f.Unread)
	}
	return err
}

func verifySourceOrTarget(ctx context.Context, g *Goal, m *manifest.Manifest, role Role) (StoreCheck, error) {
	pinned := m.Source
	if role == Target {
		pinned = m.Target
	}
	store := g.Endpoint(m, role)
	ref, err := store.CurrentRef(driver.AccessReadOnly)
	if err != nil {
		return StoreCheck{}, err
	}
	if ref.Path != "" && wasPruned(m, role, ref) {
		return StoreCheck{Pruned: true}, nil
	}
	if postgres, is := store.(postgresStore); is {
		if ref, err = postgres.findQuarantine(ctx, ref); err != nil {
			return StoreCheck{Where: string(pinned.Kind)}, err
		}
	}
	found, err := verifyAgainstManifest(ctx, g, pinned, ref)
	if found.Gone && role == Source && m.Phase == manifest.PhasePromoted && ref.Path != "" {
		if retired, err := store.Ref(Retired, driver.AccessReadOnly); err == nil { // that is where it belongs
			found.Where = g.Where(retired)
		}
	}
	return found, err
}

// wasPruned reports whether prune has removed the store that a migration took out of use.
func wasPruned(m *manifest.Manifest, role Role, ref driver.Ref) bool {
	if role == Source {
		return m.Final() && m.Kept == nil || mayLackFrozenCopy(m) && !pathname.Exists(ref.Path)
	}
	step := m.Pruned("quarantine")
	return step != nil && step.Phase.Closed() && !m.Target.Elsewhere
}

// mayLackFrozenCopy reports whether prune may have removed the saved copy of Markdown files, as releases up to
// 0.4.0 did.
func mayLackFrozenCopy(m *manifest.Manifest) bool { return m.Final() || m.Pruned("frozen") != nil }

// verifyQuarantinedStore reads a quarantined store again. A file must have the recorded digest, and rows
// in a server the recorded checksum.
func verifyQuarantinedStore(ctx context.Context, g *Goal,
	m *manifest.Manifest, q manifest.Quarantined) (StoreCheck, error) {
	found := StoreCheck{Where: q.Where}
	if id, rows := strings.CutPrefix(q.Where, string(q.Kind)+":"); rows {
		return verifyQuarantineInServer(ctx, g, quarantineRef(g, m, q.Kind, id), q, found)
	}
	digest, size, err := DigestFile(filepath.Join(g.Place.Root(), filepath.FromSlash(q.Where)))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if found.Pruned = m.Pruned("quarantine") != nil; !found.Pruned {
			found.Gone = true
			found.Problem = problemGone
		}
		return found, nil
	case err != nil:
		return found, err
	case digest != q.SHA256 || size != q.Bytes:
		found.Problem = "its bytes are not those that were quarantined"
	}
	return found, nil
}

// quarantineRef returns a reference to the quarantine with the given id, in the server of the
// migration's source or target.
func quarantineRef(g *Goal, m *manifest.Manifest, kind authority.Kind, id string) driver.Ref {
	b := m.Source
	if m.Target.Kind == kind {
		b = m.Target
	}
	return postgresStore{baseStore{g: g, m: m, binding: b}}.quarantineRef(id)
}

// verifyQuarantineInServer verifies a Goal that is quarantined in a server. The audit checks every
// row against the chain of checksums. Comparing the last checksum with the manifest also exposes
// rows that were rewritten together with their checksums.
func verifyQuarantineInServer(ctx context.Context, g *Goal, ref driver.Ref,
	q manifest.Quarantined, found StoreCheck) (_ StoreCheck, err error) {
	store, err := g.Stores.Open(ctx, ref)
	if err != nil {
		return found, err
	}
	defer Closing(store, &err)
	lineage, err := g.Audit(ctx, store, nil, nil)
	switch class, _ := authority.ReasonOf(err); {
	case class == authority.ClassMissing:
		found.Gone = true
		found.Problem = problemGone + "; it was removed by hand"
		return found, nil
	case class == authority.ClassFailed && !diagnosis.IsUnread(err):
		found.Problem = err.Error()
		return found, nil
	case err != nil:
		return found, err
	}
	at, seal, err := readLastChecksum(ctx, g, ref)
	found.RetainedPrefix = lineage.End.Cursor
	switch {
	case err != nil:
	case at != q.Cursor || lineage.End.Cursor != q.Cursor:
		found.Problem = "it ends at cursor " + lineage.End.Cursor.String() + " and was quarantined at cursor " + q.Cursor.String()
	case seal != q.SHA256:
		found.Problem = "its rows and checksums are not those that were quarantined"
	}
	return found, err
}

// verifyAgainstManifest verifies a store's whole history, and compares it with the store's entry in
// the manifest up to the recorded cursor. Damage is reported in StoreCheck.Problem, not as an error.
func verifyAgainstManifest(ctx context.Context, g *Goal, pinned manifest.Binding, ref driver.Ref) (_ StoreCheck, err error) {
	found := StoreCheck{Where: g.Where(ref)}
	if pinned.Elsewhere {
		found.Where = "elsewhere"
	}
	store, err := g.Stores.Open(ctx, ref)
	if err != nil {
		return found, err
	}
	defer Closing(store, &err)
	through := authority.NewLogicalHash()
	lineage, err := g.Audit(ctx, store, nil, func(row authority.Row) error {
		if row.Cursor <= pinned.Cursor {
			through.Add(row)
			found.RetainedPrefix = row.Cursor
		}
		return nil
	})
	if class, _ := authority.ReasonOf(err); class == authority.ClassFailed && !diagnosis.IsUnread(err) || class == authority.ClassMissing {
		found.Problem = err.Error()
		return found, nil
	}
	if err != nil {
		return found, err
	}
	found.Later = uint64(max(lineage.End.Cursor, pinned.Cursor) - pinned.Cursor)
	switch {
	case lineage.End.Cursor == 0 && (lineage.Identity == "" || ref.Path != "" && !pathname.Exists(ref.Path)):
		found.Gone = true
		found.Problem = problemGone
	case lineage.Identity != pinned.Identity:
		found.Problem = "it has another identity than the one that was recorded"
	case lineage.End.Cursor < pinned.Cursor:
		found.Problem = "it ends at cursor " + lineage.End.Cursor.String() + ", before the recorded cursor " + pinned.Cursor.String()
	case through.Digest() != pinned.LogicalDigest:
		found.Problem = "its rows through cursor " + pinned.Cursor.String() + " are not the ones that were recorded"
	}
	return found, nil
}
