package filestore

import (
	"bytes"
	"context"
	"errors"
	"math"
	"sync"
	"sync/atomic"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// excerpt is a row without its projection.
type excerpt struct {
	events    authority.Canonical
	operation string
	revision  string
	receipts  authority.Canonical
}

// The keys that follow the projection in a canonical v0 row.
const (
	revisionName = `,"provider_revision":`
	receiptsName = `,"receipts":`
)

// tailLength returns the length of the text after the projection in a canonical v0 row.
func (r *row) tailLength() uint32 {
	n := len(revisionName) + len(r.revision) + len(receiptsName) + len(r.entry.receipts) + len("}")
	return uint32(min(n, math.MaxUint32)) // cannot overflow in a journal that LoopX can read
}

// readRowWithoutProjection reads verified row i without its projection. In a canonical journal it reads only the
// row's start and, in format v0, its tail: the receipts precede the state in v1, and follow the projection in v0.
func (v *view) readRowWithoutProjection(i int) (excerpt, error) {
	var found excerpt
	if v.document.nonCanonical {
		err := v.readNonCanonicalRowWithoutProjection(i, &found)
		return found, err
	}
	last := v.document.header.format == authority.FormatFileV0
	err := v.readRowStart(i, func(s *splitter) {
		found.parseEventsAndOperation(s)
		if !last {
			found.parseRevisionAndReceipts(s)
		}
	})
	if err == nil && last {
		err = v.readRowTail(i, found.parseRevisionAndReceipts)
	}
	return found, err
}

// parseEventsAndOperation parses the start of a row, which is the same in both formats.
func (e *excerpt) parseEventsAndOperation(s *splitter) {
	s.expect(`{"cursor":`)
	s.readValue()
	s.expect(`,"events":`)
	events := s.readValue()
	e.events = s.text[events[0]:events[1]]
	s.expect(`,"operation_id":`)
	e.operation = s.readID()
}

func (e *excerpt) parseRevisionAndReceipts(s *splitter) {
	s.expect(revisionName)
	e.revision = s.readID()
	s.expect(receiptsName)
	at := s.readValue()
	e.receipts = s.text[at[0]:at[1]:at[1]]
}

// readID consumes a value that must be a valid id.
func (s *splitter) readID() string {
	at := s.readValue()
	if s.failed() {
		return ""
	}
	text, ok := parseID(s.text[at[0]:at[1]])
	s.unexpected = !ok
	return text
}

// prefixSize returns how many bytes of a row readRowStart reads on its first try.
func (v *view) prefixSize() int64 { return max(256, v.ahead.prefix.Load()) }

// readRowStart reads ever longer prefixes of row i until take can parse one.
func (v *view) readRowStart(i int, take func(*splitter)) error {
	length := v.rowEnd(i) - v.at[i]
	for size := v.prefixSize(); ; size *= 8 {
		s, err := v.readRange(v.at[i], min(size, length), 0)
		if err != nil {
			return err
		}
		take(s)
		if !s.failed() {
			// Adapt to the longest of the recent rows, so that few rows need a second read.
			v.ahead.prefix.Store(max(int64(s.pos+s.pos/4), v.prefixSize()*7/8))
			return nil
		}
		if size >= length {
			return modifiedError()
		}
	}
}

// readRowTail reads the text after the projection of v0 row i, and prefetches the start of the next row in the
// same system call.
func (v *view) readRowTail(i int, take func(*splitter)) error {
	s, err := v.readRange(v.rowEnd(i)-int64(v.tails[i]), int64(v.tails[i]), 1+v.prefixSize()*9/8)
	if err != nil {
		return err
	}
	take(s)
	if s.failed() || string(s.text[s.pos:]) != "}" {
		return modifiedError()
	}
	return nil
}

// readRange returns length bytes at an offset. If they are not buffered, it reads them and buffers more bytes for
// the next call.
func (v *view) readRange(at, length, more int64) (*splitter, error) {
	if at < v.document.rows.start {
		return nil, modifiedError()
	}
	v.ahead.Lock()
	defer v.ahead.Unlock()
	if at < v.ahead.at || at+length > v.ahead.at+int64(len(v.ahead.text)) {
		if v.document.size < readAheadSize/8*int64(len(v.at)) {
			more = readAheadSize - length
		}
		size := max(length, min(length+more, v.document.size-at))
		text := make([]byte, size) // not reused: another goroutine may be reading the old one
		if _, err := v.document.file.ReadAt(text, at); err != nil {
			return nil, modifiedError().Because(err)
		}
		v.ahead.at, v.ahead.text = at, text
	}
	return &splitter{text: v.ahead.text[at-v.ahead.at:][:length:length]}, nil
}

// readAhead buffers the last range read from the journal. With short rows it saves a system call per row.
type readAhead struct {
	sync.Mutex
	at   int64
	text []byte

	prefix atomic.Int64 // see prefixSize
}

const readAheadSize = 32 << 10

// rowEnd returns the end offset of row i in a canonical journal, where a single comma separates two rows.
func (v *view) rowEnd(i int) int64 {
	if i+1 < len(v.at) {
		return v.at[i+1] - 1
	}
	return v.document.rows.end
}

// readNonCanonicalRowWithoutProjection is readRowWithoutProjection for a non-canonical journal. The last of any
// repeated keys counts.
func (v *view) readNonCanonicalRowWithoutProjection(i int, found *excerpt) error {
	s, err := v.readRange(v.at[i], v.rowEnd(i)-v.at[i], 0)
	if err != nil {
		return err
	}
	var events, operation, revision, receipts []byte
	_, ok := canonical.EachMember(s.text, func(key string, rest []byte) (int, bool) {
		n := canonical.ValueLength(rest)
		switch key {
		case "events":
			events = rest[:n]
		case "operation_id":
			operation = rest[:n]
		case "provider_revision":
			revision = rest[:n]
		case "receipts":
			receipts = rest[:n]
		}
		return n, true
	})
	var knownOperation, knownRevision bool
	found.operation, knownOperation = parseID(operation)
	found.revision, knownRevision = parseID(revision)
	if !ok || !knownOperation || !knownRevision {
		return modifiedError()
	}
	if found.events, err = canonical.Append(nil, events); err == nil {
		found.receipts, err = canonical.Append(nil, receipts)
	}
	if err != nil {
		return modifiedError().Because(err)
	}
	return nil
}

// Outline reads each row of the page without its projection.
func (v *view) Outline(ctx context.Context, after authority.Cursor, limit int) (authority.Page, []authority.Digest, error) {
	page, states, err := v.scanWithoutProjections(ctx, after, limit)
	return page, states, v.store.wrapError("scan", err)
}

func (v *view) scanWithoutProjections(ctx context.Context, after authority.Cursor, limit int) (authority.Page, []authority.Digest, error) {
	b, err := authority.BoundsOf(after, limit, authority.Cursor(len(v.at)))
	if err != nil || b.Length() == 0 {
		return b.Page(nil), nil, err
	}
	if err := v.checkUnchanged(); err != nil {
		return authority.Page{}, nil, err
	}
	rows := make([]authority.Transaction, 0, b.Length())
	for cursor := b.First; cursor <= b.Last; cursor++ {
		found, err := v.readRowWithoutProjection(int(cursor - 1))
		if err = errors.Join(err, ctx.Err()); err != nil {
			return authority.Page{}, nil, err
		}
		rows = append(rows, authority.Transaction{Cursor: cursor, Revision: authority.Revision(found.revision), OperationID: found.operation,
			// Cloned so as not to retain the larger buffer.
			Events: bytes.Clone(found.events), Receipts: bytes.Clone(found.receipts)})
	}
	return b.Page(rows), v.states[after:b.Last], nil
}

// Operations reads only the start of each row. The cursor, events and operation id come first in both formats, so
// no projection is read.
func (v *view) Operations(ctx context.Context) ([]string, error) {
	operations := make([]string, 0, len(v.at))
	if v.document == nil {
		return operations, nil
	}
	if err := v.checkUnchanged(); err != nil {
		return nil, v.store.wrapError("audit", err)
	}
	for i := range v.at {
		var found excerpt
		err := ctx.Err()
		switch {
		case err != nil:
		case v.document.nonCanonical:
			err = v.readNonCanonicalRowWithoutProjection(i, &found)
		default:
			err = v.readRowStart(i, found.parseEventsAndOperation)
		}
		if err != nil {
			return nil, v.store.wrapError("audit", err)
		}
		operations = append(operations, found.operation)
	}
	return operations, nil
}
