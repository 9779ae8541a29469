package qualify

import (
	"maps"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
)

// timings has the median and the p95 of operations, in microseconds.
type timings map[string][2]int64

// partWith returns a part that meets its budgets, except for the given timings.
func partWith(name string, changed timings) Part {
	all := timings{opHead: {600, 900}, opReceipt: {8000, 15_000}, opScan: {30_000, 40_000}, opCommit: {2000, 3000},
		opCommand: {20_000, 30_000}}
	maps.Copy(all, changed)
	p := Part{Name: name, Transactions: findPartSpec(name).transactions}
	for operation, micros := range all {
		p.Latencies = append(p.Latencies, evidence.Latency{Operation: operation, P50Micros: micros[0], P95Micros: micros[1]})
	}
	return p
}

func TestFailedBudgetsNameTheirLikelyCause(t *testing.T) {
	const busy, disk, processor, server = "a busy machine", "the disk", "the processor", "the server or the network"
	local := Profile{Store: "SQLite 3", FileSystem: "ext4"}
	remote := Profile{Store: "PostgreSQL 15", FileSystem: serverFileSystem}
	for name, c := range map[string]struct {
		profile    Profile
		base, long timings
		want       map[string]string
	}{
		"healthy": {local, nil, nil, map[string]string{}},
		"slow processor": {local, timings{opHead: {1500, 2000}, opReceipt: {30_000, 57_000}, opScan: {130_000, 160_000}},
			nil, map[string]string{"receipt": processor}},
		"very slow processor": {local, timings{opHead: {30_000, 40_000}, opCommit: {90_000, 120_000}},
			nil, map[string]string{"commit": processor}},
		"measured under a load of 8 on two cores": {local, timings{opHead: {630, 2995}, opReceipt: {24_286, 54_100},
			opScan: {110_868, 162_035}, opCommit: {5187, 13_276}}, nil, map[string]string{"receipt": busy}},
		"only short reads are uneven": {local, timings{opHead: {600, 4000}, opReceipt: {9000, 60_000}},
			nil, map[string]string{"receipt": busy}},
		"only long reads are interrupted": {local, timings{opScan: {200_000, 260_000}}, nil, map[string]string{"scan": busy}},
		"slow disk": {local, timings{opCommit: {150_000, 220_000}, opCommand: {170_000, 240_000}},
			nil, map[string]string{"commit": disk, "command": disk}},
		"slow disk on a busy machine": {local, timings{opHead: {600, 4000}, opCommit: {150_000, 220_000},
			opReceipt: {9000, 60_000}}, nil, map[string]string{"commit": disk, "receipt": busy}},
		"long history read from the disk": {local, nil, timings{opReceipt: {20_000, 40_000}},
			map[string]string{"growth_receipt": disk}},
		"busy during the long history": {local, nil, timings{opHead: {600, 4000}}, map[string]string{"growth_head": busy}},
		"distant server":               {remote, timings{opHead: {60_000, 62_000}}, nil, map[string]string{"head": server}},
	} {
		l := &Ledger{Profile: c.profile, Parts: []Part{partWith(partBase, c.base), partWith(partLong, c.long)}}
		l.Judge()
		got := map[string]string{}
		for _, b := range l.Budgets {
			if likely := l.LikelyCause(b); likely != "" {
				got[b.Name] = likely
			}
		}
		require.Equal(t, c.want, got, name)
		require.Equal(t, len(c.want) > 0, l.Err() != nil, name)
	}
}

func TestAnExceededAmountIsNotBlamedOnTheMachine(t *testing.T) {
	p := partWith(partBase, timings{opHead: {600, 4000}})
	p.Values = map[string]float64{valueWritten: 16}
	l := &Ledger{Parts: []Part{p}}
	l.Judge()
	require.ErrorContains(t, l.Err(), "is this kind of store")
}

func TestRefusalAndPageNameTheLikelyCause(t *testing.T) {
	l := &Ledger{Parts: []Part{partWith(partBase, timings{opCommit: {150_000, 220_000}})}}
	l.Judge()
	refusal := failure.AsRefusal(l.Err())
	require.EqualValues(t, "budget_exceeded", refusal.Reason)
	require.Equal(t, `1 of 13 budgets failed; for "durable commit, p95" the likely cause is the disk`, refusal.Sentence)
	require.Contains(t, refusal.Remedy, "faster disk")
	page, err := l.renderPage()
	require.NoError(t, err)
	require.Contains(t, string(page), "likely cause: the disk")
	require.Contains(t, string(page), "store code, not LoopX")
}
