package cutover

import (
	"context"
	"strconv"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/fenceid"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// A cutover to the Markdown files is an export. It has no steps of its own: its manifest describes the Goal as if it
// had been migrated from the files, and the steps run as that migration's rollback (see manifest.Export).

// isExport reports whether a request is a cutover to the Markdown files.
func isExport(r request.Request) bool {
	return r.Command == request.CommandCutover && !storename.KeepsHistory(r.To.Kind)
}

// checkTarget refuses a target that the command cannot have, and the options that an export would ignore.
func checkTarget(r request.Request) error {
	switch {
	case !isExport(r):
		return hold.Selectable(r.To.Kind)
	case r.HandoffMode != "":
		return failure.Refuse(failure.KindUsage, "flag_without_effect",
			"--handoff-mode does not apply to an export: the Markdown files keep their own mode")
	case len(r.Demand.Flags()) > 0 || r.Demand.Rehearsed != nil:
		return failure.Refuse(failure.KindUsage, "flag_without_effect",
			"an export to the Markdown files takes neither a rehearsal nor a qualification")
	}
	return nil
}

// planExport plans a cutover to the Markdown files. Unlike a rollback, it has no retired store to fall back on, and so
// refuses a store that does not verify.
func (pl planner) planExport(ctx context.Context) (Plan, error) {
	p := pl.newPlan()
	if err := checkSupportedMove(pl.seen, p); err != nil {
		return p, err
	}
	m, err := pl.newExportManifest(p.MigrationID)
	if err != nil {
		return p, err
	}
	if pl.f.Registration.StateFile, err = storeops.StateFileOf(pl.f.Goal(), m); err != nil {
		return p, err
	}
	installed, err := pl.f.env().FindLoopX(ctx)
	if err != nil {
		return p, err
	}
	back := pl
	back.r.Command = request.CommandRollback
	back.seen.Snapshot = manifest.Snapshot{Manifest: m}
	if p, err = back.planReturnToSource(ctx, back.newPlan(), installed); err != nil {
		return p, err
	}
	if storeops.FilesAreNewer(pl.f.Goal(), pl.seen.Snapshot.Manifest, authority.DigestOf(p.verifiedStore.Head)) {
		return pl.newPlan(), failure.Refuse(failure.KindRefused, storeops.WorkOutside,
			"the Markdown files hold newer work than the store, and an export would discard it").
			WithRemedy("run rollback, which keeps the files as they are")
	}
	m.Target = p.verifiedStore.Binding(m.Target)
	m.Copied = &manifest.Copied{Bookmark: m.Target.End, TargetDigest: m.Target.LogicalDigest}
	p.stallLimit = back.chooseStallLimit(ctx, &p, 0)
	p.Limits = map[string]string{"max_stall_ms": strconv.FormatInt(p.stallLimit.Milliseconds(), 10)}

	// The plan is that of the command that was typed.
	p.export = m
	p.Command = request.CommandCutover
	p.Phase = manifest.PhaseNone
	p.Source, p.Target = p.Target, p.Source
	p.Source.Identity = m.Target.Identity
	p.Notes = append(p.Notes, pl.f.previewNotesOnStorageTarget()...)
	if pl.f.Goal().HasLostOriginals(m) {
		const text = "the saved copy of the Markdown files is damaged or missing; rows that were never imported stay only if the state file still has them"
		p.Notes = append(p.Notes, Note{human.WarningLabel, text})
	}
	return p, nil
}

// newExportManifest returns the manifest with which an export begins, still without the store's last commit.
func (pl planner) newExportManifest(id string) (*manifest.Manifest, error) {
	writerFence, _, err := storeops.DigestFile(pl.f.Place.WriterFence())
	if err != nil {
		return nil, err
	}
	before := pl.seen.Snapshot
	export := &manifest.Export{Selector: pl.seen.Observation.Selector.Original(), WriterFence: writerFence}
	if before.Manifest != nil {
		export.Replaced = before.Manifest.MigrationID
	}
	now := pl.f.Now()
	return &manifest.Manifest{
		MigrationID: id,
		GoalID:      pl.f.Place.GoalID(),
		Phase:       manifest.PhasePromoted,
		Previous:    lastPromotedMigrationID(before),
		Lead:        before.Ownership(),
		Source:      manifest.Binding{Kind: pl.r.To.Kind},
		Target:      pl.seen.Authority(),
		Fence:       &manifest.Fence{ID: fenceid.OfRollback(id), FrozenAt: now},
		Promotion:   &manifest.Promotion{OperationID: pl.r.OperationID, PublishedAt: now, FullReread: true},
		Export:      export,
	}, nil
}

// previewNotesOnReturnToMarkdown names what stops working in the files, for an export and for a rollback.
func (pl planner) previewNotesOnReturnToMarkdown(p Plan) (notes []Note) {
	if storename.KeepsHistory(p.destinationKind()) {
		return nil
	}
	joined, err := gateway.JoinedHosts(pl.f.Place)
	if err != nil {
		joined = []string{"unknown (" + failure.FirstLine(err) + ")"}
	}
	if len(joined) > 0 {
		const text = ": agents on these joined hosts lose access until the Goal is in a store again"
		notes = append(notes, Note{"Hosts", strings.Join(joined, ", ") + text})
	}
	if p.verifiedStore != nil && hasAcceptanceChecks(p.verifiedStore.Head) {
		const text = "the Goal's acceptance checks stop applying until it is in a store again"
		notes = append(notes, Note{human.WarningLabel, text})
	}
	return append(notes, pl.previewNotesOnProse(p)...)
}

func hasAcceptanceChecks(projection authority.Canonical) bool {
	contract := canonical.Member(projection, "goal_acceptance")
	return !head.Absent(contract) && string(canonical.Member(contract, "enabled")) != "false"
}

// stageJournalIdentity writes the identity file with which an exported journal is read in quarantine.
func (d direction) stageJournalIdentity() error {
	if d.run.m.Export == nil || !d.from.Traits().HasNoFence {
		return nil
	}
	quarantined, err := d.from.Ref(storeops.Quarantine, driver.AccessReadOnly)
	if err != nil {
		return err
	}
	return d.run.g.Stores.AdoptIdentity(quarantined)
}

// finishExport completes step 11 of an export.
func (r *run) finishExport(ctx context.Context) {
	r.facts["exported_from"] = string(r.m.Target.Kind)
	r.evidence[records.WriterFenceEvidence] = r.m.Export.WriterFence.String()
	r.notes = r.f.dropStorageTarget(ctx)
}

// closeExport ends an export whose intent has been cleared. A finished one loses its key, so that earlier releases can
// read the manifest. An undone one is closed as an aborted migration, and gives way to the manifest that it replaced.
func (r *run) closeExport() error {
	open := r.m.Export
	if r.m.Phase == manifest.PhaseRolledBack {
		r.m.Export = nil
		err := r.saveManifest()
		if err != nil {
			r.m.Export = open
		}
		return err
	}
	undone := records.AsMigration(r.m)
	undone.Phase = manifest.PhaseAborted
	if r.m.Phase == manifest.PhaseAborted && r.direction().selectorNamesThirdStore(fence.ReadSelector(r.f.Place)) {
		return r.f.Folder.CloseExport(r.snap, undone, undone) // the replaced one no longer describes the Goal
	}
	var replaced manifest.Snapshot
	if open.Replaced != "" {
		var err error
		if replaced, err = r.f.Folder.LoadClosed(open.Replaced); err != nil {
			return err
		}
	}
	return r.f.Folder.CloseExport(r.snap, undone, replaced.Manifest)
}
