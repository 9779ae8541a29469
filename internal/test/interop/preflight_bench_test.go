//go:build interop && linux

package interop

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/released"
)

// BenchmarkPreflight compares the processor time and the downtime with those of 0.13.0, on one healthy Goal in
// PostgreSQL with the hook. LoopX is not run, because its time would hide the difference.
func BenchmarkPreflight(b *testing.B) {
	c := newCustomerInPostgreSQL(b)
	operator := c.operatorAt(c.db.Port())
	programs := []string{c.program, released.Program(b, "770f89a0", "loopx-migrate")}
	commands := []string{"status", "cutover --to sqlite --max-stall 5m --yes", "rollback --yes"}
	sums := [2]map[string]float64{{}, {}}
	order := []int{0, 1}
	for b.Loop() {
		slices.Reverse(order) // each move adds records, which slow the later ones down
		for _, build := range order {
			for _, command := range commands {
				words := strings.Fields(command)
				const script = `"$@" --no-loopx-check --output json >~/answer`
				cmd := operator.Command(append([]string{"sh", "-c", script, "sh", programs[build]}, words...)...)
				sums[build][words[0]] += measureProcessTree(b, cmd).Seconds()
				if found := regexp.MustCompile(`"outage_ms": "?(\d+)`).FindStringSubmatch(c.Sh("cat ~/answer")); found != nil {
					millis, err := strconv.ParseFloat(found[1], 64)
					require.NoError(b, err)
					sums[build]["downtime"] += millis
				}
			}
		}
	}
	for name, now := range sums[0] {
		b.ReportMetric(now/sums[1][name], "x-"+name)
	}
}
