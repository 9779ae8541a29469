//go:build faultinject

package manifest

import (
	"errors"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/faultio"
)

// A step that is not on record must not go on to change a store.
func TestSaveFailsWhenTheDiskLosesTheNewManifest(t *testing.T) {
	f := newFolder(t)
	old := save(t, f, Snapshot{}, sampleManifest())
	faultio.Interpose(func(e faultio.Effect) error {
		if e.Kind == "rename" {
			return nil
		}
		return e.Do()
	})
	defer faultio.Interpose(nil)
	frozen := sampleManifest()
	frozen.Phase = PhaseFrozen
	_, err := f.Save(old, frozen)
	if _, is := errors.AsType[*TamperedError](err); !is {
		t.Errorf("got %v, want a failed read-back", err)
	}
}
