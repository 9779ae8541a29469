package cutover

import (
	"context"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
)

// forgetLostServerAt removes a server from the list of lost servers when a new migration uses its database.
// That is safe because planning has checked that the database has no writable copy of the Goal. A server that was
// given up under another role of the same address may be another database, and stays listed unless it says otherwise.
func (r *run) forgetLostServerAt(ctx context.Context, url string) error {
	tenant := r.m.Target.Tenant
	isTarget := func(known string) (isSame bool) {
		if !pgurl.SameAddress(pgurl.Effective(known), url) {
			return false
		}
		// A freeze has LoopX's locks by now, so agents may be waiting.
		_ = reconcile.AskBriefly(context.WithoutCancel(ctx), known, func(ctx context.Context) (err error) {
			isSame, err = reconcile.IsSameDatabase(ctx, r.g, tenant, known, url)
			return err
		})
		return isSame
	}
	return records.RemoveLostServers(r.f.Folder, func(s records.LostServer) bool {
		return s.Tenant == tenant && slices.ContainsFunc(s.URLs, isTarget)
	})
}

// skipLeaseEpochsOfLostStore applies to a Goal that returned to its Markdown files because its store was
// lost. Agents may still hold leases from that store, and Markdown files cannot skip lease epochs. So the
// next migration raises the new store's epochs above those that the lost store issued.
func (d direction) skipLeaseEpochsOfLostStore(ctx context.Context) error {
	seen, _ := d.run.f.Folder.Seen() // status reports a damaged seen.json
	if !d.from.Traits().IsMarkdown || seen.Identity != "" || len(seen.Epochs) == 0 {
		return nil
	}
	target := d.run.g.Live(d.run.m.Target, driver.AccessWrite)
	return storeops.RaiseLeaseEpochs(ctx, d.run.g, target, d.run.request.OperationID, seen.Epochs)
}
