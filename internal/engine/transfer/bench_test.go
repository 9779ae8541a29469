package transfer_test

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/backuptest"
)

// BenchmarkTenTimesTheGoal reports how many times longer each command takes for 5,000 files and commits than for 500.
func BenchmarkTenTimesTheGoal(b *testing.B) {
	var took [2]map[string]time.Duration
	for i, size := range []int{500, 5000} {
		took[i] = map[string]time.Duration{}
		timed := func(name string, do func()) {
			began := time.Now()
			do()
			took[i][name] = time.Since(began)
		}
		desk, laptop := newMachine(b, "shop"), newMachine(b, "shop")
		require.NoError(b, desk.restore(saveBackup(b, backuptest.State), "commands_in_backup"))
		rewrite := func(m *machine, every int, text string) {
			for n := 0; n < size; n += every {
				write(b, m.note(filepath.Join(fmt.Sprint(n%20), fmt.Sprint(n, ".md"))), fmt.Sprintln(text, n))
			}
		}
		rewrite(desk, 1, "Written")
		for n := range size {
			require.NoError(b, desk.commit(fmt.Sprint("commit-", n)))
		}
		var file string
		timed("export", func() { file = desk.export(false) })
		timed("restore", func() { laptop.restoreTaking(file) })
		rewrite(desk, 10, "Edited")
		timed("compare", func() { desk.restoreTaking(file) })
		file = laptop.export(true)
		timed("hand-over", func() { desk.restoreTaking(file) })
	}
	for name, small := range took[0] {
		b.ReportMetric(float64(took[1][name])/float64(small), name+"-ratio")
		b.ReportMetric(took[1][name].Seconds(), name+"-s")
	}
	b.ReportMetric(0, "ns/op")
}
