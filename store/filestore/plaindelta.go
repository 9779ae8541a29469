package filestore

import (
	"bytes"

	"github.com/loopx-project/loopx-migrate/authority/canonical"
)

// cutDelta cuts a v1 entry that holds a delta in LoopX's own spelling, scanning the delta only once.
// For any other text it takes nothing, and the general path decides.
func (c *cutter) cutDelta(r *row, arena *[]byte) (delta canonical.Delta, ok bool) {
	const ending = `,"kind":"delta"}}`
	var p parts
	s := splitter{text: c.rest()}
	s.expect(`{"cursor":`)
	p.cursor = s.value()
	s.expect(`,"events":`)
	p.events = s.value()
	s.expect(`,"operation_id":`)
	p.operation = s.value()
	s.expect(revisionName)
	p.revision = s.value()
	s.expect(receiptsName)
	p.receipts = s.value()
	s.expect(`,"state":{"delta":`)
	at := s.until([]byte(ending[2:]), 0) // a search is faster from a rare byte
	if s.stuck() || at[1]-2 < at[0] {
		return delta, false
	}
	s.pos -= 2
	text := s.text[at[0]:s.pos]
	if s.expect(ending); s.stuck() {
		return delta, false
	}
	// The ending may also occur inside a value. What precedes it is then incomplete and does not parse.
	delta, err := canonical.ParseDelta(text)
	if err != nil {
		return delta, false
	}
	raw := s.text[:s.pos]
	if !c.proved {
		if c.mark = delta.AppendSorted(c.mark[:0]); !bytes.Equal(c.mark, text) || !canonicalAround(raw, p.of(raw)) {
			return delta, false
		}
		r.odd.InexactInteger = canonical.HoldsInexactInteger(raw)
	}
	r.span = span{c.offset(), c.offset() + int64(len(raw))}
	r.entry = p.of(keep(arena, raw[:p.receipts[1]]))
	c.last = len(c.take(len(raw)))
	return delta, true
}

// canonicalAround checks the members beside the delta, and that the entry cannot be nested too deeply.
func canonicalAround(raw []byte, e entry) bool {
	for _, part := range [][]byte{e.cursor, e.events, e.operation, e.revision, e.receipts} {
		if canonical.Check(part) != nil {
			return false
		}
	}
	return bytes.Count(raw, []byte("["))+bytes.Count(raw, []byte("{")) < canonical.MaxDepth
}
