package rehearsal

import (
	"context"
	"errors"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/evidence"
	"github.com/loopx-project/loopx-migrate/side"
)

// runWorkloads runs the workload on every healthy arm, and reports latencies and growth.
func (r *run) runWorkloads(ctx context.Context) error {
	for _, a := range r.healthyArms() {
		var cause error
		err := r.runPhase(ctx, a, "work", func() error {
			cause = r.runWorkload(ctx, a)
			return cause
		})
		if err != nil {
			return err
		}
		// If a later arm lacks a commit that the control had, the store is at fault.
		failed, is := errors.AsType[*operationError](cause)
		if is && errors.Is(failed, errNoSuchCommit) && a.role == control {
			return r.workload.refuseLine(failed.index, failed.err.Error())
		}
		if !a.failed && r.report.Workload.Outcomes == nil {
			r.report.Workload.Outcomes = a.work.countOutcomes()
		}
		r.report.Latencies = append(r.report.Latencies, a.work.latencies(a.name)...)
		if len(a.work.growth) > 0 {
			r.report.Growth = append(r.report.Growth, evidence.Series{
				Arm:    a.name,
				Name:   "history_bytes",
				X:      "transactions",
				Y:      "bytes",
				Points: a.work.growth,
			})
		}
	}
	return nil
}

func (r *run) runWorkload(ctx context.Context, a *arm) (err error) {
	watch := func(done int) {
		if r.Watch != nil {
			r.Watch(side.Progress{
				Act:   "work",
				Arm:   a.name,
				Done:  uint64(done),
				Total: uint64(len(r.workload.Operations)),
			})
		}
	}
	a.facts = evidence.RehearsedArm{Name: a.name, Kind: a.kind, Added: a.isAdded, Driver: "model"}
	if a.kind == authority.KindLegacy {
		store, err := openFilesStore(a.goalCopy)
		if err != nil {
			return err
		}
		h := workloadRunner{store: store, watch: watch, clock: r.Clock, prepared: r.prepared}
		a.work, err = h.runAll(ctx, r.workload)
		a.files = store
		return err
	}
	ref := r.storeRef(a.goalCopy, a.kind, side.AccessWrite)
	store, err := r.Stores.Open(ctx, ref)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	before, err := store.Load(ctx)
	if err != nil {
		return err
	}
	a.base = before.Cursor
	h := workloadRunner{
		store:      sourceIdentityStore{store, r.report.Plan.SourceIdentity},
		watch:      watch,
		clock:      r.Clock,
		size:       storeSizeFunc(ref),
		prepared:   r.prepared,
		isImported: r.kind == authority.KindLegacy,
	}
	a.work, err = h.runAll(ctx, r.workload)
	return err
}

// sourceIdentityStore is a store that reports the source's identity, to which a coordination head is bound.
// After a real migration the rebind command changes that binding, but it would add a commit that the other
// arms lack.
type sourceIdentityStore struct {
	authority.Store
	source authority.Identity
}

// Identity returns the identity of the source.
func (s sourceIdentityStore) Identity(context.Context) (authority.Identity, error) {
	return s.source, nil
}
