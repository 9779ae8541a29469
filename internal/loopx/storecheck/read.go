package storecheck

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

const (
	// checkpointInterval is the number of commits between LoopX's checkpoints, and also its largest batch of receipts.
	checkpointInterval = 64
	// pageBytes bounds the states in one page, and so the memory of a check.
	pageBytes = 4 << 20
	// readBudget is roughly how many bytes LoopX may process for the pages, and again for single receipts.
	readBudget = 256 << 20
	// singleReceipts is how many receipts are also read one by one, if the store can read them in batches.
	singleReceipts = 16
)

// readCheck is a comparison of the commits after a cursor with this program's view of the same store.
type readCheck struct {
	*checker
	ours  View
	after authority.Cursor
	head  authority.Head
	// callCost is roughly how many bytes LoopX processes to answer any call.
	callCost int
}

// readHistory compares the identity, the head, and the commits after a cursor with their receipts.
func (c *checker) readHistory(ctx context.Context, ours View, after authority.Cursor) readCheck {
	head, err := ours.Load(ctx)
	c.fail(err)
	r := readCheck{checker: c, ours: ours, after: after, head: head, callCost: c.estimateBytesPerCall(ours.Lineage().Format, len(head.Projection))}
	c.expect(subject{about: "storeIdentity"}, c.call("storeIdentity"), statusMember("available"), textMember("store_identity", ours.Lineage().Identity))
	c.expectHead("loadAuthority", head)
	if !c.stopped() {
		r.readPages(ctx)
		r.readSingleReceipts(ctx)
	}
	return r
}

// readEdgeCases tries small pages, invalid requests and unknown receipts, which test the code more than the history.
func (r readCheck) readEdgeCases(ctx context.Context) {
	if r.stopped() {
		return
	}
	if r.callCost > readBudget/4 {
		r.skip("small pages and refused reads", "each call processes much of a large store; they were tried on a new, small store")
		return
	}
	r.readSmallPages(ctx)
	r.tryInvalidReads()
	r.readUnknownReceipts(ctx)
}

func (c *checker) estimateBytesPerCall(format authority.Format, headBytes int) int {
	switch format {
	case authority.FormatFileV0: // each call parses and verifies every state
		return 32 * c.journalBytes()
	case authority.FormatFileV1: // each call hashes the file
		return c.journalBytes()
	case authority.FormatSQLiteV2: // each call replays from a checkpoint
		return headBytes * checkpointInterval / 2
	}
	return headBytes
}

func (c *checker) journalBytes() int {
	info, err := os.Stat(c.store.Path)
	c.fail(err)
	if err != nil {
		return 1
	}
	return int(info.Size())
}

func (c *checker) expectHead(about string, head authority.Head) {
	c.compareHead(subject{about: about, cursor: head.Cursor}, head)
}

func (c *checker) compareHead(s subject, head authority.Head) {
	answer := c.call("loadAuthority")
	if head.Cursor == 0 {
		c.expect(s, answer, statusMember("missing"))
		return
	}
	c.expect(s, answer, slices.Concat([]member{statusMember("loaded")}, positionMembers("", head.Cursor, head.Revision), []member{{"head", head.Projection}})...)
}

// sampleEvenly picks at most n of the numbers below total, evenly, with the first and the last.
func sampleEvenly(total, n int) []int {
	picked := make([]int, min(total, n))
	for i := 1; i < len(picked); i++ {
		picked[i] = i * (total - 1) / (len(picked) - 1)
	}
	return picked
}

func (r readCheck) commitCount() int { return int(r.head.Cursor - r.after) }

func (r readCheck) rowsPerPage() int {
	return max(1, min(checkpointInterval, pageBytes/len(r.head.Projection)))
}

// readPages reads the history, and the receipts of each page in one batch.
func (r readCheck) readPages(ctx context.Context) {
	size, read := r.rowsPerPage(), 0
	affordable := max(3, readBudget/(2*r.callCost+size*len(r.head.Projection)))
	for _, n := range sampleEvenly((r.commitCount()+size-1)/size, affordable) {
		commits := r.readPage(ctx, r.after+authority.Cursor(n*size), size)
		read += len(commits)
		if r.hasBatchRead && len(commits) > 0 {
			r.expectReceiptBatch("readReceipts", commits)
		}
	}
	if read < r.commitCount() && !r.stopped() {
		r.skip(fmt.Sprintf("%d of %d commits", r.commitCount()-read, r.commitCount()), "the history is large, so its pages were sampled")
	}
}

