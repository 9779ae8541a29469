package parity

import (
	"context"
	"reflect"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
)

// outlined is a view that can leave out projections.
type outlined struct {
	*fake
	tells *fake // whose states it names
}

func (f outlined) Outline(_ context.Context, after authority.Cursor, limit int) (authority.Page, []authority.Digest, error) {
	page, err := f.page(after, limit)
	states := make([]authority.Digest, len(page.Transactions))
	for i := range page.Transactions {
		states[i] = authority.DigestOf(f.tells.rows[int(after)+i].Projection)
		page.Transactions[i].Projection = nil
	}
	return page, states, err
}

// compareOutlined compares two views by the digests of their states.
func compareOutlined(a, b outlined) (Report, error) {
	arms := []Arm{a.arm("a"), b.arm("b")}
	arms[0].View, arms[1].View = a, b
	return Compare(context.Background(), arms, Options{})
}

// mustAgree: a comparison by digests finds in a spoiled view what one of whole rows found.
func mustAgree(t *testing.T, want Report, spoiled *fake) {
	t.Helper()
	a := history(authority.KindFile, rows)
	got, err := compareOutlined(outlined{a, a}, outlined{spoiled, spoiled})
	if spoiled.lineage.Logical == authority.DigestOf(nil) { // the rows are held against it as well
		requireDifference(t, got, CheckLineage, Difference{Code: "rows_not_as_proved", Arm: "b"})
		return
	}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%v\n%+v\nby whole rows:\n%+v", err, got, want)
	}
}

// A view that names other states than its audit proved does not qualify.
func TestDigestsAreThoseProved(t *testing.T) {
	a, b := history(authority.KindFile, rows), history(authority.KindSQLite, rows)
	b.edit(66, projection, `"priority":"P1"`, `"priority":"P2"`)
	b.computeLineage()
	report, err := compareOutlined(outlined{a, a}, outlined{b, a})
	if err != nil || report.Verdict != Drifted {
		t.Errorf("%v, verdict %s", err, report.Verdict)
	}
	requireDifference(t, report, CheckLineage, Difference{Code: "rows_not_as_proved", Arm: "b"})
}

// States that differ and cannot be read are no equal ones.
func TestDifferentStateUnreadable(t *testing.T) {
	a, b := history(authority.KindFile, rows), history(authority.KindSQLite, rows)
	b.edit(66, projection, `"priority":"P1"`, `"priority":"P2"`)
	b.computeLineage()
	b.scan = func(page authority.Page, after authority.Cursor, _ int, err error) (authority.Page, error) {
		if after == 65 {
			return page, b.refuse(authority.ClassFailed, authority.ReasonReadUnavailable)
		}
		return page, err
	}
	report, err := compareOutlined(outlined{a, a}, outlined{b, b})
	if check := report.Check(CheckScans); err != nil || report.Verdict != Drifted || check.Outcome != Failed || check.Differences[0].Code != "arm_unreadable" {
		t.Errorf("%v, verdict %s, %+v", err, report.Verdict, check)
	}
}
