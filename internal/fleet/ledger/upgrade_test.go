package ledger_test

import (
	"testing"

	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"

	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
	"github.com/loopx-project/loopx-migrate/internal/test/ledgertest"
)

// The owner brings the tables to the next release. Programs of this one go on meanwhile, and can start anew.
func TestUpgrade(t *testing.T) {
	ctx, site := t.Context(), ledgertest.New(t, "north")
	before := site.As(t, "north")
	opens := func() string {
		l, err := ledger.Open(ctx, site.URL("north"))
		if err == nil {
			l.Close()
		}
		return ledgertest.Reason(err)
	}
	back := ledger.Later(t, "ALTER TABLE loopx_fleet.agent ADD colour text")
	if reason := opens(); reason != "fleet_older" {
		t.Error("the next release opens the old tables:", reason)
	}
	for _, want := range []int{4, 5} {
		if from, to, err := ledger.Install(ctx, site.URL(ledgertest.Owner)); err != nil || from != want || to != 5 {
			t.Fatalf("from %d to %d, %v", from, to, err)
		}
	}
	if reason := opens(); reason != "" {
		t.Error("the next release and its tables:", reason)
	}
	back()
	for _, l := range []*ledger.Ledger{before, site.As(t, "north")} {
		if err := l.Report(ctx, fleet.Agent{Host: "north"}, nil); err != nil {
			t.Error("an agent of the release before:", err)
		}
	}
	if _, err := site.As(t, ledgertest.Owner).Pool.Exec(ctx, "UPDATE loopx_fleet.version SET oldest = 5"); err != nil {
		t.Fatal(err)
	}
	if reason := opens(); reason != "fleet_newer" {
		t.Error("tables that a release cannot use:", reason)
	}
}

// River's tables are migrated also when those of the fleet are up to date.
func TestInstallMigratesRiver(t *testing.T) {
	t.Parallel()
	ctx, site := t.Context(), ledgertest.New(t)
	migrator, err := rivermigrate.New(riverpgxv5.New(site.As(t, ledgertest.Owner).Pool), &rivermigrate.Config{Schema: "loopx_fleet_river"})
	if err != nil {
		t.Fatal(err)
	}
	const version = "SELECT max(version)::text FROM loopx_fleet_river.river_migration"
	want := site.DB.Text(t, version)
	if _, err := migrator.Migrate(ctx, rivermigrate.DirectionDown, nil); err != nil || site.DB.Text(t, version) == want {
		t.Fatal(err)
	}
	if _, _, err := ledger.Install(ctx, site.URL(ledgertest.Owner)); err != nil || site.DB.Text(t, version) != want {
		t.Error("River was not migrated:", err)
	}
}
