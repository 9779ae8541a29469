package records

import (
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/fenceid"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// WriterFenceEvidence names, in the step of a finished export, the digest of the writer fence that it lifted.
const WriterFenceEvidence = "writer_fence"

// IsExport reports whether m, which may be nil, records an export to Markdown files in the form of a rollback. A
// finished export has no key of its own, so that earlier releases can read it. It differs from a rollback in that no
// migration has frozen its source.
func IsExport(m *manifest.Manifest) bool {
	if m == nil || m.Fence == nil || m.Source.Kind != authority.KindLegacy {
		return false
	}
	return fenceid.IsRollback(m.Fence.ID) && m.Source.Cursor == 0
}

// IsRollingBack reports whether the unfinished command runs the steps from the target to the source. m may be nil.
func IsRollingBack(m *manifest.Manifest) bool {
	if m == nil || m.Intent == nil {
		return false
	}
	return m.Intent.Command == "rollback" || (m.Export != nil && m.Intent.Command == "cutover")
}

// ExportsUnselectedJournal reports whether an export is open whose store was the authority without a selector. A
// missing selector then leads to that journal for as long as it is at its default location. m may be nil.
func ExportsUnselectedJournal(m *manifest.Manifest) bool {
	return m != nil && m.Export != nil && !m.Export.Selector.Present
}

// forwardPhases gives the phase of a migration that corresponds to each phase of an export.
var forwardPhases = map[manifest.Phase]manifest.Phase{
	manifest.PhasePromoted:     manifest.PhasePlanned,
	manifest.PhaseTargetFenced: manifest.PhaseFrozen,
	manifest.PhaseExported:     manifest.PhaseVerified,
	manifest.PhaseRolledBack:   manifest.PhasePromoted,
	manifest.PhaseAborted:      manifest.PhaseAborted,
}

// AsMigration describes an export as what happened: a migration from its store to the Markdown files. The steps keep
// their phases, which their digests cover. Any other manifest, and nil, is returned as it is.
func AsMigration(m *manifest.Manifest) *manifest.Manifest {
	if !IsExport(m) {
		return m
	}
	move := *m
	move.Source, move.Target = m.Target, m.Source
	move.Phase = forwardPhases[m.Phase]
	move.Export = nil
	move.Copied = nil
	move.Fence = nil
	move.Promotion = nil
	move.Rollback = nil
	back := m.Rollback
	if back == nil {
		return &move
	}
	move.Fence = &manifest.Fence{ID: back.FenceID, FrozenAt: back.FrozenAt, Probes: m.Fence.Probes}
	if back.RolledBackFrom.Cursor != 0 {
		move.Source = back.RolledBackFrom
	}
	if !back.Report.IsZero() {
		move.Verdicts = []manifest.Verdict{{
			Cursor:   move.Source.Cursor,
			Revision: move.Source.Revision,
			Logical:  move.Source.LogicalDigest,
			Report:   back.Report,
			Passed:   true,
			At:       back.FrozenAt,
		}}
	}
	if !back.RestoredAt.IsZero() {
		// The files and the archive together have the store's history.
		move.Target.Cursor = move.Source.Cursor
		move.Target.Transactions = move.Source.Transactions
		move.Target.Receipts = move.Source.Receipts
		move.Target.LogicalDigest = move.Source.LogicalDigest
		move.Promotion = &manifest.Promotion{
			OperationID: back.OperationID,
			PublishedAt: back.RestoredAt,
			StallMillis: back.StallMillis,
			FullReread:  true,
		}
	}
	return &move
}
