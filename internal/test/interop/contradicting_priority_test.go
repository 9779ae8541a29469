//go:build interop && linux

package interop

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// LoopX 1.1.0 keeps a Todo's priority and title when it replaces the text, and then cannot render the state file.
func TestProjectLeadsToTheRepairOfAPriorityThatContradictsItsText_Slow(t *testing.T) {
	t.Parallel()
	o := oldProjects{Host: hostWithHome(t)}
	old, later := earlier("1.1.0"), earlier("1.2.0")
	clitest.Must(t, os.Mkdir(filepath.Join(o.Home, "shop"), 0o700))
	migrate := func(words ...string) clitest.Result {
		return o.project("shop").Run(append([]string{program(t, built), "--loopx", old, "--no-loopx-check"}, words...)...)
	}
	o.loopx(later, "shop", "bootstrap", "--project", ".", "--objective", "Ship it")
	o.loopx(later, "shop", "configure-goal", "--registered-agent", "ana", "--execute")
	id := regexp.MustCompile(`todo_[0-9a-f]{12}`).FindString(o.loopx(later, "shop", todoAddWords("[P1] Write the outline")...))
	migrate("cutover", "--to", "sqlite", "--writers-stopped", "--handoff-mode", "soft_claim", "--max-stall", "5m", "--yes").OK(t)
	setText := []string{"todo", "update", "--todo-id", id, "--agent-id", "ana", "--text", "Write the summary"}

	o.loopx(old, "shop", setText...)
	migrate("project", "--yes").Want(t, 3, "field_not_expressible", id, "loopx todo update", "--text=TEXT")

	o.loopx(later, "shop", setText...)
	migrate("project", "--yes").OK(t)
}
