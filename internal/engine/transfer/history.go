package transfer

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"
	"uuid"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/bootstrap"
	"github.com/loopx-project/loopx-migrate/export"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// backupHistory is the result of verifying a backup's commits.
type backupHistory struct {
	authority.Lineage
	head       authority.Canonical
	firstEvent canonical.Map    // the first event of the first commit
	workEnd    authority.Cursor // the last commit that does more than skip lease epochs
	// digests and operations are kept only if this host has something to compare them with.
	digests    reconcile.History
	operations []string
	// differsFromSeen is set if the backup has another commit at the last cursor that this host saw.
	differsFromSeen bool
	// unfitForServer is the refusal of a commit that the Goal's server lacks and cannot hold, or nil.
	unfitForServer error
	// imported is the manifest of the import in the stage, if the backup is of Markdown files.
	imported *manifest.Manifest
}

// stagedFlow returns an engine for the staged copy of the Goal, to which no other process writes.
func (x *restore) stagedFlow() *cutover.Flow {
	f, place := x.f, x.stage.Place
	staged := &cutover.Flow{Place: place, Folder: manifest.Open(place), Stores: f.Stores, Clock: f.Clock, LockWait: f.LockWait, Principal: manifest.Principal(),
		Registration: fence.Registration{StateFile: x.stage.StateFile()}}
	if f.LoopX != nil { // LoopX must not work on a backup before its commands are accepted
		staged.LoopX = f.LoopX.In(f.Registration.Project).ByTable()
	}
	if entry, found := markdown.RegistryEntry([]byte(`{"goals":[`+string(x.goal.Entry.JSON())+`]}`), x.goal.ID, ""); found {
		staged.Registration.Agents = entry.Agents
	}
	return staged
}

// withHistory opens the backup's history and calls read with it.
func (x *restore) withHistory(ctx context.Context, read func(authority.Auditor) error) (err error) {
	if x.contents.Archive == "" {
		g, kind := x.stagedFlow().Goal(), x.contents.Kind
		if kind == authority.KindLegacy {
			kind = authority.KindSQLite // the Markdown files were imported into SQLite
		}
		return g.With(ctx, g.Ref(kind, driver.AccessReadOnly), func(store authority.History) error { return read(store) })
	}
	archive, err := export.OpenArchive(x.contents.Archive)
	if err != nil {
		return err
	}
	defer storeops.Closing(archive, &err)
	return read(archive)
}

// readHistory verifies every commit of the backup. It returns false if holds prevent the import of Markdown files.
func (x *restore) readHistory(ctx context.Context) (read bool, err error) {
	if x.contents.Kind == authority.KindLegacy {
		if imported, err := x.importMarkdown(ctx); !imported {
			return false, err
		}
	} else if x.r.HandoffMode != "" {
		return false, failure.Refuse(failure.KindUsage, "flag_without_effect", "--handoff-mode applies only to a backup of Markdown files")
	}
	h := &x.history
	var unwritten error
	err = x.withHistory(ctx, func(source authority.Auditor) (err error) {
		reading := &historyReader{Auditor: source, x: x, rows: authority.NewLogicalHash()}
		if !x.r.Execute {
			h.Lineage, err = reading.Audit(ctx, nil, nil)
			return err
		}
		// Verifying an archive is most of the work, so the execution fills the staged store in the same pass.
		h.Lineage, unwritten = x.copyHistory(ctx, reading)
		return reading.defect
	})
	_, ofStore := errors.AsType[*authority.Error](err)
	switch {
	case ofStore && ctx.Err() == nil:
		return false, &failure.Refusal{Kind: failure.KindRefused, Reason: "backup_invalid", Err: err,
			Sentence: "the Goal's history in the backup is damaged: " + failure.AsRefusal(err).Sentence}
	case err != nil || unwritten != nil:
		return false, cmp.Or(err, unwritten)
	case h.End.Cursor == 0:
		return false, failure.Refuse(failure.KindRefused, "backup_lacks_history", "the store in the backup has no commit").
			WithRemedy("use another backup")
	case canonical.Text(canonical.Member(h.head, "goal_id")) != x.goal.ID:
		return false, failure.Refuse(failure.KindRefused, "backup_invalid", "the history in the backup is that of another Goal")
	}
	x.plan.Source.Cursor = h.End.Cursor
	if x.contents.Kind != authority.KindLegacy { // an import's commit contains the time, so its digest varies
		x.plan.Source.Logical = h.Logical
	}
	// These holds would block a migration, where the Goal can be repaired first. A backup cannot be repaired, so
	// they are only warnings.
	for _, found := range hold.ByKind(hold.Head(h.head, x.goal.ID, "")) {
		x.addNote("Warning", found.Code+" ("+found.Examples()+"): "+found.Means())
	}
	return true, nil
}

// historyReader wraps the backup's history, and fills in x.history while it is read.
type historyReader struct {
	authority.Auditor
	x    *restore
	rows *authority.LogicalHash
	// defect is an error in the backup, as opposed to an error that the visitor returned.
	defect error
}

// Audit verifies the history. It records each row and then passes it to visit, which may be nil.
func (r *historyReader) Audit(ctx context.Context, from *authority.Bookmark, visit func(authority.Row) error) (authority.Lineage, error) {
	var visited error
	lineage, err := r.Auditor.Audit(ctx, from, func(row authority.Row) error {
		if err := r.recordRow(row); err != nil || visit == nil {
			return err
		}
		visited = visit(row)
		return visited
	})
	if visited == nil {
		r.defect = err
	}
	return lineage, err
}

