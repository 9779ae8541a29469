package markdown

import (
	"slices"
	"sync"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// metadataLine is a line with a comment <!-- loopx: ... -->. Such lines are most of a large state file, and their
// values depend only on their text. So each is decoded once, for all documents that have the same line.
type metadataLine struct {
	text, body string
	decoding   sync.Once
	tokens     []decodedToken
}

// decodedToken is a token with the result of readField.
type decodedToken struct {
	rawToken
	field string
	value []byte
}

// newMetadataLine returns nil if the text is not metadata.
func newMetadataLine(text string) *metadataLine {
	body, is := metadataBody(text)
	if !is {
		return nil
	}
	return &metadataLine{text: text, body: body}
}

// decodeTokens returns the tokens as the Later grammar reads them. m may be nil.
func (m *metadataLine) decodeTokens() []decodedToken {
	if m == nil {
		return nil
	}
	m.decoding.Do(func() {
		raw := splitTokens(m.body)
		m.tokens = make([]decodedToken, len(raw))
		for i, t := range raw {
			field, value := readField(t.key, collapseSpaces(unquote(t.raw)))
			m.tokens[i] = decodedToken{t, field, slices.Clip(value)}
		}
	})
	return m.tokens
}

// parse returns the line's values and tokens. ok is false if m is nil, or if none of its tokens has a valid value;
// LoopX then reads the line as text.
func (m *metadataLine) parse(reading Reading) (values canonical.Map, seen []Token, ok bool) {
	if m == nil {
		return nil, nil, false
	}
	tokens := m.decodeTokens()
	values = make(canonical.Map, len(tokens))
	seen = slices.Grow(seen, len(tokens))
	for _, t := range tokens {
		if reading == Release051 {
			t = t.asRelease051()
		}
		fate := "used"
		switch {
		case t.field == "":
			fate = "unknown"
		case t.value == nil:
			fate = "invalid"
		default:
			values[t.field] = t.value
		}
		seen = append(seen, Token{Key: t.key, Raw: t.raw, Fate: fate})
	}
	return values, seen, len(values) > 0
}

// asRelease051 returns the token as LoopX 0.5.1 reads it.
func (t decodedToken) asRelease051() decodedToken {
	if fieldOf(Release051, t.key) == nil {
		return decodedToken{rawToken: t.rawToken}
	}
	if t.key == "explore_result_node_refs" {
		t.value = firstElements(t.value, 8)
	}
	return t
}

// isUsable reports whether the Later grammar finds a valid value in the line. m may be nil.
func (m *metadataLine) isUsable() bool {
	return slices.ContainsFunc(m.decodeTokens(), func(t decodedToken) bool { return t.value != nil })
}
