package transfer

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/engine/localcopy"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// If the server's whole history is the beginning of the backup's, a restore appends the rest. Each commit is
// conditional on the one before, as an agent's is, so the server's history is valid wherever the restore ends. It
// therefore needs no fence and no record, and its plan omits the server's cursor, so that a repeat continues.

// factAppended is the result fact that counts the commits which the server got back.
const factAppended = "appended_commits"

// CaughtUpServer reports whether a restore has appended commits to the Goal in PostgreSQL.
func CaughtUpServer(r cutover.Result) bool { return r.Facts[factAppended] != "" }

// planCatchUp sets x.catchesUp, unless the commits that the server lacks were given up.
func (x *restore) planCatchUp(ctx context.Context) error {
	server := x.here.server
	if server.glance.Standby {
		return diagnosis.StandbyError(server.glance)
	}
	g := x.f.Goal()
	if err := reconcile.CheckMayAppend(ctx, g, storeops.LocateInServer(g, nil)); err != nil {
		return err
	}
	if err := x.checkOwnsServer(); err != nil {
		return err
	}
	if loss, err := x.describeAcceptedLoss(ctx); err != nil || loss != "" {
		x.unrestorable = "the backup's commits after cursor " + server.End().String() + " " + loss
		x.wasGivenUp = true
		return err
	}
	if x.history.unfitForServer != nil {
		return x.history.unfitForServer
	}
	x.catchesUp = true
	switch known := max(x.here.seen.Cursor, reconcile.ShownCursor(x.here.state)); {
	case known > x.history.End.Cursor:
		x.warnings = append(x.warnings, fmt.Sprintf("the file ends at cursor %s, and this host saw cursor %s, "+
			"so commits are still missing afterwards", x.history.End.Cursor, known))
	case known <= server.End() && !x.isFromLocalCopy() && !x.isFromFolder(ctx): // that has a hold
		x.warnings = append(x.warnings,
			"this host has seen none of the commits that the server lacks; make sure that they are not from a test copy")
	}
	return nil
}

func (x *restore) isFromLocalCopy() bool { return x.history.Identity == localcopy.Identity(x.goal.ID) }

// checkOwnsServer keeps a test copy, whose record may still name the original's database, from appending there.
func (x *restore) checkOwnsServer() error {
	server := x.here.server.glance
	root, isCopied, err := x.f.Folder.Root()
	if err != nil || server.Lead == "" {
		return err
	}
	hasLostTakeover := x.f.Folder.Supersedes(root, server.Lead) && !records.WasDetached(x.f.Folder)
	if !isCopied && (server.Lead == root.ID || hasLostTakeover) {
		return nil
	}
	const remedy = "if the server has lost these commits, restore the file on the host that owns the Goal"
	x.betterRecovery = []states.NextStep{x.here.status.Position.Remedy(remedy, request.Request{Command: "status"})}
	return failure.Refuse(failure.KindRefused, hold.LedElsewhere,
		"only %s, which owns the Goal, may append the file's commits to the server", server.LeadName).WithRemedy(remedy)
}

// describeAcceptedLoss returns "" unless a host may have given up the backup's commits that the server lacks.
func (x *restore) describeAcceptedLoss(ctx context.Context) (string, error) {
	const givenUp = "include some that were given up"
	if isReserved, err := x.hasServerReservedMissingCommits(ctx); err != nil || isReserved {
		return givenUp, err
	}
	if x.findLastKeptCommit() == x.history.End.Cursor {
		return "", nil
	}
	if err := x.countRevivedCommits(ctx); err != nil {
		return "", err
	}
	accepted := x.listAcceptedHolds()
	if x.revived > 0 || slices.ContainsFunc(accepted, x.namesMissingCommits) {
		return givenUp, nil
	}
	if i := slices.IndexFunc(accepted, x.mayCoverMissingCommits); i >= 0 {
		return "may " + givenUp + " when " + accepted[i].Hold + " was accepted (docs/lost-server.md)", nil
	}
	return "", nil
}

func (x *restore) hasServerReservedMissingCommits(ctx context.Context) (isReserved bool, err error) {
	missing := x.history.operations[x.here.server.End():]
	err = x.f.Goal().With(ctx, x.here.server.Ref, func(store authority.History) (err error) {
		if server, able := store.(driver.ReservationReader); able {
			isReserved, err = server.HasReserved(ctx, missing)
		}
		return err
	})
	return isReserved, err
}

func (x *restore) findLastKeptCommit() authority.Cursor {
	var inServer authority.Cursor
	if x.here.server != nil {
		inServer = x.here.server.End()
	}
	return reconcile.FindLastKeptCommit(x.history.operations, inServer, x.here.seen)
}

func (x *restore) listAcceptedHolds() []manifest.Accepted {
	return reconcile.ListAcceptedHolds(x.f.Folder, x.here.status.Manifest)
}

