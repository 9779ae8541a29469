package parity

import (
	"slices"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
)

// Each store has the correct rows, and errs only for one page size or for an
// invalid request.
func TestPagingErrorsAreFound(t *testing.T) {
	for name, test := range map[string]struct {
		onScan func(*scanCall)
		want   Difference
	}{
		"has_more on the last full page": {
			func(scan *scanCall) {
				if scan.limit == 7 && len(scan.page.Transactions) == 7 {
					scan.page.HasMore = true
				}
			},
			Difference{Code: "has_more_wrong", Arm: "b", Cursor: rows - 7},
		},
		"short page": {
			func(scan *scanCall) {
				if scan.limit == 2 && len(scan.page.Transactions) == 2 {
					scan.page.Transactions = scan.page.Transactions[:1]
					scan.page.Next--
				}
			},
			Difference{Code: "page_length_wrong", Arm: "b"},
		},
		"wrong row in a page of one": {
			func(scan *scanCall) {
				if scan.limit == 1 && scan.after == rows/2 {
					scan.page.Transactions[0].Events = []byte("[]")
				}
			},
			Difference{Code: "row_differs", Cursor: rows/2 + 1, Field: "events[0]"},
		},
		"wrong next cursor": {
			func(scan *scanCall) {
				if scan.limit == 1 {
					scan.page.Next++
				}
			},
			Difference{Code: "next_cursor_wrong", Arm: "b"},
		},
		"reversed page": {
			func(scan *scanCall) {
				if scan.limit == 2 {
					slices.Reverse(scan.page.Transactions)
				}
			},
			Difference{Code: "page_out_of_order", Arm: "b"},
		},
		"cursor beyond the head is accepted": {
			func(scan *scanCall) {
				if scan.after > rows && scan.limit > 0 {
					scan.page, scan.err = authority.Page{Next: scan.after}, nil
				}
			},
			Difference{Code: "refusal_differs", Arm: "b", Cursor: rows + 1},
		},
		"limit of zero is accepted": {
			func(scan *scanCall) {
				if scan.limit == 0 {
					scan.page, scan.err = authority.Page{Next: scan.after}, nil
				}
			},
			Difference{Code: "refusal_differs", Arm: "b"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			b := history(authority.KindSQLite, rows)
			b.onScan = test.onScan

			report := compare(t, Options{}, history(authority.KindFile, rows), b)

			requireDifference(t, report, CheckScans, test.want)
		})
	}
}
