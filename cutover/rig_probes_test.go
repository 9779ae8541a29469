package cutover_test

import (
	"context"
	"errors"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// selectorProber is a writer that looks before it writes, in this process. The command
// line's tests use a process of its own.
type selectorProber struct {
	place authority.Place
	arm   authority.Kind
}

func (p selectorProber) Probe(ctx context.Context) (manifest.Probe, error) {
	o, err := fence.Observe(ctx, p.place, func(context.Context, fence.Selection) (authority.Identity, error) {
		return "", errors.New("the model looks no further than the selector")
	})
	v := o.Authority()
	return manifest.Probe{By: "model", Arm: string(p.arm), Refused: v.Blocked, Answer: v.Reason, At: time.Now().UTC()}, err
}

// failingProber is a prober that cannot be run, so that a step dies behind its fence.
type failingProber struct{ err error }

func (p failingProber) Probe(context.Context) (manifest.Probe, error) { return manifest.Probe{}, p.err }

func newBrokenProber(authority.Kind) fence.Prober { return failingProber{errors.New("no process")} }

// hangingProber is a writer that hangs: the stall grows until it is given up.
type hangingProber struct{}

func (hangingProber) Probe(ctx context.Context) (manifest.Probe, error) {
	<-ctx.Done()
	return manifest.Probe{}, ctx.Err()
}

// duringStall makes the test write a simulated one that calls do behind the fence. An error of do undoes the move.
func (r *rig) duringStall(do func() error) {
	r.flow.Probes = func(arm authority.Kind) fence.Prober {
		return fence.CommandProbe{By: "model", Arm: string(arm), Clock: time.Now, Run: func(context.Context, []string) ([]byte, error) {
			if err := do(); err != nil {
				return nil, err
			}
			return []byte(`{"reason_code": "migration_frozen"}`), errors.New("exit status 3")
		}}
	}
}
