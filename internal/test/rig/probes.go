package rig

import (
	"context"
	"errors"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// After fencing a store, a command has a prober attempt a test write, which must be refused. These probers
// run in the test's process. The tests of cmd/loopx-migrate use a separate one.

// selectorProber reports a refusal if the selector blocks writers. It is the rig's default.
type selectorProber struct {
	place authority.Place
	arm   authority.Kind
}

func (p selectorProber) Probe(ctx context.Context) (manifest.Probe, error) {
	observed, err := fence.Observe(ctx, p.place, func(context.Context, fence.Selection) (authority.Identity, error) {
		return "", errors.New("this prober reads only the selector")
	})
	verdict := observed.Authority()
	return manifest.Probe{
		By:      "model",
		Arm:     string(p.arm),
		Refused: verdict.Blocked,
		Answer:  verdict.Reason,
		At:      time.Now().UTC(),
	}, err
}

// failingProber makes a command fail after it has fenced the old store.
type failingProber struct{ err error }

func (p failingProber) Probe(context.Context) (manifest.Probe, error) { return manifest.Probe{}, p.err }

func newBrokenProber(authority.Kind) fence.Prober { return failingProber{errors.New("no process")} }

// HangingProber blocks until the command gives up, as it does at the stall limit.
type HangingProber struct{}

// Probe waits until ctx ends.
func (HangingProber) Probe(ctx context.Context) (manifest.Probe, error) {
	<-ctx.Done()
	return manifest.Probe{}, ctx.Err()
}

// DuringStall calls do at each test write, while the Goal is frozen. An error from do fails the command.
func (r *Rig) DuringStall(do func() error) {
	refuseWrite := func(context.Context, []string) ([]byte, error) {
		if err := do(); err != nil {
			return nil, err
		}
		return []byte(`{"reason_code": "migration_frozen"}`), errors.New("exit status 3")
	}
	r.Flow.Probes = func(arm authority.Kind) fence.Prober {
		return fence.CommandProbe{By: "model", Arm: string(arm), Clock: time.Now, Run: refuseWrite}
	}
}
