package head

import (
	"fmt"
	"maps"
	"testing"
	"time"
)

// A lease passes over a higher epoch that was given out elsewhere, and over nothing a second time. A Todo in the archive gets none.
func TestRaiseEpochs(t *testing.T) {
	todo := func(id, state string) string {
		return fmt.Sprintf(`{"archive_state":"%s","todo_id":"%s"}`, state, id)
	}
	lease := func(id string, epoch int) string {
		return fmt.Sprintf(`{"lease_epoch":%d,"status":"active","todo_id":"%s","version":4}`, epoch, id)
	}
	h := Of([]byte(`{"goal_id":"g","leases":[` + lease("behind", 2) + `,` + lease("level", 3) + `],"todos":[` +
		todo("archived", "archive") + `,` + todo("behind", "active") + `,` + todo("level", "active") + `,` + todo("never", "active") + `]}`))
	given := map[string]int64{"archived": 9, "behind": 5, "level": 3, "never": 1, "of the other store alone": 2}
	if !h.RaiseEpochs(given, time.Unix(0, 0)) || h.RaiseEpochs(given, time.Unix(0, 0)) {
		t.Error("it is not done once")
	}
	if got := h.Epochs(); !maps.Equal(got, map[string]int64{"behind": 6, "level": 3, "never": 2}) {
		t.Errorf("the epochs are %v", got)
	}
	if behind := h.Leases.Of("behind"); behind.Text("status") != "active" || string(behind["version"]) != "5" {
		t.Errorf("a lease that runs became %s", behind.Spell())
	}
}
