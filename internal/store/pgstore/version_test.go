package pgstore

import (
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

func TestObjectsOfANewerRelease(t *testing.T) {
	t.Parallel()
	const fences = "loopx_control_plane.loopx_migrate_fences"
	b := newTestDB(t)
	if got := b.Text(t, "SELECT obj_description($1::text::regclass)", fences); got != "loopx_migrate_objects_v1" {
		t.Errorf("the installed version is %q", got)
	}
	b.Exec(t, "COMMENT ON TABLE "+fences+" IS NULL") // as earlier releases left it
	s := b.store(t, freshGoal())
	on := commitHistory(t, s, 1)

	b.Exec(t, "COMMENT ON TABLE "+fences+" IS 'loopx_migrate_objects_v2'")
	ctx, admin := t.Context(), Server{DSN: b.DSN(pgtest.Admin)}
	refused := map[string]error{"fence": s.EngageFence(ctx, "fence-1", on), "uninstall": Uninstall(ctx, admin)}
	_, refused["glance"] = s.Glance(ctx)
	_, refused["audit"] = s.Audit(ctx, nil, nil)
	_, refused["commit"] = s.Commit(ctx, newCommitRequest(on, "op-2"))
	_, refused["install"] = Install(ctx, admin, InstallOptions{Identity: testIdentity})
	_, refused["doctor"] = Doctor(ctx, admin, DoctorOptions{})
	for what, err := range refused {
		_ = requireReason(t, what, err, authority.ClassFailed, "postgres_objects_newer")
	}
	if got := b.Text(t, "SELECT state FROM "+fences); got != "open" {
		t.Errorf("the refused fence left the Goal %s", got)
	}
}
