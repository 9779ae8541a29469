package parity

import (
	"context"
	"crypto/sha256"

	"github.com/loopx-project/loopx-migrate/authority"
)

// Limits on the size of one arm's page: in the full scan, and in the tests of other page sizes. The second
// is larger, so that few sizes have to be skipped.
const (
	scanPageBytes    = 4 << 20
	maxTestPageBytes = 8 << 20
)

// checkpointRows is the number of rows between checkpoints in LoopX's delta formats. With pages that are a
// multiple of it, a store replays no delta twice.
const checkpointRows = 64

// rowsPerPage returns how many rows of rowBytes each fit into a page of the given size.
func rowsPerPage(rowBytes, bytes int) int {
	rows := min(max(bytes/(rowBytes+1), 1), 1024)
	if rows > checkpointRows {
		rows -= rows % checkpointRows
	}
	return rows
}

type rowStream struct {
	*armState
	outline   authority.Outliner // nil if rows are read with their full states
	states    []authority.Digest // digests of the states that the page omits
	after     authority.Cursor
	through   authority.Cursor // the last cursor to read; 0 for no limit
	limit     int
	page      []authority.Transaction
	next      int
	ended     bool
	violation string // the code of the scan rule that the last page violated
	err       error
	prefetch  chan fetchedPage // delivers the next page, which is read while this one is compared
}

// openStreams returns a stream for each arm with a history. If every view can supply state digests, the
// streams omit the states themselves.
func (c *comparison) openStreams() []*rowStream {
	all := make([]*rowStream, len(c.withHistory))
	outlined := true
	for i, s := range c.withHistory {
		s.operations.sum = sha256.New()
		all[i] = &rowStream{
			armState: s,
			through:  c.options.Through,
			limit:    rowsPerPage(len(s.head.Projection), scanPageBytes),
		}
		_, can := s.View.(authority.Outliner)
		outlined = outlined && can
	}
	for _, s := range all {
		if outlined {
			s.outline = s.View.(authority.Outliner)
			s.outlineHash = authority.NewLogicalHash()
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

// takeRow consumes and returns the next row if it has the given cursor. Otherwise it returns nil.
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

// needsPage reports whether the current page is used up and another follows.
func (s *rowStream) needsPage() bool { return s.next == len(s.page) && !s.ended }

// fetchedPage is a page with its state digests and prefetched receipts.
type fetchedPage struct {
	authority.Page
	limit    int
	states   []authority.Digest
	receipts map[string]authority.Receipt
	err      error
}

// requestPage starts reading the next page in the background, unless that has already started.
func (s *rowStream) requestPage(ctx context.Context) {
	if s.prefetch != nil {
		return
	}
	f := fetchedPage{limit: s.limit}
	after := s.after
	coming := make(chan fetchedPage, 1)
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

// receivePage waits for the requested page and makes it the current one.
func (s *rowStream) receivePage(ctx context.Context) {
	f := <-s.prefetch
	s.page = nil
	s.next = 0
	s.prefetch = nil
	if f.err != nil {
		s.err = f.err
		s.ended = true
		return
	}
	s.violation = pageViolation(f.Page, s.after, f.limit)
	s.ended = !f.HasMore || s.violation != "" || f.Next == s.through
	s.page = f.Transactions
	s.after = f.Next
	s.states = f.states
	s.receipts = f.receipts
	s.limit = rowsPerPage(largestRowSize(f.Transactions), scanPageBytes)
	if !s.ended && s.outline != nil { // prefetching a page with full states would take too much memory
		s.requestPage(ctx)
	}
}

// pageViolation returns the code of the scan rule that a page violates, or "".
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

// fetchNextPages fetches a page for every stream that needs one. It does so concurrently, because replaying
// one arm's deltas takes as long as reading the other arm.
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

// lowestCursor returns the lowest cursor among the streams' next rows, and false if all streams have ended.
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
