package agent

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/riverqueue/river"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/child"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// hanging is a real cutover, previewed and saved. Its command hangs while the Goal is frozen, and would wait an hour.
type hanging struct {
	*agent
	g    goal
	s    *savedRequest
	gate string
}

func hang(t *testing.T) hanging {
	t.Helper()
	a, folder := surveyor(t)
	self, err := os.Executable()
	require.NoError(t, err)
	h := hanging{agent: a, gate: t.TempDir(), s: &savedRequest{Request: "r1", Verb: fleet.Cutover, Registry: "harbour", Goal: fixture.HistoryGoal}}
	a.Registries["harbour"] = filepath.Join(folder, "registry.json")
	a.program = child.Program{Path: self, Env: append(os.Environ(), gateFolder+"="+h.gate, gateProgram+"="+a.program.Path)}
	h.g, _ = a.findGoal("harbour", fixture.HistoryGoal)
	h.preview(t)
	return h
}

func (h hanging) preview(t *testing.T) {
	t.Helper()
	if p, _ := h.prepareCommand(t.Context(), h.g, h.s, h.ledger.(*fakeLedger).item, fleet.Plan{Target: "sqlite", Limits: fleet.Limits{Stall: time.Hour}}); p != nil {
		t.Fatalf("%+v", p)
	}
}

// frozen starts the command and returns once the Goal is frozen.
func (h hanging) frozen(ctx context.Context) <-chan *fleet.Progress {
	done := make(chan *fleet.Progress, 1)
	go func() {
		p, _ := h.executeSavedCommand(ctx, h.g, h.s)
		done <- p
	}()
	until(filepath.Join(h.gate, "frozen"))
	return done
}

func TestAnOverdueCommandIsKilled_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	h := hang(t)
	h.s.Limit = time.Millisecond
	done := h.frozen(t.Context())
	require.NoError(t, syscall.Kill(h.findOrphanedCommands()[0].PID, syscall.SIGSTOP))
	require.NoError(t, os.WriteFile(filepath.Join(h.gate, "go"), nil, 0o600))
	p := <-done
	if !h.g.Run(t.Context(), "status").Facts.Live || p.LongestStall() == nil || *p.LongestStall() < 5000 || len(h.findOrphanedCommands()) > 0 {
		t.Errorf("%+v", p)
	}
}

func TestTheCommandOfADeadAgentIsKilled_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	h := hang(t)
	orphan, bystander := exec.CommandContext(t.Context(), h.s.Line[0], h.s.Line[1:]...), exec.CommandContext(t.Context(), "cat")
	orphan.Env = h.program.Env
	input, err := bystander.StdinPipe()
	require.NoError(t, errors.Join(err, orphan.Start(), bystander.Start()))
	until(filepath.Join(h.gate, "frozen"))
	place, err := h.locateGoal(h.g.key)
	require.NoError(t, errors.Join(err, os.Chtimes(place.Selector(), time.Time{}, time.Now().Add(-2*time.Hour))))
	for _, pid := range []int{bystander.Process.Pid, orphan.Process.Pid} { // the first got the id of a command that has ended
		h.enforceStallLimitOnOrphans(t.Context(), []command{{PID: pid, Goal: h.g.key, Limit: time.Hour}})
	}
	if err := orphan.Wait(); orphan.ProcessState.ExitCode() != child.Killed {
		t.Error(err)
	}
	require.NoError(t, errors.Join(input.Close(), bystander.Wait()))
}

// Cancelling a job frees its Goal and holds it. The stall of that attempt still counts after a later one succeeds.
func TestACancelledMove_Slow(t *testing.T) {
	t.Parallel()
	h := hang(t)
	ctx, cancel := context.WithCancelCause(t.Context())
	done := h.frozen(ctx)
	cancel(river.ErrJobCancelledRemotely)
	first := <-done
	if status := h.g.Run(t.Context(), "status").Facts; first.State != fleet.Held || first.Code != "job_cancelled" || len(first.Stalls) != 1 || !status.Live || status.Authority.Kind != "file" {
		t.Fatalf("%+v", first)
	}
	require.NoError(t, os.WriteFile(filepath.Join(h.gate, "go"), nil, 0o600))
	h.preview(t)
	if p := <-h.frozen(t.Context()); p.State != fleet.Moved || len(p.Stalls) != 2 || p.Stalls[0] != first.Stalls[0] {
		t.Errorf("%+v after %v", p, first.Stalls)
	}
}
