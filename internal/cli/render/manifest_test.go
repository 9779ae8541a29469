package render_test

import (
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// A step proves one cursor, whatever else its facts name: a cutover copied through the
// same one that it ended at, an import may have copied less.
func TestProvedCursorIsOne(t *testing.T) {
	for want, facts := range map[string]map[string]string{
		"cursor 231": {"cursor": "231", "copied_through": "231"},
		"cursor 230": {"copied_through": "230"},
		"cursor 7":   {"cursor": "7"},
	} {
		b := render.VerifiedSteps(&manifest.Manifest{Steps: []manifest.Step{{Command: "cutover", Facts: facts}}})
		if got := b.Rows[0].Cells[3]; got != want {
			t.Errorf("%v is shown as %q, want %q", facts, got, want)
		}
	}
}
