package markdown

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode"
)

func stateWithNote(note string) []byte {
	return []byte("## Agent Todo\n\n- [ ] Knead\n  <!-- loopx:todo todo_id=todo_knead note=" + note + " -->\n")
}

func TestTextChangedInPlaceIsParsedAgain(t *testing.T) {
	state := stateWithNote("aaa")
	at := bytes.Index(state, []byte("aaa"))
	for _, note := range []string{"aaa", "aaa", "aab", "aaa", "aac", "aab"} {
		copy(state[at:], note)
		head, err := Inspect(Files{Goal: "bakery", State: state}, time.Time{}).Projection()
		if err != nil || !bytes.Contains(head, []byte(`"note":"`+note+`"`)) {
			t.Errorf("the head lacks the note %s: %s, %v", note, head, err)
		}
	}
}

func TestKnownLineIsReadAtItsNewPlace(t *testing.T) {
	state := stateWithNote("moved")
	for above := range 3 {
		listing, err := Parse(append(bytes.Repeat([]byte("\n"), above), state...)).Read(Later)
		if err != nil {
			t.Fatal(err)
		}
		if got := listing.Rows[0].Tokens[0].Line; got != 4+above {
			t.Errorf("the token is in line %d, want %d", got, 4+above)
		}
	}
}

func TestChangingAListingDoesNotChangeTheNext(t *testing.T) {
	for range 2 {
		listing, err := Parse(stateWithNote("kept")).Read(Later)
		if err != nil {
			t.Fatal(err)
		}
		row := listing.Rows[0]
		if row.Fields.Text("note") != "kept" || row.Tokens[1].Raw != "kept" {
			t.Errorf("the row has an earlier caller's change: %+v", row)
		}
		row.Fields.SetText("note", "changed")
		row.Tokens[1].Raw = "changed"
	}
}

func TestLineBreaksAreFoundAtEveryOffset(t *testing.T) {
	for _, end := range []string{"\n", "\r", "\r\n", "\v", "\f", "\x1c", "\x1d", "\x1e", "\u0085", "\u2028", "\u2029"} {
		for n := range 20 {
			text := strings.Repeat(" ", n) + end + "a\tlonger line, 面团"
			want := []line{{0, n, n + len(end)}, {n + len(end), len(text), len(text)}}
			if got := splitLines([]byte(text)); !slices.Equal(got, want) {
				t.Errorf("%q has the lines %v, want %v", text, got, want)
			}
		}
	}
}

func TestIndexSpaceFindsPythonsWhiteSpace(t *testing.T) {
	for r := range rune(0x10000) {
		want := unicode.IsSpace(r) || r >= 0x1c && r <= 0x1f
		if found := indexSpace("a"+string(r)) == 1; found != want {
			t.Errorf("%U counts as white space: %v, want %v", r, found, want)
		}
	}
}

func TestFilesThatDifferInOneByteAreToldApart(t *testing.T) {
	files := func(note, lease string) Files {
		entry := LeaseEntry{Name: "todo_knead.json", Regular: true, Bytes: []byte(lease)}
		return Files{State: stateWithNote(note), Leases: []LeaseEntry{entry}}
	}
	first := files("a", "1")
	if !first.hasDigestOf(files("a", "1")) {
		t.Error("equal files differ")
	}
	if first.hasDigestOf(files("b", "1")) {
		t.Error("a changed state file went unnoticed")
	}
	if first.hasDigestOf(files("a", "2")) {
		t.Error("a changed lease went unnoticed")
	}
}
