package markdown

import (
	"slices"
	"strconv"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
)

// CountOn makes the lease epochs in a head imported from Markdown files continue from those in store, the
// last head of the store that the Goal was in before.
//
// LoopX 0.5.1 removes the file of a lease that ends, so that Todo's next lease starts at epoch 1 again. A
// resource guarded by a higher epoch would refuse that lease, and one guarded by epoch 1 would mistake it
// for the first. A lease whose file is gone has ended, and is included as released.
//
// Members that the files cannot hold, such as a Goal's acceptance criteria, are restored from the store's head.
func CountOn(files, store authority.Canonical) authority.Canonical {
	now, before, changed := head.Of(files), head.Of(store), false
	for key, value := range before.Members {
		if now.Members[key] == nil {
			now.Members[key], changed = value, true
		}
	}
	active, leases := map[string]bool{}, map[string]int{} // maps, because Records takes linear time for a missing id
	for _, todo := range now.Todos {
		active[todo.TodoID] = canonical.Text(canonical.Member(todo.Text, "archive_state")) != "archive"
	}
	for i, lease := range now.Leases {
		leases[lease.TodoID] = i
	}
	for _, known := range before.Leases {
		if !active[known.TodoID] {
			continue // a LoopX head has no lease for an archived or missing Todo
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

// isSameOrLater reports whether l is the lease last, or has a higher epoch.
func (l Lease) isSameOrLater(last Lease) bool {
	return l.Epoch() > last.Epoch() || l.Epoch() == last.Epoch() && l.text("idempotency_key") == last.text("idempotency_key")
}
