package legacy

import (
	"slices"
	"strconv"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
	"github.com/loopx-project/loopx-migrate/authority/head"
)

// CountOn gives the leases in a head of the files the epochs that follow those of the store which the Goal was in
// before; store is the last head there. LoopX 0.5.1 removes the file of a lease that ends, and the next lease of that
// Todo begins at epoch 1 again. A resource that was guarded by a higher one would refuse it, and one that was guarded
// by epoch 1 would take it for the first lease. A lease whose file is gone has ended, and comes in as released.
//
// What files have no place for, as a Goal's acceptance criteria, is again what it was in the store.
func CountOn(files, store authority.Canonical) authority.Canonical {
	now, before, changed := head.Of(files), head.Of(store), false
	for key, value := range before.Members {
		if now.Members[key] == nil {
			now.Members[key], changed = value, true
		}
	}
	active, leases := map[string]bool{}, map[string]int{} // Records takes linear time to miss an id
	for _, todo := range now.Todos {
		active[todo.TodoID] = canonical.Text(canonical.Member(todo.Text, "archive_state")) != "archive"
	}
	for i, lease := range now.Leases {
		leases[lease.TodoID] = i
	}
	for _, known := range before.Leases {
		if !active[known.TodoID] {
			continue // LoopX keeps no lease of such a Todo in a head
		}
		i, filed := leases[known.TodoID]
		if !filed {
			record := canonical.MapOf(known.Text)
			record.SetText("status", "released")
			now.Leases, changed = append(now.Leases, head.Record{TodoID: known.TodoID, Text: record.Spell()}), true
			continue
		}
		if last, lease := (Lease{Record: known.Text}), (Lease{Record: now.Leases[i].Text}); !lease.isSameOrLater(last) {
			record := canonical.MapOf(lease.Record)
			record["lease_epoch"] = strconv.AppendInt(nil, last.Epoch()+lease.Epoch(), 10)
			record["version"] = strconv.AppendInt(nil, last.Version()+lease.Version(), 10)
			now.Leases[i].Text, changed = record.Spell(), true
		}
	}
	if !changed {
		return files
	}
	slices.SortFunc(now.Leases, func(a, b head.Record) int { return canonical.CompareKeys(a.TodoID, b.TodoID) })
	return now.Spell()
}

// isSameOrLater reports whether a lease is the last one, or one after it, by its own count.
func (l Lease) isSameOrLater(last Lease) bool {
	return l.Epoch() > last.Epoch() || l.Epoch() == last.Epoch() && l.text("idempotency_key") == last.text("idempotency_key")
}
