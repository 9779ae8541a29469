package manifest

import (
	"errors"
	"os"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
)

func TestManifestOfAnotherGoalIsRefused(t *testing.T) {
	f := newFolder(t)
	save(t, f, Snapshot{}, sampleManifest())
	place, err := authority.NewPlace(t.TempDir(), "another")
	if err != nil {
		t.Fatal(err)
	}
	other := Open(place)
	if err := os.CopyFS(other.Dir(), os.DirFS(f.Dir())); err != nil {
		t.Fatal(err)
	}
	snap, err := other.Load()
	if _, is := errors.AsType[*TamperedError](err); !is || snap.Manifest != nil {
		t.Errorf("got %+v, %v", snap.Manifest, err)
	}
}

func TestCloseKeepsAManifestThatChangedSinceItWasRead(t *testing.T) {
	f := newFolder(t)
	old := save(t, f, Snapshot{}, sampleManifest())
	frozen := sampleManifest()
	frozen.Phase = PhaseFrozen
	newer := save(t, f, old, frozen)
	if err := f.Close(old); !errors.Is(err, ErrStale) {
		t.Errorf("got %v, want ErrStale", err)
	}
	if now, err := f.Load(); err != nil || now.Digest != newer.Digest {
		t.Errorf("the manifest is now %+v, %v", now.Manifest, err)
	}
}

// A replayed abort names a migration that is no longer the current one.
func TestReinstateKeepsALaterMigration(t *testing.T) {
	f := newFolder(t)
	var current Snapshot
	for _, id := range []string{"mig-1", "mig-3"} {
		m := sampleManifest()
		m.MigrationID = id
		current = save(t, f, current, m)
	}
	if err := f.Reinstate(&Manifest{MigrationID: "mig-2", Phase: PhaseAborted, Previous: "mig-1"}); err != nil {
		t.Fatal(err)
	}
	if now, err := f.Load(); err != nil || now.Digest != current.Digest {
		t.Errorf("the manifest is now %+v, %v", now.Manifest, err)
	}
}