func (r *historyReader) recordRow(row authority.Row) error {
	x, h := r.x, &r.x.history
	if unfit := hold.UnholdableInSQLite(row); len(unfit) > 0 { // this also bounds the state in memory
		return failure.Refuse(failure.KindRefused, unfit[0].Code, "commit %s does not fit into SQLite: %s", row.Cursor, unfit[0].Detail)
	}
	x.noteIfUnfitForServer(row)
	if row.Cursor == 1 {
		for event := range canonical.Elements(slices.Clone(row.Events)) {
			h.firstEvent = canonical.MapOf(event)
			break
		}
	}
	if len(x.here.copies) > 0 || x.here.highestCursor > 0 || x.here.lastServer.Tenant != "" {
		r.rows.Add(row)
		h.digests = append(h.digests, r.rows.Digest())
		h.operations = append(h.operations, row.OperationID)
	}
	h.differsFromSeen = h.differsFromSeen || reconcile.DiffersFromSeen(row, x.here.seen)
	if !reconcile.IsEpochCommit(row.OperationID) {
		h.workEnd = row.Cursor
	}
	h.head = append(h.head[:0], row.Projection...)
	const everyRows = 256
	if row.Cursor%everyRows == 0 {
		x.f.Goal().ReportProgress(progress.Report{Act: "verify", Arm: string(kindBackup), Done: uint64(row.Cursor)})
	}
	return nil
}

// copyHistory copies the history into the staged store. The store's identity is random, so that running the same
// command on two machines gives two different identities.
func (x *restore) copyHistory(ctx context.Context, source authority.Auditor) (lineage authority.Lineage, err error) {
	x.store = stagedStore(x.stage, storeops.MintIdentity(authority.KindSQLite, x.goal.ID, uuid.NewV4().String()))
	candidate, err := x.f.Stores.Candidate(ctx, x.store)
	if err != nil {
		return lineage, err
	}
	defer storeops.Closing(candidate, &err)
	return bootstrap.Copy(ctx, source, nil, candidate, nil)
}

// importMarkdown runs cutover in the stage. Its holds become those of the restore.
func (x *restore) importMarkdown(ctx context.Context) (imported bool, err error) {
	if err := faultio.MkdirAll(x.stage.Place.Root(), 0o700); err != nil {
		return false, err
	}
	flow := x.stagedFlow()
	if retained := x.contents.Retained; retained != nil { // cutover begins with the history that the last manifest names
		earlier := &manifest.Manifest{SchemaVersion: manifest.SchemaVersion, MigrationID: "backup", GoalID: x.goal.ID, Phase: manifest.PhaseAborted,
			Source: manifest.Binding{Kind: authority.KindLegacy}, Target: manifest.Binding{Kind: authority.KindSQLite}, Retained: retained}
		if _, err := flow.Folder.Save(manifest.Snapshot{}, earlier); err != nil {
			return false, err
		}
	}
	r := request.Request{Command: request.CommandCutover, OperationID: x.id, To: request.Target{Kind: authority.KindSQLite},
		WritersStopped: true, HandoffMode: x.r.HandoffMode, MaxStall: time.Hour}
	preview, err := flow.Run(ctx, r)
	if preview.Plan == nil {
		return false, err
	}
	holds := slices.DeleteFunc(slices.Clone(preview.Plan.Holds), func(h hold.Hold) bool { return h.Code == hold.WritersRunning })
	x.plan.Holds, x.plan.Mode = append(x.plan.Holds, holds...), preview.Plan.Mode
	if slices.ContainsFunc(holds, func(h hold.Hold) bool { return h.Code == hold.ModeUnsaid }) {
		x.suggestedMode = storeops.SuggestMode(flow.Goal())
	}
	if r.Accept = acceptancesFor(x.r.Accept, holds); len(r.Accept) > 0 {
		preview, err = flow.Run(ctx, r)
	}
	if preview.Plan != nil && cutover.CheckHolds(*preview.Plan) != nil {
		return false, nil
	} else if err != nil {
		return false, err
	}
	if _, err = flow.Run(ctx, preview.Next[0].Do); err != nil {
		return false, err
	}
	done, err := flow.Folder.Load()
	x.history.imported = done.Manifest
	return err == nil, err
}

// coordinationFromHead builds the coordination settings from the agents that a head names, for a backup without a
// registry entry.
func coordinationFromHead(projection authority.Canonical) registry.Object {
	var names []string
	for list, keys := range map[string][]string{"todos": {"claimed_by", "bound_agent", "blocks_agent", "last_actor_agent_id"}, "leases": {"owner"}} {
		for item := range canonical.Elements(canonical.Member(projection, list)) {
			for _, key := range keys {
				if name := canonical.Text(canonical.Member(item, key)); name != "" && name != "loopx-migrate" {
					names = append(names, name)
				}
			}
		}
	}
	slices.Sort(names)
	var coordination registry.Object
	if list, err := manifest.Encode(slices.Compact(names)); err == nil && len(names) > 0 {
		coordination.Set("registered_agents", list)
		coordination.SetText("agent_model", "peer_v1")
	}
	return coordination
}
