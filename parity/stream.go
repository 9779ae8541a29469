package parity

import (
	"context"
	"crypto/sha256"

	"github.com/loopx-project/loopx-migrate/authority"
)

// How much of one arm a page holds: of the walk, which is over all rows, and of the
// other sizes, which are larger so that few have to be left out.
const (
	walkBytes = 4 << 20
	pageBytes = 8 << 20
)

// checkpointRows is the distance of checkpoints in LoopX's delta formats; a page
// of whole runs makes a store replay nothing twice.
const checkpointRows = 64

// rowsFor is how many rows of a size make a page of so many bytes.
func rowsFor(rowBytes, bytes int) int {
	rows := min(max(bytes/(rowBytes+1), 1), 1024)
	if rows > checkpointRows {
		rows -= rows % checkpointRows
	}
	return rows
}

type stream struct {
	*side
	outline authority.Outliner // nil where the rows are read with their projections
	states  []authority.Digest // of the projections that the page leaves out
	after   authority.Cursor
	through authority.Cursor // 0 without bound
	limit   int
	page    []authority.Transaction
	next    int
	ended   bool
	broken  string // the rule of a scan that the last page broke
	err     error
	coming  chan fetched // the next page, which is read while this one is compared
}

// streams are those of all arms. Projections are left out where every arm can name them by their digests.
func (c *comparison) streams() []*stream {
	all := make([]*stream, len(c.journals))
	outlined := true
	for i, s := range c.journals {
		s.operations.sum = sha256.New()
		all[i] = &stream{side: s, through: c.options.Through, limit: rowsFor(len(s.head.Projection), walkBytes)}
		_, can := s.View.(authority.Outliner)
		outlined = outlined && can
	}
	for _, s := range all {
		if outlined {
			s.outline, s.outlined = s.View.(authority.Outliner), authority.NewLogicalHash()
		}
	}
	return all
}

func (s *stream) peek() *authority.Transaction {
	if s.next < len(s.page) {
		return &s.page[s.next]
	}
	return nil
}

// take goes past the row at a cursor, if there is one.
func (s *stream) take(cursor authority.Cursor) (row *authority.Transaction, state authority.Digest) {
	if row = s.peek(); row == nil || row.Cursor != cursor {
		return nil, state
	}
	if s.outline != nil {
		state = s.states[s.next]
		s.outlined.Add(authority.Row{Transaction: *row, StateDigest: state})
	}
	s.next++
	s.operations.add(row.OperationID)
	return row, state
}

// due says whether the last page is used up and another follows.
func (s *stream) due() bool { return s.next == len(s.page) && !s.ended }

// fetched is a page with what the view says about its operations.
type fetched struct {
	authority.Page
	limit    int
	states   []authority.Digest
	receipts map[string]authority.Receipt
	err      error
}

// request starts reading the next page, unless that is under way.
func (s *stream) request(ctx context.Context) {
	if s.coming != nil {
		return
	}
	f, after, coming := fetched{limit: s.limit}, s.after, make(chan fetched, 1)
	if s.through != 0 {
		f.limit = int(min(uint64(f.limit), uint64(s.through-after)))
	}
	s.coming = coming
	s.reading.Go(func() {
		if s.outline == nil {
			f.Page, f.err = s.View.Scan(ctx, after, f.limit)
		} else {
			f.Page, f.states, f.err = s.outline.Outline(ctx, after, f.limit)
		}
		if f.err == nil {
			f.receipts = s.askReceipts(ctx, f.Transactions)
		}
		coming <- f
	})
}

// fill takes the page that was requested.
func (s *stream) fill(ctx context.Context) {
	f := <-s.coming
	s.page, s.next, s.coming = nil, 0, nil
	if f.err != nil {
		s.err, s.ended = f.err, true
		return
	}
	s.broken = pageBreaks(f.Page, s.after, f.limit)
	s.ended = !f.HasMore || s.broken != "" || f.Next == s.through
	s.page, s.after, s.states, s.receipts = f.Transactions, f.Next, f.states, f.receipts
	s.limit = rowsFor(largest(f.Transactions), walkBytes)
	if !s.ended && s.outline != nil { // a second page with projections would take too much memory
		s.request(ctx)
	}
}

// pageBreaks names the rule that a page breaks by itself, or nothing.
func pageBreaks(page authority.Page, after authority.Cursor, limit int) string {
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

func largest(rows []authority.Transaction) int {
	most := 0
	for _, row := range rows {
		most = max(most, len(row.Events)+len(row.Projection)+len(row.Receipts))
	}
	return most
}

// fillAll fetches the pages that are due side by side: replaying one arm's
// deltas takes as long as reading the other.
func fillAll(ctx context.Context, streams []*stream) {
	for _, s := range streams {
		if s.due() {
			s.request(ctx)
		}
	}
	for _, s := range streams {
		if s.due() {
			s.fill(ctx)
		}
	}
}

// lowest is the cursor of the next row of any stream; false when all have ended.
func lowest(streams []*stream) (authority.Cursor, bool) {
	var cursor authority.Cursor
	found := false
	for _, s := range streams {
		if row := s.peek(); row != nil && (!found || row.Cursor < cursor) {
			cursor, found = row.Cursor, true
		}
	}
	return cursor, found
}
