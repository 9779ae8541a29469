package reconcile

import (
	"cmp"
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx/hook"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// FindDamagedServer verifies the Goal in its server, and returns that server if the Goal is damaged there, so that a
// restore may give it up. It returns nil if the Goal verifies or cannot be read, and if another runtime root owns it.
// Damage anywhere but in the agents' primary is an error. m may be nil.
func FindDamagedServer(ctx context.Context, g *storeops.Goal, m *manifest.Manifest) (*LostServer, error) {
	store := storeops.LocateInServer(g, m)
	selected := fence.ReadSelector(g.Place).Selection
	hasLeft := selected != nil && selected.TenantID == ""
	if hasLeft || !mayGiveUp(g, m, store) {
		return nil, nil
	}
	ref := g.Live(store, driver.AccessReadOnly)
	damaged, cause := findDamageInServer(ctx, g, m, ref)
	if cause == "" || ctx.Err() != nil {
		return nil, ctx.Err()
	}
	host, err := g.Folder.LoadHost()
	if err != nil {
		return nil, err
	}
	finding := "the Goal is damaged in the database that this command has reached"
	if !damaged.Damaged {
		finding = "the database that this command has reached lacks the history that was migrated"
	}
	if err := checkIsAgentsPrimary(ctx, g, ref, host.Postgres, finding); err != nil {
		return nil, err
	}
	lost := newLostServer(g, m, store, ref.Server, host.Postgres)
	lost.Cause = cause
	lost.Err = damaged.defect
	lost.Damaged = &damaged
	lost.Cursor = max(lost.Cursor, damaged.Claimed)
	return lost, nil
}

// findDamageInServer returns what could be read of a damaged Goal, and what is wrong with it. The cause is empty
// without damage. The Goal's status reports any other error.
func findDamageInServer(ctx context.Context, g *storeops.Goal, m *manifest.Manifest, ref driver.Ref) (Copy, string) {
	now, err := g.Stores.Glance(ctx, ref)
	switch {
	case diagnosis.Of(err).Condition == diagnosis.Corrupt:
		return Copy{Ref: ref, Damaged: true, Endless: true, defect: err}, diagnosis.Describe(err)
	case err != nil, now.Identity != ref.Identity, !records.IsOwner(g.Folder, now):
		return Copy{}, ""
	case now.Open && now.End.Cursor == 0: // a role that sees the Goal's owner would see its rows too
		return Copy{Ref: ref, Damaged: true, Endless: true}, "the Goal's rows were deleted from PostgreSQL"
	}
	c, err := Examine(ctx, g, ref)
	switch {
	case err != nil:
	case c.Damaged:
		return c, diagnosis.Describe(c.defect)
	case !c.Contradicts(m) && c.End() >= records.ServerOf(m).Cursor:
	case !isFromBeforeLastMove(g, m, ref.Tenant, now):
		return c, "the history in PostgreSQL is not the one that was migrated"
	case c.Contradicts(m), !now.Open: // otherwise the server is only behind, and a restore appends to it
		return c, "PostgreSQL has the Goal as it was before its last migration, and cannot be caught up"
	}
	return Copy{}, ""
}

// isFromBeforeLastMove reports whether a server lacks the last step that this runtime root has taken there, as a
// lagging standby or an old dump does.
func isFromBeforeLastMove(g *storeops.Goal, m *manifest.Manifest, tenant string, now authority.Glance) bool {
	recorded := records.LastOwnership(g.Folder, m, tenant, now)
	return recorded != nil && now.LeadEpoch < recorded.Epoch
}

// describeLossAfterDamage says what is given up if the Goal continues from a backup that ends at cursor end.
func (s *LostServer) describeLossAfterDamage(end authority.Cursor) string {
	loss := DescribeLoss(end+s.CountLost(end), end)
	if s.CountLost(end) == 0 && !s.Damaged.Endless {
		loss = "the server shows no later commit"
	}
	detail := s.Cause
	if diagnosis.Of(s.Err).MayBeIndexDamage() {
		detail += ". First " + diagnosis.RebuildIndexes
	}
	detail += ". If you give up the server, the Goal continues from cursor " + end.String() + ": " + loss
	return detail + ". Hosts that connect to it directly are not stopped until adopt closes the Goal there"
}

// CheckHasNotGrown refuses if a damaged server has taken commits that its hold has not counted.
func (s *LostServer) CheckHasNotGrown(ctx context.Context, g *storeops.Goal) error {
	if s.Damaged == nil || s.Damaged.Endless {
		return nil
	}
	now, err := g.Stores.Glance(ctx, s.Damaged.Ref)
	if err != nil || now.End.Cursor <= max(s.Cursor, s.Damaged.End()) {
		return err
	}
	return failure.Refuse(failure.KindConflict, "plan_changed", "the server has taken commits while the backup was read").
		WithRemedy("stop the agents of every host")
}

// checkIsAgentsPrimary refuses a standby, and a database other than the one at the recorded URL or the hook's. Their
// damage, which finding describes, says nothing about the Goal.
func checkIsAgentsPrimary(ctx context.Context, g *storeops.Goal, ref driver.Ref, recordedURL, finding string) error {
	damaged, err := locateDamagedDatabase(ctx, g, ref)
	if err != nil {
		return err
	}
	if damaged.primary == "" {
		return diagnosis.ErrStandby
	}
	refuse := func(why, remedy string) error {
		return failure.Refuse(failure.KindRefused, "goal_in_server", "%s, but %s", finding, why).WithRemedy(remedy)
	}
	isRecorded := pgurl.SameProject(pgurl.Effective(ref.Server), recordedURL)
	if !isRecorded && recordedURL != "" {
		recorded, err := locateDamagedDatabase(ctx, g, refAt(ctx, g, ref.Tenant, recordedURL))
		isRecorded = err == nil && recorded == damaged
	}
	if !isRecorded || damaged.identity != ref.Identity {
		return cmp.Or(ctx.Err(), refuse("that is not known to be the Goal's recorded database",
			"give the recorded URL; if the database has moved, "+AdviseRecordingAddress("URL")))
	}
	if user := hook.CurrentUser(); user.Consented() {
		agents := databaseOf(user.Locate(ctx, recordedURL, ref.Tenant))
		if agents.identity == ref.Identity && agents.place != "" && !agents.isSameAs(damaged) {
			return refuse("the hook connects agents to another copy of that database",
				"if the database has moved, "+AdviseRecordingAddress(user.Server(recordedURL)))
		}
	}
	return ctx.Err()
}

// locateDamagedDatabase identifies a database without reading any of the Goal's rows.
func locateDamagedDatabase(ctx context.Context, g *storeops.Goal, ref driver.Ref) (found database, err error) {
	err = g.With(ctx, ref, func(store authority.History) (err error) {
		found.identity, err = store.Identity(ctx)
		if server, able := store.(driver.Locator); able && err == nil {
			found.place, found.primary, err = server.Locate(ctx)
		}
		return err
	})
	return found, err
}
