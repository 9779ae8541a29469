package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/loopx-project/loopx-migrate/internal/fixture"
)

func TestAllCountsAGoalAsMovedOnceItsStoreIsSelected(t *testing.T) {
	t.Parallel()
	args, trace := strings.Fields(migrateAll+" --yes"), filepath.Join(t.TempDir(), "trace")
	runWithFaults(t, newLaptop(t, 1).environment("LM_FAULT_TRACE="+trace), args...)
	selections := regexp.MustCompile(`(?m)^(\d+) rename .*provider-[^/]*\.json$`).FindAllSubmatch(contentOf(t, trace), -1)
	if len(selections) == 0 {
		t.Fatalf("the selector is not written in\n%s", contentOf(t, trace))
	}

	l, gate := newLaptop(t, 2), filepath.Join(t.TempDir(), "gate")
	said, err := os.Create(gate + ".stderr")
	if err != nil {
		t.Fatal(err)
	}
	defer said.Close()
	text := func() string { return strings.Join(strings.Fields(string(contentOf(t, said.Name()))), " ") }
	cmd := exec.CommandContext(t.Context(), faultInjectingProgram(t), args...)
	cmd.Env, cmd.Stderr = append(os.Environ(), l.environment(fmt.Sprintf("LM_PAUSE=%s:%s", selections[len(selections)-1][1], gate))...), said
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	waitFor(t, func() bool { _, err := os.Stat(gate + ".reached"); return err == nil })
	if err := cmd.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	waitFor(t, func() bool { return strings.Contains(text(), "next safe point") })
	writeFile(t, gate, nil)
	_ = cmd.Wait() // its end is read from the state
	if cmd.ProcessState.ExitCode() != 130 || !strings.Contains(text(), "has moved to SQLite") || !strings.Contains(text(), "1 done, 1 ready") {
		t.Errorf("exit %d\n%s", cmd.ProcessState.ExitCode(), text())
	}
	l.expectOutput(0, migrateAll+" --yes", "finish the interrupted move", "2 done")
}

func TestAllFitsATerminal_Slow(t *testing.T) {
	t.Parallel()
	l, dir, registry := inProject(t, "legacy/complex")
	fixture.Leased(t, dir)
	c := l.atTerminal(confirmOne+registry+" --all --wait 1s --progress plain").typeAfter("migrate, after", "").typeAfter("[y/N]", "y\n")
	c.typeAfter("1 waiting for leases", "").expectExit(3, "next:")
	for line := range strings.Lines(c.read) {
		line = strings.TrimSpace(line)
		isCopied := strings.Contains(line, dir) || strings.HasPrefix(line, "loopx ") // a path or command is never broken
		if utf8.RuneCountInString(line) > 80 && !isCopied || strings.Contains(line, " blocked") {
			t.Errorf("%q in\n%s", line, c.read)
		}
	}
}
