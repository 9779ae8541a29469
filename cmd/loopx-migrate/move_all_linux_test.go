package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func TestAllCountsAGoalAsMovedOnceItsStoreIsSelected_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	args, trace := strings.Fields(migrateAll+" --yes"), filepath.Join(t.TempDir(), "trace")
	startWithFaults(newManyGoals(t, 1).With("LM_FAULT_TRACE="+trace), args...).Wait()
	selections := regexp.MustCompile(`(?m)^(\d+) rename .*provider-[^/]*\.json$`).FindAllSubmatch(contentOf(t, trace), -1)
	if len(selections) == 0 {
		t.Fatalf("the selector is not written in\n%s", contentOf(t, trace))
	}

	l, gate := newManyGoals(t, 2), filepath.Join(t.TempDir(), "gate")
	p := startWithFaults(l.With(fmt.Sprintf("LM_PAUSE=%s:%s", selections[len(selections)-1][1], gate)), args...)
	p.AwaitPause(gate)
	p.Signal(os.Interrupt)
	p.AwaitText("next safe point")
	writeFile(t, gate, nil)
	p.Wait().Errors().Want(t, 130, "has moved to SQLite", "1 done, 1 ready")
	l.RunCLI(migrateAll+" --yes").OK(t).WantMatch(t, "finish the interrupted move", "2 done")
}

func TestAllFitsATerminal_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	l, dir, registry := inProject(t, "legacy/complex")
	fixture.Leased(t, dir)
	c := l.atTerminal(confirmOne+registry+" --all --wait 1s --progress plain").typeAfter("migrate, after", "").typeAfter("[y/N]", "y\n")
	c.typeAfter("1 waiting for leases", "").expectExit(3, "try again:")
	for line := range strings.Lines(c.read) {
		line = strings.TrimSpace(line)
		isCopied := strings.Contains(line, dir) || strings.HasPrefix(line, "loopx ") // a path or command is never broken
		if utf8.RuneCountInString(line) > 80 && !isCopied || strings.Contains(line, " blocked") {
			t.Errorf("%q in\n%s", line, c.read)
		}
	}
}
