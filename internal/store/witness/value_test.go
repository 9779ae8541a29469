package witness

import (
	"crypto/sha256"
	"fmt"
	"testing"
)

func TestChangedValueHasItsOwnDigest(t *testing.T) {
	state := mustParse(t, `{"todos":[{"note":"a"}]}`)
	for _, note := range []string{"a", "b", "a"} {
		todo := state.listMember("todos")[0].withMember("note", newText(note))
		state = state.withMember("todos", newList([]*value{todo}))
		want := fmt.Sprintf("%x", sha256.Sum256([]byte(`{"todos":[{"note":"`+note+`"}]}`)))
		if got := state.digest(); got != want {
			t.Errorf("with the note %s, the digest is %s, want %s", note, got, want)
		}
	}
}

func TestValuesAreEqualOnlyIfTheyArePrintedAlike(t *testing.T) {
	texts := []string{`1`, `2`, `"1"`, `null`, `[]`, `{}`, `[1]`, `[1,2]`, `[2,1]`, `{"a":[1]}`, `{"a":[2]}`, `{"b":[1]}`}
	for _, left := range texts {
		for _, right := range texts {
			a, b := mustParse(t, left), mustParse(t, right)
			before := a.equals(b)
			a.canonical()
			if after := a.equals(b); before != (left == right) || after != before {
				t.Errorf("%s equals %s: %v, and %v once it is printed", left, right, before, after)
			}
		}
	}
}

func TestBlanksAreThoseOfThePatterns(t *testing.T) {
	blank := lazyRegexp(`_B_`)()
	for r := range rune(0x4000) {
		if isBlank(r) != blank.MatchString(string(r)) {
			t.Errorf("isBlank and whitespaceClass disagree on %U", r)
		}
	}
}
