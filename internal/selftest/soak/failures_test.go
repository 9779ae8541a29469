package soak_test

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/selftest/soak"
)

func TestTornPlan(t *testing.T) {
	dir := beginSoak(t, soak.Plan{Kind: authority.KindSQLite, Days: 2})
	if err := os.Truncate(filepath.Join(dir, "plan.json"), 10); err != nil {
		t.Fatal(err)
	}
	if _, err := soak.Look(t.Context(), dir, nil); err == nil || failure.AsRefusal(err).Reason != "soak_plan_unreadable" {
		t.Error(err)
	}
}

func TestWorkerThatNeverAnswers(t *testing.T) {
	dir := t.TempDir() // in real time, so that no scheduled kill comes first
	if err := soak.Begin(dir, soak.Plan{Kind: authority.KindSQLite, Days: 2, Run: "test", Accelerate: 1, Started: time.Now(), Bytes: 8 << 10, Pace: 1}); err != nil {
		t.Fatal(err)
	}
	r := newRunner(dir)
	r.Worker.Command = []string{"sh", "-c", "head -c 1 >/dev/null"}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := r.Run(ctx); err == nil || failure.AsRefusal(err).Reason != "soak_worker_ended" {
		t.Fatal(err)
	}
	if ledger, err := os.ReadFile(filepath.Join(dir, soak.LedgerName)); err != nil || !bytes.Contains(ledger, []byte("ended_by_itself")) {
		t.Errorf("the ledger does not say why: %v", err)
	}
}
