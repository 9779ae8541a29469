//go:build interop && linux

package interop

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/released"
)

// BenchmarkIdlePoll reports the processor time that a joined host's polls cost both sides in a minute, while nobody
// works on the reference Goal.
func BenchmarkIdlePoll(b *testing.B) {
	b.Run("now", func(b *testing.B) { measureIdleMinutes(b, program(b, built)) })
	b.Run("0.12.0", func(b *testing.B) { measureIdleMinutes(b, released.Program(b, "e2b389a6", "loopx-migrate")) })
}

func measureIdleMinutes(b *testing.B, program string) {
	g := newReferenceGoal(b, program)
	g.growIn(authority.KindSQLite, referenceCommits())
	service := g.Start(program, "gateway", "--listen", "127.0.0.1:0")
	service.AwaitText(" address=")
	address := serviceAddress.FindStringSubmatch(service.Stderr())[1]
	invited := g.RunJSON(g.argv("invite laptop --output=json --address " + address)...).OK(b)

	laptop := newUser(b).With("GOGC=")
	laptop.Stdin = []byte(invited.Str("facts", "invitation") + "\n")
	laptop.Run(program, "join").OK(b)
	gateway := laptop.Start(program, "gateway", "--output=json")
	gateway.AwaitText("listening")
	time.Sleep(20 * time.Second) // the first poll also renders the state file

	var serving, joined time.Duration
	for b.Loop() {
		servingBefore := readProcessorTime(b, service)
		joinedBefore := readProcessorTime(b, gateway)
		time.Sleep(time.Minute)
		serving += readProcessorTime(b, service) - servingBefore
		joined += readProcessorTime(b, gateway) - joinedBefore
	}
	b.ReportMetric(serving.Seconds()/float64(b.N), "service-s/min")
	b.ReportMetric(joined.Seconds()/float64(b.N), "joined-s/min")

	// A host that had stopped polling would be cheaper still.
	const edit = "The owner has a new plan."
	replaceIn(b, g.StateFile, "\n## Next Action", "\n## Plan\n\n"+edit+"\n\n## Next Action")
	clitest.Await(b, "the owner's edit arrives", func() bool { return laptop.Run("grep", "-rqF", edit, ".").Exit == 0 })
}

// readProcessorTime returns the time that a running process has used.
func readProcessorTime(t testing.TB, process *clitest.Process) time.Duration {
	clock := int32(^process.PID()<<3 | 2) // what clock_getcpuclockid(3) returns on Linux
	var used unix.Timespec
	require.NoError(t, unix.ClockGettime(clock, &used))
	return time.Duration(used.Nano())
}
