package parity

import (
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
)

func TestScanErrorFailsTheComparison(t *testing.T) {
	b := history(authority.KindSQLite, 9)
	b.onScan = func(scan *scanCall) {
		scan.err = b.refuse(authority.ClassFailed, authority.ReasonReadUnavailable)
	}

	report := compare(t, Options{}, history(authority.KindFile, 9), b)

	requireFailure(t, report, CheckScans, "arm_unreadable")
	assertOutcome(t, report, CheckLineage, NotCompared)
}

func TestEndlessEmptyPagesDoNotHangTheComparison(t *testing.T) {
	b := history(authority.KindSQLite, 9)
	b.onScan = func(scan *scanCall) {
		scan.page = authority.Page{Next: scan.after, HasMore: true}
	}

	report := compare(t, Options{}, history(authority.KindFile, 9), b)

	requireDifference(t, report, CheckScans, Difference{Code: "row_missing", Arm: "b", Cursor: 1})
}