func (x *restore) namesMissingCommits(a manifest.Accepted) bool {
	return reconcile.NamesMissingCommits(a, x.findLastKeptCommit(), x.history.End.Cursor)
}

func (x *restore) mayCoverMissingCommits(a manifest.Accepted) bool {
	return reconcile.MayCoverMissingCommits(a, x.findLastKeptCommit(), x.here.status.Manifest)
}

// noteIfUnfitForServer remembers the first commit that could not be appended to the server.
func (x *restore) noteIfUnfitForServer(row authority.Row) {
	server := x.here.server
	if server == nil || row.Cursor <= server.End() || x.history.unfitForServer != nil {
		return
	}
	if unfit := x.f.Stores.Unholdable(server.Ref, row); len(unfit) > 0 {
		x.history.unfitForServer = failure.Refuse(failure.KindRefused, "goal_in_server",
			"commit %s of the backup does not fit into PostgreSQL: %s", row.Cursor, unfit[0].Detail).
			WithRemedy("move the Goal out with rollback or cutover first")
	}
}

func (x *restore) describeCatchUp() {
	end := x.here.server.End()
	x.addNote("History", fmt.Sprintf("stays in PostgreSQL, which gets back %s after commit %s",
		human.Count(x.history.End.Cursor-end, "commit"), end))
}

// catchUpServer appends the missing commits, and then restores the other parts.
func (x *restore) catchUpServer(ctx context.Context, op cutover.Operation) (cutover.Result, error) {
	var appended authority.Cursor
	// Otherwise this host's agents would write as soon as the commits that they saw are back.
	err := withLoopXLocks(ctx, x.f, x.stateFile, CommandRestore, func() (err error) {
		appended, err = x.appendToServer(ctx)
		return err
	})
	if err == nil {
		err = x.compareAfterCatchUp(ctx)
	}
	var result cutover.Result
	if err == nil {
		result, err = x.installNonStoreParts(ctx, op)
	}
	if err != nil {
		if appended > 0 {
			result.Effect = "the server got back " + human.Count(appended, "commit") + " before the restore ended"
		}
		return result, err
	}
	delete(result.Facts, FactStore)
	delete(result.Facts, FactParts)
	result.Facts[factAppended] = appended.String()
	result.Facts["cursor"] = x.history.End.Cursor.String()
	if x.isFromLocalCopy() {
		result.Notes = append(result.Notes, newNote("Copy",
			"import --all follows on by itself; if the copy of one Goal has stopped, start it again"))
	}
	return result, nil
}

// appendToServer commits from the staged store, which unlike the backup cannot have changed since it was compared.
func (x *restore) appendToServer(ctx context.Context) (appended authority.Cursor, err error) {
	g, server := x.f.Goal(), x.here.server
	ref := server.Ref
	ref.Access = driver.AccessWrite
	last := server.glance.End
	err = g.With(ctx, ref, func(store authority.History) error {
		_, err := g.Reread(ctx, x.store, nil, func(row authority.Row) (err error) {
			if row.Cursor <= server.End() {
				return nil
			}
			last, err = store.Commit(ctx, authority.CommitRequest{
				Expected:    last.Revision,
				OperationID: row.OperationID,
				Events:      row.Events,
				Projection:  row.Projection,
				Receipts:    row.Receipts,
			})
			if err == nil {
				appended++
			}
			return err
		})
		return err
	})
	if errors.Is(err, authority.ErrConflict) {
		end := server.End() + appended
		err = failure.Refuse(failure.KindConflict, "plan_changed",
			"another writer has committed to the server after cursor %s, so %s of the file could not be appended",
			end, human.Count(x.history.End.Cursor-end, "commit")).WithRemedy("stop the agents of every host")
	}
	return appended, err
}

func (x *restore) compareAfterCatchUp(ctx context.Context) error {
	digest, _, err := x.f.Goal().DigestThrough(ctx, x.here.server.Ref, x.history.End.Cursor)
	if err != nil || digest == x.history.Logical {
		return err
	}
	return failure.Refuse(failure.KindUnproved, "read_back_differs", "the server's history differs from the restored one").
		WithRemedy("keep the file, and find out whether the server has failed over again")
}

// adviseAfterCatchUp returns the steps without which agents cannot use the server, or nil.
func (x *restore) adviseAfterCatchUp(ctx context.Context) ([]states.NextStep, error) {
	var err error
	if x.f.Registration, err = fence.ReadRegistry(x.open.Registry, x.open.GoalID); err != nil {
		return nil, err
	}
	status, err := x.f.Status(ctx)
	if err != nil {
		return nil, err
	}
	if !status.Position.Live() {
		return status.Next, nil
	}
	if reconcile.CheckDatabase(ctx, x.f.Goal(), status.Manifest, "").SuggestsNewAddress() {
		need := reconcile.AdviseRecordingAddress(pgurl.Conceal(x.f.Server))
		return []states.NextStep{status.Position.Remedy(need, request.Request{Command: "status"})}, nil
	}
	return nil, nil
}
