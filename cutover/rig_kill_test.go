package cutover_test

import (
	"context"
	"os"
	"runtime"
	"time"

	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// killSignal is a writer whose try is the last thing that a process does.
type killSignal struct{}

func (killSignal) Probe(context.Context) (manifest.Probe, error) { panic(killSignal{}) }

// killBehindFence runs a command that ends behind its fence as a killed process does: nothing is taken
// back, and its kernel lock goes with its file.
func (r *rig) killBehindFence(request cutover.Request) {
	r.Helper()
	r.killAtProbe(func() {
		_, err := r.tryRun(request)
		r.Logf("%s ended with %v", request.Command, err)
	})
}

// killAtProbe is a command that ends where its writer is to try.
func (r *rig) killAtProbe(command func()) {
	r.Helper()
	good := r.flow.Probes
	r.flow.Probes = func(authority.Kind) fence.Prober { return killSignal{} }
	r.runUntilKilled(command)
	r.flow.Probes = good
}

// runUntilKilled runs a command in which something panics with dying.
func (r *rig) runUntilKilled(command func()) {
	r.Helper()
	func() {
		defer func() {
			if _, died := recover().(killSignal); !died {
				r.Fatal("the command did not come to where it was to die")
			}
		}()
		command()
	}()
	for range 3 { // the file of the lock is closed when nothing refers to it
		runtime.GC()
		time.Sleep(time.Millisecond)
	}
}

// killAsSoonAs runs a command until ready is true, and ends it there as a kill would.
func (r *rig) killAsSoonAs(ready func() bool, request cutover.Request) {
	r.Helper()
	r.asSoonAs(ready, func() { panic(killSignal{}) })
	r.runUntilKilled(func() {
		_, err := r.tryRun(request)
		r.Logf("%s ended with %v", request.Command, err)
	})
	// The marker locks name this process, which keeps running, so no other process would take them
	// over.
	for _, target := range append(fence.LockTargets(r.flow.Place, r.flow.Registration.StateFile), r.flow.Registration.Path) {
		require.NoError(r.T, os.RemoveAll(target+".ts-effect.lock"))
	}
}
