package manifest

import (
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
)

// Export describes an open export to Markdown files. An export runs the steps of a rollback, so its manifest has the
// files as its source, and the store as a target that counts as promoted. No such migration took place. The manifest
// therefore has an intent until the export is finished, and does not stay current if the export is undone.
type Export struct {
	// Selector is the store's selector. A journal may have none, and LoopX 1.2.0 accepts none for it.
	Selector Selector `json:"store_selector"`
	// WriterFence is the digest of the writer fence that the export lifts.
	WriterFence authority.Digest `json:"writer_fence_sha256"`
	// Replaced is the migration whose manifest was current when the export began.
	Replaced string `json:"replaced,omitempty"`
}

// CloseExport stores the manifest of an undone export among the closed ones. It then makes replaced current again,
// or leaves no current manifest if that is nil. Until that last effect, the export is still open.
func (f *Folder) CloseExport(old Snapshot, undone, replaced *Manifest) error {
	now, err := f.Load()
	if err != nil {
		return err
	}
	if now.Digest != old.Digest {
		return ErrStale
	}
	undone.SchemaVersion = undone.oldestSchema()
	undone.Lead = undone.Lead.nextForManifest()
	if err := manifestFormat.write(filepath.Join(f.dir, "closed", undone.MigrationID+".json"), undone); err != nil {
		return err
	}
	current := filepath.Join(f.dir, "manifest.json")
	if replaced == nil {
		return atomicfile.Remove(current)
	}
	if undone.UsesServer() {
		replaced.Lead = undone.Lead // the server has counted the export's steps too
	}
	return manifestFormat.write(current, replaced)
}
