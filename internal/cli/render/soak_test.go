package render

import (
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/selftest/soak"
)

func TestSoakGaps(t *testing.T) {
	r := soak.Report{Gaps: []soak.Gap{{Kind: soak.WasStopped, Length: 40}, {Kind: soak.ClockSet, Length: -3600}, {Kind: soak.WasStopped, Length: 20}, {Kind: soak.ClockSet, Length: 3600}}}
	if got := summarizeSoakGaps(r, soak.WasStopped, soak.WasSuspended); got != "1 min stopped" {
		t.Errorf("%q", got)
	}
	if got := summarizeSoakGaps(r, soak.ClockSet); got != "2 h 0 min clock set" {
		t.Errorf("%q", got)
	}
}
