package reconcile

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/fenceid"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// A copy that the owner has given up may have a higher cursor than the authority, and even all of its commits, so no
// comparison can tell it from a newer one. This file finds such copies in the records of restores and adoptions.

// These facts are in the outcome of an adoption that gave up the Goal's rows in a server.
const (
	// FactGivenUpCopies is a JSON list with the fence and head of each such copy.
	FactGivenUpCopies = "given_up_copies"
	// FactGivenUpFence is the fence that the adoption left in the server. It decides only in an outcome without
	// FactGivenUpCopies: one of release 0.8.0, or about rows that could not be read.
	FactGivenUpFence = "given_up_fence"
)

// IsServerCopyGivenUp reports whether the owner has given up the rows under the Goal's current fence in a server, whose
// state is now. It is false once they have been opened, or have grown.
func IsServerCopyGivenUp(g *storeops.Goal, now authority.Glance) bool {
	if now.Fence == "" {
		return false
	}
	quarantined := now.End.Cursor == 0 // such rows cannot grow
	named := slices.ContainsFunc(listGivenUpHeads(g), func(h transferlog.FencedHead) bool {
		return h.Fence == now.Fence && (quarantined || h.Cursor == now.End.Cursor)
	})
	return named || isGivenUpWithoutHead(g, now)
}

// isCopyGivenUp is IsServerCopyGivenUp for a copy that was read, whose digest can be compared too.
func isCopyGivenUp(g *storeops.Goal, c Copy) bool {
	state := authority.Glance{Identity: c.Ref.Identity, Fence: c.Fence}
	if c.Ref.Quarantine == "" {
		state.End.Cursor = c.Claimed
	}
	return c.Fence != "" && (slices.Contains(listGivenUpHeads(g), c.FencedHead()) || isGivenUpWithoutHead(g, state))
}

// listGivenUpHeads returns the copies that finished restores and adoptions have named.
func listGivenUpHeads(g *storeops.Goal) (heads []transferlog.FencedHead) {
	for _, restored := range restoresWithLoss(g) {
		heads = append(heads, restored.GivenUp...)
	}
	outcomes, _ := g.Folder.Outcomes() // an unreadable outcome is no evidence
	for _, o := range outcomes {
		var named []transferlog.FencedHead
		if json.Unmarshal([]byte(o.Facts[FactGivenUpCopies]), &named) == nil {
			heads = append(heads, named...)
		}
	}
	return heads
}

// isGivenUpWithoutHead applies the records that name no head. Before release 0.9.0, a restore with a loss gave up
// whatever this runtime root had left in a server until then.
func isGivenUpWithoutHead(g *storeops.Goal, now authority.Glance) bool {
	quarantined := now.End.Cursor == 0
	outcomes, _ := g.Folder.Outcomes() // an unreadable outcome is no evidence
	if quarantined && slices.ContainsFunc(outcomes, func(o manifest.Outcome) bool {
		return givesUpByFenceAlone(o, now.Fence)
	}) {
		return true
	}
	head, fencedAt := findFencedHead(g, now.Fence)
	if head.Tenant == "" || head.Identity != now.Identity || !quarantined && now.End.Cursor != head.Cursor {
		return false
	}
	return slices.ContainsFunc(restoresWithLoss(g), func(r *transferlog.Record) bool { return r.GivenUp == nil && r.At.After(fencedAt) })
}

func hasRestoredWithLossSince(g *storeops.Goal, at time.Time) bool {
	return slices.ContainsFunc(restoresWithLoss(g), func(r *transferlog.Record) bool { return r.At.After(at) })
}

// findFencedHead returns the head at which a closed migration or hand-over of this runtime root fenced a server, and
// when. The head is zero if the fence is another's.
func findFencedHead(g *storeops.Goal, fenceID string) (manifest.Binding, time.Time) {
	for _, m := range records.Manifests(g.Folder, nil) {
		if fenceid.BelongsTo(fenceID, m.MigrationID) {
			return records.ServerOf(m), records.LastUsed(m)
		}
	}
	for _, r := range transferlog.History(g.Folder) {
		if r.State == transferlog.Returned && r.FenceID() == fenceID {
			return r.Store, r.At
		}
	}
	return manifest.Binding{}, time.Time{}
}

