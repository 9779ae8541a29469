package hold_test

import (
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
)

// TestBesideNamesWhatToMove: LoopX's prepare-import leaves a database and a selector, whose names are hashes.
func TestBesideNamesWhatToMove(t *testing.T) {
	place, err := authority.NewPlace(t.TempDir(), "kiln")
	if err != nil {
		t.Fatal(err)
	}
	const hash = "cdfe9ad58b46226d" // as LoopX 2.1.1 names the files of this Goal
	holds := hold.UnusedStores([]string{"database_not_authority", "provider_preselected"}, place)
	for i, want := range []string{"authority/sqlite-v0/authority-" + hash, "authority/provider-" + hash} {
		if !strings.Contains(holds[i].Detail, want) {
			t.Errorf("%s does not name %s", holds[i].Detail, want)
		}
	}
}
