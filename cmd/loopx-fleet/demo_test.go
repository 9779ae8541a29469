package main

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// The story that a newcomer sees first, with few Goals.
func TestDemo_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	pgtest.Server(t) // skips when there are no programs
	bin := binaries(t)
	out, err := exec.CommandContext(t.Context(), filepath.Join(bin, "loopx-fleet"), "demo", "--goals", "3").CombinedOutput()
	for _, said := range []string{"3 of 3 Goals moved, 3 of them checked", "it is back in its file journal", "Moves with evidence: 4", "All of it is removed"} {
		if !strings.Contains(string(out), said) {
			t.Errorf("it did not say %q", said)
		}
	}
	if strings.Contains(string(out), "Another release") {
		t.Error("the pages of the evidence are not made again")
	}
	if err != nil || t.Failed() {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestDemoNamesTheMissingProgram(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	var said strings.Builder
	if exit := (&env{stdout: &said, stderr: &said}).run(t.Context(), []string{"demo"}); exit != 7 || !strings.Contains(said.String(), "go build -o bin/ ./cmd/...") {
		t.Error(exit, &said)
	}
}
