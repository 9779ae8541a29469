package gateway

import (
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
)

// Loss describes the commits that the service acknowledged to joined hosts, but that the store being adopted or
// restored lacks.
type Loss struct {
	hosts []string
	// unrecordedLeases counts the lost leases that a service of release 0.4.0 granted. It did not record their Todos
	// or epochs.
	unrecordedLeases int64
}

// LossAfter finds the commits after a cursor in the audit trail. If the trail cannot be read, the result is empty,
// and only seen.json shows the loss.
func LossAfter(place authority.Place, cursor authority.Cursor) (l Loss) {
	commits, _ := CommittedAfter(place, cursor)
	for _, e := range commits {
		if !slices.Contains(l.hosts, e.Host) {
			l.hosts = append(l.hosts, e.Host)
		}
		if !e.Versioned && (strings.HasPrefix(e.OperationID, "lease-acquire:") || strings.HasPrefix(e.OperationID, "lease-transfer:")) {
			l.unrecordedLeases++
		}
	}
	return l
}

// Hosts returns a suffix for a hold's message that names the joined hosts which made the commits, or "" if there are none.
func (l Loss) Hosts() string {
	if len(l.hosts) == 0 {
		return ""
	}
	return ", also on " + strings.Join(l.hosts, ", ")
}

// Epochs returns, for each open Todo of a head, the highest epoch that the unrecorded lost leases can have reached.
func (l Loss) Epochs(state authority.Canonical) map[string]int64 {
	if l.unrecordedLeases == 0 {
		return nil
	}
	h, epochs := head.Of(state), map[string]int64{}
	known := h.Epochs()
	for _, todo := range h.Todos {
		if canonical.Text(canonical.Member(todo.Text, "status")) != "done" {
			epochs[todo.TodoID] = known[todo.TodoID] + l.unrecordedLeases
		}
	}
	return epochs
}