// restoresWithLoss returns the restores that replaced the Goal's history under a hold for the commits left behind.
func restoresWithLoss(g *storeops.Goal) []*transferlog.Record {
	return slices.DeleteFunc(transferlog.History(g.Folder), func(r *transferlog.Record) bool {
		lost := Accepts(r.Accepted, hold.CommitsMissing) || Accepts(r.Accepted, hold.OtherCommits) || Accepts(r.Accepted, reason.ServerLost)
		return !r.ReplacedStore() || !lost
	})
}

// GivenUpStores reads the local stores that a restore with an accepted loss, or an adoption, has quarantined, and the
// archived histories of Markdown files that such a restore has replaced. It leaves out those that do not verify.
func GivenUpStores(ctx context.Context, g *storeops.Goal) (copies []Copy, err error) {
	refs := quarantinedStores(g, fenceid.Adoption+"-*")
	for _, restored := range restoresWithLoss(g) {
		refs = append(refs, quarantinedStores(g, restored.ID)...)
	}
	for _, ref := range refs {
		if c, err := Read(ctx, g, ref); err == nil {
			copies = append(copies, c)
		}
	}
	for _, m := range records.Manifests(g.Folder, nil) {
		if m.Rollback == nil || m.Rollback.Archive == nil || !hasRestoredWithLossSince(g, records.LastUsed(m)) {
			continue
		}
		if c, err := ReadArchive(ctx, g, *m.Rollback.Archive); err == nil {
			copies = append(copies, c)
		}
	}
	return copies, ctx.Err()
}

// LastKeptByAdoption reads the newest local store that an adoption has quarantined. The result is empty if there is
// none, or if it is damaged.
func LastKeptByAdoption(ctx context.Context, g *storeops.Goal) ([]Copy, error) {
	var newest driver.Ref
	var written time.Time
	for _, ref := range quarantinedStores(g, fenceid.Adoption+"-*") {
		if info, err := os.Stat(ref.Path); err == nil && info.ModTime().After(written) {
			newest, written = ref, info.ModTime()
		}
	}
	if newest.Path == "" {
		return nil, nil
	}
	c, err := Examine(ctx, g, newest)
	if err != nil || c.Damaged || c.End() == 0 {
		return nil, err
	}
	return []Copy{c}, nil
}

// quarantinedStores lists the journals and databases in the quarantine's folders that match a pattern.
func quarantinedStores(g *storeops.Goal, folders string) (refs []driver.Ref) {
	for _, kind := range []authority.Kind{authority.KindFile, authority.KindSQLite} {
		ref := g.Ref(kind, driver.AccessReadOnly)
		for _, path := range pathname.Glob(g.Folder.Quarantine(""), folders+"/"+filepath.Base(ref.Path)) {
			ref.Path = path
			refs = append(refs, ref)
		}
	}
	return refs
}

// HoldForGivenUpWork makes the holds say that a command brings back work which the owner gave up. It adds the detail to
// a hold for the commits that are lost in exchange, since that is one decision, or else adds a hold for the record.
func HoldForGivenUpWork(holds []hold.Hold, record, detail string) []hold.Hold {
	if AddToHoldForLoss(holds, detail) {
		return holds
	}
	return append(holds, hold.Hold{Code: hold.OtherCommits, Record: record, Detail: detail, Acceptable: true})
}

// AddToHoldForLoss adds a clause to the first hold that gives up commits, and reports whether there is one.
func AddToHoldForLoss(holds []hold.Hold, clause string) bool {
	for i, h := range holds {
		if slices.Contains([]string{hold.OtherCommits, hold.CommitsMissing, reason.ServerLost}, h.Code) {
			holds[i].Detail += "; " + clause
			return true
		}
	}
	return false
}

func givesUpByFenceAlone(o manifest.Outcome, fenceID string) bool {
	return o.Facts[FactGivenUpFence] == fenceID && o.Facts[FactGivenUpCopies] == ""
}
