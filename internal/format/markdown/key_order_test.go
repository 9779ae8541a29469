package markdown

import (
	"bytes"
	"encoding/json"
	"testing"
)

// A value whose keys look like integers is printed as LoopX printed it: 9 before 10, and
// both before the rest. The value is LoopX's own answer.
func TestRecordsKeepLoopXsOrderOfKeys(t *testing.T) {
	var answer struct{ Canonical string }
	var document struct{ Keys json.RawMessage }
	line := bytes.SplitN(readFile(t, fixtures+"canonical/documents.jsonl"), []byte("\n"), 3)[1]
	if err := json.Unmarshal(line, &answer); err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal([]byte(answer.Canonical), &document); err != nil {
		t.Fatal(err)
	}
	want := `"todos":[{"decision_scope":` + string(document.Keys) + `}]`
	if !bytes.Contains(document.Keys, []byte(`"9":"nine","10":"ten"`)) {
		t.Fatalf("the fixture has no such keys: %s", document.Keys)
	}
	head := `{"goal_id":"g","handoff_mode":"legacy","leases":[],` + want + `}`
	if got := string(Compatible([]byte(head))); got != head {
		t.Errorf("LoopX printed\n%s\nhere it is\n%s", head, got)
	}
}
