package cutover_test

import (
	"context"
	"os"
	"runtime"
	"slices"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// killSignal is the panic that simulates a kill: the command stops without undoing its steps. As a
// fence.Prober, it kills the command at its test write.
type killSignal struct{}

func (killSignal) Probe(context.Context) (manifest.Probe, error) { panic(killSignal{}) }

// killBehindFence runs a command, and kills it once it has fenced the old store.
func (r *rig) killBehindFence(request cutover.Request) {
	r.Helper()
	r.killAtProbe(func() { r.run(request) })
}

// killAtProbe calls command, and kills it at the test write that follows the fence.
func (r *rig) killAtProbe(command func()) {
	r.Helper()
	probes := r.flow.Probes
	r.flow.Probes = func(authority.Kind) fence.Prober { return killSignal{} }
	r.runUntilKilled(command)
	r.flow.Probes = probes
}

// killAsSoonAs runs a command, and kills it when ready is true.
func (r *rig) killAsSoonAs(ready func() bool, request cutover.Request) {
	r.Helper()
	r.asSoonAs(ready, func() { panic(killSignal{}) })
	r.runUntilKilled(func() { r.run(request) })

	// The marker locks name this process, which is still alive, so the next command would not take them over.
	for _, target := range r.listLoopXLockTargets() {
		require.NoError(r.T, os.RemoveAll(target+".ts-effect.lock"))
	}
}

// runUntilKilled calls command, which must panic with killSignal, and waits until its kernel locks are free.
func (r *rig) runUntilKilled(command func()) {
	r.Helper()
	require.PanicsWithValue(r.T, killSignal{}, command, "the command did not reach the point of the kill")

	// The kernel would close the lock files of a killed process. Here the garbage collector does.
	targets := append(r.listLoopXLockTargets(), r.flow.Folder.OperatorLock())
	isLocked := func(target string) bool { return lockfile.Running(target).PID != 0 }
	require.Eventually(r.T, func() bool {
		runtime.GC()
		return !slices.ContainsFunc(targets, isLocked)
	}, time.Minute, time.Millisecond, "the killed command still holds a lock")
}

func (r *rig) listLoopXLockTargets() []string {
	targets := fence.LockTargets(r.flow.Place, r.flow.Registration.StateFile)
	if registry := r.flow.Registration.Path; registry != "" {
		targets = append(targets, registry)
	}
	return targets
}