// readPage compares one page, and returns this program's commits.
func (r readCheck) readPage(ctx context.Context, after authority.Cursor, limit int) []authority.Transaction {
	if r.stopped() {
		return nil
	}
	page, err := r.ours.Scan(ctx, after, limit)
	r.fail(err)
	s := subject{about: fmt.Sprintf("scanCommitted(%s, %d)", cursorJSON(after), limit), cursor: min(after+1, r.head.Cursor)}
	answer := r.call("scanCommitted", cursorJSON(after), limit)
	r.expect(s, answer, statusMember("page"))
	got := slices.Collect(canonical.Elements(canonical.Member(answer, "transactions")))
	for i, want := range page.Transactions[:min(len(got), len(page.Transactions))] {
		r.expect(commitSubject(s.about, want), got[i], commitMembers(want)...)
	}
	if len(got) != len(page.Transactions) {
		r.recordDifference(s, "number of transactions", len(page.Transactions), len(got))
	}
	r.expect(s, answer, member{"next_cursor", cursorJSON(page.Next)}, member{"has_more", strconv.AppendBool(nil, page.HasMore)})
	return page.Transactions
}

func commitMembers(t authority.Transaction) []member {
	return append(positionMembers("", t.Cursor, t.Revision), textMember("operation_id", t.OperationID),
		member{"events", t.Events}, member{"receipts", t.Receipts}, member{"projection", t.Projection})
}

func cursorJSON(cursor authority.Cursor) json.RawMessage {
	return positionMembers("", cursor, "")[0].value
}

// idJSON encodes an operation id as a JSON string, and keeps any lone surrogates in it.
func idJSON(id string) json.RawMessage { return canonical.AppendString(nil, id) }

// receiptMembers returns the expected answer to readReceipt for a commit. A commit without a cursor was never stored.
func receiptMembers(t authority.Transaction) []member {
	if t.Cursor == 0 {
		return []member{statusMember("missing")}
	}
	return slices.Concat([]member{statusMember("found")}, positionMembers("", t.Cursor, t.Revision), []member{{"receipts", t.Receipts}})
}

func (c *checker) expectReceipt(about string, t authority.Transaction) {
	c.expect(commitSubject(about, t), c.call("readReceipt", idJSON(t.OperationID)), receiptMembers(t)...)
}

func (c *checker) expectReceiptBatch(about string, commits []authority.Transaction) {
	c.compareReceiptBatch(about, commits, c.readReceiptBatch(commits))
}

func (c *checker) readReceiptBatch(commits []authority.Transaction) []byte {
	ids := make([]json.RawMessage, len(commits))
	for i, t := range commits {
		ids[i] = idJSON(t.OperationID)
	}
	return c.call("readReceipts", ids)
}

func (c *checker) compareReceiptBatch(about string, commits []authority.Transaction, answer []byte) {
	s := commitSubject(about, commits[0])
	c.expect(s, answer, statusMember("receipts"))
	got := slices.Collect(canonical.Elements(canonical.Member(answer, "results")))
	if len(got) != len(commits) {
		c.recordDifference(s, "number of results", len(commits), len(got))
		return
	}
	for i, t := range commits {
		c.expect(commitSubject(about, t), got[i], receiptMembers(t)...)
	}
}

// commitAt returns the commit at a cursor as this program reads it, or the zero value after a failure.
func (r readCheck) commitAt(ctx context.Context, cursor authority.Cursor) authority.Transaction {
	page, err := r.ours.Scan(ctx, cursor-1, 1)
	r.fail(err)
	if len(page.Transactions) == 0 {
		return authority.Transaction{}
	}
	return page.Transactions[0]
}

