package head

import (
	"strconv"
	"time"

	"github.com/loopx-project/loopx-migrate/authority/canonical"
)

// Epochs are the last lease epochs that a head knows, by Todo.
func (h Head) Epochs() map[string]int64 {
	epochs := map[string]int64{}
	for _, lease := range h.Leases {
		epochs[lease.TodoID] = leaseEpoch(canonical.MapOf(lease.Text))
	}
	return epochs
}

// epochOf: an old record without an epoch is the first lease.
func leaseEpoch(lease canonical.Map) int64 {
	if epoch, ok := canonical.Integer(lease["lease_epoch"]); ok {
		return epoch
	}
	return 1
}

// PassOver makes the next lease of each Todo have a higher epoch than one that was given out elsewhere, and so a lease that
// runs. It reports whether that changed anything. A Todo that had no lease gets one that has ended: LoopX keeps an
// epoch nowhere else. It keeps none of a Todo in the archive.
func (h *Head) PassOver(epochs map[string]int64, at time.Time) (changed bool) {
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

// releasedLease is a lease that nobody has, in the form of LoopX's.
func releasedLease(goal, todo, at string) canonical.Map {
	lease := canonical.Map{"write_scopes": []byte("[]"), "acquire_ttl_seconds": []byte("1")}
	for key, text := range map[string]string{"schema_version": "task_lease_v0", "goal_id": goal, "todo_id": todo, "owner": "loopx-migrate",
		"idempotency_key": "loopx-migrate:epoch", "acquired_at": at, "updated_at": at, "expires_at": at, "released_at": at, "status": "released"} {
		lease.SetText(key, text)
	}
	return lease
}
