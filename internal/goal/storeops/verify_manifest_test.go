package storeops

import (
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/manifest"
)

func TestGoalWithoutAManifestIsNotVerified(t *testing.T) {
	place, err := authority.NewPlace(t.TempDir(), "goal")
	if err != nil {
		t.Fatal(err)
	}
	g := &Goal{Place: place, Folder: manifest.Open(place)}
	if _, err := g.VerifyManifest(t.Context()); failure.AsRefusal(err).Reason != "manifest_missing" {
		t.Errorf("got %v, want manifest_missing", err)
	}
}
