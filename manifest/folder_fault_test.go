//go:build faultinject

package manifest

import (
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
)

// A command must not go on to change a store if its step was not recorded.
func TestSaveFailsWhenTheDiskLosesTheNewManifest(t *testing.T) {
	f := newFolder(t)
	old := save(t, f, Snapshot{}, newManifest(t, "mig-1", PhasePlanned))
	faultio.Interpose(func(e faultio.Effect) error {
		if e.Kind == "rename" {
			return nil // report success, but do nothing
		}
		return e.Do()
	})
	defer faultio.Interpose(nil)

	_, err := f.Save(old, newManifest(t, "mig-1", PhaseFrozen))

	requireTampered(t, err, "manifest.json")
}
