package rehearsal

import (
	"context"
	"errors"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
)

// runWorkloads runs the workload on every healthy arm, and reports latencies and growth.
func (r *run) runWorkloads(ctx context.Context) error {
	arms := r.healthyArms()
	for i, phase := range r.runWorkloadConcurrently(ctx, arms) {
		a := arms[i]
		if err := r.reportPhase(ctx, a, phase); err != nil {
			return err
		}
		// If a later arm lacks a commit that the control had, the store is at fault.
		failed, is := errors.AsType[*operationError](phase.Err)
		if is && errors.Is(failed, errNoSuchCommit) && a.role == control {
			return r.workload.refuseLine(failed.index, failed.err.Error())
		}
		if !a.failed && r.report.Workload.Outcomes == nil {
			r.report.Workload.Outcomes = a.work.countOutcomes()
			r.report.Refused = r.listRefusedOperations(a.work)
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

// runWorkloadConcurrently runs the workload on the arms, and returns a phase for each. The first arm is the control.
// It prepares the requests of the others, so they never overtake it.
func (r *run) runWorkloadConcurrently(ctx context.Context, arms []*arm) []evidence.Phase {
	phases := make([]evidence.Phase, len(arms))
	prepared := &preparedEdits{}
	work := func(i int, h workloadRunner) {
		h.clock = r.Clock
		h.prepared = prepared
		phases[i] = r.timePhase(arms[i], "work", func() error { return r.runWorkload(ctx, arms[i], h) })
	}
	var group sync.WaitGroup
	var followers []chan struct{}
	for i := 1; i < len(arms); i++ {
		controlDone := make(chan struct{}, len(r.workload.Operations))
		followers = append(followers, controlDone)
		h := workloadRunner{controlDone: controlDone}
		if i == len(arms)-1 { // one counter is shown, and the last arm is usually the slowest
			h.watch = func(done int) { r.reportWorkProgress(arms[i], done) }
		}
		group.Go(func() { work(i, h) })
	}
	work(0, workloadRunner{watch: func(int) {
		for _, controlDone := range followers {
			controlDone <- struct{}{}
		}
	}})
	for _, controlDone := range followers {
		close(controlDone)
	}
	group.Wait()
	return phases
}

func (r *run) reportWorkProgress(a *arm, done int) {
	if r.Watch != nil {
		r.Watch(progress.Report{Act: "work", Arm: a.name, Done: uint64(done), Total: uint64(len(r.workload.Operations))})
	}
}

// runWorkload opens an arm's store, and has h run the workload on it.
func (r *run) runWorkload(ctx context.Context, a *arm, h workloadRunner) (err error) {
	a.facts = evidence.RehearsedArm{Name: a.name, Kind: a.kind, Added: a.isAdded, Driver: "model"}
	if a.kind == authority.KindLegacy {
		store, err := openFilesStore(a.goalCopy)
		if err != nil {
			return err
		}
		h.store = store
		h.isRendered = a.role == rendered
		a.work, err = h.runAll(ctx, r.workload)
		a.files = store
		return err
	}
	ref := r.storeRef(a.goalCopy, a.kind, driver.AccessWrite)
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
	h.store = sourceIdentityStore{store, r.report.Plan.SourceIdentity}
	h.size = storeSizeFunc(ref)
	h.isImported = r.kind == authority.KindLegacy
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