func (r readCheck) readSingleReceipts(ctx context.Context) {
	affordable := max(3, readBudget/r.callCost)
	if r.hasBatchRead {
		affordable = min(affordable, singleReceipts)
	}
	for _, n := range sampleEvenly(r.commitCount(), affordable) {
		if !r.stopped() {
			r.expectReceipt("readReceipt", r.commitAt(ctx, r.after+authority.Cursor(n+1)))
		}
	}
	if !r.hasBatchRead && affordable < r.commitCount() && !r.stopped() {
		r.skip(fmt.Sprintf("%d of %d receipts", r.commitCount()-affordable, r.commitCount()), "each takes a call that reads much of the store, so they were sampled")
	}
}

// readSmallPages asks for the sizes that package parity tries: at the start, across a checkpoint and at the end.
func (r readCheck) readSmallPages(ctx context.Context) {
	end := r.head.Cursor
	before := func(cursor authority.Cursor, n int) authority.Cursor {
		return cursor - min(cursor, authority.Cursor(n))
	}
	for _, size := range []int{1, 2, 7} {
		starts := []authority.Cursor{0, before(end-end%checkpointInterval, size/2), before(end, size+1), before(end, size), end - 1, end}
		slices.Sort(starts)
		for _, after := range slices.Compact(starts) {
			if size <= r.rowsPerPage() {
				r.readPage(ctx, after, size)
			}
		}
	}
	// A limit beyond the end, for more commits than any batch or window has.
	r.readPage(ctx, before(end, min(2*checkpointInterval+2, max(1, pageBytes/len(r.head.Projection)))), 1000)
}

// tryInvalidReads makes the requests that every store must refuse.
func (r readCheck) tryInvalidReads() {
	beyond := cursorJSON(r.head.Cursor + 1)
	refused := func(reason authority.Reason, after json.RawMessage, limit float64) {
		r.expect(subject{about: fmt.Sprintf("scanCommitted(%s, %v)", after, limit)}, r.call("scanCommitted", after, limit), statusMember("failed"), textMember("reason_code", reason))
	}
	refused(authority.ReasonScanRange, beyond, 1)
	refused(authority.ReasonScanRange, cursorJSON(r.head.Cursor+1000), 7)
	for _, limit := range []float64{0, -1, 1.5} {
		refused(authority.ReasonInvalidScan, null, limit)
	}
	for _, cursor := range []string{"0", "01", "-1", "one"} {
		refused(authority.ReasonInvalidScan, idJSON(cursor), 1)
	}
	for _, id := range []string{"", " padded "} {
		r.expect(subject{about: "readReceipt of an invalid id"}, r.call("readReceipt", id), statusMember("failed"))
		if r.hasBatchRead {
			r.expect(subject{about: "readReceipts of an invalid id"}, r.call("readReceipts", []string{id}), statusMember("failed"))
		}
	}
}

// readUnknownReceipts asks for ids that were never committed, some of them close to one that was.
func (r readCheck) readUnknownReceipts(ctx context.Context) {
	first, last := r.commitAt(ctx, 1), r.commitAt(ctx, r.head.Cursor)
	batch := []authority.Transaction{last}
	for _, id := range []string{"loopx-migrate-absent", "%", last.OperationID + "x", strings.ToUpper(last.OperationID), last.OperationID[:len(last.OperationID)/2]} {
		if !canonical.ValidID(id) || strings.ContainsFunc(id, func(c rune) bool { return c > '~' }) {
			continue
		}
		if _, err := r.ours.Receipt(ctx, id); errors.Is(err, authority.ErrMissing) {
			batch = append(batch, authority.Transaction{OperationID: id})
			r.expectReceipt("readReceipt of an unknown id", batch[len(batch)-1])
		}
	}
	if !r.hasBatchRead {
		return
	}
	r.expectReceiptBatch("readReceipts with unknown and repeated ids", append(batch, first, last, first))
	// A later release may take larger batches, but none may cut one short.
	oversized := slices.Repeat([]authority.Transaction{first}, checkpointInterval+1)
	if answer := r.readReceiptBatch(oversized); canonical.MapOf(answer).Text("status") != "failed" {
		r.compareReceiptBatch("readReceipts of 65 ids", oversized, answer)
	}
}
