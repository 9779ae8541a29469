package canonical

import (
	"bytes"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// TestLoopXObjects: every object that LoopX printed, taken apart at every depth and put
// together again, is what LoopX printed.
func TestLoopXObjects(t *testing.T) {
	fixture.SkipIfShort(t)
	objects := 0
	var again func(value []byte) []byte
	again = func(value []byte) []byte {
		switch Kind(value) {
		case Object:
			objects++
			m := MapOf(value)
			for key, member := range m {
				m[key] = again(member)
			}
			return m.Spell()
		case Array:
			var elements [][]byte
			for element := range Elements(value) {
				elements = append(elements, again(element))
			}
			return List(elements...)
		}
		return value
	}
	for i, line := range fixtures(t, "documents.jsonl") {
		want := []byte(line.text("canonical"))
		if got := again(want); !bytes.Equal(got, want) {
			t.Errorf("line %d: LoopX printed\n%s\nhere it is\n%s", i+1, want, got)
		}
	}
	if objects < 1000 {
		t.Errorf("the fixtures have only %d objects", objects)
	}
}

func TestValuesOfAnotherKind(t *testing.T) {
	object := []byte(`{"a":"ü\n","b":7,"c":["x",1]}`)
	m := MapOf(object)
	if m.Text("a") != "ü\n" || m.Text("b") != "" || m.Text("none") != "" || string(Member(object, "b")) != "7" || Member(object, "none") != nil {
		t.Errorf("%q", m)
	}
	if got := Texts(m["c"]); len(got) != 2 || got[0] != "x" || got[1] != "" {
		t.Errorf("%q", got)
	}
	if got := string(m.Pick("c", "none", "a").Spell()); got != `{"a":"ü\n","c":["x",1]}` {
		t.Error(got)
	}
	for text, want := range map[string]int64{"0": 0, "9007199254740991": 1<<53 - 1, "9007199254740992": -1, "-1": -1, "1.5": -1, "1e3": -1, `"1"`: -1, "true": -1, "": -1} {
		n, ok := Integer([]byte(text))
		if ok != (want >= 0) || ok && n != want {
			t.Errorf("%s: %d, %v", text, n, ok)
		}
	}
	if len(MapOf([]byte(`[1]`))) != 0 || string(Map{}.Spell()) != "{}" || string(List()) != "[]" {
		t.Error("of nothing comes something")
	}
}
