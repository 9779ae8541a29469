//go:build compat

package compat

import (
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/released"
)

// The second release changed how the fixture's Todos are imported, and could not continue what the
// first one had frozen. Its failed attempts must not strand the Goal.
func TestLegacyGoalsKeepTheirImportRules(t *testing.T) {
	t.Parallel()
	for name, h := range map[string]struct{ first, failed, now string }{
		"retained history": {"cutover rollback freeze", "", "import compare promote rollback"},
		"failed abort":     {"freeze", "abort", "resume"},
		"failed import":    {"freeze", "import", "abort"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := newGoal(t, released.Program(t, released.Commits[0], "loopx-migrate"), route{"legacy", "sqlite"})
			original := read(t, g.data)
			g.steps(h.first)
			if h.failed != "" {
				g.program = released.Program(t, released.Commits[1], "loopx-migrate")
				a := g.run("preview", h.failed)
				if a.Exit == 0 && g.run("attempt", a.Next.Argv[1:]...).Exit == 0 {
					t.Fatal("the fixture does not show the change of rules")
				}
			}
			g.program = fixture.Program(t, "loopx-migrate")
			g.steps(h.now)
			g.succeed("status", "status")
			g.succeed("verify", "manifest", "verify")
			if read(t, g.data) != original {
				t.Errorf("the state file is now\n%s", read(t, g.data))
			}
		})
	}
}
