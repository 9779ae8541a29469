package statefiletest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/cli/render"
)

func TestNotesOfOneKindTakeOneRow(t *testing.T) {
	t.Parallel()
	b, request := bakeryWithoutMode(t)
	b.AddLeases(t, 40, "released", "loaf%d")
	b.SetState(t, strings.ReplaceAll(b.state(), "- [ ] [P1] Batch", "- [x] [P1] Batch"))
	preview, err := b.goal.Run(t.Context(), request)
	b.check(err)
	short, details := fmt.Sprint(render.Plan(*preview.Plan, "", false)), fmt.Sprint(render.Plan(*preview.Plan, "", true))
	for _, finding := range []string{"its box disagrees", "it has had a lease"} {
		if n := strings.Count(short, finding); n != 1 {
			t.Errorf("the screen says %q %d times, want once", finding, n)
		}
		if n := strings.Count(details, finding); n != 40 {
			t.Errorf("the details say %q %d times, want 40", finding, n)
		}
	}
	if want := "40 notes (todo_000000000000, todo_000000000001, …"; !strings.Contains(short, want) {
		t.Errorf("want %q in %s", want, short)
	}
}
