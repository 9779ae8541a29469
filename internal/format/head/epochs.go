package head

import (
	"strconv"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// Epochs returns the latest lease epoch of each Todo that has a lease, by Todo id.
func (h Head) Epochs() map[string]int64 {
	epochs := map[string]int64{}
	for _, lease := range h.Leases {
		epochs[lease.TodoID] = leaseEpoch(canonical.MapOf(lease.Text))
	}
	return epochs
}

// leaseEpoch returns a lease's epoch. A lease from an old LoopX release has none and counts as epoch 1.
func leaseEpoch(lease canonical.Map) int64 {
	if epoch, ok := canonical.Integer(lease["lease_epoch"]); ok {
		return epoch
	}
	return 1
}

// RaiseEpochs makes each Todo's next lease have a higher epoch than the given one, which another store has issued. A
// lease with a lower epoch, even a running one, is raised above the given epoch; one with the same or a higher
// epoch is left unchanged. A Todo without a lease gets a released one, because LoopX stores the epoch nowhere else.
// Archived Todos are skipped, because LoopX keeps no epoch for them. RaiseEpochs reports whether it changed anything.
func (h *Head) RaiseEpochs(epochs map[string]int64, at time.Time) (changed bool) {
	for _, todo := range h.Todos {
		epoch, given := epochs[todo.TodoID]
		if !given || canonical.Text(canonical.Member(todo.Text, "archive_state")) == "archive" {
			continue
		}
		lease := canonical.MapOf(h.Leases.Text(todo.TodoID))
		switch {
		case len(lease) == 0:
			lease = releasedLease(h.Members.Text("goal_id"), todo.TodoID, at.UTC().Format(time.RFC3339))
		case leaseEpoch(lease) >= epoch: // the same lease, or a later one
			continue
		}
		version, _ := canonical.Integer(lease["version"])
		lease["version"], lease["lease_epoch"] = strconv.AppendInt(nil, version+1, 10), strconv.AppendInt(nil, epoch+1, 10)
		h.Leases.Put(todo.TodoID, lease.Spell())
		changed = true
	}
	return changed
}

// releasedLease returns a placeholder lease in LoopX's format that is already released.
func releasedLease(goal, todo, at string) canonical.Map {
	lease := canonical.Map{"write_scopes": []byte("[]"), "acquire_ttl_seconds": []byte("1")}
	for key, text := range map[string]string{"schema_version": "task_lease_v0", "goal_id": goal, "todo_id": todo, "owner": "loopx-migrate",
		"idempotency_key": "loopx-migrate:epoch", "acquired_at": at, "updated_at": at, "expires_at": at, "released_at": at, "status": "released"} {
		lease.SetText(key, text)
	}
	return lease
}
