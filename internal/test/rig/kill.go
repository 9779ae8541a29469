package rig

import (
	"context"
	"os"
	"runtime"
	"slices"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// KillSignal is the panic that simulates a kill: the command stops without undoing its steps. As a
// fence.Prober, it kills the command at its test write.
type KillSignal struct{}

// Probe kills the command.
func (KillSignal) Probe(context.Context) (manifest.Probe, error) { panic(KillSignal{}) }

// KillBehindFence runs a command, and kills it once it has fenced the old store.
func (r *Rig) KillBehindFence(request request.Request) {
	r.Helper()
	r.KillAtProbe(func() { r.Run(request) })
}

// KillAtProbe calls command, and kills it at the test write that follows the fence.
func (r *Rig) KillAtProbe(command func()) {
	r.Helper()
	probes := r.Flow.Probes
	r.Flow.Probes = func(authority.Kind) fence.Prober { return KillSignal{} }
	r.RunUntilKilled(command)
	r.Flow.Probes = probes
}

// KillAsSoonAs runs a command, and kills it when ready is true.
func (r *Rig) KillAsSoonAs(ready func() bool, request request.Request) {
	r.Helper()
	r.AsSoonAs(ready, func() { panic(KillSignal{}) })
	r.RunUntilKilled(func() { r.Run(request) })

	// The marker locks name this process, which is still alive, so the next command would not take them over.
	for _, target := range r.listLoopXLockTargets() {
		require.NoError(r.T, os.RemoveAll(target+".ts-effect.lock"))
	}
}

// RunUntilKilled calls command, which must panic with KillSignal, and waits until its kernel locks are free.
func (r *Rig) RunUntilKilled(command func()) {
	r.Helper()
	require.PanicsWithValue(r.T, KillSignal{}, command, "the command did not reach the point of the kill")

	// The kernel would close the lock files of a killed process. Here the garbage collector does.
	targets := append(r.listLoopXLockTargets(), r.Flow.Folder.OperatorLock())
	isLocked := func(target string) bool { return lockfile.Running(target).PID != 0 }
	require.Eventually(r.T, func() bool {
		runtime.GC()
		return !slices.ContainsFunc(targets, isLocked)
	}, time.Minute, time.Millisecond, "the killed command still holds a lock")
}

func (r *Rig) listLoopXLockTargets() []string {
	targets := fence.LockTargets(r.Flow.Place, r.Flow.Registration.StateFile)
	if registry := r.Flow.Registration.Path; registry != "" {
		targets = append(targets, registry)
	}
	return targets
}
