package filestore

import (
	"bytes"
	"strconv"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// readCanonicalV0Row reads a v0 entry in canonical form. It finds the end of the projection by searching for the
// revision that follows, which contains the cursor; the match is the right one exactly if the text before it is a
// canonical value. A Tracker checks that against the previous projection, so unchanged text is compared and not
// parsed.
func (c *rowReader) readCanonicalV0Row(r *row, arena *[]byte) error {
	if err := c.seekNext(); err != nil {
		return err
	}
	c.prefetch()
	start := c.offset()
	for {
		parts, ok, err := c.findEntrySpans(c.rest(), r.number)
		if err != nil {
			return err
		}
		if ok {
			text := copyToArena(arena, c.take(parts.end))
			c.lastLength = len(text)
			r.span = span{start, start + int64(len(text))}
			r.entry = parts.toEntry(text)
			c.length = len(r.projection)
			if c.verified {
				return nil
			}
			return c.checkCanonical(r)
		}
		if c.fill() != nil {
			return errNeedsDiagnosis
		}
	}
}

// checkCanonical checks that all members of a row from readCanonicalV0Row are canonical.
func (c *rowReader) checkCanonical(r *row) error {
	if err := c.tracker.Check(r.projection); err != nil {
		return errNeedsDiagnosis
	}
	r.checkedByTracker = true
	for _, part := range [][]byte{r.entry.events, r.operation, r.revision, r.entry.receipts} {
		odd, err := canonical.Inspect(part)
		if err != nil || odd.Respelled {
			return errNeedsDiagnosis
		}
		r.odd.InexactInteger = r.odd.InexactInteger || odd.InexactInteger
	}
	return nil
}

// entrySpans holds the byte ranges of the values in a canonical entry.
type entrySpans struct {
	cursor, events, operation, projection, revision, receipts [2]int
	end                                                       int
}

func (p *entrySpans) toEntry(text []byte) entry {
	cut := func(at [2]int) []byte { return text[at[0]:at[1]:at[1]] }
	return entry{
		cursor: cut(p.cursor), events: cut(p.events), operation: cut(p.operation),
		projection: cut(p.projection), revision: cut(p.revision), receipts: cut(p.receipts),
	}
}

// findEntrySpans locates the values of the entry at the start of text, which must have the given cursor. ok is false if
// text ends before the entry does.
func (c *rowReader) findEntrySpans(text []byte, cursor authority.Cursor) (p entrySpans, ok bool, err error) {
	s := splitter{text: text}
	s.expect(`{"cursor":`)
	c.mark = strconv.AppendUint(append(c.mark[:0], '"'), uint64(cursor), 10)
	p.cursor = s.expectBytes(append(c.mark, '"'))
	s.expect(`,"events":`)
	p.events = s.readValue()
	s.expect(`,"operation_id":`)
	p.operation = s.readValue()
	s.expect(`,"projection":`)
	c.mark = append(c.mark[:0], `,"provider_revision":"file:`...)
	c.mark = append(strconv.AppendUint(c.mark, uint64(cursor), 10), ':')
	p.projection = s.readUntil(c.mark, c.length)
	s.expect(revisionName)
	p.revision = s.readValue()
	s.expect(receiptsName)
	p.receipts = s.readValue()
	s.expect("}")
	p.end = s.pos
	if s.unexpected {
		return p, false, errNeedsDiagnosis
	}
	return p, !s.truncated, nil
}

// splitter parses text whose key order and punctuation are known in advance. After the first failure, all its
// methods do nothing.
type splitter struct {
	text       []byte
	pos        int
	truncated  bool // text ends too early
	unexpected bool // text differs from the expected layout
}

func (s *splitter) failed() bool { return s.truncated || s.unexpected }

func (s *splitter) expect(name string) { s.expectBytes([]byte(name)) }

func (s *splitter) expectBytes(want []byte) (at [2]int) {
	if s.failed() {
		return at
	}
	rest := s.text[s.pos:]
	if !bytes.HasPrefix(rest, want) {
		s.truncated = bytes.HasPrefix(want, rest)
		s.unexpected = !s.truncated
		return at
	}
	at = [2]int{s.pos, s.pos + len(want)}
	s.pos = at[1]
	return at
}

// readValue consumes a value. At least one byte must follow it, or it counts as truncated.
func (s *splitter) readValue() (at [2]int) {
	if s.failed() {
		return at
	}
	n := canonical.Skip(s.text[s.pos:])
	at = [2]int{s.pos, s.pos + n}
	s.pos += n
	s.truncated = s.pos == len(s.text)
	s.unexpected = n == 0 && !s.truncated
	return at
}

// readUntil consumes the text before mark, searching first around the offset likely.
func (s *splitter) readUntil(mark []byte, likely int) (at [2]int) {
	if s.failed() {
		return at
	}
	n := indexNear(s.text[s.pos:], mark, likely)
	if n < 0 {
		s.truncated = true
		return at
	}
	at = [2]int{s.pos, s.pos + n}
	s.pos += n
	return at
}
