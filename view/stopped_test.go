package view_test

import (
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/position"
	"github.com/loopx-project/loopx-migrate/view"
)

// One sentence says what became of a command that was stopped, whichever part of it was done.
func TestStopped(t *testing.T) {
	journal := position.StoreStatus{
		Where: position.WhereHome, Asked: true, Identity: "file:1", End: authority.Applied{Cursor: 5},
	}
	seen := position.Facts{A: journal, Observation: fence.Observation{Journal: true,
		WriterFence: fence.WriterFence{State: fence.WriterFenceEngaged}, Selector: fence.SelectorView{State: fence.SelectorAbsent}}}
	frozen := seen
	frozen.Selector = fence.SelectorView{State: fence.SelectorFrozen, Frozen: &fence.Frozen{MigrationID: "mig-1"}}
	record := func(phase manifest.Phase, died string) *manifest.Manifest {
		m := &manifest.Manifest{MigrationID: "mig-1", Phase: phase, Source: manifest.Binding{Kind: authority.KindFile, Identity: "file:1"},
			Target: manifest.Binding{Kind: authority.KindSQLite}, Copied: &manifest.Copied{}}
		if phase == manifest.PhasePlanned {
			m.Undone = []manifest.Undone{{Command: "cutover", OperationID: "op-1"}}
		}
		if died != "" {
			m.Intent = &manifest.Intent{Command: died, OperationID: "op-1"}
		}
		return m
	}
	for _, c := range []struct {
		command string
		execute bool
		record  *manifest.Manifest
		seen    position.Facts
		want    string
	}{
		{"cutover", false, nil, seen, "stopped: nothing was changed, and agents can work on crane"},
		{"freeze", true, nil, seen, "stopped: nothing was changed, and agents can work on crane"},
		{"cutover", true, record(manifest.PhasePlanned, ""), seen,
			"stopped: the cutover was undone, and its copy in SQLite is kept, and agents can work on crane"},
		{"import", true, record(manifest.PhaseFrozen, "import"), frozen,
			"stopped: the import is unfinished, and what it did so far is kept, and agents can neither read nor write crane"},
		{"compare", true, record(manifest.PhaseImported, ""), frozen,
			"stopped: nothing was changed, and agents can neither read nor write crane"},
	} {
		p := position.Locate(position.LoadedManifest{Manifest: c.record}, c.seen)
		got := view.Stopped("crane", cutover.Request{Command: c.command, OperationID: "op-1", Execute: c.execute}, cutover.Status{Manifest: c.record, Position: p, State: p.State()})
		if got != c.want {
			t.Errorf("%s: %q, want %q", c.command, got, c.want)
		}
	}
}
