package parity

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/loopx-project/loopx-migrate/authority"
)

// checkPageSizes requests pages of several sizes from the start, the middle and the end of the history.
// Each page must be valid and have the same rows on all arms.
func (c *comparison) checkPageSizes(ctx context.Context) {
	if c.incomplete || len(c.withHistory) < 2 {
		return
	}
	n := c.withHistory[0].end
	for _, s := range c.withHistory {
		n = min(n, s.end)
	}
	c.rowsEqual = c.checks[CheckScans].Outcome == Equal && c.checks[CheckReceipts].Outcome == Equal
	row := 1
	for _, s := range c.withHistory {
		row = max(row, len(s.head.Projection))
	}
	sizes := c.options.PageSizes
	if sizes == nil {
		sizes = []int{1, 2, 7, 64}
	}
	for _, size := range sizes {
		if size > 1 && size > rowsPerPage(row, maxTestPageBytes) {
			note := fmt.Sprintf("pages of %d rows would hold more than %d bytes of one arm and were left out",
				size, maxTestPageBytes)
			c.addNote(CheckScans, note)
			continue
		}
		for _, after := range pageStarts(n, size) {
			c.comparePage(ctx, after, size)
		}
	}
}

// pageStarts returns the cursors after which pages of a size are requested: the start, the middle and the
// last full page, and for small pages also the last two cursors. For large pages the middle is aligned to a
// checkpoint, so that a store of deltas does not replay the same rows twice.
func pageStarts(n authority.Cursor, size int) []authority.Cursor {
	last := authority.Cursor(0)
	if authority.Cursor(size) < n {
		last = n - authority.Cursor(size)
	}
	middle := n / 2
	if size >= checkpointRows {
		middle -= middle % checkpointRows
	}
	starts := []authority.Cursor{0, middle, last}
	if n > 0 && size < checkpointRows {
		starts = append(starts, n-1, n)
	}
	slices.Sort(starts)
	return slices.Compact(starts)
}

func (c *comparison) comparePage(ctx context.Context, after authority.Cursor, limit int) {
	c.checks[CheckScans].Compared++
	pages := make([]authority.Page, len(c.withHistory))
	for i, s := range c.withHistory {
		page, err := s.View.Scan(ctx, after, limit)
		if c.recordReadError(CheckScans, s, err) {
			return
		}
		c.validatePage(s, page, after, limit)
		pages[i] = page
	}
	for row := range limit {
		m := rowSet{
			cursor: after + authority.Cursor(row+1),
			sides:  c.withHistory,
			rows:   make([]*authority.Transaction, len(c.withHistory)),
		}
		found := false
		for i, page := range pages {
			if row < len(page.Transactions) {
				m.rows[i] = &page.Transactions[row]
				found = true
			}
		}
		if !found {
			return
		}
		if c.rowsEqual && !m.isPastEndOfAnyArm() {
			c.compareRowFields(m)
		}
	}
}

// isPastEndOfAnyArm reports whether an arm lacks this row because its history ends earlier. The full scan
// has already reported that.
func (m rowSet) isPastEndOfAnyArm() bool {
	for i, row := range m.rows {
		if row == nil && m.sides[i].end < m.cursor {
			return true
		}
	}
	return false
}

// validatePage checks a page against the rules of LoopX's scanCommitted, given the arm's own last cursor.
func (c *comparison) validatePage(s *armState, page authority.Page, after authority.Cursor, limit int) {
	want := min(uint64(limit), uint64(s.end-min(after, s.end)))
	next := after + authority.Cursor(want)
	code, got := "", ""
	switch {
	case uint64(len(page.Transactions)) != want:
		code, got = "page_length_wrong", strconv.Itoa(len(page.Transactions))
	case page.Next != next:
		code, got = "next_cursor_wrong", page.Next.String()
	case page.HasMore != (next < s.end):
		code, got = "has_more_wrong", strconv.FormatBool(page.HasMore)
	default:
		for i, row := range page.Transactions {
			if row.Cursor != after+authority.Cursor(i+1) {
				code, got = "page_out_of_order", row.Cursor.String()
			}
		}
	}
	if code != "" {
		c.recordDifference(CheckScans, Difference{
			Code:   code,
			Arm:    s.Name,
			Cursor: after,
			Values: map[string]string{s.Name: got, "limit": strconv.Itoa(limit)},
		})
	}
}

// checkInvalidScans checks that every store refuses invalid scans, and accepts a scan that starts at its
// head.
func (c *comparison) checkInvalidScans(ctx context.Context) {
	if c.incomplete || len(c.withHistory) < 2 {
		return
	}
	for _, s := range c.withHistory {
		for _, try := range []struct {
			after authority.Cursor
			limit int
			want  authority.Reason
		}{
			{s.end, 1, authority.ReasonNone},
			{s.end + 1, 1, authority.ReasonScanRange},
			{s.end + 1000, 7, authority.ReasonScanRange},
			{0, 0, authority.ReasonInvalidScan},
			{0, -1, authority.ReasonInvalidScan},
			{s.end + 1, 0, authority.ReasonInvalidScan},
		} {
			c.checks[CheckScans].Compared++
			_, err := s.View.Scan(ctx, try.after, try.limit)
			want := "ok"
			if try.want != authority.ReasonNone {
				want = string(authority.ClassFailed) + "/" + string(try.want)
			}
			if got := errorCode(err); got != want {
				c.recordDifference(CheckScans, Difference{
					Code:   "refusal_differs",
					Arm:    s.Name,
					Cursor: try.after,
					Values: map[string]string{s.Name: got, "wanted": want, "limit": strconv.Itoa(try.limit)},
				})
			}
		}
	}
}
