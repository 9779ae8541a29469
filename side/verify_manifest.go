package side

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/damage"
	"github.com/loopx-project/loopx-migrate/internal/pathname"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// problemGone is the SideProof.Problem of a store that no longer exists.
const problemGone = "it is gone"

// RecordProof is the result of verifying a manifest against the stores that it describes.
type RecordProof struct {
	Manifest *manifest.Manifest
	Steps    int // number of steps in the manifest's verified chain
	// Documents counts the other records that were verified: stored outcomes and earlier manifests.
	Documents int
	Sides     []SideProof
}

// SideProof is the result of verifying one store against the manifest.
type SideProof struct {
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
}

// ProveRecord verifies the chain of the manifest's steps. It then checks the source, the target and
// the quarantined stores against the manifest. A store's commits up to the recorded cursor must have
// the recorded digest. Later commits, which LoopX wrote after a promotion, are verified and counted.
// A store with no recorded commit is skipped. ProveRecord changes nothing.
func (g *Goal) ProveRecord(ctx context.Context) (RecordProof, error) {
	snap, err := g.Folder.Load()
	if err != nil {
		return RecordProof{}, err
	}
	m := snap.Manifest
	if m == nil {
		return RecordProof{}, hold.Refuse(hold.KindRefused, "manifest_missing", "this Goal was never migrated by loopx-migrate: there is no manifest to verify")
	}
	proof := RecordProof{Manifest: m, Steps: len(m.Steps)}
	if proof.Documents, err = g.Folder.Verify(); err != nil {
		return proof, err
	}
	for _, end := range []End{Source, Target} {
		pinned, name := m.Source, "source"
		if end == Target {
			pinned, name = m.Target, "target"
		}
		store := g.Store(m, end)
		ref, err := store.Now(AccessUntouched)
		if err != nil {
			return proof, err
		}
		if pinned.Cursor == 0 {
			continue
		}
		if ref.Path != "" && wasPruned(m, end, ref) {
			proof.Sides = append(proof.Sides, SideProof{Side: name, Kind: pinned.Kind, Pruned: true})
			continue
		}
		if postgres, is := store.(postgresStore); is {
			if ref, err = postgres.findQuarantine(ctx, ref); err != nil {
				return proof, err
			}
		}
		found, err := verifyAgainstManifest(ctx, g, name, pinned, ref)
		if err != nil {
			return proof, err
		}
		if found.Gone && end == Source && m.Phase == manifest.PhasePromoted && ref.Path != "" {
			if retired, err := store.Ref(Retired, AccessUntouched); err == nil { // that is where it belongs
				found.Where = g.Where(retired)
			}
		}
		proof.Sides = append(proof.Sides, found)
	}
	for _, q := range m.Quarantine {
		found, err := verifyQuarantinedStore(ctx, g, m, q)
		if err != nil {
			return proof, err
		}
		proof.Sides = append(proof.Sides, found)
	}
	return proof, nil
}

// wasPruned reports whether prune has removed the store that a migration took out of use. Only
// releases up to 0.4.0 removed the saved copy of Markdown files.
func wasPruned(m *manifest.Manifest, end End, ref Ref) bool {
	if end == Source {
		return m.Final() && (m.Kept == nil || !pathname.Exists(ref.Path))
	}
	step := m.Pruned("quarantine")
	return step != nil && step.Phase.Closed() && !m.Target.Elsewhere
}

// verifyQuarantinedStore reads a quarantined store again. A file must have the recorded digest, and rows
// in a server the recorded checksum.
func verifyQuarantinedStore(ctx context.Context, g *Goal, m *manifest.Manifest, q manifest.Quarantined) (SideProof, error) {
	found := SideProof{Side: "quarantine", Kind: q.Kind, Where: q.Where}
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
func quarantineRef(g *Goal, m *manifest.Manifest, kind authority.Kind, id string) Ref {
	b := m.Source
	if m.Target.Kind == kind {
		b = m.Target
	}
	return postgresStore{baseStore{g: g, m: m, binding: b}}.quarantineRef(id)
}

// verifyQuarantineInServer verifies a Goal that is quarantined in a server. The audit checks every
// row against the chain of checksums. Comparing the last checksum with the manifest also exposes
// rows that were rewritten together with their checksums.
func verifyQuarantineInServer(ctx context.Context, g *Goal, ref Ref, q manifest.Quarantined, found SideProof) (_ SideProof, err error) {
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
	case class == authority.ClassFailed && !damage.Unread(err):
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
// the manifest up to the recorded cursor. Damage is reported in SideProof.Problem, not as an error.
func verifyAgainstManifest(ctx context.Context, g *Goal, side string, pinned manifest.Binding, ref Ref) (_ SideProof, err error) {
	found := SideProof{Side: side, Kind: pinned.Kind, Where: g.Where(ref)}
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
	if class, _ := authority.ReasonOf(err); class == authority.ClassFailed && !damage.Unread(err) || class == authority.ClassMissing {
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
