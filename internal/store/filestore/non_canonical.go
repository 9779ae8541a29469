package filestore

import (
	"bytes"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// rebuilder converts the entries of a non-canonical v0 journal to canonical form. For each projection it reuses
// the conversion of the previous one.
type rebuilder struct {
	projections *canonical.Rebuilder
}

// buildEntry converts the element at the start of text, stores the result in arena, and returns the element's
// length. It returns false if text is truncated or the element needs the slow path, which also reports any error.
func (b *rebuilder) buildEntry(text []byte, arena *[]byte, odd *canonical.Oddities) (e entry, length int, ok bool) {
	*odd = canonical.Oddities{}
	length, ok = canonical.EachMember(text, func(key string, rest []byte) (n int, ok bool) {
		place := e.fieldFor(key)
		if place == nil || *place != nil {
			return 0, false
		}
		if key == "projection" && canonical.Kind(rest) == canonical.Object {
			*place, n, ok = b.projections.Object(rest, arena, odd)
			return n, ok
		}
		if n = canonical.ValueLength(rest); n == 0 {
			return 0, false
		}
		found, err := canonical.Inspect(rest[:n])
		if err != nil {
			return 0, false
		}
		odd.Note(found)
		built := len(*arena)
		if *arena, err = canonical.Append(*arena, rest[:n]); err != nil {
			return 0, false
		}
		*place = (*arena)[built:len(*arena):len(*arena)]
		return n, true
	})
	if ok {
		odd.Respelled = !e.matchesCanonical(text[:length])
	}
	return e, length, ok
}

// matchesCanonical reports whether text is exactly the canonical form of this v0 entry.
func (e *entry) matchesCanonical(text []byte) bool {
	for _, piece := range [][]byte{
		[]byte(`{"cursor":`), e.cursor, []byte(`,"events":`), e.events, []byte(`,"operation_id":`), e.operation,
		[]byte(`,"projection":`), e.projection, []byte(`,"provider_revision":`), e.revision,
		[]byte(`,"receipts":`), e.receipts, []byte("}"),
	} {
		var found bool
		if text, found = bytes.CutPrefix(text, piece); !found {
			return false
		}
	}
	return len(text) == 0
}
