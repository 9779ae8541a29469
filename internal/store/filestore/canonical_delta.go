package filestore

import (
	"bytes"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// readCanonicalDeltaRow is the fast path for a canonical v1 entry with a delta, which it scans only once. For any
// other text it consumes nothing and returns false.
func (c *rowReader) readCanonicalDeltaRow(r *row, arena *[]byte) (delta canonical.Delta, ok bool) {
	const ending = `,"kind":"delta"}}`
	var p entrySpans
	s := splitter{text: c.rest()}
	s.expect(`{"cursor":`)
	p.cursor = s.readValue()
	s.expect(`,"events":`)
	p.events = s.readValue()
	s.expect(`,"operation_id":`)
	p.operation = s.readValue()
	s.expect(revisionName)
	p.revision = s.readValue()
	s.expect(receiptsName)
	p.receipts = s.readValue()
	s.expect(`,"state":{"delta":`)
	at := s.readUntil([]byte(ending[2:]), 0) // searching is faster if the pattern starts with a rare byte
	if s.failed() || at[1]-2 < at[0] {
		return delta, false
	}
	s.pos -= 2
	text := s.text[at[0]:s.pos]
	s.expect(ending)
	if s.failed() {
		return delta, false
	}
	// The ending may also occur inside a value. What precedes it is then incomplete and does not parse.
	delta, err := canonical.ParseDelta(text)
	if err != nil {
		return delta, false
	}
	raw := s.text[:s.pos]
	if !c.verified {
		if c.mark = delta.AppendSorted(c.mark[:0]); !bytes.Equal(c.mark, text) || !otherMembersAreCanonical(raw, p.toEntry(raw)) {
			return delta, false
		}
		r.odd.InexactInteger = canonical.HoldsInexactInteger(raw)
	}
	r.span = span{c.offset(), c.offset() + int64(len(raw))}
	r.entry = p.toEntry(copyToArena(arena, raw[:p.receipts[1]]))
	c.lastLength = len(c.take(len(raw)))
	return delta, true
}

// otherMembersAreCanonical reports whether the members other than the delta are canonical, and the entry is
// certainly within the depth limit.
func otherMembersAreCanonical(raw []byte, e entry) bool {
	for _, part := range [][]byte{e.cursor, e.events, e.operation, e.revision, e.receipts} {
		if canonical.Check(part) != nil {
			return false
		}
	}
	return bytes.Count(raw, []byte("["))+bytes.Count(raw, []byte("{")) < canonical.MaxDepth
}
