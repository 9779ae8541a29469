//go:build interop && linux

package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/released"
)

// BenchmarkInteropRollbackMarkdown returns 2,000 Todos from SQLite to Markdown, without LoopX's check: as they were
// imported, and after LoopX has written to the store. "x-0.10.0" is how many times as long it takes as that release.
func BenchmarkInteropRollbackMarkdown(b *testing.B) {
	programs := []string{program(b, built), released.Program(b, "5a0f1264", "loopx-migrate")}
	m := newOwner(b, "desk")
	old := earlier("1.2.0")
	m.Sh("mkdir shop && cd shop && " + old + " bootstrap --project . --objective Bake" + onShop + " && " + old + registers)
	var rows strings.Builder
	for i := range 2000 {
		fmt.Fprintf(&rows, "- [x] [P1] Step %d\n  <!-- loopx:todo todo_id=todo_%012[1]d status=done"+
			" task_class=advancement_task no_followup=true evidence=It%%20rose -->\n", i)
	}
	replaceIn(b, filepath.Join(m.Home, shop, oldStateFile), "## Agent Todo\n", "## Agent Todo\n\n"+rows.String())
	m.Sh(strings.Replace(migrates, "loopx-migrate", programs[1], 1) + " --loopx none")
	for _, c := range [][2]string{{"imported", "true"}, {"written", "loopx " + addsTodo + "Knead"}} {
		m.Sh(c[1])
		before := filepath.Join(b.TempDir(), "home")
		copyTree(b, m.Home, before)
		b.Run(c[0], func(b *testing.B) {
			var rollbacks [2]spent
			for b.Loop() {
				for i, path := range programs {
					rollbacks[i].on(b, func() {
						m.Sh(path + " rollback --loopx none --max-stall 5m --accept legacy_read_only_in_loopx_2_1" +
							" --accept receipts_not_replayable --reason test --yes")
					})
					clitest.Must(b, os.RemoveAll(m.Home))
					copyTree(b, before, m.Home)
				}
			}
			rollbacks[0].report(b, "ours")
			rollbacks[1].report(b, "0.10.0")
			b.ReportMetric(rollbacks[0].clock.Seconds()/rollbacks[1].clock.Seconds(), "x-0.10.0")
		})
	}
}
