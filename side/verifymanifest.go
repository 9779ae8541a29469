package side

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/pathname"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// problemGone is the problem of a file that is nowhere.
const problemGone = "it is gone, and no prune is on record"

// RecordProof is what proving a manifest against both stores has shown.
type RecordProof struct {
	Manifest *manifest.Manifest
	Steps    int // of the chain that was proved
	// Documents counts the others of the record that were read: outcomes, earlier manifests.
	Documents int
	Sides     []SideProof
}

// SideProof is one side of it.
type SideProof struct {
	Side string // source or target
	Kind authority.Kind
	// Where the store stands, relative to the runtime root; "elsewhere" for a path of the operator's.
	Where string
	// RetainedPrefix is through which cursor the rows were recomputed and equal.
	RetainedPrefix authority.Cursor
	// Later counts the rows after it, which the store's own chain proves.
	Later uint64
	// Problem is empty for a side that agrees.
	Problem string
	// Pruned is set for a store whose removal is on record.
	Pruned bool
}

// ProveRecord proves the manifest: the chain of its steps, and both stores against
// what it bound. Rows 1 to N are recomputed and must have the bound logical digest;
// later ones, which LoopX wrote after a promotion, are audited and counted. A side
// that was not bound yet is left out. It changes nothing.
func (g *Goal) ProveRecord(ctx context.Context) (RecordProof, error) {
	snap, err := g.Folder.Load()
	if err != nil {
		return RecordProof{}, err
	}
	m := snap.Manifest
	if m == nil {
		return RecordProof{}, hold.Refuse(hold.KindRefused, "manifest_missing", "this goal was never migrated by this tool: there is no manifest to verify")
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
		proof.Sides = append(proof.Sides, found)
	}
	for _, q := range m.Quarantine {
		found, err := verifyQuarantined(ctx, g, m, q)
		if err != nil {
			return proof, err
		}
		proof.Sides = append(proof.Sides, found)
	}
	return proof, nil
}

// wasPruned reports whether prune has removed the store that a migration left behind. Only
// release 0.4.0 and earlier removed Markdown files.
func wasPruned(m *manifest.Manifest, end End, ref Ref) bool {
	if end == Source {
		return m.Final() && (m.Kept == nil || !pathname.Exists(ref.Path))
	}
	step := m.Pruned("quarantine")
	return step != nil && step.Phase.Closed() && !m.Target.Elsewhere
}

// verifyQuarantined reads what was set aside again: a file to the last byte, the rows in a
// database to the seal that was recorded.
func verifyQuarantined(ctx context.Context, g *Goal, m *manifest.Manifest, q manifest.Quarantined) (SideProof, error) {
	found := SideProof{Side: "quarantine", Kind: q.Kind, Where: q.Where}
	if id, rows := strings.CutPrefix(q.Where, string(q.Kind)+":"); rows {
		return verifyQuarantinedRows(ctx, g, quarantineRef(g, m, q.Kind, id), q, found)
	}
	digest, size, err := DigestFile(filepath.Join(g.Place.Root(), filepath.FromSlash(q.Where)))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if found.Pruned = m.Pruned("quarantine") != nil; !found.Pruned {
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

// quarantineRef is what a database keeps of one side of a migration under an id.
func quarantineRef(g *Goal, m *manifest.Manifest, kind authority.Kind, id string) Ref {
	b := m.Source
	if m.Target.Kind == kind {
		b = m.Target
	}
	return postgresStore{baseStore{g: g, m: m, binding: b}}.quarantineRef(id)
}

// verifyQuarantinedRows audits what a database keeps set aside. The audit proves every row up to the
// last seal, and the record holds which seal that was, so that rows and checksums that were
// rewritten together are seen as well.
func verifyQuarantinedRows(ctx context.Context, g *Goal, ref Ref, q manifest.Quarantined, found SideProof) (_ SideProof, err error) {
	store, err := g.Stores.Open(ctx, ref)
	if err != nil {
		return found, err
	}
	defer Closing(store, &err)
	lineage, err := g.Audit(ctx, store, nil, nil)
	switch class, _ := authority.ReasonOf(err); {
	case class == authority.ClassMissing:
		found.Problem = "it is gone; it was removed by hand"
		return found, nil
	case class == authority.ClassFailed:
		found.Problem = err.Error()
		return found, nil
	case err != nil:
		return found, err
	}
	at, seal, err := lastSeal(ctx, g, ref)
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

// verifyAgainstManifest audits one store from its beginning and compares its rows through N with
// what was bound. Damage is a finding of the proof, not an error of it.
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
	if class, _ := authority.ReasonOf(err); class == authority.ClassFailed || class == authority.ClassMissing {
		found.Problem = err.Error()
		return found, nil
	}
	if err != nil {
		return found, err
	}
	found.Later = uint64(max(lineage.End.Cursor, pinned.Cursor) - pinned.Cursor)
	switch {
	case lineage.Identity == "" && lineage.End.Cursor == 0:
		found.Problem = problemGone
	case lineage.Identity != pinned.Identity:
		found.Problem = "it is another incarnation than the one that was recorded"
	case lineage.End.Cursor < pinned.Cursor:
		found.Problem = "it ends at cursor " + lineage.End.Cursor.String() + ", before the recorded cursor " + pinned.Cursor.String()
	case through.Digest() != pinned.LogicalDigest:
		found.Problem = "its rows through cursor " + pinned.Cursor.String() + " are not the ones that were recorded"
	}
	return found, nil
}
