package ladder

import (
	"encoding/json"
	"slices"
	"testing"
)

// A ladder that `go run` started prints lines that say go run again.
func TestPrintedLinesAreRunWithoutTheProgram(t *testing.T) {
	for _, line := range []string{`["/usr/bin/loopx-migrate","--goal-id=a","status"]`, `["go","run","./cmd/loopx-migrate","--goal-id=a","status"]`} {
		a := answer{"next": map[string]any{"argv": json.RawMessage(line)}}
		if got := a.nextArgs(); !slices.Equal(got, []string{"--goal-id=a", "status"}) {
			t.Errorf("%s is run as %q", line, got)
		}
	}
	if got := (answer{"next": nil}).nextArgs(); got != nil {
		t.Errorf("no line is run as %q", got)
	}
}

func TestFactsByName(t *testing.T) {
	a := answer{}
	if err := a.decode([]byte(`{"exit":0,"sentence":"done","next":null,
		"facts":{"cursor":"232","stores":[{"cursor":"231","bytes":12345678901234567890}],"none":[],"blocked":true,"who":{"b":1,"a":"x"}}}`)); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{
		"exit": "0", "sentence": "done", "next": "", "cursor": "232", "facts.cursor": "232", "stores.0.cursor": "231",
		"stores.0.bytes": "12345678901234567890", "stores.len": "1", "none.len": "0", "stores.1.cursor": "", "stores.x": "", "stores.-1": "",
		"blocked": "true", "who": `{"a":"x","b":1}`, "cursor.more": "", "nothing": "",
	} {
		if got := a.field(name); got != want {
			t.Errorf("%s is %q, want %q", name, got, want)
		}
	}
}
