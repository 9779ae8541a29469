package witness

import (
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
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
