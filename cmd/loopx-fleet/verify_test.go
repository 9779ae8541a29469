package main

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/report"
)

// emptyPlan is a finished plan without Goals.
type emptyPlan struct{}

func (emptyPlan) Record(_ context.Context, name string) (fleet.Record, error) {
	return fleet.Record{At: time.Now(), Plan: fleet.PlanState{Plan: fleet.Plan{Name: name, Phase: fleet.Done}}}, nil
}

func (emptyPlan) Evidence(context.Context, string) ([]byte, error) { return nil, nil }

func TestVerifyRefusesAnotherOrAnAlteredReport(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "report")
	written, err := report.Write(t.Context(), emptyPlan{}, "spring", dir)
	if err != nil {
		t.Fatal(err)
	}
	verifies := func(seal string, exit int, says string) {
		t.Helper()
		var out strings.Builder
		e := &env{program: "loopx-fleet", stdout: &out, stderr: &out}
		if got := e.run(t.Context(), []string{"verify", "--seal", seal, dir}); got != exit || !strings.Contains(out.String(), says) {
			t.Errorf("exit %d, want %d and %q:\n%s", got, exit, says, out.String())
		}
	}
	verifies(written.Index.Seal, 0, "as it was written")
	verifies(strings.Repeat("0", 64), 4, "report_other")
	if err := os.WriteFile(filepath.Join(dir, "plan.json"), []byte("{}"), 0o600); err != nil {
		t.Fatal(err)
	}
	verifies(written.Index.Seal, 4, "report_altered")
}
