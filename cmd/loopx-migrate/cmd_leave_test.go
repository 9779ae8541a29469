package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
)

func TestRepeatedLeaveFindsItsGoal(t *testing.T) {
	t.Parallel()
	b := joinedBakery(t)
	line := e2e.RunJSON(t, 0, "leave", "--registry="+b.Registry).Next.Argv[2:]
	e2e.RunJSON(t, 0, line...)
	for _, more := range [][]string{nil, {"--goal-id=bakery"}} {
		if got := e2e.RunJSON(t, 0, e2e.WithArgs(line, more...)...); got.Status != "replayed" || got.Facts.Result["access"] != "not ended" || got.Next != nil {
			t.Errorf("with %v: %+v", more, got)
		}
	}
	if got := e2e.RunJSON(t, 5, e2e.WithArgs(line[:len(line)-5], "--operation-id", line[len(line)-4], "--plan-digest=sha256:"+strings.Repeat("0", 64), "--execute")...); got.ReasonCode != "operation_identity_mismatch" {
		t.Errorf("with another plan: %+v", got)
	}

	// The registry's only Goal is now another one.
	e2e.WriteFile(t, b.Registry, []byte(`{"common_runtime_root": "`+filepath.ToSlash(filepath.Join(b.Dir, "runtime"))+`", "goals": [{"id": "blog"}]}`))
	if got := e2e.RunJSON(t, 0, line...); got.Status != "replayed" {
		t.Errorf("beside another Goal: %+v", got)
	}
	if got := e2e.RunJSON(t, 3, e2e.WithArgs(line, "--goal-id=blog")...); got.ReasonCode != "wrong_phase" {
		t.Errorf("for another Goal: %+v", got)
	}
}
