//go:build interop && linux

package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/released"
)

// BenchmarkInteropList has this program and release 0.6.0 list 100 Goals, each in a project of its own.
// "x" is how many times as long this program takes.
func BenchmarkInteropList(b *testing.B) {
	m, before := newManyGoals(b, 0), released.Program(b, "d93e460b", "loopx-migrate")
	var entries []any
	for i := range 100 {
		id := fmt.Sprint("g", i)
		project := filepath.Join(m.Home, id)
		clitest.Must(b, os.Mkdir(project, 0o700))
		clitest.Must(b, os.WriteFile(filepath.Join(project, "state.md"), []byte("---\ngoal_id: "+id+"\n---\n\n## User Todo\n\n## Agent Todo\n\n"+
			"- [ ] Ship it\n  <!-- loopx:todo todo_id=todo_000000000001 status=open task_class=advancement_task -->\n"), 0o600))
		entries = append(entries, map[string]any{"id": id, "status": "active", "repo": project, "state_file": "state.md"})
	}
	clitest.Must(b, os.Mkdir(m.runtime(), 0o700))
	clitest.Must(b, os.WriteFile(m.registry(), fixture.Canonical(map[string]any{"schema_version": "0.1", "common_runtime_root": m.runtime(), "goals": entries}), 0o600))
	list := m.argv("status", "--all")
	compare := func(b *testing.B) {
		var now, then spent
		for b.Loop() {
			now.on(b, func() { m.RunJSON(list...).OK(b) })
			then.on(b, func() { m.RunJSON(append([]string{before}, list[1:]...)...).OK(b) })
		}
		now.report(b, "now")
		then.report(b, "0.6.0")
		b.ReportMetric(now.clock.Seconds()/then.clock.Seconds(), "x")
	}
	b.Run("markdown", compare)
	m.RunJSON(append([]string{before}, m.cutover("sqlite", "--no-loopx-check")[1:]...)...).OK(b)
	b.Run("sqlite", compare)
}
