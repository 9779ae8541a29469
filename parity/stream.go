package parity

import (
	"context"
	"crypto/sha256"

	"github.com/loopx-project/loopx-migrate/authority"
)

// How much of one arm a page holds: of the walk, which is over all rows, and of the
// other sizes, which are larger so that few have to be left out.
const (
	scanPageBytes    = 4 << 20
	maxTestPageBytes = 8 << 20
)

// checkpointRows is the distance of checkpoints in LoopX's delta formats; a page
// of whole runs makes a store replay nothing twice.
const checkpointRows = 64

// rowsPerPage is how many rows of a size make a page of so many bytes.
func rowsPerPage(rowBytes, bytes int) int {
	rows := min(max(bytes/(rowBytes+1), 1), 1024)
	if rows > checkpointRows {
		rows -= rows % checkpointRows
	}
	return rows
}

type rowStream struct {
	*armState
	outline   authority.Outliner // nil where the rows are read with their projections
	states    []authority.Digest // of the projections that the page leaves out
	after     authority.Cursor
	through   authority.Cursor // 0 without bound
	limit     int
	page      []authority.Transaction
	next      int
	ended     bool
	violation string // the rule of a scan that the last page broke
	err       error
	prefetch  chan fetchedPage // the next page, which is read while this one is compared
}

// openStreams are those of all arms. Projections are left out where every arm can name them by their digests.
func (c *comparison) openStreams() []*rowStream {
	all := make([]*rowStream, len(c.withHistory))
	outlined := true
	for i, s := range c.withHistory {
		s.operations.sum = sha256.New()
		all[i] = &rowStream{armState: s, through: c.options.Through, limit: rowsPerPage(len(s.head.Projection), scanPageBytes)}
		_, can := s.View.(authority.Outliner)
		outlined = outlined && can
	}
	for _, s := range all {
		if outlined {
			s.outline, s.outlineHash = s.View.(authority.Outliner), authority.NewLogicalHash()
		}
	}
	return all
}

func (s *rowStream) peek() *authority.Transaction {
	if s.next < len(s.page) {
		return &s.page[s.next]
	}
	return nil
}

// takeRow goes past the row at a cursor, if there is one.
func (s *rowStream) takeRow(cursor authority.Cursor) (row *authority.Transaction, state authority.Digest) {
	if row = s.peek(); row == nil || row.Cursor != cursor {
		return nil, state
	}
	if s.outline != nil {
		state = s.states[s.next]
		s.outlineHash.Add(authority.Row{Transaction: *row, StateDigest: state})
	}
	s.next++
	s.operations.add(row.OperationID)
	return row, state
}

// needsPage says whether the last page is used up and another follows.
func (s *rowStream) needsPage() bool { return s.next == len(s.page) && !s.ended }

// fetchedPage is a page with what the view says about its operations.
type fetchedPage struct {
	authority.Page
	limit    int
	states   []authority.Digest
	receipts map[string]authority.Receipt
	err      error
}

// requestPage starts reading the next page, unless that is under way.
func (s *rowStream) requestPage(ctx context.Context) {
	if s.prefetch != nil {
		return
	}
	f, after, coming := fetchedPage{limit: s.limit}, s.after, make(chan fetchedPage, 1)
	if s.through != 0 {
		f.limit = int(min(uint64(f.limit), uint64(s.through-after)))
	}
	s.prefetch = coming
	s.reading.Go(func() {
		if s.outline == nil {
			f.Page, f.err = s.View.Scan(ctx, after, f.limit)
		} else {
			f.Page, f.states, f.err = s.outline.Outline(ctx, after, f.limit)
		}
		if f.err == nil {
			f.receipts = s.prefetchReceipts(ctx, f.Transactions)
		}
		coming <- f
	})
}

// receivePage takes the page that was requested.
func (s *rowStream) receivePage(ctx context.Context) {
	f := <-s.prefetch
	s.page, s.next, s.prefetch = nil, 0, nil
	if f.err != nil {
		s.err, s.ended = f.err, true
		return
	}
	s.violation = pageViolation(f.Page, s.after, f.limit)
	s.ended = !f.HasMore || s.violation != "" || f.Next == s.through
	s.page, s.after, s.states, s.receipts = f.Transactions, f.Next, f.states, f.receipts
	s.limit = rowsPerPage(largestRowSize(f.Transactions), scanPageBytes)
	if !s.ended && s.outline != nil { // a second page with projections would take too much memory
		s.requestPage(ctx)
	}
}

// pageViolation names the rule that a page breaks by itself, or nothing.
func pageViolation(page authority.Page, after authority.Cursor, limit int) string {
	rows := page.Transactions
	switch {
	case len(rows) > limit:
		return "page_too_long"
	case len(rows) == 0 && page.Next != after, len(rows) > 0 && page.Next != rows[len(rows)-1].Cursor:
		return "next_cursor_wrong"
	case page.HasMore && len(rows) < limit:
		return "page_too_short"
	}
	return ""
}

func largestRowSize(rows []authority.Transaction) int {
	most := 0
	for _, row := range rows {
		most = max(most, len(row.Events)+len(row.Projection)+len(row.Receipts))
	}
	return most
}

// fetchNextPages fetches the pages that are due side by side: replaying one arm's
// deltas takes as long as reading the other.
func fetchNextPages(ctx context.Context, streams []*rowStream) {
	for _, s := range streams {
		if s.needsPage() {
			s.requestPage(ctx)
		}
	}
	for _, s := range streams {
		if s.needsPage() {
			s.receivePage(ctx)
		}
	}
}

// lowestCursor is the cursor of the next row of any stream; false when all have ended.
func lowestCursor(streams []*rowStream) (authority.Cursor, bool) {
	var cursor authority.Cursor
	found := false
	for _, s := range streams {
		if row := s.peek(); row != nil && (!found || row.Cursor < cursor) {
			cursor, found = row.Cursor, true
		}
	}
	return cursor, found
}
