// Package transfer implements the commands that back up, restore and hand over a Goal.
//
// It decides which file of a folder a restore takes, whether its commits are the Goal's (folder.go, unseen_commits.go),
// and whether it may be appended to a server (catch_up.go).
//
// A Goal consists of its history and of other parts: files, settings and instructions (see package parts). A
// restore unpacks the backup into a private folder, the stage, and compares each part with this host's version
// (restore.go; the rules are in compare.go). If the store is to be restored, it builds and verifies a new one,
// records its intent, and installs everything while the selector is frozen (build.go, install.go). Otherwise it
// writes only the other parts (partial.go). A hand-over freezes and fences the Goal, writes the file, records it,
// and only then gives the file its final name (handover.go). Both run through [cutover.Flow.Once]. Every change
// after the intent can be repeated, so resume runs the same code again.
package transfer

import (
	"context"
	"errors"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// The names of this package's commands.
const (
	CommandRestore = "restore"
	CommandExport  = "export"
)

// FactStore and FactParts are the result facts by which a restore reports that the store, or all other parts, are
// unchanged.
const (
	FactStore = "store"
	FactParts = "parts"
)

// kindBackup represents the backup file as the source or target of a plan.
const kindBackup authority.Kind = "backup"

// Pending reports whether resume and abort concern a restore or a hand-over, and not a migration.
func Pending(f *cutover.Flow) bool {
	open, err := transferlog.Open(f.Folder)
	return open != nil || err != nil
}

// Resume previews or finishes an interrupted restore, hand-over or abort of a hand-over.
func Resume(ctx context.Context, f *cutover.Flow, r request.Request) (cutover.Result, error) {
	var open *transferlog.Record
	result, err := f.Once(ctx, r, cutover.Action{
		Plan: func(context.Context) (p cutover.Plan, err error) {
			if open, err = transferlog.Open(f.Folder); err != nil {
				return p, err
			}
			if open == nil || open.State == transferlog.HandedOver {
				return p, failure.Refuse(failure.KindRefused, "nothing_to_resume", "no command on this Goal is unfinished")
			}
			return planToFinish(f, r, open), nil
		},
		Do: func(ctx context.Context, _ cutover.Operation) (cutover.Result, error) {
			return finishRecordedOperation(ctx, f, open)
		},
	})
	if open != nil && open.State == transferlog.Restored {
		return checkRestoreWithLoopX(ctx, f, open, result, err)
	}
	if err != nil && ctx.Err() == nil && open != nil && open.State == transferlog.Restoring && Pending(f) && !canResumeRestore(ctx, f, open) {
		result.Next = []states.NextStep{{Do: request.Request{Command: request.CommandAbort}}}
	}
	return result, err
}

func newPlan(f *cutover.Flow, r request.Request) cutover.Plan {
	return cutover.Plan{SchemaVersion: cutover.PlanSchema, Command: r.Command, GoalID: f.Place.GoalID(), OperationID: r.OperationID,
		Limits: map[string]string{"runtime_root": request.Target{Path: f.Place.Root()}.LocationDigest()}}
}

func planToFinish(f *cutover.Flow, r request.Request, open *transferlog.Record) cutover.Plan {
	p := newPlan(f, r)
	p.Effects = []string{"finish " + open.Called() + " that operation " + open.OperationID + " began"}
	return p
}

// finishRecordedOperation runs the restore, hand-over or abort of an open record to its end.
func finishRecordedOperation(ctx context.Context, f *cutover.Flow, open *transferlog.Record) (cutover.Result, error) {
	switch open.State {
	case transferlog.Restoring:
		return runInstallation(ctx, f, open)
	case transferlog.TakingBack:
		return abortHandOver(ctx, f, open)
	}
	return runHandOver(ctx, f, open)
}

// recordID derives the id of an operation's record from the user and the operation id.
func recordID(prefix, principal, operationID string) string {
	return prefix + "-" + authority.DigestOf([]byte(principal + "\n" + operationID)).String()[:16]
}

// finishIfRecorded finishes an operation that has a record but no stored outcome. It returns nil for a new
// operation.
func finishIfRecorded(ctx context.Context, f *cutover.Flow, op cutover.Operation, id string) (*transferlog.Record, *cutover.Result, error) {
	known, err := transferlog.Open(f.Folder)
	open := known != nil && known.ID == id
	if err == nil && !open {
		known, err = transferlog.Closed(f.Folder, id)
	}
	switch {
	case err != nil || known == nil:
		return nil, nil, err
	case known.Fingerprint != op.Fingerprint:
		return nil, nil, failure.Refuse(failure.KindConflict, "operation_identity_mismatch", "the operation id %s was already used for a different %s", op.OperationID, known.Command)
	case known.State == transferlog.TakenBack, known.State == transferlog.TakingBack:
		return nil, nil, failure.Refuse(failure.KindRefused, "hand_over_undone", "the hand-over of operation %s was undone", op.OperationID)
	case known.State == transferlog.Abandoned:
		return nil, nil, nil
	case !open || known.State == transferlog.HandedOver:
		return known, &cutover.Result{Facts: recordFacts(known)}, nil
	}
	result, err := finishRecordedOperation(ctx, f, known)
	return known, &result, err
}

// newIntentRecord returns the record of an operation, with the fields that restores and hand-overs share.
func newIntentRecord(f *cutover.Flow, op cutover.Operation, id string, accepted []manifest.Accepted) transferlog.Record {
	return transferlog.Record{ID: id, GoalID: op.GoalID, Command: op.Kind, OperationID: op.OperationID, Principal: op.Principal, Actor: f.Actor,
		Fingerprint: op.Fingerprint, Accepted: accepted, At: f.Now(), Selector: fence.ReadSelector(f.Place).Original(), Global: true}
}

func recordFacts(r *transferlog.Record) map[string]string {
	facts := map[string]string{"cursor": r.Store.Cursor.String(), "backup_sha256": r.SHA256.String()}
	if r.Command == CommandRestore && r.Replaces == "" {
		delete(facts, "cursor")
		facts[FactStore] = "unchanged"
	}
	if r.Command == CommandRestore {
		facts["authority"], facts["store_identity"] = string(r.Store.Kind), string(r.Store.Identity)
	}
	return facts
}

// unfinishedError wraps an error that occurred after the intent was recorded, so that it is not stored as the
// outcome and resume can continue.
func unfinishedError(open *transferlog.Record, err error) error {
	if err == nil {
		return nil
	}
	refusal := failure.AsRefusal(err)
	if refusal.Kind == failure.KindInterrupted {
		return refusal
	}
	return &failure.Refusal{Kind: failure.KindUnproved, Reason: "step_unfinished", Err: err,
		Sentence: open.Called() + " did not finish: " + refusal.Sentence}
}

// withLoopXLocks runs do while holding LoopX's locks, which keep its writers out.
func withLoopXLocks(ctx context.Context, f *cutover.Flow, stateFile, command string, do func() error) error {
	held, err := fence.Lock(ctx, f.Place, fence.LockRequest{StateFile: stateFile, Wait: f.LockWait, Operation: "loopx-migrate " + command})
	if err != nil {
		return err
	}
	return errors.Join(do(), held.Release())
}

func freezeSelector(f *cutover.Flow, open *transferlog.Record) error {
	return fence.Freeze(f.Place, fence.Frozen{MigrationID: open.ID, FenceID: open.FenceID(), Original: open.Selector, From: open.Store.Kind})
}

// changeFenceAsOwner runs change, which sets or lifts the fence of a record's store. In a server no manifest
// records that step, so this runtime root claims ownership of the Goal again afterwards, as adopt does.
func changeFenceAsOwner(ctx context.Context, f *cutover.Flow,
	r *transferlog.Record, change func(storeops.Endpoint) error) error {
	g := f.Goal()
	m := &manifest.Manifest{MigrationID: r.ID, Source: r.Store}
	store := g.Endpoint(m, storeops.Source)
	if r.Store.Tenant == "" {
		return change(store)
	}
	now, err := f.Stores.Glance(ctx, g.Live(r.Store, driver.AccessReadOnly))
	if err != nil {
		return err
	}
	m.Lead = manifest.NewOwnership()
	m.Lead.Epoch = now.LeadEpoch
	if err := change(store); err != nil {
		return err
	}
	return changeServerStore(ctx, g, store, func(led driver.OwnedStore) error { return led.Claim(ctx, false) })
}

// changeServerStore opens a store for one change that only a server can make.
func changeServerStore[T any](ctx context.Context, g *storeops.Goal, store storeops.Endpoint, change func(T) error) error {
	ref, err := store.Ref(storeops.DefaultLocation, driver.AccessWrite)
	if err != nil {
		return err
	}
	return g.With(ctx, ref, func(opened authority.History) error {
		server, able := opened.(T)
		if !able {
			return failure.Refuse(failure.KindRefused, "store_cannot_be_led", "the %s store cannot have an owner", ref.Kind)
		}
		return change(server)
	})
}

func newNote(label, text string) cutover.Note { return cutover.Note{Label: label, Text: text} }

// ReplacedNoPart reports whether a restore has only put other versions into the quarantine.
func ReplacedNoPart(r cutover.Result) bool { return r.Facts[FactParts] != "" }

// KeptHistory reports whether a restore has left the Goal's store as it was.
func KeptHistory(r cutover.Result) bool { return r.Facts[FactStore] != "" }

// IsPartial reports whether a restore has left out something that the Goal lacks.
func IsPartial(r cutover.Result) bool { return r.Facts[FactNotRestored] != "" }
