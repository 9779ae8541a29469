package filestore

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// Whatever the fast path takes, the general path reads alike.
func TestCutDeltaAgreesWithTheGeneralPath(t *testing.T) {
	const entry = `{"cursor":"2","events":[{"a":1,"b":"x"}],"operation_id":"op","provider_revision":"file:2:00","receipts":[{"n":900719925474099}],` +
		`"state":{"delta":{"operations":[{"op":"set","path":["a"],"value":%s},{"index":0,"insert":[1],"op":"splice","path":["l"],"remove":0}],` +
		`"schema_version":"authority_state_delta_v0"},"kind":"delta"}}`
	values := []string{`1`, `{"a":{"b":1,"kind":"delta"}}`, `{"b":1,"a":2}`, `{"a":1,"a":1}`, `12345678901234567000`, `"\u0041"`}
	for depth := canonical.MaxDepth - 8; depth <= canonical.MaxDepth; depth++ {
		values = append(values, strings.Repeat("[", depth)+strings.Repeat("]", depth))
	}
	var texts [][]byte
	for _, value := range values {
		texts = append(texts, fmt.Appendf(nil, entry, value))
	}
	for i := range texts[0] {
		texts = append(texts, slices.Delete(slices.Clone(texts[0]), i, i+1))
		for _, c := range []byte(` 9,"}]z\`) {
			texts = append(texts, slices.Insert(slices.Clone(texts[0]), i, c), slices.Replace(slices.Clone(texts[0]), i, i+1, c))
		}
	}
	taken := 0
	for _, text := range texts {
		c := &rowReader{format: authority.FormatFileV1, elementReader: &elementReader{window: &window{buf: text}}}
		var fast, general row
		delta, ok := c.readCanonicalDeltaRow(&fast, new([]byte))
		if !ok {
			if c.pos != 0 {
				t.Fatalf("the fast path declined %s and moved on", text)
			}
			continue
		}
		taken++
		err := c.parseElement(&general, text[:c.pos], new([]byte))
		want, _ := stateValue(general.state, "delta", "delta")
		general.state = nil
		if err != nil || fast.odd != general.odd || fmt.Sprint(fast.entry) != fmt.Sprint(general.entry) || !bytes.Equal(delta.AppendSorted(nil), want) {
			t.Fatalf("the paths differ on %s: %v", text, err)
		}
	}
	if taken < 100 {
		t.Errorf("the fast path took only %d entries", taken)
	}
}

func TestUnitWriterCountsUTF16(t *testing.T) {
	for shift := range 9 {
		text := strings.Repeat("a", shift) + "é世😀😀ü 界x😀"
		w := unitWriter{out: &bytes.Buffer{}}
		if _, err := w.Write([]byte(text)); err != nil || int(w.units) != len(utf16.Encode([]rune(text))) {
			t.Errorf("%q has %d units: %v", text, w.units, err)
		}
	}
}
