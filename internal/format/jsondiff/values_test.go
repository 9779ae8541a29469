package jsondiff

import (
	"strings"
	"testing"
	"unicode/utf8"
)

func TestShareableValuesHoldNoText(t *testing.T) {
	// The SHA-256 of "Paint" and of "Paint it", each with its quotes.
	const word, sentence = "cf2e870fce0f2f51a5d7095ec1c9adcb0c805ecc80bcb28d9aeecf0dacf69e5b", "3f8f118bf1b47c799166434c1c4fab91342c82089d21a441bd84fffeb0e57c45"
	for _, c := range [][3]string{
		{"todos[a].text", `"Paint"`, word},
		{"lease.owner", `"Paint"`, "Paint"},
		{"lease.owner", `"Paint it"`, sentence},
		{"events", `["Paint",1]`, "a list of 2"},
		{"head", `{"text":"Paint"}`, "an object"},
		{"version", `2`, "2"},
	} {
		if got := Shareable(c[0], []byte(c[1])); got != c[2] {
			t.Errorf("%s %s: %s, want %s", c[0], c[1], got, c[2])
		}
	}
}

func TestReadableValuesAreCutBetweenCharacters(t *testing.T) {
	if got := Readable([]byte(`"` + strings.Repeat("é", 500))); !utf8.ValidString(got) || len(got) > 200 || !strings.HasSuffix(got, "é...") {
		t.Error(got)
	}
}
