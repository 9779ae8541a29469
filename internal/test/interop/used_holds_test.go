//go:build interop && linux

package interop

import (
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// checkHoldsWereRehearsed requires that a rehearsal names each hold that the preview of the real move raises.
func (j *journey) checkHoldsWereRehearsed(rehearsed clitest.Result) {
	words := cutoverTo("sqlite")
	if j.server != nil {
		words = withAccepted(cutoverTo(j.server.operator, "--tenant=acme"), "rehearsal_missing")
	}
	if !j.isPromoted() {
		words = append(words, "--writers-stopped", "--handoff-mode=auto")
	}
	var preview struct{ Facts struct{ Holds []hold.Hold } }
	a := j.migrate(words...)
	a.Decode(j.T, &preview)
	raised := hold.Blocking(preview.Facts.Holds)
	j.T.Logf("holds of the real move: %d", len(raised))
	if (a.Exit == 0) != (len(raised) == 0) {
		j.T.Errorf("the preview's holds do not explain its exit status\n%s", a)
	}
	for _, h := range raised {
		entry := `"hold ` + h.Code + ":" + h.Record + `"`
		if strings.HasPrefix(h.Record, "acme") { // the copies have another tenant
			entry = `"hold ` + h.Code + `"`
		}
		if !strings.Contains(rehearsed.Text, entry) {
			j.T.Errorf("the rehearsal did not announce %s: %s", entry, h.Detail)
		}
	}
}
