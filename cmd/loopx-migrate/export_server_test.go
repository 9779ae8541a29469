//go:build unix

package main

import (
	"path/filepath"
	"testing"

	"github.com/loopx-project/loopx-migrate/export"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func TestExportOfAPostgreSQLGoalWithoutFrom_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	s, dir := newServerCase(t, "62-restored-database-incarnation", "pg-res")
	g := s.flags(dir, "t1")
	s.migrateToServer(t, g, "t1")
	s.commitTo(t, "third")
	previewAndExecute(t, 0, withArgs(g, "export", "--to", "sqlite:"+filepath.Join(t.TempDir(), "goal.sqlite"))...)
	archive := filepath.Join(t.TempDir(), "goal.archive.jsonl")
	previewAndExecute(t, 0, withArgs(g, "export", "--to", "archive:"+archive)...)
	if seal, err := export.ProveArchive(t.Context(), archive); err != nil || seal.Lineage.End.Cursor != 3 {
		t.Errorf("the archive ends at cursor %s, want 3; %v", seal.Lineage.End.Cursor, err)
	}
}

func TestExportFindsTheTenantOfAPostgreSQLGoal(t *testing.T) {
	t.Parallel()
	m := newServerUserInPostgreSQL(t)
	for _, target := range []string{"sqlite:copy.db", "file:copy.json", "sqlite:other.db --tenant other"} {
		copied := m.ask("export --yes --to "+target).Want(t, 0, "The copy is done")
		m.Run(copied.Next(t)...).OK(t)
	}
}
