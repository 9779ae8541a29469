package stores_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/parity"
)

// Where a store is damaged, a comparison answers with that, also if the stores differ before the damage.
func TestComparisonOfADamagedStore(t *testing.T) {
	journal := func(seed uint64) driver.Ref {
		dir := t.TempDir()
		path, _ := fixture.FileV0(t, dir, goal, fixture.History(seed, 30, 3, 20))
		return driver.Ref{Kind: authority.KindFile, Goal: goal, Path: path, IdentityFile: filepath.Join(dir, "store-identity")}
	}
	whole, other, damaged := journal(1), journal(2), journal(3)
	text, err := os.ReadFile(damaged.Path)
	if err != nil {
		t.Fatal(err)
	}
	text[bytes.Index(text, []byte(`"provider_revision":"file:20:`))+len(`"provider_revision":"file:20:`)] ^= 1
	if err := os.WriteFile(damaged.Path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	g := storeops.Goal{Stores: stores.Opener{}}
	names := []string{"left", "right"}
	if report, err := g.Compare(t.Context(), parity.Options{}, names, whole, other); err != nil || report.Verdict != parity.Drifted {
		t.Errorf("stores that differ: %v, %s", err, report.Verdict)
	}
	for _, refs := range [][]driver.Ref{{damaged, whole}, {whole, damaged}} {
		report, err := g.Compare(t.Context(), parity.Options{}, names, refs...)
		if defect, is := errors.AsType[*authority.Error](err); !is || defect.Class != authority.ClassFailed || defect.Cursor != 20 || report.Verdict != "" {
			t.Errorf("%v, verdict %q", err, report.Verdict)
		}
	}
}
