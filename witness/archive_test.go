package witness

import (
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/fixture"
)

func TestReadsAnArchiveOfLoopX(t *testing.T) {
	h, err := Archive("archive", fixture.Path(t, "archive-goal-file-v1", "archive.jsonl"))
	if err != nil {
		t.Fatal(err)
	}
	if r, err := Read(t.Context(), h); err != nil || r.Transactions() != 231 {
		t.Errorf("want 231 transactions: %v", err)
	}
}

// Each of LoopX's changed archives that LoopX refuses is refused here too.
func TestFindsEveryChangedArchive(t *testing.T) {
	type changed struct {
		Case    string `json:"case"`
		Exit    int    `json:"exit"`
		Archive string `json:"archive"`
	}
	refused := 0
	for _, c := range fixture.Lines[changed](t, "archive-tampered", "cases.jsonl") {
		_, err := Read(t.Context(), archive{c.Archive}.history(c.Case))
		if c.Exit != 0 && err == nil {
			t.Errorf("%s was accepted", c.Case)
		}
		if c.Exit != 0 {
			refused++
		}
	}
	if refused < 40 {
		t.Errorf("only %d changed archives were looked at", refused)
	}
}
